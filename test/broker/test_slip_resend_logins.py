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


def limit(line, user, what):
    line.site.node.eval(
        f'ok = rabbit_auth_backend_internal:set_user_limits(<<"{user}">>, #{{<<"{what}">> => 1}}, <<"test">>).')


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
    other, got = other_login(line, "^amq.topic$"), line.got
    line.channel.call("queue.bind", queue=line.queue("a"), exchange="amq.topic", routing_key=line.queue("a"))
    for _ in range(3):
        assert publish(other, "amq.topic", line.queue("a"), b"again", headers=TASK) == "ack"
        line.holder.ack(got.delivery_tag)
        got = line.holder.deliver()
    line.holder.ack(got.delivery_tag)
    assert_goes_on_once(line, b"again")
    refusal = f"user: '{site.name('other')}'), channel"
    assert wait_until(lambda: site.node.log_path.read_text(errors="replace").count(refusal), what="the log") == 1


def test_a_login_with_one_channel_resends_and_gets_each_confirm(line, site):
    other, events = other_login(line, "^amq.default$"), site.queue()
    full = site.queue(word="full", **{"x-max-length": 0, "x-overflow": "reject-publish"})
    limit(line, site.name("other"), "max-channels")
    for queue, headers in [(events, {}), (line.queue("a"), TASK), (full, {}), (events, {})]:
        other.publish("", queue, b"again", headers=headers)
    assert other.confirms(4) == {1: "ack", 2: "ack", 3: "nack", 4: "ack"}
    line.holder.ack(line.got.delivery_tag)
    line.holder.ack(line.holder.deliver().delivery_tag)
    assert_goes_on_once(line, b"again")
    assert site.count(events) == 2 and "not outstanding" not in line.daemon.log


def test_neither_a_channel_limit_nor_a_flow_of_its_own_admits_a_login(line, site):
    other = other_login(line, "^$")
    limit(line, site.name("other"), "max-channels")
    other.client.send_raw(b"".join([amqp.method_frame(other.number, "channel.flow", active=True),
                                    *other.publish_frames("", line.queue("a"), b"forged", headers=TASK)]))
    other.wait_for("channel.flow-ok")
    with pytest.raises(amqp.ChannelClosed, match="ACCESS_REFUSED"):
        other.wait_for("basic.ack")
    line.holder.ack(line.got.delivery_tag)
    assert_goes_on_once(line, b"order")


@pytest.mark.parametrize("may_write", [True, False])
def test_a_pipelines_exchange_is_tested_at_both_limits(line, site, may_write):
    other = other_login(line, f"^{line.name}$" if may_write else "^amq.default$")
    for reached in "max-connections", "max-channels":
        limit(line, site.name("other"), reached)
    other.publish(line.name, "a", b"again", headers=TASK)
    other.expect("basic.ack", delivery_tag=1) if may_write else other.expect_close(403)
    line.holder.ack(line.got.delivery_tag)
    if may_write:
        line.holder.ack(line.holder.deliver().delivery_tag)
    assert_goes_on_once(line, b"again" if may_write else b"order")


@pytest.mark.parametrize("reached, write, is_taken", [
    ("max-channels", "^amq.(topic|default)$", True), ("max-channels", "^amq.topic$", False),
    ("max-channels", "^$", False), ("max-connections", "^amq.topic$", True), ("max-connections", "^$", False)])
def test_a_named_exchange_is_tested_at_a_limit(line, site, reached, write, is_taken):
    other = other_login(line, write)
    line.channel.call("queue.bind", queue=line.queue("a"), exchange="amq.topic", routing_key=line.queue("a"))
    limit(line, site.name("other"), reached)
    other.publish("amq.topic", line.queue("a"), b"again", headers=TASK)
    other.expect("basic.ack", delivery_tag=1) if is_taken else other.expect_close(403)
    line.holder.ack(line.got.delivery_tag)
    if is_taken:
        line.holder.ack(line.holder.deliver().delivery_tag)
    assert_goes_on_once(line, b"again" if is_taken else b"order")


def test_a_403_does_not_overtake_an_earlier_upload(line, site):
    other, events = other_login(line, "^amq.direct$"), site.queue()
    line.channel.call("queue.bind", queue=events, exchange="amq.direct", routing_key=events)
    other.client.send_raw(b"".join([*other.publish_frames("amq.direct", events, bytes(300_000)),
                                    *other.publish_frames("", line.queue("a"), b"forged", headers=TASK)]))
    site.wait_count(events, 1)
    line.holder.ack(line.got.delivery_tag)
    assert_goes_on_once(line, b"order")


def sender_that_does_not_read(line, write=".*"):
    site = line.site
    user, backlog = site.name("reader"), site.queue()
    site.node.add_user(user, "word", write=write, vhost=site.vhost)
    site.put(backlog, *[bytes(1 << 20)] * 8)
    other = site.worker(line.daemon, backlog, username=user, password="word")
    site.wait_count(backlog, 0)
    wait_until(line.daemon.rests, what="a full socket")
    return other


@pytest.mark.parametrize("write, retries", [(".*", 1), ("^$", None)])
def test_a_sender_that_does_not_read_its_deliveries_is_tested_all_the_same(line, site, write, retries):
    other = sender_that_does_not_read(line, write)
    other.publish("", line.queue("a"), bytes(8 << 20), headers={**TASK, "retries": 1})
    line.holder.ack(line.got.delivery_tag)
    if retries:
        line.holder.ack(line.holder.deliver().delivery_tag)
    assert line.raw("b").headers.get("retries") == retries
    line.holder.close()
    assert [site.count(line.queue(stop)) for stop in "ab"] == [0, 0]


@pytest.mark.parametrize("reached", ["max-connections", "max-channels"])
def test_without_a_second_connection_it_is_not_held_for_ever(line, site, reached):
    other = sender_that_does_not_read(line)
    limit(line, site.name("reader"), reached)
    other.publish("", line.queue("a"), bytes(8 << 20), headers=TASK)
    line.daemon.wait_log("passes as a new message")
    other.wait_for("basic.ack")
