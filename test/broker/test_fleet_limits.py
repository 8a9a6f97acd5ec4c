"""What a sidecar holds meets neither the broker's delivery limit nor the bound on memory."""

import pytest

from support.bellhop import short_waits
from support.claims import body_of
from support.fleet import status_of, wait_held
from support.plain_steps import finish
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S

LIMITED = {"x-queue-type": "quorum", "x-delivery-limit": 20}
LARGE = body_of(200_000)


def run_jobs(line, daemon, queues, has_all):
    """Each job connects, gets nothing, and leaves. Returns the last job's channel once `has_all` holds."""
    for _ in range(25):
        job = line.site.channel(daemon.socket)
        for queue in queues:
            job.call("basic.consume", queue=queue)
            line.site.wait_count(queue, 0)
            wait_until(lambda: status_of(daemon)["held"] or has_all(), TIMEOUT_S, "a hold or the parks")
        job.call("basic.qos")
        if has_all():
            return job
        job.client.close()
    pytest.fail("the messages were not parked")


@pytest.mark.parametrize("lacks", ["step", "store"])
def test_held_messages_are_parked_before_the_delivery_limit(fleet, bellhop, site, lacks):
    line = fleet({}, {}, arguments=LIMITED)
    line.start(*[LARGE] * 5)
    wrong = {"pipelines": {}} if lacks == "step" else {"stores": {"claims": line.store("other")}}
    daemon = bellhop({**line.config, **wrong}, env=short_waits(wrong_store=600_000))
    run_jobs(line, daemon, [line.queue("a")], lambda: site.count(line.queue("a.parked")) == 5)
    assert [line.take("a.parked").body for _ in range(5)] == [LARGE] * 5


def test_a_hold_ends_before_a_message_behind_it_meets_the_limit(fleet, site):
    line, behind = fleet({}, {}), site.direct.declare(site.name("behind"), durable=True, arguments=LIMITED)
    line.start(LARGE)
    site.put(behind, b"healthy")
    job = run_jobs(line, line.sidecar(pipelines={}), [line.queue("a"), behind],
                   lambda: site.count(line.queue("a.parked")))
    assert job.deliver().body == b"healthy"


@pytest.mark.parametrize("end", ["reload", "hold_max", "cancel", "reload and cancel"])
def test_runs_that_wait_for_their_step_do_not_stall_the_connection(fleet, site, end):
    line = fleet({}, {})
    bodies = [body_of(60_000, number) if number % 10 else b"small %d" % number for number in range(600)]
    line.start(*bodies)
    late = line.sidecar(pipelines={}, consume={"hold_max": "3s" if end == "hold_max" else "10m"})
    worker = line.worker(late)
    if end == "hold_max":
        line.wait("a.parked", len(bodies))
        assert sorted(site.direct.get(line.queue("a.parked")).body for _ in bodies) == sorted(bodies)
        return
    wait_held(late, len(bodies))
    worker.client.channel().declare("", exclusive=True)
    if end == "cancel":
        worker.call("basic.cancel", consumer_tag="worker")
        line.wait("a", len(bodies))
    elif end == "reload and cancel":
        line.teach(late)
        worker.send("basic.cancel", consumer_tag="worker")
        done = 0
        while (got := worker.wait_for(("basic.deliver", "basic.cancel-ok"))).name == "basic.deliver":
            worker.ack(got.delivery_tag)
            done += 1
        line.wait("b", done)
        line.wait("a", len(bodies) - done)
    else:
        line.teach(late)
        for body in bodies:
            got = worker.deliver()
            assert (got.body, got.redelivered) == (body, False)
            finish(worker, got)
        line.wait("b", len(bodies))
    wait_held(late, 0)
