"""During an alarm the broker stops reading a publisher. Its claims are tiny, so bellhop must stop too."""

import contextlib
import select

import pytest

from support.claims import body_of
from support.fleet import status_of
from support.rabbitmq import wait_until
from support.retries import Site, fill

BODY = body_of(100_000)


@pytest.fixture
def site(own_rabbit, bellhop, name):
    made = Site(own_rabbit, "/", name)
    yield made
    made.close()


@contextlib.contextmanager
def blocking(site, channel, queue):
    """An alarm, and the channel's connection blocked by its publish number 1."""
    site.node.block()
    try:
        channel.publish("", queue, b"first")
        channel.client.wait_for("connection.blocked", 0)
        yield
    finally:
        site.node.unblock()


def send_until_stuck(channel, queue, count_max=300):
    """How many publishes were begun, and the unsent bytes of the last."""
    sock, frames = channel.client.sock, b"".join(channel.publish_frames("", queue, BODY))
    for count in range(1, count_max + 1):
        rest = frames
        while rest:
            if not select.select([], [sock], [], 2)[1]:
                return count, rest
            rest = rest[sock.send(rest[:4096]):]
    pytest.fail("bellhop goes on reading")


def test_a_blocked_publisher_stalls_and_loses_nothing(site, bellhop):
    daemon, queue, backlog = bellhop(), site.queue(), site.queue(word="backlog")
    channel = site.channel(daemon.socket)
    for _ in range(3):
        channel.publish("", backlog, BODY)
    channel.confirms(3)
    with blocking(site, channel, queue):
        count, rest = send_until_stuck(channel, queue)
        assert len(daemon.objects()) == 3
        consumer = site.worker(daemon, backlog, prefetch=1)
        for _ in range(3):
            delivery = consumer.deliver()
            assert delivery.body == BODY
            consumer.ack(delivery.delivery_tag)
    channel.client.send_raw(rest)
    assert set(channel.confirms(count + 4).values()) == {"ack"}
    assert (site.count(queue), len(daemon.objects())) == (count + 1, count + 3)


@pytest.mark.parametrize("way", ["direct", "bellhop"])
def test_an_ack_and_a_close_behind_a_stalled_body_count_after_the_alarm(site, bellhop, way):
    queue, jobs = site.queue(word="results"), site.queue()
    site.put(jobs, b"job")
    channel = site.channel(site.node.address if way == "direct" else bellhop().socket)
    job = channel.get_wait(jobs, no_ack=False)
    with blocking(site, channel, queue):
        channel.publish("", queue, BODY[:70_000])
        channel.ack(job.delivery_tag)
        channel.client.send(0, "connection.close", reply_code=200)
        channel.client.expect_nothing(0.3)
    channel.client.wait_for("connection.close-ok", 0)
    site.wait_count(queue, 2)
    assert site.count(jobs) == 0


def test_a_client_that_reads_only_after_its_write_goes_on_after_the_alarm(site, bellhop):
    """The end of the alarm stands behind deliveries that the client does not take yet."""
    daemon, queue = bellhop(), site.queue()
    source = site.queue(word="source", **{"x-single-active-consumer": True})
    fill(site, source, 1000, 60_000)
    holder = site.channel(site.node.address)
    holder.call("basic.qos", prefetch_count=1)
    holder.call("basic.consume", queue=source)
    channel = site.worker(daemon, source)
    with blocking(site, channel, queue):
        count, rest = send_until_stuck(channel, queue)
        holder.client.abort()
        wait_until(lambda: site.count(source) < 950, what="more deliveries than the client's socket takes")
    channel.client.sock.settimeout(60)
    channel.client.sock.sendall(rest + b"".join(channel.publish_frames("", queue, BODY)) * 10)
    assert set(channel.confirms(count + 11).values()) == {"ack"}


def test_a_route_that_spools_is_still_taken(site, bellhop, tmp_path):
    queue = site.queue()
    daemon = bellhop({"broker": {"username": "guest", "password": "guest"}, "spool": {"path": str(tmp_path / "spool")},
                      "routes": [{"name": "kept", "match": {"exchange": ""}, "durability": "spool"}]})
    channel = site.channel(daemon.socket)
    with blocking(site, channel, queue):
        for _ in range(20):
            channel.publish("", queue, BODY)
        wait_until(lambda: len(daemon.objects()) == 20, what="all payloads")
    site.wait_count(queue, 21)


def test_an_http_publisher_still_gets_its_answer(own_rabbit, door):
    door = door(confirm_timeout="300ms")
    target = f"/v1/queues/{door.queue}"
    own_rabbit.block()
    try:
        wait_until(lambda: door.post(target, b"first").status == 504 and status_of(door.daemon)["broker"]["blocked"])
        assert {door.post(target, BODY).status for _ in range(8)} <= {503, 504}
    finally:
        own_rabbit.unblock()
    wait_until(lambda: door.post(target, BODY).status == 204, what="a confirm after the alarm")
