"""A receiver that settles a dead letter ends its payload's protection, unless it gives the message back."""

import pytest

from common import at
from support.claims import body_of
from support.rabbitmq import wait_until
from support.retries import LONG, publish, rule, verdict


@pytest.mark.parametrize("outcome, left", [("accepted", 0), ("rejected", 0), ("released", 1)])
def test_a_dead_letter_has_its_record_while_it_is_in_its_queue(site, bellhop, begin, outcome, left):
    queue, body = site.queue(), body_of(100_000)
    daemon = bellhop(rule(queue, LONG))

    def records():
        return len(list(daemon.store_path.glob(".bellhop-failed.*")))

    worker = site.worker(daemon, queue)
    assert publish(worker, "", queue, body) == "ack"
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    worker.close()
    wait_until(records, what="the record")
    session = begin(daemon)
    letter = session.receiver(at(f"{queue}.dlq"), credit=1).receive()
    assert letter.body == body
    letter.settle(outcome)
    session.end()
    site.wait_count(f"{queue}.dlq", left)
    daemon.sigterm()
    assert (daemon.wait(), records()) == (0, left)
