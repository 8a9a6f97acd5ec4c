"""What publishers declared, at a broker that now refuses it or loses it while the spool is forwarded."""

import contextlib
import sqlite3

import pytest

from support import amqp
from support.backlog import SLOW, bodies, command, hold_up_lane, listed, numbered, speed_up, state, wait_for
from support.bellhop import short_waits
from support.publishing import count
from support.rabbitmq import wait_until
from support.spool_host import Host

ALL = {"routes": [{"name": "all", "durability": "spool"}]}


def as_if_accepted(it, *declarations):
    """Leaves the broker away, and bellhop with the memory of an earlier broker that took these."""
    it.publisher().client.close()
    it.broker_leaves()
    it.daemon.sigterm()
    it.daemon.wait()
    with contextlib.closing(sqlite3.connect(it.path / "messages-1.db")) as database, database:
        for slot, (method, arguments) in enumerate(declarations):
            database.execute("INSERT INTO fact VALUES (?, ?)",
                             (f"accepted 1 / {slot}", amqp.encode_method(method, **arguments)))
    it.daemon.start()
    up = it.publisher()
    for method, arguments in declarations:
        up.channel.call(method, **arguments)
    return up


def spool(up, exchange, key, some):
    for body in some:
        up.channel.publish(exchange, key, body)
        up.channel.expect("basic.ack")


def bind(channel, exchange, queue, key="", kind="direct", **arguments):
    channel.call("exchange.declare", exchange=exchange, type=kind)
    channel.declare(queue, durable=True, arguments=arguments)
    channel.call("queue.bind", queue=queue, exchange=exchange, routing_key=key)


def test_declarations_that_close_the_connection_stop_neither_spool_nor_session(spooling, name):
    """RabbitMQ 3 closes it over an exchange type that it lacks, 4.3 over a transient queue."""
    it = spooling(ALL)
    up = as_if_accepted(it, ("exchange.declare", {"exchange": name("one"), "type": "x-gone"}),
                        ("queue.declare", {"queue": name("transient"), "durable": False}),
                        ("exchange.declare", {"exchange": name("two"), "type": "x-gone"}),
                        ("queue.declare", {"queue": name("last"), "durable": True}))
    spool(up, "", name("last"), numbered(3))
    it.broker_returns()
    wait_for(it.daemon, waiting=0, set_aside=0)
    up.channel.publish("", name("last"), b"3")
    up.channel.expect("basic.ack")
    assert [each.body for each in it.take(4, name("last"))] == numbered(4)
    for each in ("one", "two"):
        it.daemon.wait_log("refuses a declaration .*" + name(each))


@pytest.mark.parametrize("by_binding", [False, True])
def test_a_message_for_a_refused_queue_is_set_aside_and_its_retry_is_not_dropped(spooling, name, tmp_path, by_binding):
    host = Host(tmp_path)
    it = spooling(ALL, env=host.env)
    up = as_if_accepted(it, ("queue.declare", {"queue": name(), "durable": True, "arguments": {"x-expires": "soon"}}),
                        ("queue.bind", {"queue": name(), "exchange": "amq.direct", "routing_key": name()}))
    spool(up, "amq.direct" if by_binding else "", name(), [b"x"])
    up.client.close()
    it.broker_returns()
    it.daemon.wait_log("broker does not take a spooled message.*NO_ROUTE")
    host.pass_time(301)
    wait_for(it.daemon, waiting=0, set_aside=1)
    assert "NO_ROUTE" in listed(it.daemon)[0]["reason"]

    it.daemon.restart()
    begin = len(it.daemon.log)
    command(it.daemon, "retry")
    it.daemon.wait_log("broker does not take a spooled message.*NO_ROUTE", begin=begin)
    it.direct.declare(name(), durable=True)
    assert it.take(1, name())[0].body == b"x"


@pytest.mark.parametrize("gone", ["queue", "bound queue", "exchange"])
def test_what_goes_during_forwarding_is_declared_again(spooling, name, gone):
    it = spooling({**ALL, **SLOW})
    up = it.publisher()
    bind(up.channel, name("e"), name(), name())
    exchange = "" if gone == "queue" else name("e")
    it.broker_leaves()
    spool(up, exchange, name(), [b"first"])
    hold_up_lane(up.channel, it.plain)
    spool(up, exchange, name(), numbered(20))
    up.client.close()
    it.broker_returns()
    assert it.take(1, name())[0].body == b"first"
    if gone == "exchange":
        it.direct.call("exchange.delete", exchange=name("e"))
    else:
        it.direct.call("queue.delete", queue=name())
    speed_up(it.daemon)
    wait_for(it.daemon, waiting=0, set_aside=0)
    assert bodies(it.direct, name()) == numbered(20)


def test_a_queue_that_expires_is_declared_again_and_again_while_messages_wait(spooling, broker, name):
    it = spooling(ALL)
    up = it.publisher()
    bind(up.channel, name("e"), name(), **{"x-expires": 6000})
    it.broker_leaves()
    spool(up, name("late"), "", [b"keeps the forwarder connected"])
    up.client.close()
    it.broker_returns()
    it.daemon.wait_log("spool waits for an exchange")
    it.direct.call("queue.delete", queue=name())

    def is_routed():
        probe = broker.channel()
        probe.publish(name("e"), "", b"x")
        try:
            return count(probe, name()) > 0
        except amqp.ChannelClosed:
            return False
    wait_until(is_routed)
    command(it.daemon, "drop", 1)


def test_what_no_declared_binding_matches_is_discarded_as_for_any_publisher(spooling, name):
    it = spooling(ALL, env=short_waits(stray=200))
    up = it.publisher()
    bind(up.channel, name("e"), name(), "wanted")
    it.broker_leaves()
    for body in numbered(10):
        for key in ("unwanted", "wanted"):
            spool(up, name("e"), key, [body])
    it.broker_returns()
    wait_for(it.daemon, waiting=0, set_aside=0)
    assert bodies(it.direct, name()) == numbered(10)


def test_a_publish_is_refused_when_its_declarations_do_not_fit_beside_the_others(spooling, name):
    it = spooling()
    first, second = it.publisher(), it.publisher()
    for up, word in ((first, "a"), (second, "b")):
        # Each spelling of an argument that nobody reads is a declaration of its own, and costs the broker nothing.
        for number in range(513):
            up.channel.send("exchange.declare", exchange=name(word), type="fanout", arguments={"n": number},
                            nowait=True)
        up.channel.call("basic.qos")
    it.broker_leaves()
    spool(first, "", it.queue, [b"first"])
    with it.daemon.impatient():
        second.channel.publish("", it.queue, b"second")
        second.channel.expect("basic.nack")
    it.daemon.wait_log("cannot remember the declarations")
    command(it.daemon, "drop", 1)
    spool(second, "", it.queue, [b"now they fit"])
    assert state(it.daemon)["waiting"] == 1


def test_a_publish_is_not_confirmed_from_disk_after_a_declaration_that_is_too_large(spooling, name):
    it = spooling()
    up = it.publisher()
    up.channel.call("exchange.declare", exchange=name("e"), type="fanout", arguments={"note": "x" * 2048})
    it.proxy.stall("up")
    up.channel.publish("", it.queue, b"x")
    wait_until(lambda: it.proxy.is_holding("up"))
    it.broker_leaves()
    up.client.expect("basic.nack", delivery_tag=1)
    up.client.expect_close(320)


@pytest.mark.parametrize("way", ["queue", "binding"])
def test_with_always_a_confirmed_message_is_kept_if_its_declaration_is_not(spooling, name, way):
    it = spooling({**ALL, "spool": {"when": "always"}}, env=short_waits(stray=1))
    up, too_large = it.publisher(), {"note": "x" * 2048}
    if way == "queue":
        up.channel.declare(name(), durable=True, arguments=too_large)
    else:
        it.direct.declare(name(), durable=True)
        up.channel.call("queue.bind", queue=name(), exchange="amq.direct", routing_key=name(), arguments=too_large)
    it.direct.call("queue.delete", queue=name())
    spool(up, "" if way == "queue" else "amq.direct", name(), [b"kept"])
    spool(up, "amq.topic", name("nobody"), [b"unwanted"])
    it.daemon.wait_log("broker does not take a spooled message.*NO_ROUTE")
    wait_for(it.daemon, waiting=1, discarded=1)
    it.direct.call("queue.bind", queue=it.direct.declare(name(), durable=True), exchange="amq.direct",
                   routing_key=name())
    assert it.take(1, name())[0].body == b"kept"


def test_no_message_that_looks_like_another_is_lost_with_its_queue(spooling, name):
    it = spooling({**ALL, **SLOW})
    up = it.publisher()
    up.channel.declare(name(), durable=True)
    it.broker_leaves()
    hold_up_lane(up.channel, it.plain)
    for body in numbered(20):
        up.channel.publish("", name(), body, message_id="always the same")
        up.channel.expect("basic.ack")
    up.client.close()
    it.broker_returns()
    it.take(1, it.plain)
    it.direct.call("queue.delete", queue=name())
    speed_up(it.daemon)
    wait_for(it.daemon, waiting=0, set_aside=0)
    assert bodies(it.direct, name()) == numbered(20)


def test_messages_that_look_alike_do_not_wait_for_each_others_confirms(spooling, name):
    it = spooling({**ALL, "spool": {"drain_rate": 1}})
    up = it.publisher()
    up.channel.declare(name(), durable=True)
    it.broker_leaves()
    for body in numbered(4):
        up.channel.publish("", name(), body, message_id="always the same")
        up.channel.expect("basic.ack")
    up.client.close()
    it.broker_returns()
    first = it.take(1, name())
    wait_until(lambda: state(it.daemon)["forwarded"], what="the first confirm")  # the first of a kind goes alone
    it.proxy.stall("down")
    assert [each.body for each in first + it.take(3, name())] == numbered(4)
    it.proxy.resume()


def test_the_flags_of_a_passive_declaration_do_not_matter_during_an_outage(spooling, name):
    it = spooling(ALL)
    up = it.publisher()
    as_java_does = {"queue": name(), "passive": True, "exclusive": True, "auto_delete": True}
    up.channel.declare(name(), durable=True)
    up.channel.call("queue.declare", **as_java_does)
    up.channel.call("queue.bind", queue=name(), exchange="amq.direct", routing_key=name())
    it.broker_leaves()
    up.channel.call("queue.declare", **as_java_does)
    spool(up, "amq.direct", name(), [b"x"])
    it.broker_returns()
    assert [each.body for each in it.take(1, name())] == [b"x"]


@pytest.mark.xfail(strict=True, raises=AssertionError,
                   reason="each new declaration makes the forwarder repeat all of them before its next message")
def test_a_backlog_is_forwarded_while_a_publisher_declares_a_queue_for_each_message(spooling, name):
    def declare_and_publish(up, numbers):
        for number in numbers:
            up.channel.declare(queue := name(f"spooled.job{number}"), durable=True)
            up.channel.publish("", queue, b"job")
            up.channel.expect("basic.ack")

    it = spooling({"limits": {"drain_timeout": "1s"}})
    up = it.publisher()
    declare_and_publish(up, range(80))
    it.broker_leaves()
    up.channel.publish("", it.queue, b"order")
    up.channel.expect("basic.ack")
    up.client.close()
    it.proxy.delay(0.05)  # so the 80 declarations take 8 s, and the further ones at least 12 s
    it.broker_returns()
    declare_and_publish(it.publisher(), range(80, 200))
    assert it.direct.count(it.queue) == 1
