"""A step's key `undo_queue`: a queue that somebody else declares takes its undo."""

import json

import pytest

from support.bellhop import run_cli
from support.fleet import wait_held
from support.retries import ATTEMPT, nack
from support.runs import Tracked, run_of


def failed_run(site, bellhop, **keys):
    """Returns a pipeline and its run, whose second step has just been rejected."""
    line = Tracked(site, bellhop, {"name": "a", "undo_queue": site.name("refunds")}, "b", advance="ack", **keys)
    line.start()
    line.channel.ack(line.take("a").delivery_tag)
    failed = line.take("b")
    nack(line.channel, failed, False)
    return line, run_of(failed)


def declare(channel, queue):
    channel.declare(queue, durable=True, arguments={"x-queue-type": "classic", "x-max-priority": 3})
    return queue


@pytest.mark.parametrize("declares", [True, False])
def test_an_undo_waits_for_its_workers_queue_and_is_retried_kept_and_replayed_there(site, bellhop, declares):
    line, run = failed_run(site, bellhop, declare=declares, retry=["10ms"])
    line.daemon.wait_log("failed message held")
    refunds = declare(line.channel, site.name("refunds"))
    worker = site.worker(line.daemon, refunds)
    got = worker.deliver()
    assert (got.headers["bellhop-failed-step"], line.history(run, 3)["queue"]) == ("b", refunds)
    nack(worker, got)
    got = worker.deliver()
    assert got.headers[ATTEMPT] == 2
    nack(worker, got, False)
    site.wait_count(refunds + ".dlq", 1)
    assert line.cli("replay", refunds + ".dlq").returncode == 0
    worker.ack(worker.deliver().delivery_tag)
    assert line.history(run, 7)["state"] == "undone"

    site.put(refunds, b"of another publisher")
    worker.ack(worker.deliver().delivery_tag)
    worker.close()
    assert [site.count(queue) for queue in (refunds, line.queue("failed"), line.queue("a.undo"))] == [0, 1, None]


def test_a_sidecar_that_lacks_the_key_holds_the_undo(site, bellhop):
    refunds = declare(site.direct, site.name("refunds"))
    line, run = failed_run(site, bellhop)
    behind = line.sidecar("refunds", pipelines={}, routes=[])
    worker = site.worker(behind, refunds)
    wait_held(behind)
    behind.reconfigure(pipelines=line.config["pipelines"])
    worker.ack(worker.deliver().delivery_tag)
    assert run_of(line.take("failed")) == run


@pytest.mark.parametrize("first, last, code, said", [
    ({"undo_queue": "q"}, {}, 0, "a.undo: on the existing queue 'q'"),
    ({}, {"undo_queue": "q"}, 0, "undo_queue: has no effect on the last step"),
    ({"undo_queue": "q", "undo": False}, {}, 2, "does not go with undo: false"),
    ({"undo_queue": "q", "queue": "q"}, {}, 2, "is also the queue of step 'a'"),
    ({"undo_queue": "q"}, {"queue": "q"}, 2, "is also the queue of step 'b'"),
    ({"undo_queue": "p.failed"}, {}, 2, "is also the failed queue"),
    ({"undo_queue": "q.dlq"}, {}, 2, "is reserved")])
def test_check_explains_the_key(tmp_path, first, last, code, said):
    file = tmp_path / "bellhop.yaml"
    file.write_text(json.dumps({"broker": {"url": "amqp://127.0.0.1"},
                                "pipelines": {"p": {"advance": "publish",
                                                    "steps": [{"name": "a", **first}, {"name": "b", **last}]}}}))
    done = run_cli("check", file)
    assert (done.returncode, said in done.stdout + done.stderr) == (code, True), done
