"""S1 and S2: messages of 1 KiB with `spool.when: always`."""

import tempfile
import time
from functools import partial
from statistics import median

from . import processes
from .always_spooling import AlwaysSpooling, Destination
from .client import RATE
from .report import line, ratio_line, recorded, verdict
from .runs import confirming, publish_all
from .services import Broker
from .spool import COUNT, SETTING

from support.proxy import Proxy  # importing .runs has put it on the path

WINDOW, BODY = 256, bytes(1024)
# The publisher of S2 looks at the spool after every few windows, and pauses while more than this waits.
BACKLOG_MAX, WINDOWS_PER_LOOK = 2048, 4
TRICKLE_COUNT, TRICKLE_PAUSE_S, TRICKLE_ADDED_MS_MAX = 60, 0.025, 10


def direct_rate(bench, count):
    return bench.client.publish(bench.broker.endpoint, count=count, window=WINDOW)[RATE]


def confirm_rate(bench, bellhop, count, **options):
    return bench.client.publish(bellhop.unix, count=count, window=WINDOW, no_broker=True, **options)[RATE]


def beside_healthy_broker(bench, bellhop, count):
    with Destination(bench) as queue:
        rate = confirm_rate(bench, bellhop, count, queue=queue.name)
        queue.await_count(count)
        bellhop.await_empty()
    return rate


def beside_stuck_broker(bench, bellhop, count):
    before = bellhop.waiting()
    rate = confirm_rate(bench, bellhop, count)
    if (grown := bellhop.waiting() - before) != count:
        raise RuntimeError(f"S1: the broker should take nothing, but {grown} of {count} messages wait in the spool")
    return rate


@processes.scope()
def s1(bench):
    if not bench.bellhop_binary:
        return
    count = bench.scaled(COUNT)
    alarmed = Broker(tempfile.mkdtemp(dir=bench.folder), settings="disk_free_limit.absolute = 1000000GB\n")
    with Proxy(f"127.0.0.1:{bench.broker.port}") as link:
        states = {"healthy": partial(beside_healthy_broker, bench, AlwaysSpooling(bench), count),
                  "silent": partial(beside_stuck_broker, bench, AlwaysSpooling(bench, link.address), count),
                  "in an alarm": partial(beside_stuck_broker, bench,
                                         AlwaysSpooling(bench, f"127.0.0.1:{alarmed.port}"), count)}
        link.stall()
        rates = bench.interleaved({"direct": partial(direct_rate, bench, count), **states})
    for state in states:
        ratio_line("S1", SETTING, f"confirms, broker {state} / direct", rates[state], rates["direct"], "/s", 1.0)


def sustained_rate(bench, bellhop, count):
    """Up to the last message's arrival in its queue."""
    def windows(frames):
        for number, sent in enumerate(range(0, count, WINDOW)):
            if number % WINDOWS_PER_LOOK == 0:
                processes.wait_until(lambda: bellhop.waiting() <= BACKLOG_MAX, "a smaller backlog")
            size = min(WINDOW, count - sent)
            yield frames * size, size

    with Destination(bench) as queue:
        channel = confirming(bellhop.path)
        began_s = time.monotonic()
        publish_all(channel, windows(b"".join(channel.publish_frames("", queue.name, BODY, delivery_mode=2))))
        seconds = queue.await_count(count) - began_s
        channel.client.close()
        bellhop.await_empty()
    return count / seconds


def trickle(bench, bellhop):
    """The milliseconds from each confirm of the spool to its delivery, and those of as many direct confirms."""
    def confirm_ms(channel, queue):
        time.sleep(TRICKLE_PAUSE_S)
        began_s = time.monotonic()
        channel.publish("", queue.name, BODY, delivery_mode=2)
        channel.expect("basic.ack")
        return 1000 * (time.monotonic() - began_s)

    delays_ms, direct_ms = [], []
    with Destination(bench) as queue, Destination(bench) as direct:
        channel, consumer = confirming(bellhop.path), queue.consume()
        for _ in range(bench.scaled(TRICKLE_COUNT)):
            direct_ms.append(confirm_ms(direct.channel, direct))
            confirm_ms(channel, queue)
            confirmed_s = time.monotonic()
            consumer.expect("basic.deliver")
            delays_ms.append(1000 * (time.monotonic() - confirmed_s))
        channel.client.close()
    return delays_ms, direct_ms


@processes.scope()
def s2(bench):
    if not bench.bellhop_binary:
        return
    bellhop, count = AlwaysSpooling(bench), bench.scaled(COUNT)
    rates = bench.interleaved({"direct": partial(direct_rate, bench, count),
                               "bellhop": partial(sustained_rate, bench, bellhop, count)})
    ratio_line("S2", SETTING, "sustained / direct", rates["bellhop"], rates["direct"], "/s", 0.5)
    what, (ours, theirs) = "confirm to queue, and a direct confirm", map(median, trickle(bench, bellhop))
    recorded[what] = [[ours], [theirs]]
    line("S2", "unix, one at a time, classic", what, f"median {ours:.2f} and {theirs:.2f} ms",
         verdict(ours <= theirs + TRICKLE_ADDED_MS_MAX, f"<= {theirs + TRICKLE_ADDED_MS_MAX:.2f} ms"))
