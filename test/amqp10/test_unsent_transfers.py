"""The broker stops reading, and then its connection ends. Each pre-settled message arrives or is counted as dropped."""

import re
import select

from common import at
from support.admin import Admin
from support.amqp10 import message
from support.holding_relay import HoldingRelay
from support.rabbitmq import TIME_FACTOR, wait_until

BODY = bytes(60_000)
PATIENCE_S = 60


def test_each_message_behind_a_full_socket_arrives_or_is_counted(site, connect, bellhop):
    queue = site.queue()
    with HoldingRelay(site.node.address) as relay:
        daemon = bellhop({"broker": {"url": f"amqp://{relay.address}"}, "claim_check": {"enabled": False}})
        admin, connection = Admin(daemon.admin_socket), connect(daemon)
        session = connection.session()
        sender = session.sender(at(queue), settled=True)
        sender.wait(lambda: sender.credit_left > 0, "credit")
        passage = relay.passages[-1]
        passage.reads.clear()
        sent = 0
        # A writable Unix socket takes a whole message.
        while sender.credit_left > 0 and select.select([], [connection.sock], [], 0.5 * TIME_FACTOR)[1]:
            if session.remote_window == 0:
                connection.pump(0.5 * TIME_FACTOR)
            if session.remote_window == 0:
                break
            sender.send(message(BODY, message_id=str(sent)))
            sent += 1
        passage.cut()
        wait_until(lambda: not admin.status()["sessions"], PATIENCE_S, "the session's end")
        passage.reads.set()
        assert passage.has_ended.wait(PATIENCE_S * TIME_FACTOR)
        arrived = int(sent - admin.metrics()["bellhop_publishes_dropped_total", ""])
        site.wait_count(queue, arrived)
        # The first transfer of the first dropped message may have left.
        later = {str(number) for number in range(arrived + 1, sent)}
        wait_until(lambda: later <= set(re.findall(r"publish dropped .* message_id=(\d+)", daemon.log)), what="the ids")
