"""RabbitMQ 4.3 wants a permission for a passive declaration. A worker needs none beyond those for its messages."""

import pytest

from support import amqp, slips

STEPS = ["pick", "pack"]


@pytest.fixture
def narrow(bellhop, rabbit, broker, name):
    """A pipeline without an exchange, and a channel whose user may only write to the default exchange."""
    user, pipeline = name("user"), name("line")
    for step in STEPS:
        slips.short_lived(broker.channel(), f"{pipeline}.{step}")
    rabbit.add_user(user, "secret", configure="^$", write="^amq.default$", read="^$")
    daemon = bellhop({"pipelines": {pipeline: {"advance": "publish", "steps": STEPS}},
                      "routes": [{"name": "r", "match": {"exchange": "orders"}, "slip": {"pipeline": pipeline}}]})
    yield pipeline, slips.confirming(amqp.connect(daemon.socket, username=user, password="secret"))
    rabbit.delete_user(user)


def test_hops_and_starts_reach_a_pipeline_without_an_exchange(narrow, broker):
    pipeline, channel = narrow
    for number in range(3):
        channel.publish("bellhop.next", "", b"%d" % number, headers=slips.declared(STEPS, 0))
    channel.publish("orders", "k", b"start")
    assert set(channel.confirms(4).values()) == {"ack"}
    direct = broker.channel()
    assert [direct.get_wait(f"{pipeline}.pack").body for _ in range(3)] == [b"0", b"1", b"2"]
    assert direct.get_wait(f"{pipeline}.pick").body == b"start"


def test_a_virtual_exchange_is_found_and_the_answer_comes_in_its_turn(narrow):
    _, channel = narrow
    channel.send("channel.flow", active=True)
    channel.send("exchange.declare", exchange="bellhop.next", type="direct", passive=True)
    channel.send("basic.qos", prefetch_count=1)
    for answer in ("channel.flow-ok", "exchange.declare-ok", "basic.qos-ok"):
        channel.expect(answer)


def test_asking_for_a_virtual_exchange_needs_no_broker_where_there_is_a_spool(spooling):
    it = spooling()
    channel = it.publisher().channel
    channel.call("exchange.declare", exchange="bellhop.route", type="direct", passive=True)
    it.broker_leaves()
    channel.call("exchange.declare", exchange="bellhop.route", type="direct", passive=True)
