"""S5: the delay of small events, while a large body is uploaded over the same thin link."""

import os
import socket
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median, quantiles

from . import processes
from .always_spooling import EVERYTHING, AlwaysSpooling, Destination
from .buckets import Minio
from .cloud import side_by_side
from .report import line, picked, ratio_line
from .runs import confirming
from .spooled_payloads import bucket_at
from .thin import BODY_BYTES, KBIT, PAIRS_MAX, ThinLink, bare_upload

EVENTS_PER_S, EVENT_BYTES = 10, 1024
LAST_EVENT = b"last"


def delays_ms(bench, channel, upload):
    """Publishes events on `channel` until upload() returns. Each delay is from when it was due until its delivery."""
    def arrivals(consumer):
        bodies = iter(lambda: consumer.expect("basic.deliver", timeout=300).body, LAST_EVENT)
        return [(int(body), time.monotonic()) for body in bodies]

    with Destination(bench) as queue, ThreadPoolExecutor(2) as pool:
        arriving, uploading = pool.submit(arrivals, queue.consume()), pool.submit(upload)
        began_s, sent = time.monotonic(), 0
        while not uploading.done():
            channel.publish("", queue.name, b"%0*d" % (EVENT_BYTES, sent), delivery_mode=2)
            sent += 1
            time.sleep(max(0, began_s + sent / EVENTS_PER_S - time.monotonic()))
        channel.publish("", queue.name, LAST_EVENT, delivery_mode=2)
        arrived = arriving.result()
        uploading.result()
    if [number for number, _ in arrived] != list(range(sent)):
        raise RuntimeError(f"S5: {len(arrived)} of {sent} events have arrived, or not in their order")
    channel.client.close()
    return [1000 * (at_s - began_s - number / EVENTS_PER_S) for number, at_s in arrived]


def direct(bench, link, broker, endpoint, body):
    with link.site():
        channel = confirming(broker)
    channel.client.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return delays_ms(bench, channel, partial(bare_upload, bench, link, endpoint, body))


def spooled(bench, link, broker, endpoint, body):
    with Destination(bench) as queue:
        routes = [{"name": "attachments", "match": {"routing_key": queue.name}, "durability": "spool"}, *EVERYTHING]
        with link.site():
            bellhop = AlwaysSpooling(bench, broker, stores=bucket_at(endpoint), routes=routes)

        def upload():
            channel = confirming(bellhop.path)
            channel.publish("", queue.name, body, delivery_mode=2)
            channel.expect("basic.ack")
            channel.client.close()
            queue.consume().expect("basic.deliver", timeout=60 + 10 * len(body) * 8 / (KBIT * 1000))

        delays = delays_ms(bench, confirming(bellhop.path), upload)
    bellhop.stop()
    return delays


@processes.scope()
def s5(bench):
    if not bench.bellhop_binary:
        return
    if os.geteuid() != 0:
        raise RuntimeError("S5 shapes links in network namespaces: use sudo")
    bucket, body = Minio(bench.folder, 0, 0), os.urandom(bench.scaled(BODY_BYTES))

    def trial(way):
        with ThinLink(KBIT) as link:
            delays = way(bench, link, link.across(bench.broker.port), f"http://{link.across(bucket.server_port)}", body)
        return {"median": median(delays), "99th percentile": quantiles(delays, n=100, method="inclusive")[98],
                "events": len(delays)}

    ways, pairs = {"bellhop": spooled, "direct": direct}, range(min(bench.pairs, PAIRS_MAX))
    trials = side_by_side({(name, pair): partial(trial, way) for pair in pairs for name, way in ways.items()})
    results = {name: [trials[name, pair] for pair in pairs] for name in ways}
    setting = f"beside {len(body) / 1e6:g} MB at {KBIT} kbit/s"
    for figure, at_most in ("median", None), ("99th percentile", 1.5):
        ratio_line("S5", setting, f"delay, {figure}, bellhop / direct", *picked(results, figure, *ways), "ms",
                   at_most=at_most)
    line("S5", setting, "events in a trial, bellhop and direct",
         " and ".join(f"{median(each):,.0f}" for each in picked(results, "events", *ways)))
