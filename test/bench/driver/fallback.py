"""C11: what it costs a healthy store's claims that they could fall back inline."""

import os
import pathlib
import tempfile
import time
from functools import partial
from statistics import mean

from . import processes
from .client import fresh_queue
from .cloud import Route
from .report import ratio_line
from .runs import amqp
from .services import Bellhop

KEYS = {"off": "inline_fallback: 0", "without the key": "", "with the key": "inline_fallback: 8MiB"}
TARGETS = {"without the key": 1.05, "with the key": 1.3}
PROCESSES = 4  # for each key: by their page faults, two with the same key can differ by a tenth


def cpu_ms(bellhop, folder, body, count):
    """Of one claim in a burst without confirms."""
    channel = amqp.connect(bellhop.unix.removeprefix("unix:")).channel()
    queue = channel.declare(fresh_queue(), exclusive=True)
    frames = b"".join(channel.publish_frames("", queue, body))
    before_s = processes.cpu_s_of(bellhop.pid)
    for _ in range(count):
        channel.client.send_raw(frames)
    while channel.count(queue) < count:
        time.sleep(0.01)
    took_s = processes.cpu_s_of(bellhop.pid) - before_s
    if "takes no payloads" in pathlib.Path(bellhop.log_path).read_text():
        raise RuntimeError("a body has reached the broker")
    channel.client.abort()
    for payload in folder.glob("[0-9a-f]*"):
        payload.unlink()
    return 1000 * took_s / count


def mean_cpu_ms(bellhops, *work):
    return mean(cpu_ms(each, *work) for each in bellhops)


@processes.scope()
def c11(bench):
    if not bench.bellhop_binary:
        return
    folder, bucket = pathlib.Path(tempfile.mkdtemp(dir=bench.folder)), Route(bench)
    stores = {"directory": f"type: filesystem, path: {folder}",
              "bucket": f"type: s3, endpoint: 'https://127.0.0.1:{bucket.bucket_port}', bucket: bench, "
                        "access_key: bench, secret_key: bench, probe: false"}
    for kind, store in stores.items():
        bellhops = {name: [Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "fallback",
                                   f"stores: {{ claims: {{ {store} }} }}\nclaim_check: {{ {key} }}\n",
                                   ["env", f"AWS_CA_BUNDLE={bucket.certificate}"]) for _ in range(PROCESSES)]
                    for name, key in KEYS.items()}
        for mib in 1, 6:
            work = folder, os.urandom(mib << 20), bench.scaled((150 if kind == "directory" else 60) // mib)
            results = bench.interleaved({name: partial(mean_cpu_ms, each, *work) for name, each in bellhops.items()})
            for name, most in TARGETS.items():
                ratio_line("C11", f"{kind}, {mib} MiB, no confirms", f"CPU time, {name} / 0", results[name],
                           results["off"], "ms", at_most=most)
