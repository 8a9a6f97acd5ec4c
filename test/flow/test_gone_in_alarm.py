"""A client leaves while an alarm keeps the broker from reading its last publish."""

import pytest

from support import amqp
from support.bellhop import Bellhop, short_waits
from support.scripted_broker import ScriptedBroker


@pytest.mark.parametrize("holds_delivery", [False, True])
def test_the_connection_stays_unless_it_keeps_deliveries_from_other_consumers(holds_delivery):
    waits = short_waits(close=100, linger=100, long_wait=500)
    with ScriptedBroker() as fake, Bellhop({"broker": {"url": fake.url}}, env=waits) as daemon:
        client, leg = fake.connect(daemon.socket, channels=(1,))
        if holds_delivery:
            leg.deliver(1, "c", 1, b"job")
            client.wait_for("basic.deliver")
        client.publish(1, "", "q", b"unread")
        leg.send_raw(amqp.method_frame(0, "connection.blocked", reason="low on memory"))
        client.wait_for("connection.blocked")
        client.abort()
        if not holds_delivery:
            daemon.wait_log("still waiting")
            assert "session closed" not in daemon.log
            leg.send(0, "connection.close-ok")
        daemon.wait_log("session closed")
        assert ("may lose the last publishes" in daemon.log) == holds_delivery
