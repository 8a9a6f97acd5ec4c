"""S4: one large body over a thin link (support/thin_link.py), against a bare upload by curl."""

import os
import subprocess
import sys
import tempfile
import time
from functools import partial

from . import processes
from .buckets import PASSWORD, USER, Minio
from .client import fresh_queue
from .cloud import side_by_side
from .report import picked, ratio_line
from .runs import confirming
from .services import Bellhop

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", ".."))

from support.thin_link import ThinLink  # noqa: E402

KBIT, BODY_BYTES, PAIRS_MAX = 1000, 30_000_000, 3
# Each has more keys of the store, and more sections of the file. In those, {folder} is an empty folder.
CONFIGURATIONS = {"defaults": ("", ""), "timeout: 10s": (", timeout: 10s", ""),
                  "spool.when: always": ("", "spool: { path: {folder}, when: always }\n"
                                             "routes: [{ name: all, match: { exchange: '' }, durability: spool }]\n")}


def bare_upload(bench, link, endpoint, body):
    with link.site():
        began = time.monotonic()
        subprocess.run(["curl", "-sSf", "--noproxy", "*", "-X", "PUT", "--data-binary", "@-", "-u",
                        f"{USER}:{PASSWORD}", "--aws-sigv4", "aws:amz:us-east-1:s3",
                        "-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD", f"{endpoint}/bench/{fresh_queue()}"],
                       input=body, check=True)
        return time.monotonic() - began


def publish(bench, link, endpoint, body, store_keys, sections):
    """The time ends when the claim is in its queue, because a confirm may come from a spool."""
    direct, queue = confirming(f"127.0.0.1:{bench.broker.port}"), fresh_queue()
    direct.declare(queue, durable=True)
    direct.call("basic.consume", queue=queue, no_ack=True)
    extra = (f"stores:\n  claims: {{ type: s3, endpoint: '{endpoint}', bucket: bench, access_key: {USER}, "
             f"secret_key: {PASSWORD}{store_keys} }}\nclaim_check: {{ store: claims }}\n"
             + sections.replace("{folder}", tempfile.mkdtemp(dir=bench.folder)))
    link.beside(bench.broker.port)
    with link.site():
        bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "thin", extra, logs_in=True)
    channel = confirming(bellhop.unix.removeprefix("unix:"))
    began = time.monotonic()
    channel.publish("", queue, body)
    direct.expect("basic.deliver", timeout=10 * len(body) * 8 / (KBIT * 1000))
    seconds = time.monotonic() - began
    channel.expect("basic.ack")
    for each in channel, direct:
        each.client.close()
    bellhop.stop()
    return seconds


@processes.scope()
def s4(bench):
    if not bench.bellhop_binary:
        return
    if os.geteuid() != 0:
        raise RuntimeError("S4 shapes links in network namespaces: use sudo")
    bucket, body = Minio(bench.folder, 0, 0), os.urandom(bench.scaled(BODY_BYTES))

    def trial(upload):
        with ThinLink(KBIT) as link:
            seconds = upload(bench, link, f"http://{link.across(bucket.server_port)}", body)
            return {"time": seconds, "bytes": link.carried_bytes("up") / 1e6}

    uploads = {"curl": bare_upload} | {name: partial(publish, store_keys=keys, sections=sections)
                                       for name, (keys, sections) in CONFIGURATIONS.items()}
    pairs = range(min(bench.pairs, PAIRS_MAX))
    trials = side_by_side({(name, pair): partial(trial, upload) for pair in pairs for name, upload in uploads.items()})
    results = {name: [trials[name, pair] for pair in pairs] for name in uploads}
    for name in CONFIGURATIONS:
        for figure, unit in ("time", "s"), ("bytes", "MB"):
            ratio_line("S4", f"{len(body) / 1e6:g} MB at {KBIT} kbit/s, {name}", f"{figure}, bellhop / curl",
                       *picked(results, figure, name, "curl"), unit, at_most=1.1)
