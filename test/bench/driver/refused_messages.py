"""S7 and S8: messages that the broker does not take, with `spool.when: always`."""

import contextlib
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import quantiles

from . import processes
from .always_spooling import AlwaysSpooling, Destination
from .cloud import side_by_side
from .report import line, ratio_line, verdict
from .runs import confirming
from .spool import spool_state

from support import amqp  # importing .runs has put it on the path

ROUTES = [{"name": "all", "durability": "spool"}]
BODY_BYTES = 100
ROUND_TRIP_S, EVENTS_PER_S, ADDED_MS_MAX = 0.1, 10, 1000
# A trial outlasts the five minutes after which the neighbour's messages are set aside.
EVENT_COUNT, STRAGGLERS_S = 3600, 20
MANY, FEW, LATE_S, PEAK_MIB_MAX = 1_000_000, 100_000, 120, 64


def distant_broker(bench, round_trip_s=ROUND_TRIP_S):
    [port] = processes.free_ports(1)
    log_path = os.path.join(bench.folder, f"relay-{port}")
    relay = processes.start([sys.executable, os.path.join(os.path.dirname(__file__), "relay.py"),
                             *map(str, (port, bench.broker.port, 0, round_trip_s))], log_path)
    processes.wait_until(lambda: processes.accepts(f"tcp:127.0.0.1:{port}"), "the relay", relay, log_path)
    return f"127.0.0.1:{port}"


def publish_events(bellhop, began_s, count, exchange, routing_key, mandatory=False):
    channel = confirming(bellhop.path)
    for number in range(count):
        time.sleep(max(0, began_s + number / EVENTS_PER_S - time.monotonic()))
        channel.publish(exchange, routing_key, b"%0*d" % (BODY_BYTES, number), mandatory=mandatory, delivery_mode=2)
        channel.expect("basic.ack")
    channel.client.close()


def delays_beside(bench, bellhop, neighbour):
    """Gives the 99th percentile of the good events' delay, and how many have not come. Those count until the end."""
    count, arrived_s = bench.scaled(EVENT_COUNT), []
    with Destination(bench) as queue, ThreadPoolExecutor(2) as pool:
        consumer, began_s = queue.consume(), time.monotonic()
        ends_s = began_s + count / EVENTS_PER_S + STRAGGLERS_S
        publishers = [pool.submit(publish_events, bellhop, began_s, count, *address)
                      for address in [("", queue.name), neighbour] if address]
        with contextlib.suppress(amqp.Timeout):
            while len(arrived_s) < count:
                number = int(consumer.expect("basic.deliver", timeout=max(0.001, ends_s - time.monotonic())).body)
                if number > len(arrived_s):
                    raise RuntimeError(f"S7: event {number} has overtaken event {len(arrived_s)}")
                if number == len(arrived_s):
                    arrived_s.append(time.monotonic())
        for each in publishers:
            each.result()
        bellhop.stop()
    missing = count - len(arrived_s)
    delays_s = [at_s - began_s - number / EVENTS_PER_S for number, at_s in enumerate(arrived_s + [ends_s] * missing)]
    return 1000 * quantiles(delays_s, n=100, method="inclusive")[98], missing


@processes.scope()
def s7(bench):
    if not bench.bellhop_binary:
        return
    direct = confirming(f"127.0.0.1:{bench.broker.port}")
    direct.call("exchange.declare", exchange="forbidden", type="topic", internal=True)
    direct.declare("full", durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    direct.client.close()
    neighbours = {"no neighbour": None, "a missing exchange": ("missing", "key"),
                  "a forbidden exchange": ("forbidden", "key"), "a full queue": ("", "full"),
                  "no subscriber": ("amq.topic", "nobody", True)}
    results = side_by_side({name: partial(delays_beside, bench,
                                          AlwaysSpooling(bench, distant_broker(bench), routes=ROUTES), neighbour)
                            for name, neighbour in neighbours.items()})
    at_most_ms = results["no neighbour"][0] + ADDED_MS_MAX
    for name, (delay_ms, missing) in results.items():
        line("S7", f"a round trip of {1000 * ROUND_TRIP_S:.0f} ms, classic", f"delay, 99th percentile, {name}",
             f"{delay_ms:,.0f} ms" + (f" or more; {missing:,} events have not come" if missing else ""),
             verdict(delay_ms <= at_most_ms and not missing, f"<= {at_most_ms:,.0f} ms") if neighbours[name] else "")


def fill_for_late_exchange(bench, count):
    """Returns a function that declares the exchange when it is late enough, and gives the seconds and the peak MiB."""
    bellhop, exchange = AlwaysSpooling(bench, routes=ROUTES), f"late-{count}"
    messages = {"count": count, "size": BODY_BYTES}
    began_s = bench.client.publish(bellhop.unix, exchange=exchange, window=256, no_broker=True, **messages)["began_s"]

    def forward():
        time.sleep(max(0, began_s + bench.scaled(LATE_S) - time.monotonic()))
        with Destination(bench) as queue:
            queue.channel.send("exchange.declare", exchange=exchange, type="fanout", nowait=True)
            queue.channel.call("queue.bind", queue=queue.name, exchange=exchange)
            processes.wait_until(queue.count, "the first message")
            seconds = bench.client.run("consume", bench.broker.endpoint, queue=queue.name, prefetch=500,
                                       keep_queue=True, **messages)["seconds"]
        bellhop.await_empty()
        if spool_state(bellhop)["forwarded"] != count:
            raise RuntimeError(f"S8: {count} messages were published, but the spool says {spool_state(bellhop)}")
        peak_mib = bellhop.peak_mib()
        bellhop.stop()
        return seconds, peak_mib
    return forward


@processes.scope()
def s8(bench):
    if not bench.bellhop_binary:
        return
    few, many, setting = bench.scaled(FEW), bench.scaled(MANY), f"unix, {BODY_BYTES} bytes, classic"
    forwards = [fill_for_late_exchange(bench, count) for count in (few, many)]
    (few_s, few_mib), (many_s, many_mib) = (forward() for forward in forwards)
    ratio_line("S8", setting, f"first to last, in order, {many:,} / {few:,}", [many_s], [few_s], "s", at_most=12)
    line("S8", setting, f"peak memory with {many:,} and {few:,}", f"{many_mib:.1f} and {few_mib:.1f} MiB",
         verdict(many_mib <= PEAK_MIB_MAX, f"<= {PEAK_MIB_MAX} MiB"))
