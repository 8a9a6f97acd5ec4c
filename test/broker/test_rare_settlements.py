"""Rare ways in which bellhop drops a copy, gives an input back or sets a message aside. None loses a message."""

import pytest

from support import amqp, backlog
from support.claims import body_of
from support.plain_steps import finish, round_trip
from support.retries import ATTEMPT, nack, rule


@pytest.mark.parametrize("keys, left", [({"own_retries": {"exchanges": [""]}}, 1), ({}, 2)], ids=["certain", "unsure"])
def test_a_resend_whose_input_went_back_meanwhile_is_dropped_only_if_it_is_certainly_one(fleet, site, keys, left):
    """Without the key only its body tells a resend from a new message, and there is none left to compare it with."""
    line, body = fleet(keys, {}), body_of(300_000)
    line.start(body)
    worker, other = line.worker(), site.channel(line.daemon.socket)
    got, beside = worker.deliver(), other.client.channel()
    *first, last = other.publish_frames("", line.queue("a"), got.body, **got.properties)
    other.client.send_raw(b"".join(first))
    round_trip(beside)
    worker.close()
    line.wait("a")
    other.client.send_raw(last)
    other.wait_for(("basic.ack", "basic.nack"))
    line.daemon.assert_logged("own retry is not sent", 2 - left)
    line.wait("a", left)
    assert [line.take("a").body for _ in range(left)] == [body] * left
    assert [site.count(line.queue(stop)) or 0 for stop in ("a", "a.dlq", "b")] == [0, 0, 0]


def test_a_step_that_turns_out_to_need_a_reply_gets_its_acknowledged_input_again(fleet, site):
    line = fleet({"advance": "reply"}, {})
    behind = line.sidecar(pipelines={line.name: {"advance": "publish", "steps": ["a", "b"]}})
    line.start(b"order")
    worker = line.worker(behind)
    worker.ack(worker.deliver().delivery_tag)
    behind.wait_log("warn.*reload")
    line.teach(behind)
    again = worker.deliver()
    assert (again.body, again.redelivered, site.count(line.queue("b"))) == (b"order", True, 0)
    finish(worker, again)
    assert line.take("b").body == b"order"


def test_a_spooled_header_too_large_for_the_broker_is_set_aside_and_holds_up_nothing(bellhop, broker, name, tmp_path):
    direct = broker.channel()
    queue = direct.declare(name(), durable=True)
    backlog.write_spool(tmp_path / "spool", [backlog.message(queue, b"wide", headers={"h": "x" * 140_000}),
                                             backlog.message(queue, b"next")])
    daemon = bellhop(backlog.config_for(tmp_path / "spool"))
    backlog.wait_for(daemon, waiting=0, set_aside=1)
    assert backlog.bodies(direct, queue) == [b"next"]
    daemon.wait_log("too large for the broker's frames")


def test_a_retry_without_a_channel_for_its_copy_goes_back_uncounted(own_rabbit, bellhop, broker, name):
    direct = broker.channel()
    queue = direct.declare(name(), durable=True)
    direct.publish("", queue, b"job")
    own_rabbit.eval("application:set_env(rabbit, channel_max, 1).")
    daemon = bellhop(rule(queue, "10ms", consume={"hold_max": "1s"}))
    worker = amqp.connect(daemon.socket).channel()
    worker.call("basic.consume", queue=queue)
    nack(worker, worker.deliver())
    daemon.wait_log("the copy needs a second: raise its channel_max")
    again = worker.deliver()
    assert (again.body, again.redelivered, again.headers.get(ATTEMPT, 1)) == (b"job", True, 1)
    worker.ack(again.delivery_tag)
    worker.client.close()
