"""`result: reply`: the caller hears when a step fails for good."""

import pytest

from support import slips
from support.calls import FAILED_STEP
from support.claims import body_of
from support.plain_steps import reply
from support.retries import LONG, REASON, nack, verdict
from support.runs import run_of

LARGE = body_of(200_000)
UNDO = pytest.mark.parametrize("undo", [False, True], ids=["dead letter", "undo"])


def failure(caller, step, outcome=None):
    """The reason in the caller's next answer."""
    answer = caller.answer()
    assert (answer.body, answer.headers[FAILED_STEP]) == (b"", step)
    assert answer.headers["bellhop-outcome"] in ([outcome] if outcome else ["dead-lettered", "rejected", "undone"])
    assert not [name for name in answer.headers if name.startswith((slips.ROUTE, "x-bellhop", "bellhop-claim"))]
    assert not answer.properties.keys() & {"reply_to", "content_encoding"}
    return answer.headers[REASON]


@UNDO
@pytest.mark.parametrize("advance, way", [("ack", "direct"), ("reply", "queue"), ("reply", "direct"),
                                          ("publish", "queue")])
def test_the_caller_hears_of_a_reject_once_and_before_any_undo(answering, advance, way, undo):
    line = answering({"undo": undo}, {}, {}, advance=advance)
    caller = line.caller(way)
    caller.call(LARGE, content_encoding="identity")
    line.serve("a")
    line.reject("b")
    assert "rejected" in failure(caller, "b")
    if undo:
        line.serve("a.undo")
        assert line.take("failed").body.startswith(LARGE)
    line.assert_silent(caller)


@pytest.mark.parametrize("advance", ["reply", "publish"])
def test_the_caller_hears_of_a_reject_on_a_declared_queue(answering, site, advance):
    line = answering({}, advance=advance, declare=True)
    line.daemon.wait_log("pipelines declared", timeout=120)
    caller = line.caller()
    caller.call()
    line.reject("a")
    assert failure(caller, "a", "dead-lettered")
    site.wait_count(line.queue("a.dlq"), 1)


def test_the_caller_hears_of_a_reject_on_a_services_own_queue(answering, site):
    queue = site.queue(**{"x-dead-letter-exchange": "amq.fanout"})
    line = answering({"queue": queue}, declare=True)
    line.daemon.wait_log("pipelines declared", timeout=120)
    caller = line.caller()
    line.worker.declare(queue, durable=True, arguments={"x-dead-letter-exchange": "amq.fanout",
                                                        "x-queue-type": "classic"})
    caller.call()
    nack(line.worker, line.worker.get_wait(queue, no_ack=False), requeue=False)
    assert failure(caller, "a", "rejected")


def test_only_the_last_attempt_is_reported(answering):
    line = answering({}, retry=["50ms"])
    caller = line.caller()
    caller.call()
    for reason in "busy", "no stock":
        assert verdict(line.channel, "bellhop.retry", line.take("a"), reason) == "ack"
    assert "no stock" in failure(caller, "a")


def test_an_error_reply_is_a_failure_and_no_result(answering):
    line = answering({"error_reply": {"type": "error"}}, retry=[])
    caller = line.caller()
    caller.call()
    line.serve("a", type="error")
    assert failure(caller, "a")
    line.assert_silent(caller)


def test_a_call_that_would_expire_before_its_retry_fails(answering):
    line = answering({}, {}, retry=[LONG])
    caller = line.caller()
    caller.call(expiration="600000")
    line.serve("a")
    nack(line.channel, line.take("b"))
    assert "expired" in failure(caller, "b")


def test_the_caller_hears_of_a_worker_that_hangs(answering, site):
    line = answering({"timeout": "1s"})
    caller = line.caller()
    caller.call()
    site.worker(line.daemon, line.queue("a")).deliver()
    assert "timeout" in failure(caller, "a")


def test_the_caller_hears_of_a_worker_that_leaves_without_a_reply(answering):
    line = answering({}, retry=[])
    caller = line.caller()
    caller.call()
    line.worker.ack(line.take("a", line.worker).delivery_tag)
    line.worker.client.abort()
    assert "without a reply" in failure(caller, "a")


def test_a_crash_that_costs_no_attempt_is_not_reported(answering, site):
    """The second sidecar marks the suspect."""
    line = answering({}, retry=["50ms"])
    caller = line.caller()
    caller.call()
    for daemon in line.daemon, line.sidecar():
        worker = site.worker(daemon, line.queue("a"))
        worker.deliver()
        worker.close()
    line.serve("a")
    assert caller.answer().body == b"order a"


@pytest.mark.parametrize("undeliverable, kept", [("park", "a.parked"), ("reject", "a.dlq")])
def test_the_caller_hears_of_a_damaged_payload(answering, site, tmp_path, undeliverable, kept):
    line = answering({}, declare=True, config={"consume": {"undeliverable": undeliverable}})
    line.daemon.wait_log("pipelines declared", timeout=120)
    caller = line.caller()
    caller.call(LARGE)
    [payload] = (tmp_path / "claims").glob("[!.]*")
    payload.write_bytes(b"damaged")
    site.worker(line.daemon, line.queue("a"))
    assert failure(caller, "a", {"park": "parked", "reject": "rejected"}[undeliverable])
    site.wait_count(line.queue(kept), 1)


def test_a_services_other_callers_get_only_its_own_replies(answering, site):
    queue = site.queue()
    line = answering({"queue": queue}, retry=[])
    caller = line.caller()
    site.put(queue, b"rejected", b"served", reply_to=caller.reply_to, correlation_id="c1")
    nack(line.worker, line.worker.get_wait(queue, no_ack=False), requeue=False)
    reply(line.worker, line.worker.get_wait(queue, no_ack=False))
    assert caller.answer().body == b"result"


def test_an_undo_that_fails_is_not_reported(answering, site):
    line = answering({"undo": True}, {}, retry=[])
    caller = line.caller()
    caller.call()
    line.serve("a")
    line.reject("b")
    line.reject("a.undo")
    site.wait_count(line.queue("a.undo.dlq"), 1)
    assert failure(caller, "b")
    line.assert_silent(caller)


@UNDO
def test_a_failure_that_nobody_takes_holds_nothing_up(answering, site, undo):
    line = answering({"undo": undo}, {}, retry=[])
    full = site.queue(**{"x-max-length": 0, "x-overflow": "reject-publish"})
    for properties in {"reply_to": site.name("gone")}, {"reply_to": full}, {}:
        line.start(**properties)
        line.serve("a")
        assert verdict(line.channel, "bellhop.fail", line.take("b")) == "ack"
    line.wait_dropped(2)
    line.assert_silent(line.caller())
    site.wait_count(line.queue("a.undo" if undo else "b.dlq"), 3)


@UNDO
@pytest.mark.parametrize("way", ["queue", "direct"])
def test_after_a_replay_the_result_follows_the_failure(answering, site, way, undo):
    line = answering({"undo": undo}, {}, retry=[], track=True)
    caller = line.caller(way)
    caller.call(LARGE)
    line.serve("a")
    assert verdict(line.channel, "bellhop.fail", line.take("b"), "no stock") == "ack"
    assert "no stock" in failure(caller, "b", "undone" if undo else "dead-lettered")
    if undo:
        line.serve("a.undo")
    kept = line.queue("failed" if undo else "b.dlq")
    site.wait_count(kept, 1)
    done = line.cli("replay", kept, *["--step", "b"] * undo)
    assert done.returncode == 0, done
    run = run_of(line.serve("b"))
    answer = caller.answer()
    assert answer.body == LARGE + b" a b" and not answer.headers.keys() & {FAILED_STEP, REASON, "bellhop-outcome"}
    assert answer.headers["bellhop-run"] == run
    assert line.history(run, 2 if undo else 5)["state"] == "finished"
