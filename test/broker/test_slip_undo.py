"""A step that fails for good sends its input back through the undo steps of those that ran."""

import pytest

from support import slips
from support.admin import Admin
from support.claims import body_of
from support.retries import ATTEMPT, ERROR, REASON, nack, publish, verdict

STEPS = ["reserve", "check", "charge", "dispatch"]
UNDONE = [{"name": "reserve", "undo": True}, "check", {"name": "charge", "undo": True}, "dispatch"]


@pytest.fixture
def line(site, name):
    return slips.Line(site.direct, name("line"), *STEPS)


def pipeline(line, steps=UNDONE, **keys):
    return {"pipelines": {line.name: {"advance": "publish", "steps": steps, **keys}}}


def at_step(site, daemon, line, step, body=b"order", steps=STEPS):
    """A worker of the step, and its delivery."""
    worker = site.worker(daemon, line.queue(step))
    publish(worker, "", line.queue(step), body, headers={**slips.declared(steps, steps.index(step), "run"), "own": 7})
    return worker, worker.deliver()


@pytest.mark.parametrize("how, reason", [("exhausted", "exhausted 2 attempts: busy"), ("failed", "no address"),
                                         ("rejected", "rejected by its worker")])
def test_the_steps_that_ran_are_undone_in_reverse(site, bellhop, line, how, reason):
    daemon = bellhop(pipeline(line, retry=["50ms"]))
    body = body_of(100_000)
    worker, delivery = at_step(site, daemon, line, "dispatch", body)
    if how == "exhausted":
        verdict(worker, "bellhop.retry", delivery, "busy")
        nack(worker, worker.deliver())
    elif how == "failed":
        verdict(worker, "bellhop.fail", delivery, reason)
    else:
        nack(worker, delivery, requeue=False)
    worker.close()
    assert len(daemon.objects()) == 1
    channel = site.channel(daemon.socket)
    for position, step in enumerate(["charge.undo", "reserve.undo", "failed"]):
        got = channel.get_wait(line.queue(step), no_ack=False)
        assert got.body == body and ERROR not in got.headers
        assert {slips.ROUTE: "charge.undo,reserve.undo,failed", slips.POSITION: position, slips.RUN: "run",
                "bellhop-failed-step": "dispatch", "bellhop-failed-route": ",".join(STEPS), REASON: reason,
                "own": 7}.items() <= got.headers.items()
        if step != "failed":
            slips.hop(channel, got, got.body)
            channel.wait_for("basic.ack")
    assert (site.count(line.queue("dispatch")), site.count(line.queue("dispatch.dlq"))) == (0, 0)
    daemon.wait_log(f"undo started .*queue={line.queue('dispatch')} .*undo=charge.undo,reserve.undo,failed .*run=run")
    metrics = Admin(daemon.admin_socket).metrics()
    assert metrics["bellhop_undos_total", f"pipeline={line.name},reason={how},step=dispatch"] == 1


def test_with_nothing_to_undo_a_reject_is_the_brokers_and_a_failure_a_dead_letter(site, bellhop, line):
    daemon = bellhop(pipeline(line))
    worker, delivery = at_step(site, daemon, line, "reserve", b"rejected")
    nack(worker, delivery, requeue=False)
    worker.close()
    worker, delivery = at_step(site, daemon, line, "reserve", b"failed")
    assert (delivery.body, verdict(worker, "bellhop.fail", delivery)) == (b"failed", "ack")
    assert site.direct.get_wait(line.queue("reserve.dlq")).body == b"failed"
    assert [site.count(line.queue(each)) for each in ("reserve.dlq", "reserve.undo", "failed")] == [0, 0, 0]


@pytest.mark.parametrize("requeue", [True, False])
def test_an_undo_step_that_fails_for_good_waits_in_its_own_dead_letter_queue(site, bellhop, line, requeue):
    daemon = bellhop(pipeline(line, retry=["50ms"]))
    worker, delivery = at_step(site, daemon, line, "dispatch")
    verdict(worker, "bellhop.fail", delivery, "no address")
    undoer = site.worker(daemon, line.queue("charge.undo"))
    nack(undoer, undoer.deliver())
    again = undoer.deliver()
    assert (again.headers[ATTEMPT], again.headers[REASON]) == (2, "no address")
    nack(undoer, again, requeue)
    dead = site.direct.get_wait(line.queue("charge.undo.dlq"))
    assert (dead.headers[slips.POSITION], dead.headers[REASON]) == (0, "no address")
    assert dead.headers[ERROR] == ("exhausted 2 attempts" if requeue else "rejected by its worker")
    assert site.count(line.queue("reserve.undo")) == 0


def test_a_finished_step_that_is_no_longer_configured_makes_a_dead_letter(site, bellhop, line):
    worker, delivery = at_step(site, bellhop(pipeline(line)), line, "dispatch", steps=["reserve", "old", "dispatch"])
    nack(worker, delivery, requeue=False)
    worker.close()
    assert "'old' is no longer in the configuration" in site.direct.get_wait(line.queue("dispatch.dlq")).headers[ERROR]


def test_a_deleted_undo_queue_is_declared_again(site, bellhop, line):
    daemon = bellhop(pipeline(line))
    worker, delivery = at_step(site, daemon, line, "dispatch")
    verdict(worker, "bellhop.fail", delivery)
    site.direct.call("queue.delete", queue=line.queue("charge.undo"))
    site.put(line.queue("dispatch"), b"second", headers=slips.declared(STEPS, 3))
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    assert site.direct.get_wait(line.queue("charge.undo")).body == b"second"


def test_a_queue_that_is_deleted_during_an_undo_is_declared_again(site, bellhop, line):
    daemon = bellhop(pipeline(line, retry=["50ms"]))
    worker, delivery = at_step(site, daemon, line, "dispatch")
    verdict(worker, "bellhop.fail", delivery)
    site.direct.call("queue.delete", queue=line.queue("reserve.undo"))
    undoer = site.worker(daemon, line.queue("charge.undo"))
    for confirm in ("basic.nack", "basic.ack"):
        delivery = undoer.deliver()
        slips.hop(undoer, delivery, delivery.body)
        assert undoer.wait_for(("basic.ack", "basic.nack")).name == confirm
        if confirm == "basic.nack":
            nack(undoer, delivery)
    assert site.direct.get_wait(line.queue("reserve.undo")).body == b"order"


def test_a_pipeline_without_an_exchange_is_undone_through_its_queues(site, bellhop, line):
    site.direct.call("exchange.delete", exchange=line.name)
    worker, delivery = at_step(site, bellhop(pipeline(line)), line, "dispatch")
    assert verdict(worker, "bellhop.fail", delivery) == "ack"
    assert site.direct.get_wait(line.queue("charge.undo")).exchange == ""


def test_a_reject_after_a_refused_hop_starts_no_undo(site, bellhop, line):
    site.direct.call("queue.delete", queue=line.queue("dispatch"))
    daemon = bellhop(pipeline(line, retry=["50ms"]))
    worker, delivery = at_step(site, daemon, line, "charge")
    slips.hop(worker, delivery, b"result")
    worker.wait_for("basic.nack")
    nack(worker, delivery, requeue=False)
    assert worker.deliver().headers[ATTEMPT] == 1
    assert not site.count(line.queue("reserve.undo"))
