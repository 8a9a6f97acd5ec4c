"""A1 and A2: AMQP 1.0 through bellhop against the same client direct."""

import shutil
from functools import partial

from .amqp10_client import consume, open_session, publish
from .client import CPU, RATE, fresh_queue
from .directories import CLAIM_BYTES, WORKS, empty
from .floor import aio_context, seconds_at_floor
from .processes import cpu_s_of
from .report import ratio_line
from .services import bellhop_with_store

SMALL = {"size": 1024, "count": 20000, "window": 500}
LARGE = {title: WORKS[title] for title in ("1 MiB", "10 MiB")}


def round_trip(broker, proxy, queue_type, size, count, window):
    """Publishes to a new queue, then consumes it. For each way: messages a second, and the proxy's CPU us a message."""
    queue, session, figures = fresh_queue(), open_session(broker.endpoint), {}
    manage = session.management()
    manage("PUT", f"/queues/{queue}", {"durable": True, "arguments": {"x-queue-type": queue_type}})
    for way in (publish, consume):
        before = proxy and cpu_s_of(proxy.pid)
        rate = way(proxy.tcp if proxy else broker.endpoint, queue, size, count, window)
        figures[way.__name__] = {RATE: rate, CPU: proxy and (cpu_s_of(proxy.pid) - before) * 1e6 / count}
    if left := manage("DELETE", f"/queues/{queue}").value["message_count"]:
        raise RuntimeError(f"{left} messages were left in {queue}")
    session.connection.close()
    return figures


def show(identity, queue_type, title, results, ours, theirs, figure, **target):
    """Returns the median ratio of each way."""
    return {way: ratio_line(identity, f"tcp, batching, {queue_type}", f"{way} {title}, {ours} / {theirs}",
                            *([each[way][figure] for each in results[name]] for name in (ours, theirs)),
                            "/s" if figure == RATE else "us", **target)
            for way in results[theirs][0]}


def a1(bench):
    """1 KiB with a credit of 500."""
    proxies = {"direct": None, "HAProxy": bench.haproxy}
    if bench.bellhop_binary:
        proxies["bellhop"] = bench.bellhop("stamp")
    work = SMALL | {"count": bench.scaled(SMALL["count"])}
    for queue_type in bench.queue_types:
        results = bench.interleaved({name: partial(round_trip, bench.broker, proxy, queue_type, **work)
                                     for name, proxy in proxies.items()})
        show("A1", queue_type, "1 KiB", results, "HAProxy", "direct", RATE)
        if bench.bellhop_binary:
            show("A1", queue_type, "1 KiB", results, "bellhop", "direct", RATE)
            show("A1", queue_type, "1 KiB", results, "bellhop", "HAProxy", RATE, at_least=0.95)
            show("A1", queue_type, "1 KiB, CPU", results, "bellhop", "HAProxy", CPU, at_most=2)


def a2(bench):
    """1 MiB and 10 MiB, by way of a directory with fsync."""
    if not bench.bellhop_binary:
        return
    store, bellhop = bellhop_with_store(bench)

    def measure(proxy, queue_type, work):
        empty(store)
        return round_trip(bench.broker, proxy, queue_type, **work)

    def floor(queue_type, work):
        empty(store)
        seconds = seconds_at_floor(bench.broker, queue_type, bytes(CLAIM_BYTES), store, **work)
        return {"publish": {RATE: work["count"] / seconds}}

    for title, work in bench.chosen(LARGE).items():
        for queue_type in bench.queue_types:
            measures = {name: partial(measure, proxy, queue_type, work)
                        for name, proxy in (("direct", None), ("bellhop", bellhop))}
            if aio_context(0):
                measures["floor"] = partial(floor, queue_type, work)
            results = bench.interleaved(measures)
            ratios = show("A2", queue_type, title, results, "bellhop", "direct", RATE, at_least=1)
            if ratios["publish"] < 1 and "floor" in results:
                show("A2", queue_type, title, results, "bellhop", "floor", RATE, at_least=0.9)
    bellhop.stop()
    shutil.rmtree(store)
