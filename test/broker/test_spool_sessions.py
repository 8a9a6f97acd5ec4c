"""A client's connection while its broker leaves and returns: what stays, what is confirmed, what is refused."""

import pytest

from support import amqp
from support.publishing import KIB, MIB, count, key_of, pattern
from support.rabbitmq import wait_until
from support.scripted_broker import background
from support.spool import MARK


def bodies(messages):
    return [each.body for each in messages]


def test_a_publisher_keeps_its_connection_its_tags_and_its_order(spooling):
    it = spooling()
    up = it.publisher().channel
    up.publish("", it.queue, b"before")
    up.expect("basic.ack", delivery_tag=1)
    it.broker_leaves()
    up.publish("", it.queue, b"")
    assert up.expect("basic.ack", delivery_tag=2).payload[-1] == 0
    assert count(it.direct, it.queue) == 1
    it.broker_returns()
    up.publish("", it.plain, b"after")
    up.expect("basic.ack", delivery_tag=3)
    assert [(each.body, MARK in (each.headers or {})) for each in it.take(2)] == [(b"before", False), (b"", True)]
    metrics = it.admin.metrics()
    assert [metrics["bellhop_publishes_total", f"outcome={each},route=kept"] for each in ("confirmed", "spooled")] == [1, 1]


def test_unconfirmed_publishes_enter_the_spool_and_those_of_other_routes_are_nacked(spooling):
    it = spooling()
    up = it.publisher().channel
    it.proxy.stall("down")
    for queue, body in ((it.queue, b"1"), (it.plain, b"2"), (it.queue, b"3")):
        up.publish("", queue, body)
    first = it.take(2)
    it.broker_leaves()
    up.publish("", it.queue, b"4")
    assert up.confirms(4) == {1: "ack", 2: "nack", 3: "ack", 4: "ack"}
    it.broker_returns()
    again = it.take(3)
    assert bodies(again) == [b"1", b"3", b"4"] and all(MARK in each.headers for each in again)
    assert [each.properties["message_id"] for each in again[:2]] == [each.properties["message_id"] for each in first]


def test_a_publisher_without_confirms_loses_nothing_either(spooling):
    it = spooling()
    up = it.publisher(confirm=False)
    it.proxy.stall("up")
    up.channel.publish("", it.queue, b"on the wire")
    wait_until(lambda: it.proxy.is_holding("up"))
    it.broker_leaves()
    up.channel.publish("", it.queue, b"meanwhile")
    up.client.close()
    assert not up.client.inbox
    it.daemon.kill()  # close-ok meant that both are on disk
    it.daemon.start()
    it.broker_returns()
    assert bodies(it.take(2)) == [b"on the wire", b"meanwhile"]


def test_confirms_that_are_selected_later_count_from_one(spooling):
    it = spooling()
    up = it.publisher(confirm=False).channel
    up.publish("", it.queue, b"unasked")
    up.call("confirm.select")
    up.publish("", it.queue, b"asked")
    up.expect("basic.ack", delivery_tag=1)
    up.expect_nothing()


@pytest.mark.parametrize("size, messages, kept", [(10, 1500, range(1024, 1025)), (60 * KIB, 100, range(60, 76))])
def test_a_client_is_not_read_while_too_much_is_unconfirmed(spooling, size, messages, kept):
    it = spooling()
    up = it.publisher().channel
    it.proxy.stall("down")
    sending = background(lambda: [up.publish("", it.queue, b"x" * size) for _ in range(messages)])
    wait_until(lambda: count(it.direct, it.queue) >= kept.start and it.daemon.rests())
    assert count(it.direct, it.queue) in kept
    it.proxy.resume()
    sending.result(60)
    assert set(up.confirms(messages).values()) == {"ack"}


def test_a_client_that_writes_before_it_reads_its_deliveries_is_not_stuck(spooling):
    """Its confirms stand behind those deliveries."""
    it = spooling()
    for _ in range(100):
        it.direct.publish("", it.plain, b"x" * 50_000)
    wait_until(lambda: count(it.direct, it.plain) == 100)
    up = it.publisher(confirm=False).channel
    up.call("basic.consume", queue=it.plain)
    for _ in range(3000):
        up.publish("", it.queue, b"x" * 500)
    wait_until(lambda: count(it.direct, it.queue) == 3000)


@pytest.mark.parametrize("spools", [False, True])
def test_a_half_sent_publish_is_read_to_its_end(spooling, spools):
    it = spooling()
    up = it.publisher(frame_max=4096)
    *first, last = up.channel.publish_frames("", it.queue if spools else it.plain, pattern(20_000))
    up.client.send_raw(b"".join(first))
    up.client.channel()  # bellhop has read what came before
    it.broker_leaves()
    it.broker_returns()
    up.channel.expect_nothing(0.1)
    up.client.send_raw(last)
    up.channel.publish("", it.plain, b"next")
    assert up.channel.confirms(2) == {1: "ack" if spools else "nack", 2: "ack"}
    assert bodies(it.take(1, it.plain)) == [b"next"]
    assert not spools or bodies(it.take(1)) == [pattern(20_000)]


def ask_in_vain(it, channel):
    it.proxy.stall("up")
    channel.send("queue.declare", queue=it.plain, passive=True)


def publish_unwatched(it, channel):
    channel.publish("", it.plain, b"x")
    it.take(1, it.plain)


def hop_in_vain(it, channel):
    channel.call("confirm.select")
    slip = {"x-acemq-route": "a,b", "x-acemq-route-position": 0, "x-acemq-route-id": "run"}
    channel.publish("bellhop.next", it.pipeline, b"1", headers=slip)
    channel.expect("basic.ack")
    it.proxy.stall("up")
    channel.publish("bellhop.next", it.pipeline, b"2", headers=slip)


HOLDINGS = {
    "consumer": lambda it, channel: channel.call("basic.consume", queue=it.plain),
    "get": lambda it, channel: channel.get(it.plain),
    "transaction": lambda it, channel: channel.call("tx.select"),
    "exclusive queue": lambda it, channel: channel.declare(exclusive=True),
    "publish without confirms": publish_unwatched,
    "reply": ask_in_vain,
    "hop": hop_in_vain,
}


@pytest.mark.parametrize("holding", HOLDINGS)
def test_a_session_that_holds_more_gets_its_confirms_and_then_320(spooling, name, holding):
    it = spooling({"pipelines": {name("p"): {"advance": "publish", "steps": ["a", "b"], "declare": True}}})
    it.pipeline = name("p")
    it.daemon.wait_log("declared")
    up = it.publisher()
    HOLDINGS[holding](it, up.client.channel())
    it.proxy.stall("up")
    up.channel.publish("", it.queue, b"kept")
    wait_until(lambda: it.admin.status()["sessions"][0]["unconfirmed"] == 1 + (holding == "hop"))
    it.broker_leaves()
    up.client.expect("basic.ack", delivery_tag=1)
    up.client.expect_close(320)
    it.broker_returns()
    assert bodies(it.take(1)) == [b"kept"]


def test_a_channel_that_consumed_holds_nothing_once_it_is_closed(spooling):
    it = spooling()
    up = it.publisher()
    other = up.client.channel()
    other.call("basic.consume", queue=it.plain)
    other.close()
    it.broker_leaves()
    up.channel.publish("", it.queue, b"x")
    up.channel.expect("basic.ack")


def test_qos_and_declarations_are_repeated_but_not_what_was_deleted(spooling, broker, name):
    it = spooling()
    up = it.publisher().channel
    up.call("basic.qos", prefetch_count=1)
    up.declare(name("changed"), durable=True)
    up.send("exchange.declare", exchange=name("e"), type="fanout", nowait=True)
    for queue in (name("q"), name("deleted")):
        up.declare(queue, durable=True)
        up.call("queue.bind", queue=queue, exchange=name("e"))
    up.call("queue.delete", queue=name("deleted"))
    it.broker_leaves()
    it.direct.call("exchange.delete", exchange=name("e"))
    for queue in (name("q"), name("changed")):
        it.direct.call("queue.delete", queue=queue)
    it.direct.declare(name("changed"), durable=True, arguments={"x-max-length": 1})
    it.broker_returns()
    it.daemon.wait_log("refuses a declaration .*" + name("changed"))
    up.publish(name("e"), "", b"1")
    up.publish(name("e"), "", b"2")
    up.confirms(2)
    up.call("basic.consume", queue=name("q"))
    assert up.deliver().body == b"1"
    up.expect_nothing()
    with pytest.raises(amqp.ChannelClosed, match="404"):
        count(broker.channel(), name("deleted"))


def test_the_queue_of_a_publisher_that_has_gone_is_declared_before_its_messages_are_sent(spooling, broker):
    it = spooling()
    up = it.publisher()
    up.channel.declare(it.queue, durable=True)
    it.broker_leaves()
    up.channel.publish("", it.queue, b"x")
    up.client.close()
    it.daemon.restart()
    it.direct.call("queue.delete", queue=it.queue)  # as a broker that lost its disk
    it.broker_returns()

    def is_there():
        try:
            return count(broker.channel(), it.queue) == 1
        except amqp.ChannelClosed:
            return False
    wait_until(is_there)


def test_later_publishes_go_behind_the_backlog_and_other_routes_pass_it(spooling):
    it = spooling({"spool": {"drain_rate": 1}})
    up = it.publisher().channel
    it.broker_leaves()
    for number in range(100):
        up.publish("", it.queue, str(number))
    up.confirms(100)
    it.broker_returns()
    up.publish("", it.queue, "100")
    up.publish("", it.plain, "passes")
    assert set(up.confirms(102).values()) == {"ack"}
    assert count(it.direct, it.plain) == 1 and count(it.direct, it.queue) < 100
    up.client.close()
    it.daemon.config_path.write_text(it.daemon.config_path.read_text().replace('"drain_rate": 1', '"drain_rate": "unlimited"'))
    it.daemon.kill()
    it.daemon.start()
    seen = {}
    while len(seen) < 101:
        seen[int(it.take(1)[0].body)] = True
    assert list(seen) == list(range(101))


def test_what_needs_a_broker_waits_for_it(spooling, name):
    it = spooling({"broker": {"connect_timeout": "60s"}, "limits": {"handshake_timeout": "70s"}})
    up = it.publisher()
    it.broker_leaves()
    up.channel.send("queue.declare", queue=name("new"), durable=True)
    up.channel.publish("", name("new"), b"x")
    other = up.client.channel()  # other channels go on
    other.close()
    assert not up.client.inbox
    it.broker_returns()
    up.channel.expect("queue.declare-ok")
    up.channel.expect("basic.ack")
    assert count(it.direct, name("new")) == 1


def test_what_needs_a_broker_is_refused_after_connect_timeout(spooling):
    it = spooling()
    up = it.publisher()
    it.broker_leaves()
    tx, get, declare = (up.client.channel() for _ in range(3))
    with it.daemon.impatient():
        tx.send("tx.select")
        get.send("basic.get", queue=it.plain)
        declare.send("queue.declare", queue="never.seen")
        up.channel.publish("", it.plain, pattern(200 * KIB))
        up.channel.publish("", it.queue, b"behind it")
        tx.expect_close(540)
        get.expect_close(541)
        assert "'never.seen'" in declare.expect_close(541).reply_text
        assert up.channel.confirms(2) == {1: "nack", 2: "ack"}
    wait_until(lambda: not it.daemon.objects(), what="the refused payload's removal")
    again = up.client.channel(tx.number)
    it.broker_returns()
    again.call("tx.select")


def test_a_large_body_waits_in_the_store_and_is_nacked_when_that_is_away_too(spooling):
    it = spooling()
    up = it.publisher().channel
    it.broker_leaves()
    up.publish("", it.queue, pattern(5 * MIB))
    up.expect("basic.ack")
    away = it.daemon.store_path.rename(it.daemon.folder / "away")
    up.publish("", it.queue, pattern(5 * MIB))
    up.expect("basic.nack")
    away.rename(it.daemon.store_path)
    it.broker_returns()
    assert it.daemon.object(key_of(it.take(1)[0])) == pattern(5 * MIB)


def test_without_a_store_the_spool_takes_bodies_up_to_16_mib(spooling):
    it = spooling(store=None)
    up = it.publisher().channel
    it.broker_leaves()
    with it.daemon.impatient():
        up.publish("", it.queue, pattern(16 * MIB + 1))
        up.publish("", it.queue, pattern(16 * MIB))
        assert up.confirms(2, timeout=60) == {1: "nack", 2: "ack"}
    it.daemon.wait_log("too large for the spool")
    it.broker_returns()
    assert it.take(1)[0].body == pattern(16 * MIB)


def test_a_slip_is_stamped_once(spooling, name):
    it = spooling({"pipelines": {name("p"): {"advance": "publish", "steps": ["a", "b"], "declare": True}},
                   "routes": [{"name": "r", "match": {"exchange": "orders"}, "slip": {"pipeline": name("p")}, "durability": "spool"}]})
    it.daemon.wait_log("declared")
    step = name("p") + ".a"
    up = it.publisher().channel
    up.publish("orders", "", b"confirmed")
    up.expect("basic.ack")
    it.proxy.stall("down")
    up.publish("orders", "", b"twice")
    first = it.take(2, step)[1]
    it.broker_leaves()
    up.expect("basic.ack")
    newcomer = it.publisher().channel
    newcomer.publish("orders", "", b"new")
    newcomer.expect("basic.ack")
    it.broker_returns()
    # On RabbitMQ 4 the declarer's get may meet the first of them, and put it back (docs/internals/corner-cases.md).
    new, again = sorted(it.take(2, step), key=lambda message: message.body)
    for message in (first, again):
        for count in ("x-delivery-count", "x-acquired-count"):
            message.headers.pop(count, None)
    assert again.body == b"twice" and again.headers == {**first.headers, MARK: again.headers[MARK]}
    assert new.body == b"new" and new.headers["x-acemq-route-id"] != first.headers["x-acemq-route-id"]


def test_a_pipeline_without_an_exchange_is_remembered_as_such(spooling, name):
    it = spooling({"pipelines": {name("p"): {"steps": ["a"]}},
                   "routes": [{"name": "r", "match": {"exchange": "orders"}, "slip": {"pipeline": name("p")}, "durability": "spool"}]})
    step = it.direct.declare(name("p") + ".a", durable=True)
    for then in (it.broker_leaves, it.broker_returns):
        up = it.publisher().channel
        up.publish("orders", "", b"x")
        up.expect("basic.ack")
        then()
    it.take(2, step)


def test_a_spool_that_fills_up_blocks_and_then_refuses(spooling):
    it = spooling({"spool": {"max_bytes": "1MiB"}})
    up, silent = it.publisher(), it.publisher(confirm=False, client_properties={})
    it.broker_leaves()

    def is_taken(body, **properties):
        up.channel.publish("", it.queue, body, **properties)
        return up.channel.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"
    taken = 0
    while is_taken(b"%-10000d" % taken):
        taken += 1
        assert taken > 85 or not up.client.inbox
    assert 95 <= taken <= 104
    assert "spool" in up.client.expect("connection.blocked").reason
    assert not is_taken(pattern(MIB), headers={"more": "x" * 20_000})
    wait_until(lambda: not it.daemon.objects(), what="the refused payload's removal")
    silent.channel.publish("", it.queue, b"x" * 20_000)
    assert "spool.max_bytes" in silent.channel.expect_close(541).reply_text
    it.broker_returns()
    up.client.expect("connection.unblocked")
    assert [int(each.body) for each in it.take(taken)] == list(range(taken))
    silent.client.close()
    assert not silent.client.inbox


def test_sigterm_ends_a_session_without_a_broker_in_order(spooling):
    it = spooling()
    up = it.publisher()
    it.broker_leaves()
    up.channel.publish("", it.queue, b"x")
    up.channel.expect("basic.ack")
    it.daemon.sigterm()
    up.client.expect_close(320)
    assert it.daemon.wait() == 0


def test_a_publish_does_not_enter_the_spool_before_an_unconfirmed_one_of_its_channel(spooling):
    """Another session has begun to spool, and this one does not know yet that the broker is gone."""
    it = spooling()
    up = it.publisher().channel
    it.proxy.stall("up")
    it.proxy.refuse()
    up.publish("", it.queue, b"1")
    wait_until(lambda: it.admin.status()["sessions"][0]["unconfirmed"] == 1)
    other = it.publisher().channel
    other.publish("", it.queue, b"other")
    other.expect("basic.ack")
    up.publish("", it.queue, b"2")
    up.expect_nothing()
    it.broker_leaves()
    assert up.confirms(2) == {1: "ack", 2: "ack"}
    it.broker_returns()
    assert bodies(it.take(3)) == [b"other", b"1", b"2"]
