"""S3 and S6: payloads that wait in the spool for their upload, with `spool.when: always`."""

import os
import shutil
import tempfile
import time
from functools import partial

from . import processes
from .always_spooling import AlwaysSpooling, Destination
from .buckets import PASSWORD, USER, Minio
from .cloud import Route
from .disk import write_file
from .report import line, picked, ratio_line, verdict
from .runs import confirming, publish_all

PAYLOAD_BYTES, WINDOW = 100_000, 50
# Small payloads let a cost that grows with the backlog stand out.
SMALL_BYTES, FEW, MANY, GROWTH_PAIRS_MAX = 4096, 1000, 10_000, 3
HUGE_BYTES, HUGE_PEAK_MIB_MAX = 1 << 30, 64


def bucket_at(endpoint):
    return {"claims": {"type": "s3", "endpoint": endpoint, "bucket": "bench", "access_key": USER,
                       "secret_key": PASSWORD}}


def upload_backlog(bench, bellhop, stores, count, size):
    """Fills the spool while its store refuses connections, and then starts bellhop again with `stores`. The warm
    rate leaves out the first tenth, which has to wait for that start and for new connections."""
    bellhop.restart(stores=bucket_at(f"http://127.0.0.1:{processes.free_ports(1)[0]}"))
    with Destination(bench) as queue:
        channel = confirming(bellhop.path)
        frames = b"".join(channel.publish_frames("", queue.name, os.urandom(size), delivery_mode=2))
        windows = [min(WINDOW, count - sent) for sent in range(0, count, WINDOW)]
        began_s = time.monotonic()
        publish_all(channel, ((frames * each, each) for each in windows))
        filling = {"filling": time.monotonic() - began_s, "filling peak": bellhop.peak_mib()}
        channel.client.close()
        if (waiting := bellhop.waiting()) != count:
            raise RuntimeError(f"{waiting} of {count} payloads wait in the spool")
        bellhop.restart(stores=stores)
        processes.wait_until(lambda: queue.count() > count // 10, "the first uploads")
        early, early_s = queue.count(), time.monotonic()
        done_s = queue.await_count(count)
        bellhop.await_empty()
    return filling | {"uploading": done_s - bellhop.started_s, "uploading peak": bellhop.peak_mib(),
                      "uploading CPU": processes.cpu_s_of(bellhop.pid),
                      "warm rate": (count - early) / (done_s - early_s)}


def two_flushes_per_s(bench, count):
    """A new file for the payload, and then a block of a log that has it already."""
    folder, body = tempfile.mkdtemp(dir=bench.folder), os.urandom(PAYLOAD_BYTES)
    with open(os.path.join(folder, "log"), "wb", buffering=0) as log:
        log.write(bytes(4096 * count))
        os.fsync(log.fileno())
        began_s = time.monotonic()
        for number in range(count):
            write_file(os.path.join(folder, str(number)), body, flush=True)
            os.pwrite(log.fileno(), body[:4096], number * 4096)
            os.fdatasync(log.fileno())
        seconds = time.monotonic() - began_s
    shutil.rmtree(folder)
    return count / seconds


@processes.scope()
def s3(bench):
    if not bench.bellhop_binary:
        return
    plain, spooled = Route(bench, bench.bellhop_binary), Route(bench)
    stores = bucket_at(f"https://127.0.0.1:{spooled.bucket_port}")
    bellhop = AlwaysSpooling(bench, wrapper=["env", f"AWS_CA_BUNDLE={spooled.certificate}"], stores=stores)
    spooled.port, single, burst = bellhop.tcp_port, bench.scaled(300), bench.scaled(1000)

    def confirm_rate(route, count):
        return count / sum(route.run("confirmed", count))

    def upload_rate():
        spooled.behave()
        return upload_backlog(bench, bellhop, stores, burst, PAYLOAD_BYTES)["warm rate"]

    rates = bench.interleaved({"with": partial(confirm_rate, spooled, single),
                               "without": partial(confirm_rate, plain, bench.scaled(20)),
                               "bare": partial(two_flushes_per_s, bench, single)})
    setting = "pika, tcp, one at a time, classic"
    gain = ratio_line("S3", setting, "confirms, with the key / without", rates["with"], rates["without"], "/s")
    share = ratio_line("S3", setting, "confirms, with the key / two bare flushes", rates["with"], rates["bare"], "/s")
    line("S3", setting, "either of those ratios", f"{gain:.1f} and {share:.2f}",
         verdict(gain >= 20 or share >= 0.8, ">= 20 or >= 0.80"))
    rates = bench.interleaved({"backlog": upload_rate, "C8": lambda: 1 / plain.run("upload", burst)})
    ratio_line("S3", f"{burst:,} payloads, classic", "upload of a backlog / C8's publishes", rates["backlog"],
               rates["C8"], "/s", 0.8)


@processes.scope()
def huge_payload(bench):
    bucket, size = Minio(bench.folder, 0, 0), bench.scaled(HUGE_BYTES)
    bellhop = AlwaysSpooling(bench, stores=bucket_at(f"http://127.0.0.1:{bucket.server_port}"))
    with Destination(bench) as queue:
        message = {"queue": queue.name, "count": 1, "size": size}
        published = bench.client.publish(bellhop.unix, window=1, no_broker=True, **message)
        seconds = queue.await_count(1) - published["began_s"]
        bellhop.await_empty()
        peak_mib = bellhop.peak_mib()
        bench.client.run("consume", bellhop.unix, prefetch=1, keep_queue=True, **message)
    line("S6", "unix, one message, classic", f"{size / (1 << 20):,.0f} MiB spooled and uploaded",
         f"peak {peak_mib:.1f} MiB, confirmed after {published['seconds']:.1f} s, queued after {seconds:.1f} s",
         verdict(peak_mib <= HUGE_PEAK_MIB_MAX, f"<= {HUGE_PEAK_MIB_MAX} MiB"))
    bellhop.stop()
    bucket.stop()


@processes.scope()
def growing_backlog(bench):
    def trial(count):
        store = tempfile.mkdtemp(prefix="store-", dir=bench.folder)
        stores = {"claims": {"type": "filesystem", "path": store}}
        bellhop = AlwaysSpooling(bench, stores=stores, claim_check={"threshold": SMALL_BYTES})
        figures = upload_backlog(bench, bellhop, stores, count, SMALL_BYTES)
        bellhop.stop()
        shutil.rmtree(store)
        return figures

    counts = {"many": bench.scaled(MANY), "few": bench.scaled(FEW)}
    results = {name: [] for name in counts}
    for _ in range(min(bench.pairs, GROWTH_PAIRS_MAX)):
        for name, count in counts.items():
            results[name].append(trial(count))
    for figure, unit, at_most in (("filling", "s", 12), ("uploading", "s", 12), ("uploading CPU", "s", None),
                                  ("filling peak", "MiB", 1.2), ("uploading peak", "MiB", 1.2)):
        ratio_line("S6", "unix, 4 KiB, a directory, classic", f"{figure}, {counts['many']:,} / {counts['few']:,}",
                   *picked(results, figure, *counts), unit, at_most=at_most)


def s6(bench):
    if bench.bellhop_binary:
        huge_payload(bench)
        growing_backlog(bench)
