"""Clients of AMQP 1.0 that choose no heartbeat, leave without a close, or work while bellhop drains."""

import pytest

from common import LARGE, at, send, take
from support import amqp10, rabbitmq
from support.amqp10 import message
from support.bellhop import short_waits


def test_the_brokers_idle_timeout_is_offered(bellhop):
    node = rabbitmq.Node.start()
    try:
        usual, written = (bellhop({"broker": {"url": node.url, **more}}) for more in ({}, {"heartbeat": "7s"}))
        for heartbeat_s, *offers_ms in [(600, 300_000, 300_000, 7000), (10, 5000, 30_000, 7000), (0, 0, 0, 7000)]:
            node.eval(f"application:set_env(rabbit, heartbeat, {heartbeat_s}).")
            connections = [amqp10.connect(each) for each in (node.address, usual.socket, written.socket)]
            assert [each.remote.idle_time_out or 0 for each in connections] == offers_ms
            for each in connections:
                each.close()
    finally:
        node.stop()


@pytest.mark.parametrize("closes", [False, True])
def test_the_publishes_of_a_client_that_has_left_arrive(site, begin, bellhop, gate, closes):
    jobs, results = site.queue("quorum"), site.queue(word="results")
    daemon = bellhop(env={**gate.env, **short_waits(linger=1000)})
    site.put(jobs, b"done", b"other")
    session = begin(daemon)
    receiver, sender = session.receiver(at(jobs), credit=10), session.sender(at(results), settled=True)
    done, _ = receiver.receive(), receiver.receive()
    gate.close()
    sender.send(message(LARGE))
    sender.send(message(b"small"))
    done.accept()
    session.wait_sent()
    if closes:
        session.connection.send(0, amqp10.Composite("close"))
    session.connection.abort()
    assert site.direct.get_wait(jobs).body == b"other"
    site.direct.expect_nothing(1.2)
    gate.open()
    reader = begin(daemon)
    assert [take(reader, results).body for _ in range(2)] == [LARGE, b"small"]
    daemon.wait_log("session closed session=1 ")
    assert site.count(jobs) == 0


def test_a_handler_can_publish_on_other_connections_during_a_drain(site, begin, bellhop):
    jobs, results, daemon = site.queue(), site.queue(word="results"), bellhop()
    site.put(jobs, b"job")
    worker, idle = begin(daemon), begin(daemon)
    delivery = worker.receiver(at(jobs), credit=1).receive()
    daemon.sigterm()
    daemon.wait_log("draining")
    idle.connection.listen(0.5)
    for session in (idle, begin(daemon)):
        send(session, at(results), message(LARGE))
    delivery.accept()
    assert worker.connection.wait_ended().condition == "amqp:connection:forced"
    assert daemon.wait() == 0
    assert (site.count(jobs), site.count(results)) == (0, 2)
