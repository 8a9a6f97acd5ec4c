"""With `spool.when: always`, the forwarder repeats a subscriber's auto-delete queue only while that may be needed."""

import pytest

from support import amqp
from support.always import Always
from support.rabbitmq import wait_until


def exists(it, queue):
    probe = it.direct.client.channel()
    try:
        probe.count(queue)
    except amqp.ChannelClosed:
        return False
    probe.close()
    return True


def subscribe_while_forwarding_stands(it, queue):
    """The spool keeps the subscriber's declarations for its message, which the forwarder cannot send yet."""
    subscriber = it.publisher()
    subscriber.channel.declare(queue, durable=True, auto_delete=True)
    subscriber.channel.call("basic.consume", queue=queue)
    it.proxy.refuse()
    subscriber.channel.publish("", it.events, b"hello")
    subscriber.channel.expect("basic.ack")
    return subscriber


def forward(it):
    it.proxy.accept()
    it.expect(it.events, b"hello")


@pytest.mark.parametrize("how", ["closes", "crashes", "closes after a channel error"])
def test_a_departed_subscribers_queue_stays_away(spooling, tmp_path, name, how):
    it, queue = Always(spooling, tmp_path), name()
    subscriber = subscribe_while_forwarding_stands(it, queue)
    if how == "closes after a channel error":
        subscriber.channel.send("queue.declare", queue=name("missing"), passive=True)
        subscriber.channel.expect_close(404)
    subscriber.client.abort() if how == "crashes" else subscriber.client.close()
    wait_until(lambda: len(it.admin.status()["sessions"]) == 1 and not exists(it, queue), what="the subscriber's end")
    forward(it)
    assert not exists(it, queue)


def test_a_queue_comes_back_for_a_subscriber_that_a_drain_has_closed(spooling, tmp_path, name):
    it, queue = Always(spooling, tmp_path, {"limits": {"drain_timeout": "1s"}}), name()
    subscriber = subscribe_while_forwarding_stands(it, queue)
    it.daemon.sigterm()
    subscriber.client.expect_close(320)
    assert it.daemon.wait() == 0
    wait_until(lambda: not exists(it, queue), what="the subscriber's end")
    it.daemon.restart()
    forward(it)
    assert exists(it, queue)
