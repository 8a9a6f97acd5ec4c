"""RabbitMQ does what the stories' model of it does (unit/daemon/proxy/stories/broker.h). No bellhop takes part."""

import pytest

from support import amqp, rabbitmq


@pytest.fixture(params=["classic", "quorum"])
def filled(request, broker, name):
    """A queue with the messages 1, 2 and 3."""
    ch = broker.channel()
    ch.call("queue.declare", queue=name(), durable=True, arguments={"x-queue-type": request.param})
    ch.call("confirm.select")
    for body in (b"1", b"2", b"3"):
        ch.publish("", name(), body)
    assert set(ch.confirms(3).values()) == {"ack"}
    yield name()
    ch.call("queue.delete", queue=name())


def next_names(client, count):
    return [client.next_event().name for _ in range(count)]


def test_gets_ignore_the_prefetch_and_each_takes_a_tag(broker, filled):
    ch = broker.channel()
    ch.call("basic.qos", prefetch_count=1)
    got = [ch.get_wait(filled, no_ack=no_ack) for no_ack in (False, True, False)]
    assert [(each.delivery_tag, each.body) for each in got] == [(1, b"1"), (2, b"2"), (3, b"3")]
    assert ch.get(filled) is None
    ch.ack(2)
    ch.expect_close(406)


def test_a_recover_redelivers_under_new_tags_and_voids_the_old_ones(broker, filled, request):
    ch = broker.channel()
    ch.call("basic.consume", queue=filled)
    assert [ch.deliver().delivery_tag for _ in range(3)] == [1, 2, 3]
    ch.send("basic.recover", requeue=True)
    ch.expect("basic.recover-ok")
    again = [ch.deliver() for _ in range(3)]
    assert [(each.delivery_tag, each.redelivered) for each in again] == [(4, True), (5, True), (6, True)]
    if request.node.callspec.params["filled"] == "quorum":
        # RabbitMQ 4.3 takes a recover for a nack, which it does not count.
        counts = [each.properties["headers"].get("x-delivery-count", 0) for each in again]
        assert counts == [1 if rabbitmq.version() < (4, 3) else 0] * 3
    ch.ack(1)
    ch.expect_close(406)


def test_a_rollback_leaves_a_delivery_unsettled_and_a_close_undoes_an_ack(broker, filled):
    ch = broker.channel()
    ch.call("tx.select")
    for _ in range(3):
        ch.get_wait(filled, no_ack=False)
    ch.ack(2, multiple=True)
    ch.call("tx.rollback")
    assert ch.get(filled) is None
    ch.ack(1)
    ch.call("tx.commit")
    ch.ack(2)
    ch.close()
    watch = broker.channel()
    assert sorted(watch.get_wait(filled).body for _ in range(2)) == [b"2", b"3"]


def test_a_tag_that_a_transaction_has_settled_is_unknown(broker, filled):
    ch = broker.channel()
    ch.call("tx.select")
    ch.get_wait(filled, no_ack=False)
    ch.ack(1)
    ch.ack(1)
    ch.expect_close(406)


def test_a_transaction_routes_and_returns_at_its_commit(broker, name):
    ch, watch = broker.channel(), broker.channel()
    ch.call("queue.declare", queue=name(), exclusive=True)
    ch.call("tx.select")
    for end, answers in [("tx.rollback", ["tx.rollback-ok"]), ("tx.commit", ["basic.return", "tx.commit-ok"])]:
        ch.publish("", name(), end.encode())
        ch.publish("", name("nowhere"), b"x", mandatory=True)
        ch.send("basic.qos", prefetch_count=1)
        assert next_names(broker, 1) == ["basic.qos-ok"] and watch.count(name()) == 0
        ch.send(end)
        assert next_names(broker, len(answers)) == answers
    assert watch.get_wait(name()).body == b"tx.commit" and watch.get(name()) is None


def test_a_publish_without_a_queue_is_confirmed_after_its_return(broker, name):
    ch = broker.channel()
    ch.call("confirm.select")
    ch.publish("amq.direct", name("nowhere"), b"x", mandatory=True, message_id="l1", headers={"own": "l1"})
    returned, confirm = broker.next_event(), broker.next_event()
    assert (returned.name, returned.reply_code, returned.reply_text) == ("basic.return", 312, "NO_ROUTE")
    assert (returned.exchange, returned.routing_key, returned.body) == ("amq.direct", name("nowhere"), b"x")
    assert returned.properties == {"message_id": "l1", "headers": {"own": "l1"}}
    assert confirm.name == "basic.ack"
    ch.publish("amq.direct", name("nowhere"), b"x")
    assert next_names(broker, 1) == ["basic.ack"]


def test_the_question_for_an_exchanges_type_is_refused(broker, name):
    ch = broker.channel()
    ch.call("exchange.declare", exchange=name(), type="direct", durable=True)
    ch.send("exchange.declare", exchange=name(), type="direct", durable=True, arguments={"alternate-exchange": 0})
    text = ch.expect_close(406).reply_text
    assert text.startswith("PRECONDITION_FAILED - inequivalent arg 'alternate-exchange' for exchange ")
    assert text.endswith(" but current is none")
    broker.channel().call("exchange.delete", exchange=name())


def test_a_missing_permission_closes_the_channel_before_a_bad_expiration_does(rabbit, name):
    user = name("stranger")
    rabbit.add_user(user, "secret", write="^$")
    with amqp.connect(rabbit.address, username=user, password="secret") as client:
        ch = client.channel()
        ch.publish("", "letters", b"x", expiration="bellhop asks")
        assert ch.expect_close(403).reply_text == (
            "ACCESS_REFUSED - " + ("" if rabbitmq.version() < (4,) else "write ") +
            f"access to exchange 'amq.default' in vhost '/' refused for user '{user}'")
    rabbit.delete_user(user)
