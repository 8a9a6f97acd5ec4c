"""A connection ends while its no_ack consumer is far behind. Each message is read, parked or still in its queue."""

import contextlib
import select
import time

import pytest

from support import amqp
from support.bellhop import short_waits
from support.claims import body_of, claim, put_object
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until
from support.retries import fill, publish
from support.stalls import repeated_after_stall

DOORS = pytest.mark.parametrize("door", ["socket", "tcp"])


def start(bellhop, env=None, **config):
    return bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}], **config}, env=env)


def behind(site, address, queue):
    site.clients.append(amqp.connect(address, vhost=site.vhost))
    consumer = site.clients[-1].channel()
    consumer.publish("", "nowhere", b"a publisher without confirms is closed soonest")
    consumer.send("basic.consume", queue=queue, no_ack=True, nowait=True)
    assert select.select([consumer.client.sock], [], [], 60)[0]
    return consumer


def read_to_the_end(consumer, handle=lambda body: None):
    bodies = []
    with contextlib.suppress(amqp.AmqpError):
        while True:
            bodies.append(consumer.deliver().body[:8])
            handle(bodies[-1])
    return bodies


def assert_rest_is_kept(site, queue, count):
    wait_until(lambda: site.count(queue) + (site.count(queue + ".parked") or 0) == count, 20, f"{count} kept messages")


@DOORS
@pytest.mark.parametrize("kind, results_on", [("classic", None), ("quorum", "channel"), ("classic", "connection")])
@repeated_after_stall(0.2)
def test_a_drain_lets_it_catch_up(site, bellhop, door, kind, results_on):
    daemon = start(bellhop, limits={"drain_timeout": "5m"})
    queue, results = site.queue(kind, f"jobs{daemon.pid}"), site.queue(word=f"results{daemon.pid}")
    fill(site, queue, 1000, 1000)
    consumer = behind(site, getattr(daemon, door), queue)
    out = site.channel(daemon.socket).client.channel() if results_on == "connection" else consumer
    daemon.sigterm()
    site.direct.expect_nothing(1.5)  # longer than a close waits for its answer

    def handle(body):
        if results_on:
            time.sleep(0.003)  # so it still works on what it has read ahead when its socket is empty
            out.publish("", results, body)

    bodies = read_to_the_end(consumer, handle)
    assert daemon.wait() == 0
    assert bodies == [b"%08d" % number for number in range(len(bodies))]
    site.wait_count(queue, 1000 - len(bodies))
    site.wait_count(results, len(bodies) if results_on else 0)


@DOORS
@repeated_after_stall(0.2)
def test_a_drain_awaits_the_results_of_a_backlog_in_its_memory(site, bellhop, door):
    daemon = start(bellhop, limits={"drain_timeout": "5m"})
    queue, results = site.queue(word=f"jobs{daemon.pid}"), site.queue(word=f"results{daemon.pid}")
    fill(site, queue, 150, 100)
    consumer, out = behind(site, getattr(daemon, door), queue), site.channel(daemon.socket).client.channel()
    backlog = [consumer.deliver().body for _ in range(150)]
    daemon.sigterm()
    for body in backlog:
        time.sleep(0.01)
        out.publish("", results, body)
    assert daemon.wait() == 0
    site.wait_count(results, 150)


@repeated_after_stall(0.2, broker_s=0.6)
def test_a_steady_publisher_beside_it_does_not_outlast_the_drain(site, bellhop):
    daemon = start(bellhop, limits={"drain_timeout": "6s"})
    daemon.expect_exit = None  # asserted below, for the try that counts
    queue, events = site.queue(word=f"jobs{daemon.pid}"), site.queue(word=f"events{daemon.pid}")
    site.put(queue, b"job")
    behind(site, daemon.socket, queue).deliver()
    out, confirmed = site.channel(daemon.socket), 0
    daemon.sigterm()
    with contextlib.suppress(amqp.AmqpError):
        while publish(out, "", events) == "ack":
            confirmed += 1
            time.sleep(0.02)
    assert daemon.wait() == 0 and "clients still publish" in daemon.log
    site.wait_count(events, confirmed)


@pytest.mark.parametrize("door, count, size", [("socket", 1000, 1000), ("tcp", 200, 50_000), ("socket", 20, 2_000_000)])
@repeated_after_stall(0.2, broker_s=0.6)
def test_what_it_cannot_read_in_time_is_parked(site, bellhop, door, count, size):
    daemon = start(bellhop, limits={"drain_timeout": "8s"})
    daemon.expect_exit = None  # asserted below, for the try that counts
    queue = site.queue(word=f"jobs{daemon.pid}")
    site.direct.declare(queue + ".parked", durable=True)
    if size > 65536:
        site.put(queue, *[claim(put_object(daemon, body_of(size)))] * count)
    else:
        fill(site, queue, count, size)
    consumer = behind(site, getattr(daemon, door), queue)
    daemon.sigterm()
    assert daemon.wait() == 0 and "a no_ack consumer is still busy" in daemon.log
    assert_rest_is_kept(site, queue, count - len(read_to_the_end(consumer)))


@DOORS
def test_it_can_read_on_after_the_broker_is_lost(site, bellhop, rabbit, gate, door):
    """Some claims are still being fetched then."""
    with Proxy(rabbit.upstream) as proxy:
        daemon = start(bellhop, gate.env, broker={"url": proxy.url})
        queue = site.queue()
        site.put(queue, b"first", *[claim(put_object(daemon, body_of(2_000_000)))] * 3, b"last")
        gate.close(call="pread")
        consumer = behind(site, getattr(daemon, door), queue)
        site.wait_count(queue, 0)
        consumer.count(queue)  # its answer follows the deliveries
        proxy.cut()
        daemon.wait_log("the broker connection was lost")
        gate.open()
        assert len(read_to_the_end(consumer)) == 5


@DOORS
def test_a_publisher_that_never_reads_its_delivery_still_learns_of_a_lost_broker(site, bellhop, rabbit, door):
    with Proxy(rabbit.upstream) as proxy:
        daemon, queue = start(bellhop, short_waits(close=600_000), broker={"url": proxy.url}), site.queue()
        site.put(queue, b"unread")
        channel = behind(site, getattr(daemon, door), queue)
        proxy.cut()
        daemon.wait_log("the broker connection was lost")
        for _ in range(2):
            channel.client.send_raw(b"".join(channel.publish_frames("", queue, b"dropped")))
        daemon.wait_log("session closed session=1 ")
        assert read_to_the_end(channel) == [b"unread"]
