"""An alarm keeps a hop unconfirmed. Only the accepts that may belong to that hop wait for it."""

import pytest

from common import LARGE, QUIET_S, at
from support import slips
from support.amqp10 import message
from support.listings import queue_count
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, Site


@pytest.fixture
def site(own_rabbit, name, bellhop):
    made = Site(own_rabbit, "/", name)
    yield made
    own_rabbit.unblock()
    made.close()


def hop_into_an_alarm(site, session, gate, job):
    """The hop's upload ends when the alarm has begun."""
    gate.close()
    result = message(LARGE, annotations=job.annotations, application=job.application)
    transfer = session.sender("/exchanges/bellhop.next").send(result)
    session.wait_sent()
    site.node.block()
    session.wait(lambda: session.remote_window == 0, "the closed window")
    gate.open()
    return transfer


def test_only_a_steps_accept_waits(site, begin, bellhop, gate):
    line, plain = slips.Line(site.direct, site.name("line"), "a", "b"), site.queue()
    site.put(line.queue("a"), b"order", headers=slips.declared("ab"))
    site.put(plain, *[b"event"] * 5)
    session = begin(bellhop({"pipelines": line.config()}, env=gate.env))
    job, events = session.receiver(at(line.queue("a")), credit=1).receive(), session.receiver(at(plain))
    transfer = hop_into_an_alarm(site, session, gate, job)
    job.accept()
    for _ in range(5):
        events.credit(1)
        events.receive().accept()
    events.detach()
    wait_until(lambda: queue_count(site.node, plain) == 0, TIMEOUT_S, "the accepts at the broker")
    assert (queue_count(site.node, line.queue("a")), transfer.state) == (1, None)
    site.node.unblock()
    assert transfer.outcome() == "accepted"
    wait_until(lambda: queue_count(site.node, line.queue("a")) == 0, TIMEOUT_S, "the step's accept")
    assert site.count(line.queue("b")) == 1


@pytest.mark.parametrize("slip", ["itinerary", "declared"])
def test_a_job_from_a_queue_that_is_no_step_survives_a_kill(site, begin, bellhop, gate, slip):
    line, jobs = slips.Line(site.direct, site.name("line"), "a", "b"), site.queue()
    site.direct.call("queue.bind", queue=jobs, exchange=line.name, routing_key="a")
    headers = slips.declared("ab") if slip == "declared" else slips.itinerary(*line.stops())
    site.direct.publish(line.name, "a", b"order", headers=headers)
    daemon = bellhop({"pipelines": line.config(), "slip": {"allowed_exchanges": [line.name]}}, env=gate.env)
    session = begin(daemon)
    job = session.receiver(at(jobs), credit=1).receive()
    transfer = hop_into_an_alarm(site, session, gate, job)
    job.accept()
    wait_until(daemon.objects, TIMEOUT_S, "the hop's payload")
    session.connection.listen(2 * QUIET_S)
    assert transfer.state is None
    daemon.kill()
    site.node.unblock()
    site.wait_count(jobs, 1)
