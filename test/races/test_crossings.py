"""The smallest forms of what random programs have found, on a step at a real broker."""

import time

import pytest

from pausing_relay import PausingRelay
from support import amqp, slips
from support.bellhop import short_waits
from support.plain_steps import Steps
from support.rabbitmq import version, wait_until
from support.retries import rule

times_out = pytest.mark.skipif(version() < (4, 3), reason="before 4.3 a consumer timeout closes the channel")


@pytest.fixture
def relay(rabbit):
    made = PausingRelay(rabbit.address, pause_share=0, late_behind=["basic.consume-ok"])
    yield made
    made.close()


def in_one_write(channel, *methods):
    channel.client.send_raw(b"".join(amqp.method_frame(channel.number, name, **fields) for name, fields in methods))


@pytest.mark.parametrize("body", [b"small", bytes(100_000)], ids=["small", "large"])
@pytest.mark.parametrize("no_ack", [False, True])
def test_deliveries_keep_their_queue_when_their_consumer_tag_is_used_again(site, bellhop, body, no_ack):
    line = Steps(site, bellhop, {}, {}, advance="ack")
    line.put(body)
    worker = line.channel()
    in_one_write(worker, ("basic.consume", {"queue": line.queue("a"), "consumer_tag": "c", "nowait": True}),
                 ("basic.cancel", {"consumer_tag": "c", "nowait": True}),
                 ("basic.consume", {"queue": site.queue(), "consumer_tag": "c", "no_ack": no_ack}))
    worker.ack(worker.expect("basic.deliver").delivery_tag)
    worker.expect("basic.consume-ok")
    line.assert_left(worker, b=1)


@pytest.mark.parametrize("is_acked", [False, True])
def test_a_tag_that_comes_twice_closes_the_channel_and_loses_nothing(site, bellhop, relay, is_acked):
    """The old channel's first delivery comes where the new one's is due, and looks just like it."""
    queue = site.queue()
    daemon = bellhop({"broker": {"url": f"amqp://{relay.address}"}})
    worker, consume = site.channel(daemon.socket), {"queue": queue, "consumer_tag": "c"}

    def is_delivered_late():
        site.put(queue, b"old")
        in_one_write(worker, ("basic.consume", {**consume, "nowait": True}), ("basic.ack", {"delivery_tag": 9}))
        worker.expect_close(406)
        assert site.direct.get_wait(queue).body == b"old"
        worker.call("channel.open")
        worker.client.inbox.clear()
        return relay.behind_close["basic.deliver"]
    wait_until(is_delivered_late)
    worker.call("basic.consume", **consume)
    assert worker.deliver(delivery_tag=1).body == b"old"
    with relay.stopped:
        site.put(queue, b"new")
        site.wait_count(queue, 0)
        if is_acked:
            wait_until(lambda: relay.is_waiting)
            worker.ack(1)
            worker.publish("", mark := site.queue(word="mark"), b"")
            site.wait_count(mark, 1)
    assert "came twice" in worker.expect_close(406).reply_text
    kept_in = f"{queue}.parked" if is_acked else queue
    site.wait_count(kept_in, 1)
    assert site.direct.get_wait(kept_in).body == b"new"
    assert not site.count(queue) and not site.count(f"{queue}.parked")


@times_out
def test_what_the_broker_delivers_behind_its_own_cancel_is_still_a_steps_input(site, bellhop):
    queue = site.queue("quorum", **{"x-consumer-timeout": 3000})
    line = Steps(site, bellhop, {"queue": queue}, {}, advance="ack")
    worker = site.worker(line.daemon, queue)
    site.put(queue, b"no run")
    late = worker.deliver()
    worker.expect("basic.cancel")
    site.put(queue, b"run", headers=line.slip())
    worker.ack(late.delivery_tag)
    for _ in range(2):
        worker.ack(worker.deliver().delivery_tag)
    assert site.direct.get_wait(line.queue("b"), timeout=20).body == b"run"


@times_out
def test_a_consumer_timeout_does_not_end_the_runs_that_were_not_overdue(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    line.obstruct("b", "missing")
    line.delete("a")
    line.declare("a", **{"x-queue-type": "quorum", "x-consumer-timeout": 4000})
    line.put(b"first")
    worker = line.worker(confirms=True)
    worker.deliver()
    time.sleep(1.2)  # so that the second is not overdue with the first
    site.put(line.queue("a"), b"second", headers=slips.declared(line.line.steps))
    second = worker.deliver()
    worker.wait_for("basic.cancel")
    slips.hop(worker, second, b"second", ack=False)
    worker.wait_for("basic.nack")
    worker.ack(second.delivery_tag)
    line.assert_left(worker, a=2)


def test_a_cancel_does_not_wait_for_retries_that_come_one_at_a_time(site, bellhop):
    queue = site.queue()
    worker = site.worker(bellhop(rule(queue, "50ms"), env=short_waits(batch=600_000)), queue)
    site.put(queue, b"1", b"2")
    worker.deliver(delivery_tag=2)
    in_one_write(worker, ("basic.nack", {"delivery_tag": 2, "multiple": True, "requeue": True}),
                 ("basic.cancel", {"consumer_tag": "worker", "nowait": True}))
    site.wait_count(queue, 2)
    # The channel of RabbitMQ 3 or 4.0 crashes, also without bellhop, if the cancel comes before its consume-ok.
    in_one_write(worker, ("basic.consume", {"queue": queue, "consumer_tag": "c", "nowait": version() < (4, 3)}),
                 ("basic.cancel", {"consumer_tag": "c"}))
    worker.wait_for("basic.cancel-ok", timeout=20)
    assert [worker.deliver(consumer_tag="c").body for _ in range(2)] == [b"1", b"2"]
