"""A drain hands over no job, so a poll must neither fetch one from the broker nor wait for an answer."""

import pytest

from common import QUIET_S, at, take
from support.proxy import Proxy

PATIENT = {"limits": {"drain_timeout": "5m"}}


def hold_a_job(site, session):
    """A handler that keeps the drain from ending."""
    jobs = site.queue(word="held")
    site.put(jobs, b"job")
    return session.receiver(at(jobs), credit=1).receive()


@pytest.mark.parametrize("holder", ["another connection", "the poller"])
@pytest.mark.parametrize("attaches", ["before", "during"])
def test_polls_use_up_no_delivery_limit(site, begin, bellhop, holder, attaches):
    queue, daemon = site.queue("quorum", **{"x-delivery-limit": 2}), bellhop(PATIENT)
    session = begin(daemon)
    job = hold_a_job(site, session if holder == "the poller" else begin(daemon))
    receiver = session.receiver(at(queue)) if attaches == "before" else None
    site.put(queue, *[b"waits"] * 5)
    daemon.sigterm()
    daemon.wait_log("draining")
    session.connection.listen(QUIET_S)
    receiver = receiver or session.receiver(at(queue))
    assert [receiver.drain(5) for _ in range(20)] == [[]] * 20
    receiver.credit(5)
    session.connection.listen(QUIET_S)
    assert [take(begin(), queue).header.first_acquirer for _ in range(5)] == [True] * 5
    job.accept()
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log


@pytest.mark.parametrize("holder", ["another connection", "the poller"])
@pytest.mark.parametrize("waiting", [0, 2, 9])
def test_a_poll_that_is_under_way_at_the_signal_is_answered(site, begin, bellhop, holder, waiting):
    with Proxy(site.node.upstream) as proxy:
        queue, daemon = site.queue("quorum"), bellhop({**PATIENT, "broker": {"url": proxy.url}})
        session = begin(daemon)
        job = hold_a_job(site, session if holder == "the poller" else begin(daemon))
        receiver = session.receiver(at(queue))
        site.put(queue, *[b"waits"] * waiting)
        proxy.stall("down")
        receiver.drain(5, wait=False)
        site.wait_count(queue, max(waiting - 5, 0))
        daemon.sigterm()
        daemon.wait_log("draining")
        session.connection.listen(QUIET_S)
        proxy.resume()
        receiver.wait(lambda: receiver.is_drained, "the poll's answer")
        assert [receiver.drain(5) for _ in range(3)] == [[]] * 3
        job.accept()
        assert daemon.wait() == 0 and "closes what is left" not in daemon.log
        site.wait_count(queue, waiting)


def test_a_handler_can_poll_for_its_reply(site, begin, bellhop, name):
    daemon, replies = bellhop(PATIENT), name("replies")
    session = begin(daemon)
    job = hold_a_job(site, session)
    session.management()("PUT", f"/queues/{replies}", {"exclusive": True})
    receiver = session.receiver(at(replies))
    daemon.sigterm()
    daemon.wait_log("draining")
    session.connection.listen(QUIET_S)
    site.put(replies, b"reply")
    reply, = receiver.drain(1)
    reply.accept()
    job.accept()
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log
