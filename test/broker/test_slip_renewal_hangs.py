"""A store that hangs while a hop copies an old payload holds up that hop alone, and not for ever."""

import pytest

from support import slips
from support.bellhop import short_waits
from support.claims import body_of, claim, put_object
from support.gate import Gate
from support.payloads import DAY_S, claim_headers
from support.plain_steps import Steps

PAYLOAD = body_of(200_000)


@pytest.fixture
def gate(tmp_path):
    return Gate(tmp_path)


@pytest.fixture
def start(site, bellhop, gate):
    """Step a has old claims, whose copies hang. Only one is copied at a time."""
    def start(hold_max, silent_ms=500, advance="ack", count=1, payload=PAYLOAD):
        env = {**gate.env, **short_waits(silent_store=silent_ms)}
        line = Steps(site, lambda config: bellhop(config, env=env), {"advance": advance, "payload": "none"}, {},
                     config={"consume": {"hold_max": hold_max}, "limits": {"transfers_per_session": 1}})
        key = put_object(line.daemon, payload)
        gate.close(len(PAYLOAD))
        site.put(line.queue("a"), *[claim(key)] * count,
                 headers={**line.slip(), **claim_headers(key, len(payload), 400 * DAY_S)})
        return line
    yield start
    gate.open()


def test_later_hops_overtake_and_the_copies_go_on_when_the_store_does(start, gate):
    line = start("1h", count=2)
    line.put(b"small")
    worker = line.worker()
    for _ in range(3):
        worker.ack(worker.deliver().delivery_tag)
    assert line.bodies(1) == [b"small"]
    line.daemon.wait_log("a hop waits for a store that does not answer")
    gate.open()
    assert [line.channel().get_wait(line.queue("b")).body for _ in range(2)] == [PAYLOAD] * 2
    line.assert_left(worker)


def test_another_channels_hops_do_not_wait_at_all(start):
    line = start("1h", silent_ms=600_000)
    worker = line.worker(prefetch=1)
    worker.ack(worker.deliver().delivery_tag)
    line.put(b"small")
    other = worker.client.channel()
    other.ack(other.get_wait(line.queue("a"), no_ack=False).delivery_tag)
    assert line.bodies(1) == [b"small"]


def test_the_inputs_are_requeued_after_hold_max(start):
    line = start("1s", count=2)
    worker = line.worker()
    for _ in range(2):
        worker.ack(worker.deliver().delivery_tag)
    assert [worker.deliver().redelivered for _ in range(2)] == [True] * 2
    line.daemon.wait_log("input requeued")
    line.assert_left(worker, a=2)


def test_a_clients_hop_is_nacked_after_hold_max(start):
    line = start("1s", advance="publish")
    worker = line.worker(confirms=True)
    slips.hop(worker, worker.deliver(), b"")
    worker.wait_for("basic.nack")
    line.daemon.wait_log("its store did not answer")
    line.assert_left(worker, a=1)


def test_a_slow_copy_is_not_given_up(start, gate):
    line = start("4s", advance="publish", payload=body_of(24 << 20))
    gate.delay("pread", 120)
    worker = line.worker(confirms=True)
    slips.hop(worker, worker.deliver(), b"")
    assert worker.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"
