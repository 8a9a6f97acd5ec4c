"""Acks that arrive together reach the broker as one frame, which never covers a delivery that is still open."""

import pytest

from support import amqp


@pytest.mark.parametrize("sent, arriving", [
    ("1 2 3 4", "..4"), ("1", "1"), ("2 3 4", "2 3 4"), ("1 2 4 5", "..2 4 5"), ("2 1 3 4", "2 ..4"),
    ("1 2 -3 4 5", "..2 -3 ..5"), ("1 2 2", "..2 2"), ("1 2 9", "..2 9")])
def test_only_acks_of_the_oldest_deliveries_merge(session, sent, arriving):
    """-3 is a nack, and ..4 an ack with `multiple`."""
    client, leg = session
    client.send(1, "basic.consume", queue="q", consumer_tag="c")
    leg.answer("basic.consume", 1, consumer_tag="c")
    client.expect("basic.consume-ok", 1)
    for tag in range(1, 6):
        leg.deliver(1, "c", tag, b"job")
        client.expect("basic.deliver", 1)
    client.send_raw(b"".join(amqp.method_frame(1, "basic.ack" if tag > 0 else "basic.nack", delivery_tag=abs(tag))
                             for tag in map(int, sent.split())) + amqp.method_frame(1, "basic.qos"))
    seen = []
    while (event := leg.next_event()).name != "basic.qos":
        seen.append(f"{'-' * (event.name == 'basic.nack')}{'..' * event.multiple}{event.delivery_tag}")
    assert " ".join(seen) == arriving
