"""An upload takes one frame of the broker's window, but its last resort needs many."""

import threading

import pytest

from common import MIB, QUIET_S, at
from support import amqp10
from support.amqp10 import message
from support.bellhop import short_waits
from support.fallback import assert_bodies, store_status
from support.listings import queue_count
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, Site
from support.s3 import S3rver
from support.s3_proxy import Reply, S3Proxy


@pytest.mark.parametrize("settled", [False, True], ids=["unsettled", "pre-settled"])
def test_bodies_beyond_the_window_hold_up_no_other_sessions_accept(own_rabbit, name, bellhop, tmp_path, settled):
    own_rabbit.eval("application:set_env(rabbit, max_incoming_window, 40).")
    site, is_refused = Site(own_rabbit, "/", name), threading.Event()
    results, events, bodies = site.queue(), site.queue(word="events"), [bytes([each]) * 2 * MIB for each in range(6)]
    site.put(events, b"one", b"two")
    with S3rver(tmp_path) as server, S3Proxy(server.address) as proxy:
        proxy.rule = lambda request: is_refused.wait(TIMEOUT_S) and Reply(403)
        daemon = bellhop({"stores": {"s3": server.store(endpoint=proxy.endpoint, probe=False, timeout="10m")}},
                         env=short_waits(silent_store=600_000))
        connection = amqp10.connect(daemon.socket)
        session, receiver = connection.session(), connection.session().receiver(at(events))
        sender = session.sender(at(results), settled=settled)
        for body in bodies:
            sender.send(message(body))
        session.wait_sent()
        wait_until(lambda: len({each.target for each in proxy.seen("PUT")}) == len(bodies), what="all uploads")
        own_rabbit.block()
        try:
            session.wait(lambda: session.remote_window == 0, "the closed window")
            is_refused.set()
            wait_until(lambda: store_status(daemon)["inline_fallbacks"] >= 2, what="the bodies that fit")
            connection.listen(2 * QUIET_S)
            for _ in range(2):
                receiver.credit(1)
                receiver.receive().accept()
            wait_until(lambda: queue_count(own_rabbit, events) == 0, TIMEOUT_S, "the accepts at the broker")
        finally:
            own_rabbit.unblock()
        assert_bodies([site.direct.get_wait(results) for _ in bodies], bodies)
        connection.close()
    site.close()
