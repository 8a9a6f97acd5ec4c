"""What frameworks need of a call: reply addresses, the failure notice, and Spring's packed messages."""

import json

import pytest

from support import slips
from support.bellhop import run_cli
from support.calls import FAILED_STEP
from support.claims import body_of
from support.http import Door
from support.plain_steps import TICKET, reply
from support.retries import ERROR, REASON, verdict

LARGE = body_of(200_000)
BODIES = pytest.mark.parametrize("body", [b"order", LARGE], ids=["small", "claim"])
ACEMQ, HIDDEN = "acemq-reply-to", "bellhop-reply-to"
PACKED = {"springBatchFormat": "lengthHeader4", "amqp_batchSize": 2}
BY_EXCHANGE = {"reply_address": "exchange_and_key"}


def fail(line, step="a", reason="no card"):
    assert verdict(line.channel, "bellhop.fail", line.take(step), reason) == "ack"


def bound_queue(site):
    """A queue, and its address as Spring writes it."""
    queue = site.queue(word="answers")
    site.direct.call("queue.bind", queue=queue, exchange="amq.direct", routing_key=f"to/{queue}")
    return queue, f"amq.direct/to/{queue}"


@BODIES
def test_an_ack_step_cannot_answer_the_caller(answering, body):
    line = answering({}, {}, advance="ack")
    caller = line.caller()
    caller.call(body, headers={ACEMQ: caller.reply_to, HIDDEN: "elsewhere"})
    for step in "ab":
        seen = line.serve(step)
        assert "reply_to" not in seen.properties and ACEMQ not in seen.headers
        assert seen.headers[HIDDEN] == caller.reply_to
    answer = caller.answer()
    assert (answer.body, answer.headers[ACEMQ]) == (body, caller.reply_to) and HIDDEN not in answer.headers


def test_an_ack_step_keeps_reply_to_where_no_pipeline_answers(answering):
    line = answering({}, advance="ack", result="discard")
    line.start(reply_to="answers")
    assert line.take("a").properties["reply_to"] == "answers"


@BODIES
def test_an_ack_steps_own_hop_reaches_the_caller(answering, body):
    line = answering({}, advance="ack")
    caller = line.caller()
    caller.call(body)
    assert line.send_on(line.take("a"), b"") == "ack"
    assert caller.answer().body == body


@pytest.mark.parametrize("way", ["reply", "hop", "resend"])
def test_acemqs_address_holds_the_ticket_for_one_step(answering, way):
    line = answering({}, {"advance": "publish"}, result="discard")
    line.start(reply_to="answers", headers={ACEMQ: "answers"})
    seen = line.take("a", line.worker)
    assert seen.headers[ACEMQ] == seen.properties["reply_to"] and seen.headers[ACEMQ].startswith(TICKET)
    if way == "resend":
        line.worker.publish("", line.queue("a"), seen.body, **seen.properties)
        line.worker.ack(seen.delivery_tag)
        seen = line.take("a", line.worker)
    if way == "hop":
        slips.hop(line.worker, seen, b"result")
    else:
        reply(line.worker, seen, headers=seen.headers)
    assert line.take("b").headers[ACEMQ] == "answers"


@pytest.mark.parametrize("form, body, properties, headers", [
    (None, b"", {}, {}),
    ({"json": "err"}, b'{"err":"no \\"card\\""}', {"content_type": "application/json"}, {}),
    ({"header": "failed"}, b"", {}, {"failed": 'no "card"'}),
    ({"type": "error"}, b'no "card"', {"content_type": "text/plain", "type": "error"}, {})])
def test_a_notice_has_its_form_and_the_callers_headers(answering, form, body, properties, headers):
    line = answering({"advance": "ack", "undo": True}, {"advance": "ack"}, **({"failure_reply": form} if form else {}))
    caller = line.caller()
    caller.call(LARGE, type="order", headers={"ticket": 7, "__TypeId__": "Order", "acemq-error": "old", **PACKED})
    line.serve("a")
    fail(line, "b", 'no "card"')
    notice = caller.answer()
    assert notice.body == body
    assert {key: notice.properties[key] for key in notice.properties.keys() & {"type", "content_type"}} == properties
    assert [len(notice.headers.pop(name)) for name in ("bellhop-run", "bellhop-message-id")] == [36, 36]
    assert notice.headers.pop("bellhop-outcome") == "undone"
    assert notice.headers == {"ticket": 7, FAILED_STEP: "b", REASON: 'no "card"', "acemq-error": 'no "card"', **headers}


@pytest.mark.parametrize("prefix", ["", "direct://"])
def test_a_result_and_a_notice_go_to_an_exchange_and_key(answering, site, prefix):
    line = answering({}, {}, **BY_EXCHANGE)
    queue, address = bound_queue(site)
    for _ in range(2):
        line.start(b"order", reply_to=prefix + address)
    line.serve("a", "b")
    assert site.direct.get_wait(queue).body == b"order a b"
    fail(line)
    assert site.direct.get_wait(queue).headers[REASON] == "no card"


def test_queues_and_direct_replies_work_beside_that_form(answering, site):
    line = answering({}, **BY_EXCHANGE)
    for caller in line.caller(), line.caller("direct"):
        caller.call()
        line.serve("a")
        assert caller.answer().body == b"order a"
    queue = site.queue()
    line.start(b"order", reply_to=f"/{queue}")
    line.serve("a")
    assert site.direct.get_wait(queue).body == b"order a"


@pytest.mark.parametrize("has_key", ["starter", "worker"])
def test_an_address_is_a_queue_unless_both_sidecars_have_the_key(answering, site, has_key):
    line = answering({}, **(BY_EXCHANGE if has_key == "starter" else {}))
    address = site.queue(word="answers/to")
    line.start(b"order", reply_to=address)
    form = "queue" if has_key == "starter" else "exchange_and_key"
    line.daemon.reconfigure(pipelines={line.name: {**line.config["pipelines"][line.name], "reply_address": form}})
    line.serve("a")
    assert site.direct.get_wait(address).body == b"order a"


def test_http_needs_the_exchange_of_the_address(answering, site):
    line = answering({}, **BY_EXCHANGE)
    queue, address = bound_queue(site)
    door = Door(line.daemon.socket)
    plan = {"Amqp-Headers": json.dumps({"x-bellhop-plan": f"{line.name},=exchange_and_key,=reply"})}
    line.daemon.reconfigure(http={"publish": ["orders", line.name, ""]})
    for target, more in ("/v1/routes/orders", {}), (f"/v1/exchanges/{line.name}/a", plan):
        refused = door.post(target, b"refused", {"Amqp-Reply-To": address, **more})
        assert refused.status == 403 and "amq.direct" in refused.problem
    line.daemon.reconfigure(http={"publish": ["orders", "amq.direct"]})
    assert door.post("/v1/routes/orders", b"allowed", {"Amqp-Reply-To": address}).status == 204
    line.serve("a")
    assert site.direct.get_wait(queue).body == b"allowed a"


@BODIES
def test_a_packed_message_passes_an_ack_step_and_is_parked_at_a_reply_step(answering, site, body):
    line = answering({"advance": "ack"}, {})
    caller = line.caller()
    caller.call(body, headers=PACKED)
    caller.call(b"single", "c2")
    line.serve("a", "a")
    assert line.serve("b").body == b"single"
    answers = {each.properties["correlation_id"]: each for each in (caller.channel.deliver() for _ in range(2))}
    assert "springBatchFormat" in answers["c1"].headers[REASON]
    parked = line.take("b.parked")
    assert parked.body == body and parked.headers.items() >= PACKED.items() and "springBatch" in parked.headers[ERROR]


def test_a_reply_does_not_keep_its_inputs_batch_format(answering):
    line = answering({}, {"advance": "publish"})
    line.start(headers={"springBatchFormat": "its own", "amqp_batchSize": 2})
    line.serve("a")
    assert not line.take("b").headers.keys() & PACKED.keys()


def test_check_describes_the_keys(answering):
    line = answering({"timeout": "1m", "on_timeout": "close_connection", "text_headers": True},
                     failure_reply={"json": "err"}, **BY_EXCHANGE)
    said = run_cli("check", line.daemon.config_path).stdout
    for words in "closes its connection", "delivered as text", "exchange/key", "a reply with the JSON member":
        assert words in said
