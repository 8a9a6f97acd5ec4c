"""What a caller needs for a job: a start from the broker's side, and a notice that names the job."""

import json

import pytest

from support import slips
from support.bellhop import run_cli
from support.claims import body_of
from support.http import Door
from support.retries import nack, verdict
from support.runs import run_of


def test_a_message_without_a_slip_starts_a_run_only_through_the_pipelines_exchange(fleet, site):
    line = fleet({"queue": site.name("scans")}, {})
    for exchange, key, body in [("", line.queue("a"), b"ordinary"), (line.name, "a", b"job")]:
        site.direct.publish(exchange, key, body)
        line.finish("a")
    arrived = line.take("b")
    assert arrived.body == b"job" and arrived.headers[slips.RUN] and "bellhop-starts-run" not in arrived.headers
    assert site.count(line.queue("b")) == 0


def test_an_http_caller_may_name_only_a_listed_queue_and_its_notice_names_the_job(fleet, site):
    outcomes = site.name("outcomes")
    site.direct.declare(outcomes, durable=True)
    line = fleet({}, result="reply", config={"http": {"enabled": True, "reply_to": [outcomes]}})
    door = Door(line.daemon.socket)
    refused = door.post("/v1/routes/orders", b"x", {"Amqp-Reply-To": "payroll"})
    assert refused.status == 403 and "reply_to: [payroll]" in refused.problem.replace('"', "")
    assert door.post(f"/v1/queues/{outcomes}", b"x").status == 403
    started = door.post("/v1/routes/orders", b"x", {"Amqp-Reply-To": outcomes, "Amqp-Message-Id": "job-1",
                                                    "Amqp-Headers": json.dumps({"tenant": "acme"})})
    nack(line.channel, line.take("a"), requeue=False)
    notice = site.direct.get_wait(outcomes).headers
    assert (notice["bellhop-run"], notice["bellhop-message-id"]) == (started.headers["bellhop-run"], "job-1")


@pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
def test_a_call_with_the_headers_of_an_earlier_answer_gets_only_its_own_run_and_outcome(answering, advance):
    line = answering({}, {}, advance=advance, retry=[])
    caller = line.caller()
    caller.call(message_id="first")
    assert verdict(line.channel, "bellhop.fail", line.take("a")) == "ack"
    answer = caller.answer()
    for _ in "a notice's headers", "a result's headers":
        caller.call(headers=answer.headers)
        run = run_of(line.serve("a", "b"))
        assert run != answer.headers["bellhop-run"]
        answer = caller.answer()
        assert {name: answer.headers[name] for name in answer.headers if name.startswith("bellhop-")} == {
            "bellhop-run": run}


@pytest.mark.parametrize("advance", ["reply", "publish"])
def test_a_run_that_ends_early_is_named_too(answering, advance):
    line = answering({}, {}, advance=advance)
    caller = line.caller()
    caller.call()
    delivery = line.take("a", line.worker)
    line.worker.publish(*("", delivery.properties["reply_to"]) if advance == "reply" else ("bellhop.next", ""), b"done",
                        headers={"bellhop-ack": delivery.delivery_tag, "bellhop-end": True, "bellhop-run": "forged"})
    assert caller.answer().headers["bellhop-run"] == run_of(delivery)


def test_a_result_that_is_parked_and_its_notice_name_the_run(answering, site):
    line = answering({})
    small = site.queue(**{"x-max-length-bytes": 3, "x-overflow": "reject-publish"})
    line.start(b"order", reply_to=small)
    run = run_of(line.serve("a"))
    notice = site.direct.get_wait(small).headers
    assert (notice["bellhop-run"], notice["bellhop-outcome"]) == (run, "parked")
    parked = site.direct.get_wait(small + ".parked")
    assert (parked.body, parked.headers["bellhop-run"]) == (b"order a", run)


def test_a_second_restart_offers_and_takes_the_original_payload(answering, site):
    line = answering({"undo": True}, {}, advance="publish", retry=[], track=True)
    original = body_of(200_000)

    def fail_after_a_conversion():
        delivery = line.serve("a")
        assert delivery.body == original
        line.reject("b")
        line.serve("a.undo")
        site.wait_count(line.queue("failed"), 1)
        return run_of(delivery)

    def key_of_original(run):
        listed = json.loads(line.cli("where", run, "--json").stdout)["payloads"]
        return next(each["key"] for each in listed if each["size_bytes"] == len(original))

    def restart(*words):
        return line.cli("replay", line.queue("failed"), "--step", "a", *words)

    line.start(original)
    foreign = key_of_original(run_of(line.serve("a")))
    line.serve("b")
    line.start(original)
    key = key_of_original(fail_after_a_conversion())
    for _ in range(2):
        assert restart("--payload", key).returncode == 0
        fail_after_a_conversion()
    offer, refusal = restart(), restart("--payload", foreign)
    assert offer.returncode == 1 and key in offer.stdout and foreign not in offer.stdout
    assert refusal.returncode == 1 and "is no payload of run" in refusal.stdout


def test_a_pipelines_queue_cannot_be_a_reply_queue(tmp_path):
    (tmp_path / "bellhop.yaml").write_text(json.dumps({
        "listen": [{"unix": str(tmp_path / "bellhop.sock")}], "broker": {"url": "amqp://guest:guest@127.0.0.1"},
        "pipelines": {"jobs": {"steps": ["a"]}}, "http": {"enabled": True, "reply_to": ["jobs.#"]}}))
    done = run_cli("check", "--config", tmp_path / "bellhop.yaml")
    assert done.returncode == 2 and "http.reply_to" in done.stderr and "jobs.a" in done.stderr, done.stderr
