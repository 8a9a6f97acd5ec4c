"""E1: from the first publish to the last acknowledgement, with publisher and consumer at work at once."""

import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from . import directories, processes
from .client import CPU, RATE, fresh_queue
from .report import picked, ratio_line
from .runs import confirming
from .services import BareProxy, HAProxy, bellhop_with_store

WORKS = {"1 KiB": {"size": 1 << 10, "count": 16384, "window": 500},
         "16 KiB": {"size": 16 << 10, "count": 6144, "window": 256},
         **{title: work | {"count": 2 * work["count"]} for title, work in directories.WORKS.items()}}
TARGETS = {"64 KiB": 1.1, "256 KiB": 1.5, "1 MiB": 1.5, "10 MiB": 1.5}
# These bodies stay in the message, so the floor is a proxy on each side that only copies bytes.
INLINE = ("1 KiB", "16 KiB")
DIRECT = (None, None)


def two_sidecars(bench):
    """A store's folder, the publisher's bellhop and the consumer's."""
    store, publisher = bellhop_with_store(bench)
    return store, publisher, bellhop_with_store(bench, store)[1]


def whole_way(bench, store, publisher, consumer, queue_type, work, beside=dict):
    """Direct if the sidecars are None. The CPU time is that of both. `beside` starts with the publisher, and returns
    more figures."""
    queue, direct = fresh_queue(), confirming(f"127.0.0.1:{bench.broker.port}")
    direct.declare(queue, durable=True, arguments={"x-queue-type": queue_type})
    messages = {"queue": queue, "queue_type": queue_type, "keep_queue": True, **work}
    with ThreadPoolExecutor(2) as pool:
        consuming = pool.submit(bench.client.run, "consume", bench.endpoint(consumer), cpu_of=consumer and consumer.pid,
                                prefetch=max(directories.PREFETCH, work["window"]), **messages)
        processes.wait_until(
            lambda: consuming.done() or direct.call("queue.declare", queue=queue, passive=True).consumer_count,
            "the consumer")
        more = pool.submit(beside)
        published = bench.client.publish(bench.endpoint(publisher), cpu_of=publisher and publisher.pid, no_broker=True,
                                         **messages)
        consumed = consuming.result()
    direct.call("queue.delete", queue=queue)
    direct.client.close()
    directories.empty(store)
    seconds = max(each["began_s"] + each["seconds"] for each in (published, consumed)) - published["began_s"]
    return {RATE: work["count"] / seconds, CPU: published[CPU] + consumed[CPU], **more.result()}


def e1(bench):
    if not bench.bellhop_binary:
        return
    store, *sidecars = two_sidecars(bench)
    haproxies = [HAProxy(bench.folder, bench.broker) for _ in sidecars]
    bare = [BareProxy(bench, mode, store) for mode in ("offload", "restore")]
    for queue_type in bench.queue_types:
        for title, work in bench.chosen(WORKS).items():
            ways = {"direct": DIRECT, "bellhop": sidecars}
            compared = [("bellhop", "direct", TARGETS.get(title))]
            if title in INLINE:
                ways["HAProxy"] = haproxies
                compared += ("HAProxy", "direct", None), ("bellhop", "HAProxy", 1)
            elif queue_type == "classic":
                ways["floor"] = bare
                compared += ("floor", "direct", None), ("bellhop", "floor", 0.9)
            results = bench.interleaved({name: partial(whole_way, bench, store, *ends, queue_type, work)
                                         for name, ends in ways.items()})
            setting = f"unix, window {work['window']}, {queue_type}"
            for ours, theirs, at_least in compared:
                ratio_line("E1", setting, f"{title}, {ours} / {theirs}", *picked(results, RATE, ours, theirs), "/s",
                           at_least if queue_type == "quorum" or theirs == "floor" else None)
            if title in INLINE:
                ratio_line("E1", setting, f"{title}, CPU time, bellhop / HAProxy",
                           *picked(results, CPU, "bellhop", "HAProxy"), "us")
    for each in *sidecars, *haproxies, *bare:
        each.stop()
    shutil.rmtree(store)
