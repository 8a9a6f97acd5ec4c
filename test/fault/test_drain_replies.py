"""During a drain, a handler still gets the replies that it would acknowledge."""

import pytest

from support.claims import body_of
from support.retries import publish

TEMPORARY = {"exclusive": {"exclusive": True}, "auto-delete": {"auto_delete": True},
             "expires": {"arguments": {"x-expires": 600_000}}}


def drain(site, daemon):
    daemon.sigterm()
    daemon.wait_log("draining")
    site.channel(daemon.socket).client.expect_nothing(0.3)  # idle consumers have been cancelled by now


@pytest.mark.parametrize("kind, place", [("exclusive", "channel"), ("auto-delete", "connection"),
                                         ("expires", "connection"), ("exclusive", "new connection")])
def test_a_reply_reaches_the_handler_and_no_new_job_does(site, bellhop, name, kind, place):
    daemon, jobs = bellhop(), site.queue("quorum")
    site.put(jobs, b"job")
    worker = site.worker(daemon, jobs)
    job = worker.deliver()
    worker.publish("", "nowhere", b"a return has no tag", mandatory=True)
    worker.wait_for("basic.return")
    if place == "new connection":
        drain(site, daemon)
    caller = worker if place == "channel" else site.channel(daemon.socket)
    declarer = site.channel(daemon.socket) if kind == "expires" else caller
    replies = declarer.declare("" if kind == "exclusive" else name("replies"), **TEMPORARY[kind])
    caller.call("basic.consume", queue=replies)
    if place != "new connection":
        drain(site, daemon)
    site.put(jobs, b"next job")
    for body in b"reply", body_of(200_000):
        assert publish(site.channel(daemon.socket), "", replies, body) == "ack"
        reply = caller.deliver()
        assert reply.body == body
        caller.ack(reply.delivery_tag)
    worker.ack(job.delivery_tag)
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log
    assert site.direct.get_wait(jobs).body == b"next job"


def test_a_handler_may_poll_for_its_reply(site, bellhop):
    daemon, jobs = bellhop(), site.queue()
    site.put(jobs, b"job")
    worker, caller = site.worker(daemon, jobs), site.channel(daemon.socket)
    job, replies = worker.deliver(), caller.declare(exclusive=True)
    drain(site, daemon)
    site.put(replies, b"reply")
    assert caller.get_wait(replies).body == b"reply"
    worker.ack(job.delivery_tag)
    assert daemon.wait() == 0


def test_temporary_work_queues_do_not_keep_each_other_going(site, bellhop, name):
    daemon = bellhop()
    queues = [site.channel(daemon.socket).declare(name(word), **TEMPORARY["expires"]) for word in ("one", "other")]
    one, other = (site.worker(daemon, queue) for queue in queues)
    site.put(queues[0], b"before the drain")
    one.deliver()
    drain(site, daemon)
    site.put(queues[1], b"may be a reply")
    other.deliver()
    site.put(queues[0], b"left")
    one.expect_nothing()
    one.ack(1)
    site.wait_count(queues[0], 1)
    site.put(queues[1], b"left")
    other.expect_nothing()
    other.ack(1)
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log
    site.wait_count(queues[1], 1)


def test_a_caller_without_acks_gets_replies_as_long_as_it_may_call(site, bellhop, name):
    daemon = bellhop()
    caller = site.channel(daemon.socket)
    replies, transaction = caller.declare(name("replies"), auto_delete=True), caller.client.channel()
    caller.call("basic.consume", queue=replies, no_ack=True)
    transaction.call("tx.select")
    transaction.publish("", "nowhere", b"keeps the session")
    caller.count(replies)  # bellhop has read that
    daemon.sigterm()
    daemon.wait_log("draining")
    caller.expect_nothing()
    site.put(replies, b"reply")
    assert caller.deliver().body == b"reply"
    transaction.call("tx.commit")
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log
