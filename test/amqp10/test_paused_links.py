"""RabbitMQ's Java client pauses by a flow without credit that asks for an echo. It stops by a pause, releases and a
detach."""

import pytest

from common import QUIET_S, at
from support.bellhop import short_waits
from support.retries import ATTEMPT, LONG, rule, wait_queue


def pause(worker, echo=True):
    flows, worker.limit = worker.flows, worker.delivery_count
    worker.credit(0, echo=echo)
    if echo:
        worker.wait(lambda: worker.flows > flows, "the echo")


@pytest.fixture
def prefetch(site, begin, bellhop):
    def start(credit, delay=LONG, undecided_ms=600_000):
        queue = site.queue()
        site.put(queue, *[b"job"] * 5)
        daemon = bellhop(rule(queue, delay), env=short_waits(paused_link=undecided_ms))
        worker = begin(daemon).receiver(at(queue), credit=credit)
        return queue, worker, [worker.receive() for _ in range(min(credit, 5))]
    return start


@pytest.mark.parametrize("credit, echo", [(5, True), (100, True), (100, False)])
def test_a_graceful_stop_costs_no_attempt(site, prefetch, credit, echo):
    queue, worker, (in_hand, *untouched) = prefetch(credit)
    pause(worker, echo)
    in_hand.accept()
    for each in untouched:
        each.settle("released")
    worker.session.connection.listen(QUIET_S)
    worker.detach()
    site.wait_count(queue, 4)
    assert not site.count(wait_queue(queue, LONG))


def test_the_releases_count_if_the_link_stays(site, prefetch):
    queue, worker, deliveries = prefetch(5, undecided_ms=200)
    pause(worker)
    worker.session.settle(deliveries[0], deliveries[-1], "released")
    site.wait_count(wait_queue(queue, LONG), 5)


def test_the_releases_count_if_the_worker_crashes(site, prefetch):
    queue, worker, deliveries = prefetch(5)
    pause(worker)
    worker.session.settle(deliveries[0], deliveries[-1], "released")
    worker.session.connection.listen(QUIET_S)
    worker.session.connection.abort()
    site.wait_count(wait_queue(queue, LONG), 5)


def test_a_worker_that_pauses_at_each_failure_uses_up_its_attempts(site, prefetch):
    queue, worker, (delivery,) = prefetch(1, "50ms")
    attempts = []
    for _ in range(10):
        if attempts:
            worker.credit(1)
            delivery = worker.receive()
        attempts.append(delivery.annotations[ATTEMPT])
        pause(worker)
        delivery.settle("released")
    worker.credit(1)
    site.wait_count(f"{queue}.dlq", 5)
    assert sorted(attempts) == [1] * 5 + [2] * 5
