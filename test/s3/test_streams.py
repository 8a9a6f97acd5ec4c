"""A bucket that refuses one payload does not stop a stream's consumer."""

import pytest

from support import amqp
from support.claims import Consumer, body_of
from support.retries import TIMEOUT_S, publish
from support.s3_proxy import Answer


@pytest.mark.parametrize("code, later_bytes", [("AccessDenied", 3000), ("InvalidObjectState", 100)])
def test_the_event_of_a_refused_payload_is_parked_and_the_others_arrive(site, bellhop, plain_s3rver, proxy, code,
                                                                        later_bytes):
    """An archived object is parked even if no payload follows it."""
    daemon = bellhop({"stores": {"archive": plain_s3rver.store(endpoint=proxy.endpoint, probe=False, retries=0)},
                      "claim_check": {"threshold": "2KiB"}, "consume": {"hold_max": "1ms"}})
    stream, channel = site.queue("stream"), site.channel(daemon.socket)
    events = [body_of(3000 if number < 2 else later_bytes, number) for number in range(4)]
    for number, event in enumerate(events):
        assert publish(channel, "", stream, event, message_id=str(number)) == "ack"
        if number == 1:
            refused = proxy.seen("PUT")[-1].target
    proxy.rule = lambda request: Answer(403, code) if request.target == refused else None
    consumer = Consumer(daemon, stream, prefetch=10, arguments={"x-stream-offset": "first"},
                        client=amqp.connect(daemon.socket, TIMEOUT_S, vhost=site.vhost))
    assert consumer.bodies(3) == [events[0], *events[2:]]
    assert site.direct.get_wait(f"{stream}.parked").properties["message_id"] == "1"
    assert site.count(f"{stream}.parked") == 0
