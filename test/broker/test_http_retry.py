"""Retries, payload modes and undo for HTTP clients."""

import json
import time
import urllib.parse

import pytest

from support import slips
from support.bellhop import short_waits
from support.http_shop import PATIENT
from support.publishing import MIB, count, key_of, pattern

UNDOABLE = [{"name": "reserve", "undo": True}, {"name": "charge", "undo": True, "payload": "none"}, "dispatch"]
SIZES = pytest.mark.parametrize("body", [b"small", pattern(MIB)], ids=["small", "claim"])


def at_dispatch(shop):
    shop.start()
    shop.settle(shop.receive("reserve"), "next", b"reserved")
    shop.settle(shop.receive("charge"), "next", b"", {"Amqp-Headers": '{"payment":"p-1"}'})
    return shop.receive("dispatch")


@SIZES
def test_a_nack_waits_for_each_delay_and_then_dead_letters(http_shop, body):
    shop = http_shop("one", retry=["300ms", "50ms"])
    shop.start(body, {"Content-Type": "image/tiff"})
    first = shop.receive("one")
    nacked_at = time.monotonic()
    assert shop.settle(first, "nack").headers["bellhop-outcome"] == "retried"
    assert shop.ask(first, "ack").status == 410
    second = shop.receive("one")
    assert time.monotonic() - nacked_at > 0.29
    assert second.body == body and "bellhop-reason" not in second.headers
    for header in ("content-type", "amqp-message-id", "bellhop-exchange", "bellhop-routing-key", "bellhop-slip"):
        assert second.headers[header] == first.headers[header]
    shop.settle(second, "retry?reason=no%20stock")
    third = shop.receive("one")
    assert [each.headers["bellhop-attempt"] for each in (first, second, third)] == ["1", "2", "3"]
    assert (third.headers["bellhop-attempts-max"], third.headers["bellhop-reason"]) == ("3", "no stock")
    assert shop.settle(third, "nack").headers["bellhop-outcome"] == "dead-lettered"
    assert count(shop.direct, shop.queue("one.dlq")) == 1  # confirmed before the answer
    assert shop.take("one.dlq").headers["x-acemq-error"] == "exhausted 3 attempts: no stock"
    assert len(shop.daemon.objects()) == (len(body) == MIB)
    shop.assert_all_settled()


def test_an_entry_of_queues_gives_retries_outside_pipelines(door, name):
    door = door({"queues": [{"match": name(), "retry": ["50ms"]}]}, **PATIENT)
    door.direct.publish("", door.queue, b"x", headers={"x-acemq-attempt": 7, "bellhop-reason": "copied"})
    try:
        for attempt in "12":
            said = door.post(f"/v1/queues/{door.queue}/receive?wait=25s").headers
            assert said["bellhop-attempt"] == attempt and "bellhop-reason" not in said
            assert door.post(f"/v1/leases/{said['bellhop-lease']}/nack").status == 204
        assert door.direct.get_wait(door.queue + ".dlq").headers["x-acemq-error"] == "exhausted 2 attempts"
    finally:
        door.direct.call("queue.delete", queue=door.queue + ".dlq")


def test_a_reason_stays_text(http_shop):
    shop = http_shop("one", retry=["50ms"] * 3)
    shop.start()
    message = shop.receive("one")
    odd = 'ü\r\nSet-Cookie: a=b\x1b[2J "100%" 1+1 \0 '
    for sent, seen in [(urllib.parse.quote_plus(odd), odd), ("a%FFb", "a?b"), ("x" + "%C3%BC" * 600, "x" + "ü" * 511)]:
        shop.settle(message, f"retry?reason={sent}")
        message = shop.receive("one")
        assert urllib.parse.unquote(message.headers["bellhop-reason"]) == seen and "set-cookie" not in message.headers
        assert json.loads(shop.door.get(f"/v1/leases/{message.headers['bellhop-lease']}").body)["reason"] == seen


def test_an_expired_lease_counts_no_attempt(http_shop):
    shop = http_shop("one", retry=["1h"])
    shop.start()
    shop.receive("one", lease="50ms")
    shop.settle(shop.receive("one"), "extend?lease=0")
    said = shop.receive("one").headers
    assert (said["bellhop-attempt"], said["bellhop-redelivered"]) == ("1", "true")


def test_a_message_that_no_client_saw_counts_no_attempt(http_shop):
    """Its receive has ended while the store was away. bellhop gives it back by a nack when nobody comes for it."""
    shop = http_shop("one", retry=["1h"], env=short_waits(unclaimed=2000))
    shop.start(pattern(MIB))
    (payload,) = shop.daemon.store_path.glob("[!.]*")
    with shop.store_away():
        payload.rename(payload.with_name(".payload"))
        assert shop.door.post(f"/v1/queues/{shop.queue('one')}/receive").status == 204
        shop.wait_count("one", 0)
        payload.with_name(".payload").rename(payload)
    shop.wait_count("one", 1, timeout=90)
    assert shop.receive("one").headers["bellhop-attempt"] == "1"


def test_a_nack_after_a_refused_result_counts_no_attempt_and_starts_no_undo(http_shop):
    shop = http_shop(UNDOABLE[0], "two", "three", retry=["50ms"])
    shop.start()
    shop.settle(shop.receive("reserve"), "next", b"reserved")
    with shop.store_away():
        for _ in range(3):
            message = shop.receive("two")
            assert message.headers["bellhop-attempt"] == "1"
            assert shop.ask(message, "next", pattern(MIB)).status == 507
            shop.settle(message, "nack")
    shop.settle(shop.receive("two"), "next", pattern(MIB))
    assert shop.receive("three").body == pattern(MIB)


def test_a_reject_with_nothing_to_undo_is_the_brokers_even_after_a_refused_result(http_shop):
    shop = http_shop(UNDOABLE[0], "two", retry=["1h"])
    shop.start()
    message = shop.receive("reserve")
    with shop.store_away():
        assert shop.ask(message, "next", pattern(MIB)).status == 507
    assert "bellhop-outcome" not in shop.settle(message, "reject").headers
    shop.assert_all_settled()
    assert "message retried" not in shop.daemon.log


@pytest.mark.parametrize("action", ["retry", "fail"])
def test_without_a_rule_they_are_refused_and_the_lease_goes_on(door, action):
    door = door()
    door.direct.publish("", door.queue, b"x")
    said = door.post(f"/v1/queues/{door.queue}/receive?wait=25s").headers
    assert not {"bellhop-attempt", "bellhop-on-fail", "bellhop-payload"} & set(said)
    lease = f"/v1/leases/{said['bellhop-lease']}"
    answer = door.post(f"{lease}/{action}?reason=x")
    assert answer.status == 400 and door.queue in answer.problem and "`queues`" in answer.problem
    assert "?reason" in door.post(f"{lease}/{action}?why=x").problem
    assert door.post(f"{lease}/ack").status == 204


def test_with_a_rule_but_no_delays_retry_requeues_and_fail_dead_letters(http_shop):
    shop = http_shop({"name": "one", "payload": "read"})
    shop.start()
    assert shop.settle(shop.receive("one"), "retry?reason=busy").headers["bellhop-outcome"] == "requeued"
    shop.settle(shop.receive("one"), "nack")
    message = shop.receive("one")
    assert "bellhop-attempt" not in message.headers
    shop.settle(message, "fail")
    assert shop.take("one.dlq").headers["x-acemq-error"]
    shop.assert_all_settled()


def test_fail_is_not_answered_with_204_while_the_dead_letter_queue_refuses(http_shop):
    shop = http_shop("one", retry=["1h"])
    slips.short_lived(shop.direct, shop.queue("one.dlq"), **{"x-max-length": 0, "x-overflow": "reject-publish"})
    shop.daemon.reconfigure(consume={"hold_max": "1s"})
    shop.start()
    assert shop.ask(shop.receive("one"), "fail?reason=broken").status == 502
    assert shop.receive("one").body == b"order"


@SIZES
def test_read_and_none_send_the_input_on(http_shop, body):
    shop = http_shop({"name": "one", "payload": "read"}, {"name": "two", "payload": "none"}, "three")
    shop.start(body, {"Content-Type": "image/tiff", "Content-Encoding": "br"})
    read = shop.receive("one")
    assert (read.body, read.headers["bellhop-payload"]) == (body, "read")
    refused = shop.ask(read, "next", body[:-1] + b"!")
    assert refused.status == 400 and "payload: read" in refused.problem
    shop.settle(read, "next", body)
    none = shop.receive("two")
    assert (none.body, none.headers["bellhop-payload-size"]) == (b"", str(len(body)))
    assert json.loads(shop.door.get(f"/v1/leases/{none.headers['bellhop-lease']}").body)["payload_bytes"] == len(body)
    assert "payload: none" in shop.ask(none, "next", b"result").problem
    shop.settle(none, "next", b"", {"Content-Type": "text/plain", "Amqp-Headers": '{"seen":true}'})
    last = shop.receive("three")
    assert (last.body, last.headers["content-type"], last.headers["content-encoding"]) == (body, "image/tiff", "br")
    assert json.loads(last.headers["amqp-headers"])["seen"] and "payload-size" not in str(last.headers)
    with shop.store_away():
        shop.settle(last, "next", pattern(MIB))
    assert len(shop.daemon.objects()) == (len(body) == MIB)
    shop.assert_all_settled()


@SIZES
@pytest.mark.parametrize("payload", ["change", "none"])
def test_a_park_keeps_the_payload_whatever_the_request_has(http_shop, body, payload):
    shop = http_shop({"name": "one", "payload": payload}, retry=["50ms"])
    shop.start(body)
    shop.settle(shop.receive("one"), "nack")
    shop.settle(shop.receive("one"), "park?reason=odd", b"not the payload")
    parked = shop.take("one.parked")
    assert (parked.headers["x-acemq-error"], parked.headers["bellhop-routing-key"]) == ("odd", "one")
    assert (shop.daemon.object(key_of(parked)) if len(body) == MIB else parked.body) == body
    assert len(shop.daemon.objects()) == (len(body) == MIB)
    shop.assert_all_settled()


@pytest.mark.parametrize("action", ["fail?reason=no+truck", "reject", "retry?reason=no+truck"])
def test_a_failure_undoes_the_steps_that_ran(http_shop, action):
    shop = http_shop(*UNDOABLE, retry=["50ms"])
    message = at_dispatch(shop)
    if action.startswith("retry"):
        shop.settle(message, "nack")
        message = shop.receive("dispatch")
    assert message.headers["bellhop-on-fail"] == "undo"
    assert shop.settle(message, action).headers["bellhop-outcome"] == "undone"
    assert count(shop.direct, shop.queue("charge.undo")) == 1  # confirmed before the answer
    shop.settle(shop.receive("charge.undo"), "retry?reason=bank+closed")
    for step, body in (("charge.undo", b""), ("reserve.undo", b"reserved"), ("failed", b"reserved")):
        undo = shop.receive(step)
        assert (undo.body, undo.headers["bellhop-failed-step"]) == (body, "dispatch")
        assert undo.headers["bellhop-reason"].endswith("rejected by its worker" if action == "reject" else "no truck")
        assert json.loads(undo.headers["amqp-headers"])["payment"] == "p-1"
        shop.settle(undo, "ack" if step == "failed" else "next")
    shop.assert_all_settled()


@pytest.mark.parametrize("action, error", [("fail?reason=unknown", "unknown"), ("reject", "rejected by its worker")])
def test_an_undo_step_that_fails_goes_to_its_own_dead_letters(http_shop, action, error):
    shop = http_shop(*UNDOABLE)
    shop.settle(at_dispatch(shop), "fail")
    undo = shop.receive("charge.undo")
    assert undo.headers["bellhop-on-fail"] == "dead-letter"
    assert shop.settle(undo, action).headers["bellhop-outcome"] == "dead-lettered"
    assert shop.take("charge.undo.dlq").headers["x-acemq-error"] == error


def test_no_slip_leads_past_http_publish_to_an_undo_step(http_shop):
    shop = http_shop(*UNDOABLE, publish=[])
    to_undo = {"Amqp-Headers": json.dumps({slips.ROUTE: "reserve,charge.undo,failed", slips.POSITION: 1})}
    assert shop.door.post("/v1/routes/orders", b"x", to_undo).status == 403
    shop.start()
    message = shop.receive("reserve")
    by_result = {"Amqp-Headers": json.dumps({slips.ROUTE: "reserve,charge.undo", slips.POSITION: 0})}
    assert shop.ask(message, "next", b"x", by_result).status == 403
    assert count(shop.direct, shop.queue("charge.undo")) == 0
