"""claim_check.inline_fallback is above the broker's max_message_size: one refusal teaches bellhop the limit."""

import pytest

from support import rabbitmq
from support.amqp import Typed
from support.claims import Side, body_of
from support.fallback import FALLBACK, LARGE, lose, store_status
from support.publishing import MIB, publisher
from support.retries import ATTEMPT, Site, nack, publish

TOO_LARGE = body_of(2 * MIB)


@pytest.fixture(scope="module")
def own_rabbit():
    node = rabbitmq.Node.start(config=f"max_message_size = {MIB}")
    node.add_vhost("small")
    node.set_permissions("guest", vhost="small")
    yield node
    node.stop()


@pytest.fixture
def site(own_rabbit, name, bellhop):
    made = Site(own_rabbit, "small", name)
    yield made
    made.close()


def assert_limit_is_known(channel, queue):
    assert [publish(channel, "", queue, body) for body in (TOO_LARGE, body_of(MIB + 1), LARGE)] == [
        "nack", "nack", "ack"]


def test_only_the_first_publish_loses_its_channel(own_rabbit, bellhop, broker, name):
    daemon, side = bellhop(FALLBACK), Side(broker, name())
    channel = publisher(daemon).channel
    lose(daemon.store_path)
    channel.publish("", side.queue, TOO_LARGE)
    channel.expect_close(406)
    assert_limit_is_known(publisher(daemon).channel, side.queue)


@pytest.mark.parametrize("advance", ["publish", "reply"])
def test_a_refused_hop_costs_no_attempt(own_rabbit, fleet, advance):
    line = fleet({}, {}, advance=advance, retry=["50ms"], config=FALLBACK)
    worker = line.worker()
    line.start(b"order")
    lose(line.folder / "claims")
    job = worker.deliver()
    if advance == "reply":
        assert publish(worker, "", job.properties["reply_to"], TOO_LARGE) == "nack"
    else:
        headers = {**job.headers, "bellhop-ack": Typed("l", job.delivery_tag)}
        assert publish(worker, "bellhop.next", "", TOO_LARGE, headers=headers) == "nack"
    nack(worker, job)
    assert worker.deliver().headers.get(ATTEMPT, 1) == 1
    assert store_status(line.daemon)["inline_fallbacks"] == 1
    assert_limit_is_known(line.channel, line.queue("b"))


def test_a_spooled_one_is_set_aside(own_rabbit, spooling):
    it = spooling(FALLBACK)
    channel = it.publisher().channel
    it.broker_leaves()
    lose(it.daemon.store_path)
    assert publish(channel, "", it.queue, TOO_LARGE) == "ack"
    it.broker_returns()
    rabbitmq.wait_until(lambda: it.admin.metrics()["bellhop_spool_set_aside_messages", ""] == 1, 60, "the refusal")
    assert_limit_is_known(channel, it.queue)
