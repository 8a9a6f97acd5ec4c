"""Which queues exist after an outage: those that bellhop has called declared, and none that their client has ended."""

import pytest

from support import amqp
from support.backlog import bodies, numbered, wait_for
from support.rabbitmq import wait_until

ALL = {"routes": [{"name": "all", "durability": "spool"}]}


def exists(broker, queue):
    channel = broker.channel()
    try:
        channel.count(queue)
    except amqp.ChannelClosed:
        return False
    channel.close()
    return True


def declare(channel, queue, **flags):
    channel.declare(queue, durable=True, **flags)
    channel.call("queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)


def declare_from_memory(it, lasting, passing):
    """The broker is away and has lost both queues. A connection has declared them again, and has closed."""
    for is_broker_up in (True, False):
        up = it.publisher()
        declare(up.channel, passing, auto_delete=True)
        declare(up.channel, lasting)
        up.client.close()
        if is_broker_up:
            it.broker_leaves()
            for queue in (lasting, passing):
                it.direct.call("queue.delete", queue=queue)


@pytest.mark.parametrize("restarts", [False, True])
def test_a_queue_of_a_closed_connection_gets_the_messages_of_another(spooling, broker, name, restarts):
    it = spooling(ALL)
    declare_from_memory(it, name(), name("passing"))
    up = it.publisher()
    for body in numbered(3):
        up.channel.publish("amq.direct", name(), body)
    up.channel.confirms(3)
    up.client.close()
    if restarts:
        it.daemon.restart()
    it.broker_returns()
    wait_for(it.daemon, waiting=0)
    assert bodies(it.direct, name()) == numbered(3)
    assert not exists(broker, name("passing"))


@pytest.mark.parametrize("restarts", [False, True])
def test_it_is_made_once_although_no_message_waits(spooling, broker, name, restarts):
    it = spooling()
    declare_from_memory(it, name(), name("passing"))
    if restarts:
        it.daemon.restart()
    it.broker_returns()
    wait_until(lambda: exists(broker, name()), what="the declared queue")
    up = it.publisher()
    up.channel.publish("amq.direct", name(), b"x")
    assert it.take(1, name())[0].body == b"x"

    it.direct.call("queue.delete", queue=name())
    it.broker_leaves()
    up.channel.publish("", it.queue, b"brings the forwarder back")
    up.channel.confirms(2)
    it.daemon.restart()
    it.broker_returns()
    wait_for(it.daemon, waiting=0, forwarded=1)
    assert not exists(broker, name())


def consume_auto_delete(client, queue):
    channel = client.channel()
    declare(channel, queue, auto_delete=True)
    return channel, channel.call("basic.consume", queue=queue).consumer_tag


def test_a_session_does_not_bring_back_an_auto_delete_queue_that_it_has_ended(spooling, broker, name):
    it = spooling()
    up = it.publisher()
    consume_auto_delete(up.client, name())[0].close()
    wait_until(lambda: not exists(broker, name()))
    it.broker_leaves()
    up.channel.publish("", it.queue, b"x")
    up.channel.expect("basic.ack")
    it.broker_returns()
    wait_for(it.daemon, waiting=0)
    assert not exists(broker, name())


@pytest.mark.parametrize("ends_by", ["cancel", "close"])
def test_only_the_queue_of_a_consumer_that_was_cut_off_comes_back(spooling, broker, name, ends_by):
    it = spooling(ALL)
    up = it.publisher()
    for queue in (name("ended"), name("cut")):
        if queue == name("cut"):
            consume_auto_delete(up.client, queue)  # so the consumer that ends is not the last
        channel, tag = consume_auto_delete(up.client, queue)
        channel.close() if ends_by == "close" else channel.call("basic.cancel", consumer_tag=tag)
    it.proxy.stall("up")
    up.channel.publish("amq.direct", name("cut"), b"x")
    wait_until(lambda: it.proxy.is_holding("up"))
    it.broker_leaves()
    up.channel.expect("basic.ack")
    up.client.expect_close(320)
    wait_until(lambda: not exists(broker, name("cut")) and not exists(broker, name("ended")))

    it.broker_returns()
    wait_for(it.daemon, waiting=0)
    assert not exists(broker, name("ended"))
    assert consume_auto_delete(it.publisher().client, name("cut"))[0].deliver().body == b"x"
