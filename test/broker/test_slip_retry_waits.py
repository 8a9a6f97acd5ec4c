"""Retries outlast the broker's slow timers: the expiry of unused queues, and its pause after a refusal."""

import time

import pytest

from support.rabbitmq import wait_until
from support.retries import ATTEMPT, nack, rule, verdict, wait_queue

# bellhop renews every 10 s, which leaves 15 s for a stall. The broker looks for expired queues every 5 s.
EXPIRES = {"expires": 25_000}
DELAY, DELAY_S = "45s", 45


def test_a_retry_outlasts_a_catch_all_expires(site, bellhop):
    with site.catch_all(EXPIRES):
        queue = site.queue()
        daemon = bellhop(rule(queue, DELAY))
        worker = site.worker(daemon, queue)
        # While nothing fails, nothing is renewed.
        wait_until(lambda: site.count(wait_queue(queue, DELAY)) == 0, what="the wait queue")
        daemon.wait_log("a wait queue is gone.*a policy with `expires`", timeout=180)
        site.put(queue, b"first", b"second")
        last = [worker.deliver(), worker.deliver()][-1]
        began = time.monotonic()
        nack(worker, last, multiple=True)
        again = [worker.deliver(timeout=120)]
        assert time.monotonic() - began > DELAY_S - 1
        again.append(worker.deliver())
        assert [(each.body, each.headers, each.redelivered) for each in again] == [
            (b"first", {ATTEMPT: 2}, True), (b"second", {ATTEMPT: 2}, True)]


@pytest.mark.parametrize("spool", [False, True])
def test_another_sidecar_keeps_the_retries_of_one_that_has_ended(site, bellhop, tmp_path, spool):
    with site.catch_all(EXPIRES):
        queue = site.queue()
        config = rule(queue, DELAY, broker={"username": "guest", "password": "guest"})
        first = bellhop(config)
        second = bellhop({**config, "spool": {"path": str(tmp_path / "spool")}} if spool else config)
        worker = site.worker(first, queue)
        site.put(queue, b"job")
        assert verdict(worker, "bellhop.retry", worker.deliver()) == "ack"
        worker.client.close()
        again = site.worker(second, queue).deliver(timeout=120)
        assert (again.body, again.headers[ATTEMPT]) == (b"job", 2)


def test_a_retry_arrives_after_its_queue_was_full_or_deleted(site, bellhop):
    """One test for both, since each waits for 3 minutes."""
    full = site.queue(word="full", **{"x-max-length": 1, "x-overflow": "reject-publish"})
    deleted = site.queue(word="deleted")
    daemon = bellhop({"queues": [{"match": full, "retry": ["1ms"]}, {"match": deleted, "retry": ["20s"]}]})
    channel = site.channel(daemon.socket)
    site.put(full, b"job")
    got = channel.get_wait(full, no_ack=False)
    site.put(full, b"fills it")
    assert verdict(channel, "bellhop.retry", got) == "ack"
    site.put(deleted, b"job")
    assert verdict(channel, "bellhop.retry", channel.get_wait(deleted, no_ack=False)) == "ack"
    site.direct.call("queue.delete", queue=deleted)
    wait_until(lambda: site.count(wait_queue(deleted, "20s")) == 0, timeout=90, what="the end of the wait")

    assert site.direct.get_wait(full).body == b"fills it"
    site.queue(word="deleted")
    for worker in [site.worker(daemon, queue) for queue in (full, deleted)]:
        again = worker.deliver(timeout=480)
        assert (again.body, again.headers[ATTEMPT]) == (b"job", 2)
