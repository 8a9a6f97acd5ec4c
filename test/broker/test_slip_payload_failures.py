"""Retries and undos of steps that never saw the payload carry it all the same."""

import pytest

from support import slips
from support.claims import body_of
from support.retries import ATTEMPT, nack, publish

SIZE = "bellhop-payload-size"


@pytest.mark.parametrize("payload", [b"order", body_of(100_000)], ids=["small", "large"])
def test_the_payload_outlasts_a_retry_and_an_undo(site, bellhop, name, payload):
    line = slips.Line(site.direct, name("line"), "check", "reserve", "dispatch")
    steps = [{"name": "check", "payload": "read", "undo": True}, {"name": "reserve", "undo": True}, "dispatch"]
    daemon = bellhop({"pipelines": {line.name: {"advance": "publish",
                                                "steps": steps, "payload": "none", "retry": ["50ms"]}}})
    channel = site.channel(daemon.socket)

    def take(step):
        return channel.get_wait(line.queue(step), no_ack=False)

    def hop(delivery):
        slips.hop(channel, delivery, b"")
        channel.expect("basic.ack")

    publish(channel, line.name, "check", payload, headers=slips.declared(line.steps), content_type="image/png")
    hop(take("check"))
    nack(channel, take("reserve"))
    again = take("reserve")
    assert (again.body, again.headers[SIZE], again.headers[ATTEMPT]) == (b"", len(payload), 2)
    hop(again)
    nack(channel, take("dispatch"), requeue=False)
    site.wait_count(line.queue("reserve.undo"), 1)
    undo = take("reserve.undo")
    assert undo.body == b"" and undo.headers[SIZE] == len(payload)
    hop(undo)
    undo = take("check.undo")
    assert undo.body == payload
    hop(undo)
    failed = take("failed")
    assert failed.body == payload and failed.properties["content_type"] == "image/png" and SIZE not in failed.headers
    assert len(daemon.objects()) == (len(payload) > 65536)
