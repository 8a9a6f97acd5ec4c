"""Publishes without confirms on a route that does not spool, while the broker is away (docs/reference/spool.md)."""

import time

import pytest

from support.backlog import bodies, wait_for
from support.bellhop import short_waits
from support.rabbitmq import wait_until


@pytest.fixture
def it(spooling):
    return during_outage(spooling())


def during_outage(it):
    it.publisher().client.close()
    it.broker_leaves()
    return it


def publisher_that_waits(it):
    """Its publish has outlasted broker.connect_timeout, because a later one with confirms has been nacked."""
    up, confirmed = it.publisher(confirm=False), it.publisher()
    up.channel.publish("", it.plain, b"waits")
    for _ in range(2):
        confirmed.channel.publish("", it.plain, b"nacked")
        confirmed.channel.expect("basic.nack")
    up.client.expect_nothing(0.05)
    return up


def wait_for_drops(it, count):
    wait_until(lambda: it.admin.metrics()["bellhop_publishes_dropped_total", ""] == count, what=f"{count} drops")


def test_a_publish_waits_for_the_broker(it):
    with it.daemon.impatient():
        up = publisher_that_waits(it)
    up.channel.publish("", it.plain, b"behind")
    it.broker_returns()
    assert [each.body for each in it.take(2, it.plain)] == [b"waits", b"behind"]
    up.client.close()
    wait_for_drops(it, 0)


def test_the_wait_is_as_long_as_that_of_late_publishes(spooling):
    it = during_outage(spooling(env=short_waits(broker_outage=1500)))
    with it.daemon.impatient():
        up = it.publisher(confirm=False)
        began = time.monotonic()
        up.channel.publish("", it.plain, b"x")
        assert "no broker came within" in up.channel.expect_close(541).reply_text
        assert time.monotonic() - began > 1.4
    wait_for_drops(it, 1)


def test_a_channels_close_ends_the_wait_with_an_error(it):
    with it.daemon.impatient():
        up = publisher_that_waits(it)
        up.channel.send("channel.close", reply_code=200)
        up.client.expect("channel.close", reply_code=541)
    wait_for_drops(it, 1)


def test_a_connections_close_ends_the_wait_without_a_close_ok(it):
    with it.daemon.impatient():
        up = publisher_that_waits(it)
        up.client.send(0, "connection.close", reply_code=200)
        up.client.expect("connection.close", reply_code=320)
        up.client.abort()
    wait_for_drops(it, 1)


@pytest.mark.parametrize("what, channel", [("channel", 1), ("connection", 0)])
def test_a_close_succeeds_if_the_broker_returns_in_time(it, what, channel):
    with it.daemon.impatient():
        up = publisher_that_waits(it)
    up.client.send(channel, what + ".close", reply_code=200)
    up.client.expect_nothing(0.1)
    it.broker_returns(wait=False)
    up.client.expect(what + ".close-ok")
    assert it.take(1, it.plain)[0].body == b"waits"


def test_a_spooling_publish_passes_the_waiting_one_and_ends_its_wait(it):
    with it.daemon.impatient():
        up = publisher_that_waits(it)
        up.channel.publish("", it.queue, b"spooled")
        up.channel.expect_close(541)
    wait_for(it.daemon, waiting=1)
    wait_for_drops(it, 1)
    it.broker_returns()
    assert it.take(1)[0].body == b"spooled"
    assert bodies(it.direct, it.plain) == []


def test_a_repeated_declaration_passes_the_waiting_publish(spooling):
    it = spooling()
    it.publisher().channel.declare(it.plain, durable=True)
    up = during_outage(it).publisher(confirm=False)
    for body in b"first", b"second":
        up.channel.declare(it.plain, durable=True)
        up.channel.publish("", it.plain, body)
    it.broker_returns()
    assert [each.body for each in it.take(2, it.plain)] == [b"first", b"second"]


def test_another_request_ends_the_wait_with_an_error(it):
    with it.daemon.impatient():
        up = publisher_that_waits(it)
        up.channel.send("queue.purge", queue=it.plain)
        up.channel.expect_close(541)
    wait_for_drops(it, 1)
