"""`result: reply`: the caller gets the last step's result. test_slip_result_failures.py has the other ends."""

import json

import pytest

from support import rabbitmq, slips
from support.calls import DIRECT, FAILED_STEP
from support.claims import CLAIM, body_of
from support.fleet import directory
from support.plain_steps import reply
from support.retries import REASON, nack, publish
from support.runs import path_of, run_of

LARGE = body_of(200_000)
REPLIES = {"claim_check": {"replies": True}}
ADVANCES = pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
WAYS = pytest.mark.parametrize("way", ["queue", "direct"])


@ADVANCES
@pytest.mark.parametrize("way, config", [("queue", {}), ("direct", {}), ("direct", REPLIES)],
                         ids=["queue", "direct", "direct claims"])
def test_the_caller_gets_the_last_result_without_the_slip(answering, advance, way, config):
    line = answering({}, {}, advance=advance, config=config)
    caller = line.caller(way)
    for body in b"", b"order", LARGE:
        caller.call(body, headers={"tenant": "acme"})
        run = run_of(line.serve("a", "b"))
        answer = caller.answer()
        assert answer.body == body + (b"" if advance == "ack" else b" a b")
        assert answer.headers["bellhop-run"] == run
        assert answer.headers["tenant"] == "acme" and "reply_to" not in answer.properties
        assert not [name for name in answer.headers if name.startswith((slips.ROUTE, "x-bellhop"))]
    line.assert_settled()
    line.wait_dropped(0)


@pytest.mark.parametrize("advance", ["ack", "publish"])
def test_a_last_step_that_takes_no_payload_answers_with_it(answering, advance):
    line = answering({"payload": "none"}, advance=advance)
    for way in "queue", "direct":
        caller = line.caller(way)
        caller.call(LARGE, content_type="image/tiff")
        if advance == "ack":
            line.serve("a")
        else:
            assert line.send_on(line.take("a"), b"") == "ack"
        answer = caller.answer()
        assert (answer.body, answer.properties["content_type"]) == (LARGE, "image/tiff")


def test_the_answer_has_the_last_replys_type_and_headers(answering):
    line = answering({}, {})
    caller = line.caller()
    caller.call(type="call", content_type="text/csv", expiration="600000", user_id="guest")
    line.serve("a", headers={"pages": 3, "state": "scanned"})
    line.serve("b", type="result", content_type="text/plain", headers={"state": "done"})
    answer = caller.answer()
    assert answer.properties.items() >= {"type": "result", "content_type": "text/plain"}.items()
    assert answer.headers.items() >= {"pages": 3, "state": "done"}.items()


@pytest.mark.parametrize("acks", ["before", "after", "never"])
def test_a_server_may_copy_its_headers_and_acknowledge_at_any_time(answering, acks):
    line = answering({})
    caller = line.caller()
    caller.call()
    delivery = line.take("a", line.worker)
    if acks == "before":
        line.worker.ack(delivery.delivery_tag)
    reply(line.channel, delivery, LARGE, headers=delivery.headers, mandatory=True)
    if acks == "after":
        line.worker.ack(delivery.delivery_tag)
    line.channel.expect("basic.ack")
    answer = caller.answer()
    assert answer.body == LARGE and slips.ROUTE not in (answer.headers or {})
    line.assert_silent(caller)
    line.assert_settled()


@pytest.mark.parametrize("advance", ["reply", "publish"])
def test_a_workers_own_properties_do_not_redirect_the_answer(answering, site, advance):
    line = answering({}, {}, advance=advance)
    caller = line.caller()
    caller.call()
    line.serve("a", "b", reply_to=site.queue(), correlation_id="mine")
    assert caller.answer().body == b"order a b"


@WAYS
def test_a_worker_that_acknowledges_by_itself_answers(answering, way):
    line = answering({}, {}, advance="publish")
    caller = line.caller(way)
    caller.call()
    for step in "ab":
        delivery = line.take(step)
        assert line.send_on(delivery, ack=False) == "ack"
        line.channel.ack(delivery.delivery_tag)
    assert caller.answer().body == b"result"


def test_a_call_without_a_correlation_id_gets_none(answering):
    line = answering({}, {})
    caller = line.caller()
    line.start(reply_to=caller.reply_to)
    line.serve("a", "b")
    assert caller.answer(None).body == b"order a b"


@ADVANCES
def test_a_result_after_a_retry_does_not_look_like_a_failure(answering, advance):
    line = answering({}, advance=advance, retry=["50ms"])
    caller = line.caller("direct")
    caller.call(expiration="600000")
    nack(line.channel, line.take("a"))
    line.serve("a")
    answer = caller.answer()
    assert answer.body.startswith(b"order") and not (answer.headers or {}).keys() & {REASON, FAILED_STEP, "x-death"}


@ADVANCES
def test_a_large_result_is_a_claim(answering, site, advance):
    line, answers = answering({}, advance=advance), site.queue()
    line.start(LARGE, reply_to=answers)
    line.serve("a")
    assert site.direct.get_wait(answers).body.startswith(CLAIM)


@ADVANCES
@pytest.mark.parametrize("replies", [False, True])
def test_a_direct_answer_is_stored_only_with_claim_check_replies(answering, site, advance, replies):
    """The caller is not behind bellhop. A gateway passes its request on."""
    line, gateway = answering({}, advance=advance, config=REPLIES if replies else {}), site.queue()
    site.direct.call("basic.consume", queue=DIRECT, no_ack=True)
    site.put(gateway, b"", reply_to=DIRECT)
    line.start(LARGE, reply_to=line.channel.get_wait(gateway).properties["reply_to"])
    line.serve("a")
    assert site.direct.deliver().body.startswith(CLAIM if replies else LARGE)


def test_a_direct_answer_is_unpacked_from_its_inputs_claim(answering, tmp_path):
    line = answering({"payload": "none"}, advance="ack", config={
        "stores": {"claims": {**directory(tmp_path / "claims"), "compress": "zstd"}},
        "limits": {"inflight_bytes": "8MiB"}})
    caller = line.caller("direct")
    for body in bytes(3_000_000), CLAIM + LARGE:
        caller.call(body)
        line.serve("a")
        assert caller.answer().body == body
    caller.call(bytes(9 << 20))
    line.serve("a")
    assert "claim_check.replies" in caller.answer().headers[REASON]


@pytest.mark.parametrize("advance", ["ack", "reply"])
def test_a_direct_answer_above_the_brokers_limit_fails_the_step(answering, advance):
    if rabbitmq.version() < (4, 0):
        pytest.skip("RabbitMQ 3 takes 128 MiB")
    line = answering({}, advance=advance)
    caller = line.caller("direct")
    caller.call(body_of(17 << 20))
    line.serve("a")
    assert "message size" in caller.answer().headers[REASON]
    line.assert_silent(caller)
    line.assert_settled()


@ADVANCES
@pytest.mark.parametrize("trouble", ["gone", "gone direct", "full", "no reply_to"])
def test_an_answer_that_nobody_takes_holds_nothing_up(answering, site, advance, trouble):
    line = answering({}, advance=advance, track=True)
    if trouble == "full":
        line.start(LARGE, reply_to=site.queue(**{"x-max-length": 0, "x-overflow": "reject-publish"}))
    elif trouble == "gone":
        line.start(LARGE, reply_to=site.name("gone"))
    elif trouble == "gone direct":
        gone = line.caller("direct")
        gone.call(LARGE)
        gone.channel.client.close()
    else:
        line.start(LARGE)
    run = run_of(line.serve("a"))
    line.assert_silent(line.caller())
    assert line.history(run, 2)["state"] == "finished"
    if trouble != "gone direct":  # RabbitMQ 3 does not tell
        line.wait_dropped(int(trouble != "no reply_to"))
    line.assert_settled()


@pytest.mark.parametrize("advance", ["reply", "publish"])
def test_a_worker_gets_a_plain_confirm_for_a_dropped_answer(answering, site, advance):
    line = answering({}, advance=advance)
    for reply_to in site.name("gone"), site.queue(**{"x-max-length": 0, "x-overflow": "reject-publish"}):
        line.start(reply_to=reply_to)
        line.serve("a", channel=line.channel, mandatory=True)
        line.channel.expect("basic.ack")


@ADVANCES
def test_answers_that_nobody_takes_cost_no_other_in_their_batch(answering, site, advance):
    line = answering({}, advance=advance)
    caller, full = line.caller(), site.queue(**{"x-max-length": 0, "x-overflow": "reject-publish"})
    for number, nowhere in enumerate(["gone", "/exchanges/gone/key", full] * 3):
        line.start(LARGE, reply_to=nowhere, message_id="same")
        caller.call(LARGE, str(number), message_id="same")
    for delivery in [line.take("a", line.worker) for _ in range(18)]:
        line.finish("a", delivery, line.worker)
    waiting = set("012345678")
    while waiting:
        answer = caller.channel.deliver()
        assert answer.body.startswith(LARGE)
        waiting.discard(answer.properties["correlation_id"])
    line.wait_dropped(9)
    line.assert_settled()


def test_a_pipeline_answers_a_step_of_another_one_through_its_worker(answering, site):
    """The worker of the outer step copies its input's headers onto its call."""
    line = answering({})
    outer = slips.Line(site.direct, site.name("outer"), "x")
    daemon = line.sidecar(
        pipelines={**line.config["pipelines"], outer.name: {"steps": ["x"], "advance": "reply", "result": "reply"}},
        routes=[{"name": "outer", "match": {"exchange": "orders", "routing_key": "outer"},
                 "slip": {"pipeline": outer.name}}, *line.config["routes"]])
    caller, worker = line.caller(daemon=daemon), line.caller(daemon=daemon)
    assert publish(caller.channel, "orders", "outer", b"order", reply_to=caller.reply_to, correlation_id="c1") == "ack"
    delivery = worker.channel.get_wait(outer.queue("x"), no_ack=False)
    worker.call(delivery.body, "inner", headers=delivery.headers)
    line.serve("a")
    inner = worker.answer("inner")
    reply(worker.channel, delivery, inner.body + b" x", headers=inner.headers)
    assert caller.answer().body == b"order a x"


def test_by_default_neither_result_nor_failure_is_sent(answering, site):
    line, answers = answering({}, retry=[], track=True), site.queue()
    channel = site.channel(line.sidecar(pipelines=line.without_result()).socket)
    for end in line.reject, line.serve:
        assert publish(channel, "orders", "new", b"order", reply_to=answers) == "ack"
        line.history(run_of(end("a", channel=channel)), 2)
    assert site.count(answers) == 0


@pytest.mark.parametrize("advance", ["ack", "reply"])
@WAYS
def test_a_sidecar_without_result_may_serve_an_earlier_step(answering, site, advance, way):
    line = answering({}, {}, advance=advance)
    caller = line.caller(way)
    caller.call()
    line.serve("a", channel=site.channel(line.sidecar(pipelines=line.without_result()).socket))
    line.serve("b")
    assert caller.answer().body.startswith(b"order")


@ADVANCES
def test_a_last_sidecar_without_result_reports_the_dropped_answer(answering, advance):
    line = answering({}, advance=advance)
    line.start(reply_to="answers")
    line.daemon.reconfigure(pipelines=line.without_result())
    line.serve("a", reply_to="answers")
    line.daemon.wait_log("this sidecar lacks result: reply")
    line.wait_dropped(1)


def test_a_sidecar_that_lacks_the_last_step_holds_the_call(answering, site):
    line = answering({}, advance="ack")
    caller, behind = line.caller(), line.sidecar(pipelines={}, routes=[])
    caller.call()
    worker = site.worker(behind, line.queue("a"))
    behind.wait_log("delivery held")
    behind.reconfigure(pipelines=line.config["pipelines"])
    worker.ack(worker.deliver().delivery_tag)
    assert caller.answer().body == b"order"


@ADVANCES
def test_a_call_without_a_slip_starts_at_its_step(answering, site, advance):
    line = answering({}, {}, advance=advance)
    caller = line.caller()
    for steps in "ab", "b":
        site.put(line.queue(steps[0]), b"order", b"order", reply_to=caller.reply_to, correlation_id="c1",
                 headers={"tenant": "acme"})
        line.serve(*steps)
        assert caller.answer().body.startswith(b"order")
        line.reject(steps[0])
        assert caller.answer().headers[FAILED_STEP] == steps[0]


@ADVANCES
def test_runs_and_traces_show_an_answered_run_like_any_other(answering, collector, advance):
    line = answering({}, {}, advance=advance, track=True, config={"traces": {"endpoint": collector.url}})
    caller, traceparent = line.caller(), f"00-{'1' * 32}-{'2' * 16}-01"
    caller.call(headers={"traceparent": traceparent})
    history = line.history(run_of(line.serve("a", "b")), 3)
    assert caller.answer().headers["traceparent"] == traceparent
    assert (history["state"], path_of(history)) == ("finished", [("start", "a", 1), ("hop", "a", 1), ("end", "b", 1)])
    spans = {span.name: span for span in collector.wait_spans(5)}
    assert {(span.trace, span.error) for span in spans.values()} == {("1" * 32, None)}
    assert spans[f"step {line.queue('b')}"].attributes["bellhop.outcome"] == "end"


@pytest.fixture
def narrow(rabbit, site):
    """A login that may publish only to the pipeline's exchange."""
    user = site.name("user")
    rabbit.add_user(user, "secret", write="^line", vhost=site.vhost)
    yield {"username": user, "password": "secret"}
    rabbit.delete_user(user)


def test_doctor_asks_for_the_default_exchange(answering, narrow):
    line = answering({}, config={"broker": narrow})
    findings = map(json.loads, line.cli("doctor", "--json").stdout.splitlines())
    assert [each for each in findings if each["result"] == "fail" and "amq.default" in each["text"]]


def test_an_answer_that_the_worker_may_not_send_is_not_lost(answering, narrow, site):
    line = answering({}, advance="ack")
    daemon = line.sidecar(broker=narrow)
    caller, worker = line.caller(), site.channel(daemon.socket)
    caller.call()
    line.serve("a", channel=worker)
    daemon.wait_log("amq.default")
    worker.client.abort()
    line.serve("a")
    assert caller.answer().body == b"order"
