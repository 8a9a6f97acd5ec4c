"""C1 and C6: claims of four sizes in a directory with fsync, against bare programs and against the broker alone."""

import os
import re
import shutil
import tempfile
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median

from . import processes
from .client import RATE, fresh_queue
from .disk import seconds_to_write, ways_to_write
from .floor import aio_context, seconds_at_floor
from .report import line, picked, ratio_line, verdict
from .services import BareProxy, bellhop_with_store

KIB = 1 << 10
WORKS = {
    "64 KiB": {"size": 64 * KIB, "count": 1024, "window": 64},
    "256 KiB": {"size": 256 * KIB, "count": 512, "window": 64},
    "1 MiB": {"size": 1024 * KIB, "count": 192, "window": 32},
    "10 MiB": {"size": 10240 * KIB, "count": 30, "window": 10},
}
# About what a claim frame and its headers take.
CLAIM_BYTES = 256
PREFETCH = 64
FLUSHES = ("fsync", "fdatasync", "syncfs", "sync", "msync")


def c1(bench):
    """Publishing, and the system calls of a 64 KiB claim."""
    if bench.bellhop_binary:
        store, bellhop = bellhop_with_store(bench)
        for title, work in bench.chosen(WORKS).items():
            for queue_type in bench.queue_types:
                publish_rates(bench, bellhop, store, title, queue_type, **work)
        system_calls(bench, bellhop)
        bellhop.stop()
        shutil.rmtree(store)


def c6(bench):
    """Consuming."""
    if bench.bellhop_binary:
        store, bellhop = bellhop_with_store(bench)
        floor = BareProxy(bench, "restore", store)
        for queue_type in bench.queue_types:
            consume_rates(bench, bellhop, floor, store, queue_type)
        floor.stop()
        bellhop.stop()
        shutil.rmtree(store)


def empty(folder):
    """Takes all payloads away, and flushes that, so that the next measurement does not pay for it. Their inodes stay
    until the bench ends: ext4 without a journal steps over every recently freed one for each new file."""
    aside = tempfile.mkdtemp(prefix="emptied-", dir=os.path.dirname(folder))
    for name in os.listdir(folder):
        if not name.startswith("."):
            os.truncate(os.path.join(folder, name), 0)
            os.rename(os.path.join(folder, name), os.path.join(aside, name))
    os.sync()


def publish_claims(bench, store, proxy, queue_type, work):
    """Direct if `proxy` is None."""
    result = bench.client.publish(bench.endpoint(proxy), queue_type=queue_type, cpu_of=proxy and proxy.pid, **work)
    empty(store)
    return result


def consume_claims(bench, store, publisher, consumer, queue_type, work):
    """Publishes through one proxy, then consumes through the other. Returns the figures of both."""
    messages = {"queue": fresh_queue(), "queue_type": queue_type, **work}
    published = bench.client.publish(bench.endpoint(publisher), keep_queue=True, **messages)
    result = bench.client.run("consume", bench.endpoint(consumer), prefetch=PREFETCH, cpu_of=consumer and consumer.pid,
                              **messages)
    empty(store)
    return result | {"published_per_s": published[RATE]}


def publish_rates(bench, bellhop, store, title, queue_type, size, count, window):
    messages = {"count": count, "window": window, "queue_type": queue_type}

    def publish(proxy):
        work = {"size": size, "count": count, "window": window}
        return lambda: publish_claims(bench, store, proxy, queue_type, work)[RATE]

    def bare(way):
        def measure():
            with ThreadPoolExecutor(1) as pool:
                small = []

                def publish_small():
                    small.append(pool.submit(bench.client.publish, bench.broker.endpoint, size=CLAIM_BYTES, **messages))

                seconds = seconds_to_write(way, store, count, size, window, publish_small)
                seconds = max(seconds, small[0].result()["seconds"])
            empty(store)
            return count / seconds

        return measure

    def floor():
        seconds = seconds_at_floor(bench.broker, queue_type, bytes(CLAIM_BYTES), store, count, size, window)
        empty(store)
        return count / seconds

    ways = {name: bare(way) for name, way in ways_to_write(store).items()}
    rates = bench.interleaved({"direct": publish(None), "bellhop": publish(bellhop)} | ways)
    setting = f"unix, window {window}, {queue_type}"
    best = max(ways, key=lambda name: median(rates[name]))
    line("C1", setting, f"write {title}, bare programs",
         ", ".join(f"{name} {median(rates[name]):,.0f} /s" for name in ways))
    ratio_line("C1", setting, f"publish {title}, bellhop / bare, {best}", rates["bellhop"], rates[best], "/s")
    ratio_line("C1", setting, f"publish {title}, bellhop / direct", rates["bellhop"], rates["direct"], "/s", at_least=1)
    if aio_context(0):
        # Pairs of their own: whichever follows the direct run shares the machine with the broker's cleanup.
        rates = bench.interleaved({"bellhop": publish(bellhop), "floor": floor})
        ratio_line("C1", setting, f"publish {title}, bellhop / floor", rates["bellhop"], rates["floor"], "/s",
                   at_least=0.8)


def system_calls(bench, bellhop):
    work = WORKS["64 KiB"]
    log_path, record_path = (os.path.join(bench.folder, name) for name in ("strace.log", "strace.record"))
    tracer = processes.start(["strace", "-f", "-e", "raw=all", "-o", record_path, "-p", str(bellhop.pid)], log_path)

    def is_attached():
        with open(log_path) as log:
            return "attached" in log.read()

    processes.wait_until(is_attached, "strace", tracer, log_path)
    bench.client.publish(bellhop.unix, **work)
    processes.stop(tracer)
    with open(record_path) as file:
        record = file.read()
    names = Counter(re.findall(r"^\d+ +(\w+)\(", record, re.MULTILINE))
    calls = {name: count / work["count"] for name, count in names.items()}
    submitted = sum(int(taken, 0) for taken in re.findall(r"io_submit.* = (0x\w+)", record))
    total, flushes = sum(calls.values()), sum(calls.get(name, 0) for name in FLUSHES) + submitted / work["count"]
    most = ", ".join(f"{name} {calls[name]:.1f}" for name in sorted(calls, key=calls.get, reverse=True)[:6])
    setting = f"unix, window {work['window']}, classic"
    line("C1", setting, "system calls a 64 KiB claim", f"{total:.1f}: {most}", verdict(total <= 12, "<= 12"))
    line("C1", setting, "flushes a 64 KiB claim", f"{flushes:.2f}", verdict(flushes <= 1.2, "<= 1.2"))


def consume_rates(bench, bellhop, floor, store, queue_type):
    setting, works = f"unix, prefetch {PREFETCH}, {queue_type}", bench.chosen(WORKS)
    consume = partial(consume_claims, bench, store)
    # All sizes take turns, since they are compared with each other too.
    results = bench.interleaved({(title, proxy): partial(consume, bellhop, proxy, queue_type, work)
                                 for title, work in works.items() for proxy in (bellhop, floor)})
    mb_per_s = {(title, proxy): [each[RATE] * works[title]["size"] / 1e6 for each in values]
                for (title, proxy), values in results.items()}
    for title in works:
        ratio_line("C6", setting, f"consume {title}, bellhop / floor", mb_per_s[title, bellhop], mb_per_s[title, floor],
                   "MB/s", at_least=0.9)
    for smaller, title in zip(works, list(works)[1:]):
        ratio_line("C6", setting, f"consume through bellhop, {title} / {smaller}", mb_per_s[title, bellhop],
                   mb_per_s[smaller, bellhop], "MB/s", at_least=0.96, named=" (no fall, within the noise)")
    against_direct(bench, store, bellhop, queue_type)


def against_direct(bench, store, bellhop, queue_type):
    for title, work in bench.chosen(WORKS).items():
        results = bench.interleaved({proxy: partial(consume_claims, bench, store, proxy, proxy, queue_type, work)
                                     for proxy in (bellhop, None)})
        for way, figure in (("publish", "published_per_s"), ("consume", RATE)):
            ratio_line("C6", f"unix, prefetch {PREFETCH}, {queue_type}", f"{way} {title}, bellhop / direct",
                       *picked(results, figure, bellhop, None), "/s")
