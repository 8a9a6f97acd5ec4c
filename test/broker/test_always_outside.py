"""With `spool.when: always`, some publishes of a spooling route stay outside the spool. Neither they nor those that
take an unusual way into it may bring a local claim to the broker, and `expect` follows each claim to the real store."""

import functools

import pytest

from support import amqp, slips
from support.always import LARGE, Always, route
from support.backlog import state
from support.claims import Consumer, Side
from support.fallback import lose
from support.rabbitmq import wait_until
from support.spool import MARK

REPLY_TO = "amq.rabbitmq.reply-to"
ALL = route("all", "#")
OTHER = LARGE[::-1]


@pytest.fixture
def always(spooling, tmp_path):
    return functools.partial(Always, spooling, tmp_path)


def assert_spool_unused(it, earlier=0):
    assert it.admin.metrics()["bellhop_spool_appended_total", ""] == earlier and it.local() == []


def test_a_transaction_goes_to_the_broker(always):
    it = always()
    channel = it.publisher(confirm=False).channel
    channel.call("tx.select")
    for end in ("tx.rollback", "tx.commit"):
        for body in (b"small", LARGE):
            channel.publish("", it.files, body)
        channel.call(end)
    assert it.direct.count(it.files) == 2
    assert not any(MARK in (each.headers or {}) for each in it.expect(it.files, b"small", LARGE))
    assert_spool_unused(it)


def test_a_transaction_that_follows_a_local_payload_at_once(always):
    it = always()
    channel = it.publisher(confirm=False).channel
    channel.client.send_raw(b"".join([
        *channel.publish_frames("", it.files, LARGE), amqp.method_frame(channel.number, "tx.select"),
        *channel.publish_frames("", it.events, LARGE), amqp.method_frame(channel.number, "tx.rollback"),
        *channel.publish_frames("", it.events, OTHER), amqp.method_frame(channel.number, "tx.commit")]))
    for reply in ("tx.select-ok", "tx.rollback-ok", "tx.commit-ok"):
        channel.expect(reply)
    assert MARK not in it.expect(it.events, OTHER)[0].headers
    assert MARK in it.expect(it.files, LARGE)[0].headers
    it.wait_drained()


def test_a_transaction_fails_without_the_store(always):
    it = always()
    lose(it.store)
    channel = it.publisher(confirm=False).channel
    channel.call("tx.select")
    channel.publish("", it.files, LARGE)
    with pytest.raises(amqp.ChannelClosed):
        channel.call("tx.commit")
    assert it.direct.count(it.files) == 0
    assert_spool_unused(it)


@pytest.mark.parametrize("body", [b"small", LARGE], ids=["small", "large"])
def test_a_direct_reply_and_its_request_go_to_the_broker(always, body):
    it = always({"routes": [ALL], "claim_check": {"replies": True}})
    caller = Consumer(it.daemon, REPLY_TO, no_ack=True)
    caller.channel.publish("", it.files, body, reply_to=REPLY_TO)
    [request] = it.expect(it.files, body)
    it.send(request.properties["reply_to"], body)
    assert caller.deliver().body == body
    assert_spool_unused(it)


def test_a_route_that_leads_to_a_direct_reply_refuses_a_local_payload(always, broker):
    it = always()
    caller = Consumer(None, REPLY_TO, no_ack=True, client=broker)
    caller.channel.publish("", it.plain, b"request", reply_to=REPLY_TO)
    address = it.direct.get_wait(it.plain).properties["reply_to"]
    it.reload(routes=[route("answers", "answers", to={"routing_key": address})])
    it.send("answers", LARGE, answer="basic.nack")
    it.send("answers", b"small")
    assert caller.deliver().body == b"small"
    it.daemon.wait_log("its route sends it as a direct reply")
    wait_until(lambda: not it.local(), what="the refused payload's removal")
    assert_spool_unused(it)


@pytest.fixture
def line(broker, name):
    return slips.Line(broker.channel(), name("line"), "a", "b")


def test_a_start_keeps_its_slip(always, line):
    it = always({"pipelines": line.config(), "routes": [route("starts", "start", slip={"pipeline": line.name})]})
    bring_back = lose(it.store)
    it.send("start", LARGE, b"small")
    assert it.direct.count(line.queue("a")) == 0
    bring_back()
    for start in it.expect(line.queue("a"), LARGE, b"small"):
        assert (start.headers[slips.ROUTE], start.headers[slips.POSITION]) == ("a,b", 0)
    it.wait_drained()


@pytest.mark.parametrize("way", ["hop", "hop by name", "reply", "resend", "changed resend", "failure's copy"])
def test_what_replaces_a_workers_input_goes_to_the_broker(always, broker, line, way):
    step = {"name": "a", "advance": "reply" if way == "reply" else "publish" if "hop" in way else "ack"}
    if way == "failure's copy":
        step["fails_to"] = [{"exchange": "", "routing_key": "files.#"}]
    it = always({"pipelines": {line.name: {"advance": "publish", "steps": [step, "b"]}}, "routes": [ALL]})
    side = Side(broker, line.queue("side"))
    body = LARGE if way in ("resend", "failure's copy") else b"input"
    it.up.publish(line.name, "a", body, headers=slips.declared(line.steps), message_id="m")
    worker = Consumer(it.daemon, line.queue("a"), prefetch=1).channel
    got = worker.deliver()
    worker.call("basic.cancel", consumer_tag=got.consumer_tag)
    worker.call("confirm.select")
    exchange, key, queue = {"hop": ("bellhop.next", "", line.queue("b")),
                            "hop by name": (line.name, "b", line.queue("b")),
                            "reply": ("", got.properties.get("reply_to"), line.queue("b")),
                            "resend": (line.name, "a", line.queue("a")),
                            "changed resend": (line.name, "a", line.queue("a")),
                            "failure's copy": ("", it.files, line.queue("a.dlq"))}[way]
    headers = {**got.headers, slips.POSITION: 1} if way == "hop by name" else got.headers
    worker.publish(exchange, key, LARGE, headers=headers, message_id="m")
    worker.wait_for("basic.ack")
    worker.ack(got.delivery_tag)
    wait_until(lambda: side.exists(queue), what=queue)
    it.expect(queue, LARGE)
    it.wait_drained()
    if way in ("hop", "reply", "resend", "failure's copy"):
        assert_spool_unused(it, earlier=1)


def test_publishes_that_wait_for_the_disk_when_the_broker_goes_come_late_and_in_order(always, gate):
    it = always({"limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}}, env=gate.env)
    worker = Consumer(it.daemon, it.plain)  # its connection ends with the broker's
    bodies = [LARGE * 20, b"first", OTHER, b"last"]
    gate.close(len(bodies[0]))
    for body in bodies:
        worker.channel.publish("", it.files, body)
    wait_until(it.local, what="a payload that waits for its flush")
    it.proxy.refuse()
    it.proxy.cut()
    assert worker.client.wait_for("connection.close").reply_code == 320
    worker.client.abort()
    bring_back = lose(it.store)
    gate.open()
    it.proxy.accept()
    wait_until(lambda: state(it.daemon)["waiting"] == len(bodies), what="the late publishes in the spool")
    assert it.direct.count(it.files) == 0
    bring_back()
    it.expect(it.files, *bodies)
    it.wait_drained()
