"""A resend from another login than its input's counts only if the broker lets that login write there."""

import pytest

from support import amqp, slips
from support.proxy import Proxy
from support.rabbitmq import wait_until
from support.retries import publish

TASK = {"task": "charge", "id": "t-1"}


@pytest.fixture
def wire(rabbit):
    with Proxy(rabbit.upstream) as proxy:
        yield proxy


@pytest.fixture
def line(wire, fleet):
    """Clients bring their own logins, and `holder` has the task `got`."""
    made = fleet({"own_retries": {"exchanges": ["amq.topic"]}}, {},
                 config={"broker": {"url": f"amqp://{wire.address}"}, "http": {"enabled": False}})
    made.start(b"order", headers=TASK)
    made.holder = made.worker()
    made.got = made.holder.deliver()
    return made


def other_login(line, write):
    user = line.site.name("other")
    line.site.node.add_user(user, "word", "^$", write, "^$", line.site.vhost)
    return line.site.channel(line.daemon.socket, username=user, password="word")


def assert_goes_on_once(line, body):
    result = line.raw("b")
    line.holder.close()
    assert (result.body, result.headers[slips.RUN]) == (body, line.got.headers[slips.RUN])
    assert [line.site.count(line.queue(stop)) or 0 for stop in ("a", "a.dlq", "b")] == [0, 0, 0]


@pytest.mark.parametrize("exchange, body", [("", b""), ("", bytes(300_000)), ("amq.topic", b"forged")],
                         ids=["empty", "large", "delayed"])
def test_a_login_without_the_permission_gets_403(line, exchange, body):
    other = other_login(line, "^amq.direct$")
    with pytest.raises(amqp.ChannelClosed, match="ACCESS_REFUSED"):
        publish(other, exchange, line.queue("a"), body, headers=TASK)
    line.holder.ack(line.got.delivery_tag)
    assert_goes_on_once(line, b"order")


def test_its_unfinished_publish_does_not_keep_the_workers_resend_out(line):
    other = other_login(line, "^$")
    other.client.send_raw(b"".join(other.publish_frames("", line.queue("a"), b"forged", headers=TASK)[:-1]))
    other.client.channel()  # so bellhop has read those frames
    assert publish(line.channel, "", line.queue("a"), b"again", headers=TASK) == "ack"
    line.holder.ack(line.got.delivery_tag)
    line.holder.ack(line.holder.deliver().delivery_tag)
    assert_goes_on_once(line, b"again")


@pytest.mark.parametrize("write, body", [("^amq.default$", b"again"), ("^$", b"order")])
def test_the_ack_waits_for_the_brokers_answer(line, wire, write, body):
    other = other_login(line, write)
    wire.stall("down")
    other.publish("", line.queue("a"), b"again", headers=TASK)
    wait_until(lambda: wire.is_holding("down"), what="bellhop's question")
    line.holder.ack(line.got.delivery_tag)
    wire.delay(0.1)  # longer than an ack waits for a resend that has not begun
    wire.resume()
    if body == b"again":
        line.holder.ack(line.holder.deliver().delivery_tag)
    assert_goes_on_once(line, body)


def test_a_workers_second_login_is_tested_once(line, site):
    other, got = other_login(line, "^amq.default$"), line.got
    for _ in range(3):
        assert publish(other, "", line.queue("a"), b"again", headers=TASK) == "ack"
        line.holder.ack(got.delivery_tag)
        got = line.holder.deliver()
    line.holder.ack(got.delivery_tag)
    assert_goes_on_once(line, b"again")
    refusal = f"user: '{site.name('other')}'), channel"
    assert wait_until(lambda: site.node.log_path.read_text(errors="replace").count(refusal), what="the log") == 1


def test_a_sender_that_does_not_read_its_deliveries_is_not_held_for_ever(line, site):
    user, backlog = site.name("reader"), site.queue()
    site.node.add_user(user, "word", vhost=site.vhost)
    site.put(backlog, *[bytes(1 << 20)] * 8)
    other = site.worker(line.daemon, backlog, username=user, password="word")
    site.wait_count(backlog, 0)
    wait_until(line.daemon.rests, what="a full socket")
    other.publish("", line.queue("a"), bytes(8 << 20), headers=TASK)
    line.daemon.wait_log("passes as a new message")
    other.wait_for("basic.ack")
