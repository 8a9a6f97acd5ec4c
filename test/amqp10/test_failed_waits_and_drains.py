"""What an AMQP 1.0 client keeps when a wait for its store fails, and when its sidecar stops."""

import threading

import pytest

from common import at
from support.amqp10 import message
from support.claims import MISSING, Marker, claim
from support.proxy import Proxy
from support.retries import fill
from support.s3 import S3rver
from support.s3_proxy import Reply, S3Proxy
from support.stalls import repeated_after_stall


def test_only_the_presettled_bodies_for_the_store_are_dropped(site, begin, bellhop, tmp_path):
    with S3rver(tmp_path) as server, S3Proxy(server.address) as proxy:
        daemon = bellhop({"stores": {"s3": server.store(endpoint=proxy.endpoint, probe=False)},
                          "claim_check": {"threshold": "2KiB", "inline_fallback": 0},
                          "limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}})
        written, jobs, results = threading.Event(), site.queue(), site.queue(word="results")
        proxy.rule = lambda request: written.wait(60) and Reply(400)
        site.put(jobs, b"job")
        session = begin(daemon)
        job, sender = session.receiver(at(jobs), credit=1).receive(), session.sender(at(results), settled=True)
        for number in range(10):
            sender.send(message(bytes(3000)))
            sender.send(message(b"%d" % number))
            if number == 0:
                job.accept()
        session.wait_sent()
        written.set()
        sender.wait_ended()
        assert [site.direct.get_wait(results).body for _ in range(10)] == [b"%d" % number for number in range(10)]
        site.wait_count(jobs, 1)


def test_a_handler_gets_its_reply_during_a_drain(site, begin, bellhop, name):
    daemon, jobs, replies = bellhop(), site.queue(), name("replies")
    site.put(jobs, b"job")
    worker, caller = begin(daemon), begin(daemon)
    job = worker.receiver(at(jobs), credit=1).receive()
    caller.management()("PUT", f"/queues/{replies}", {"exclusive": True})
    receiver = caller.receiver(at(replies), credit=1)
    daemon.sigterm()
    daemon.wait_log("draining")
    caller.connection.listen(0.3)
    site.put(replies, b"reply")
    receiver.receive().accept()
    job.accept()
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log


@repeated_after_stall(0.2)
def test_a_presettled_receiver_may_catch_up_during_a_drain(site, begin, bellhop):
    daemon = bellhop({"limits": {"drain_timeout": "5m"}})
    queue = site.queue(word=f"jobs{daemon.pid}")
    fill(site, queue, 1000, 1000)
    receiver = begin(daemon).receiver(at(queue), credit=1000, settled=True)
    receiver.receive()
    site.wait_count(queue, 0)
    daemon.sigterm()
    site.direct.expect_nothing(1.5)
    assert [receiver.receive().body[:8] for _ in range(999)] == [b"%08d" % number for number in range(1, 1000)]
    assert daemon.wait() == 0


@pytest.mark.parametrize("kind, credit", [("classic", 1), ("quorum", 5)])
def test_a_drain_waits_for_presettled_deliveries_that_are_on_their_way(site, begin, bellhop, kind, credit):
    with Proxy(site.node.upstream) as proxy:
        daemon, queue = bellhop({"broker": {"url": proxy.url}}), site.queue(kind)
        receiver = begin(daemon).receiver(at(queue), credit=credit, settled=True)
        proxy.stall("down")
        site.put(queue, b"on its way")
        site.wait_count(queue, 0)
        daemon.sigterm()
        site.direct.expect_nothing(1)
        proxy.resume()
        assert receiver.receive().body == b"on its way"
        assert daemon.wait() == 0 and "closes what is left" not in daemon.log


@pytest.mark.parametrize("others", [0, 2])
def test_an_auto_delete_queue_keeps_its_parked_queue_only_if_it_stays(site, begin, bellhop, name, others):
    daemon, queue = bellhop(), name("results")
    Marker(daemon).remove()
    session = begin(daemon)
    session.management()("PUT", f"/queues/{queue}", {"auto_delete": True, "durable": True})
    site.put(queue, claim(MISSING))
    receiver = session.receiver(at(queue), credit=1, settled=True)
    daemon.wait_log("delivery held")
    for _ in range(others):
        site.channel(site.node.address).call("basic.consume", queue=queue)
    receiver.detach()
    site.wait_count(queue + ".parked" if others else "bellhop.parked", 1)
