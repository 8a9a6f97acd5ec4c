"""Proton and rhea ignore `rejected`, so an unsettled message has the last resort of a publish without confirms."""

import pytest

from common import LARGE, MIB, at, with_tcp
from default_programs import COMMANDS, running
from support import slips
from support.amqp10 import message
from support.bellhop import ROOT
from support.documents import blocks
from support.fallback import assert_bodies, lose, store_status, wait_for_claims
from support.rabbitmq import wait_until

JOBS = [b"%d" % number for number in range(20)]
NEVER_INLINE = {"claim_check": {"inline_fallback": 0}}


@pytest.mark.parametrize("which", COMMANDS)
def test_a_worker_that_ignores_outcomes_loses_no_result(site, bellhop, which):
    jobs, results, daemon = site.queue(), site.queue(word="results"), bellhop(with_tcp())
    site.put(jobs, *JOBS)
    lose(daemon.store_path)
    with running(COMMANDS[which], daemon.tcp, site.vhost, "work", at(jobs), at(results), len(LARGE)):
        assert_bodies([site.direct.get_wait(results) for _ in JOBS], [job.ljust(len(LARGE)) for job in JOBS])


def test_a_hop_has_it_too(site, begin, bellhop):
    line = slips.Line(site.direct, site.name("line"), "a", "b")
    daemon = bellhop({"pipelines": {line.name: {"advance": "publish", "steps": ["a", "b"]}}})
    site.put(line.queue("a"), b"order", headers=slips.declared("ab"))
    session = begin(daemon)
    job, results = session.receiver(at(line.queue("a")), credit=1).receive(), session.sender("/exchanges/bellhop.next")
    lose(daemon.store_path)
    result = results.send(message(LARGE, annotations=job.annotations))
    job.accept()
    assert result.outcome() == "accepted"
    assert_bodies([site.direct.get_wait(line.queue("b"))], [LARGE])


def test_claims_return_with_the_store(site, begin, bellhop):
    queue, daemon = site.queue(), bellhop()
    sender, bring_back = begin(daemon).sender(at(queue)), lose(daemon.store_path)
    assert sender.send(message(LARGE)).outcome() == "accepted"
    daemon.wait_log("AMQP 1.0 bodies up to 8MiB go through the broker")
    bring_back()
    assert sender.send(message(LARGE)).outcome() == "accepted"
    wait_for_claims(daemon)
    assert [len(site.direct.get_wait(queue).body) == len(LARGE) for _ in range(2)] == [True, False]


@pytest.mark.parametrize("keys, size, reason", [
    (NEVER_INLINE, len(LARGE), ""), ({"claim_check": {"threshold": 0}}, 10, ""), ({}, 8 * MIB + 1, "above 8MiB")],
    ids=["inline_fallback 0", "threshold 0", "too large"])
def test_a_body_without_a_last_resort_is_rejected(site, begin, bellhop, keys, size, reason):
    queue, daemon = site.queue(), bellhop(keys)
    sender = begin(daemon).sender(at(queue))
    lose(daemon.store_path)
    transfer = sender.send(message(bytes(size)))
    assert transfer.outcome() == "rejected" and reason in transfer.state.error.description
    assert (site.count(queue), store_status(daemon)["inline_fallbacks"]) == (0, 0)


def test_the_manuals_worker_keeps_its_job_until_the_result_is_accepted(site, bellhop):
    loop, = [each for each in blocks(ROOT / "docs/amqp10.md", "python") if "SendException" in each]
    jobs, results, daemon = site.queue(), site.queue(word="results"), bellhop(with_tcp(NEVER_INLINE))
    program = f"""
from proton import Message
from proton.utils import BlockingConnection
connection = BlockingConnection("amqp://guest:guest@{daemon.tcp}", allowed_mechs="PLAIN",
                                virtual_host="vhost:{site.vhost}")
def work(job):
    return Message(bytes(job.body).ljust({len(LARGE)}), inferred=True)
""" + loop.replace("/queues/scans", at(jobs)).replace("/queues/texts", at(results))
    site.put(jobs, b"job")
    bring_back = lose(daemon.store_path)
    with running(["/usr/bin/python3", "-c", program]):
        wait_until(lambda: store_status(daemon)["offloads"]["failed"] >= 2, what="the job's second result")
        bring_back()
        assert_bodies([site.worker(daemon, results).deliver()], [b"job".ljust(len(LARGE))])
