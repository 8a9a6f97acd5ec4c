"""What `status`, `tap` and `explain` say of a worker that may pass a failure on, or never end it."""

import json

import pytest

from support import slips
from support.bellhop import run_cli
from support.fleet import status_of
from support.rabbitmq import version
from support.retries import nack, publish


def status_text(line):
    return run_cli("status", "--socket", line.daemon.admin_socket).stdout


def test_an_unlisted_copy_warns_on_a_step_and_its_undo_until_it_is_listed(fleet):
    line = fleet({"undo": True, "fails_to": [{"exchange": "errors"}]}, {})
    line.start(b"order")
    for stop, exchange, following in ("a", "amq.direct", "b"), ("a.undo", "amq.fanout", "failed"):
        got = line.take(stop)
        assert publish(line.channel, exchange, "", got.body, **got.properties) == "ack"
        line.channel.ack(got.delivery_tag)
        nack(line.channel, line.take(following), False)
        assert f'add {{ exchange: "{exchange}" }} to fails_to' in status_text(line)
    line.daemon.assert_logged("to the step's `fails_to`", times=2)
    line.steps[0]["fails_to"].append({"exchange": "amq.direct"})
    line.teach(line.daemon)
    assert status_of(line.daemon)["unmatched_copies"] == [
        {"pipeline": line.name, "step": "a.undo", "entry": '{ exchange: "amq.fanout" }', "listed": False}]


@pytest.mark.parametrize("sent", [b'{"Message": "order", "Exception": "no funds"}', b"other"], ids=["wrapped", "alike"])
def test_a_listed_publish_that_fits_no_input_warns_if_an_ack_follows(fleet, sent):
    line = fleet({"fails_to": [{"exchange": "amq.*"}]}, {})
    line.start(b"order")
    got = line.take("a")
    assert publish(line.channel, "amq.fanout", "", sent) == "ack"
    nack(line.channel, got)
    got = line.take("a")
    assert publish(line.channel, "amq.direct", "", sent) == "ack"
    line.channel.ack(got.delivery_tag)
    line.wait("b")
    text = status_text(line)
    assert '{ exchange: "amq.direct" } that fits no input' in text and "amq.fanout" not in text
    line.daemon.assert_logged("fitted no input")


def test_new_jobs_and_the_copies_of_other_inputs_do_not_warn(fleet, site):
    jobs = site.name("jobs")
    line = fleet({"queue": jobs, "fails_to": [{"exchange": "", "routing_key": jobs},
                                              {"exchange": "amq.direct", "id": {"json": "id"}}]}, {})
    line.start(b'{"id": "good"}', b'{"id": "bad"}')
    good, bad = line.take("a"), line.take("a")
    assert publish(site.channel(line.daemon.socket), "", jobs, b"a new job") == "ack"
    for body in b'{"id": "new"}', bad.body:
        assert publish(line.channel, "amq.direct", "", body) == "ack"
    line.channel.ack(bad.delivery_tag, multiple=True)
    assert line.raw("b").body == good.body
    assert status_of(line.daemon)["unmatched_copies"] == []


def test_a_nack_without_retry_loops_as_explain_says_and_status_names_it(fleet):
    kind = "classic" if (4, 0) <= version() < (4, 3) else "quorum"  # these versions count a nack
    line = fleet({}, {"retry": ["1s"]}, arguments={"x-queue-type": kind})

    def explain(*words):
        return run_cli("explain", "-c", line.daemon.config_path, *words).stdout
    assert "\nat a: without `retry`, a nack with requeue" in explain("--route", "orders")
    assert ["loop for ever" in explain("--queue", line.queue(step)) for step in "ab"] == [True, False]
    way = json.loads(explain("--route", "orders", "--json"))
    assert [step["on_nack"] for step in way["steps"]] == ["requeue", "retry"]
    line.start(b"order")
    worker = line.worker()
    for _ in range(25):
        got = worker.deliver()
        assert status_of(line.daemon)["requeue_loops"] == []
        nack(worker, got)
    run = worker.deliver().headers[slips.RUN]
    assert f"LOOPING       {line.name}.a has requeued run {run} 25 times" in status_text(line)
    line.steps[0]["retry"] = ["1s"]
    line.teach(line.daemon)
    assert status_of(line.daemon)["requeue_loops"] == []


def test_messages_without_a_slip_loop_only_if_they_are_requeued_again(fleet, site):
    line = fleet({}, {})
    worker = line.worker()
    for _ in range(25):
        site.put(line.queue("a"), b"event")
    got = [worker.deliver() for _ in range(25)]
    for is_looping in False, True:
        for each in got:
            nack(worker, each)
        got = [worker.deliver() for _ in got]
        assert ("has requeued messages" in status_text(line)) == is_looping


def test_tap_shows_every_ack_and_reject_on_a_step(fleet, tap):
    line = fleet({"fails_to": [{"exchange": "amq.direct"}]}, {})
    line.start(*[b"order"] * 5)
    got = [line.take("a") for _ in range(5)]
    watched = tap(line.daemon, "--json")
    line.channel.ack(got[1].delivery_tag, multiple=True)
    nack(line.channel, got[2], False)
    nack(line.channel, got[3])
    assert publish(line.channel, "amq.direct", "", b"order", **got[4].properties) == "ack"
    line.wait("a.dlq")
    line.channel.ack(got[4].delivery_tag)
    settled = []
    while len(settled) < 5:
        settled += [each for each in watched.lines(1) if each["direction"] == "settle"]
    assert [each["outcome"] for each in settled] == ["ack", "ack", "reject", "requeue", "ack"]
    assert [(each["queue"], each["run"]) for each in settled[:4]] == [
        (line.queue("a"), each.headers[slips.RUN]) for each in got[:4]]
    assert settled[4]["reason"].startswith("ignored")
