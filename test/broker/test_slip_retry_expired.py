"""A retry whose expiration ends while it waits for a consumer fails on arrival."""

import time

import pytest

from support import slips
from support.claims import body_of
from support.plain_steps import Steps
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, ERROR, nack, verdict

LIFE_S = 4


def first_delivery(line, body=b"order", step="a"):
    """The worker, its delivery, and a time at which that has expired."""
    worker = line.worker(step, confirms=True)
    line.put(body, step=step, expiration=str(LIFE_S * 1000))
    return worker, worker.deliver(), time.monotonic() + LIFE_S + 0.2


def retry_and_outlive(line, worker, delivery, end, step="a"):
    worker.call("basic.cancel", consumer_tag="worker")
    assert verdict(worker, "bellhop.retry", delivery, "busy") == "ack"
    line.site.wait_count(line.queue(step), 1)
    wait_until(lambda: time.monotonic() > end, what="the end of the expiration")


@pytest.mark.parametrize("body", [b"", b"order", body_of(200_000)], ids=["empty", "small", "stored"])
def test_it_is_a_whole_dead_letter_and_the_next_message_passes(site, bellhop, body):
    line = Steps(site, bellhop, {"advance": "ack"}, {}, retry=["200ms", "200ms"])
    retry_and_outlive(line, *first_delivery(line, body))
    line.put(b"fresh")
    worker = line.worker(prefetch=1)
    assert worker.deliver().body == b"fresh"
    worker.ack(0, multiple=True)
    dead = line.channel().get_wait(line.queue("a.dlq"))
    assert (dead.body, dead.headers[ERROR]) == (body, "expired: busy")
    line.assert_left(worker, b=1)


def test_a_get_finds_nothing_and_the_run_is_undone(site, bellhop):
    line = Steps(site, bellhop, {"undo": True}, {}, retry=["200ms"])
    retry_and_outlive(line, *first_delivery(line, step="b"), step="b")
    channel = line.channel()
    assert channel.get(line.queue("b"), no_ack=False) is None
    assert line.arrived("a.undo").headers["bellhop-reason"] == "expired: busy"
    line.assert_left(channel)


@pytest.mark.parametrize("returns_by", ["a retry", "a requeue"])
def test_a_step_whose_hop_was_refused_does_not_expire(site, bellhop, returns_by):
    line = Steps(site, bellhop, {}, {}, retry=["50ms"])
    line.obstruct("b", "full")
    worker = line.worker(confirms=True)
    line.put(b"declares the wait queue")
    nack(worker, worker.deliver())
    worker.ack(worker.deliver().delivery_tag)
    worker.close()
    worker, delivery, end = first_delivery(line)
    nack(worker, delivery)
    delivery = worker.deliver()
    slips.hop(worker, delivery, b"result")
    worker.wait_for("basic.nack")
    if returns_by == "a retry":
        retry_and_outlive(line, worker, delivery, end)
    else:
        worker.close()
        wait_until(lambda: time.monotonic() > end, what="the end of the expiration")
    assert line.worker().deliver().headers[ATTEMPT] == 2
