"""Resident memory by the number of connections: idle, and while each moves large bodies."""

import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from .advance import acknowledge
from .client import fresh_queue
from .directories import empty
from .processes import resident_kib
from .report import line, recorded
from .runs import confirming
from .services import bellhop_with_store

BODY_BYTES = 4 << 20


def move(body_frames, count, barrier, channel):
    """All connections publish at once, then all consume at once."""
    queue = fresh_queue()
    channel.declare(queue, exclusive=True)
    channel.call("basic.qos", prefetch_count=count)
    barrier.wait()
    for _ in range(count):
        channel.publish("", queue, body_size=BODY_BYTES)
        channel.client.send_raw(body_frames)
    while channel.wait_for("basic.ack").delivery_tag < count:
        pass
    barrier.wait()
    channel.send("basic.consume", queue=queue, consumer_tag="w", nowait=True)
    acknowledge(channel, count, BODY_BYTES)
    channel.client.abort()


def memory(bench):
    if not bench.bellhop_binary:
        return
    for count in (1, 10, 50, 200):
        store, bellhop = bellhop_with_store(bench)
        with ThreadPoolExecutor(10) as pool:
            channels = list(pool.map(confirming, [bellhop.unix.removeprefix("unix:")] * count))
        idle_mib = resident_kib(bellhop.pid) / 1024
        frames = b"".join(channels[0].publish_frames("", "", bytes(BODY_BYTES))[2:])
        work = partial(move, frames, bench.scaled(max(2, 50 // count)), threading.Barrier(count, timeout=120))
        with ThreadPoolExecutor(count) as pool:
            list(pool.map(work, channels))
        peak_mib = resident_kib(bellhop.pid, "VmHWM") / 1024
        recorded.update({f"{count} idle": [[idle_mib]], f"{count} busy": [[peak_mib]]})
        line("memory", f"unix, {count} sessions, classic", "resident: idle, peak with bodies of 4 MiB",
             f"{idle_mib:.1f}, {peak_mib:.1f} MiB")
        bellhop.stop()
        empty(store)
