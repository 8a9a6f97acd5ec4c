"""Sidecars that disagree, crashes, resends and error replies, with workers that speak AMQP 1.0."""

import contextlib

import pytest

from common import LARGE, at, send
from support.amqp10 import Ended, message, section
from support.fleet import directory, status_of, wait_held
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, ERROR, REASON, TIMEOUT_S


def worker(session, line, credit=10):
    return session.receiver(at(line.queue("a")), credit=credit)


def test_a_run_waits_for_its_step(fleet, begin):
    line = fleet({}, {})
    late = line.sidecar(pipelines={})
    send(begin(line.daemon), "/exchanges/orders/new", message(b"small"), message(LARGE))
    receiver = worker(begin(late), line)
    wait_held(late, 2)
    line.teach(late)
    for body in (b"small", LARGE):
        receiver.receive().accept()
        assert line.take("b").body == body


def test_a_claim_waits_at_the_wrong_store_and_is_copied_for_its_dead_letter(fleet, begin, tmp_path, name):
    line = fleet({"queue": name("own")}, {})
    send(begin(line.daemon), "/exchanges/orders/new", message(LARGE))
    odd = line.sidecar(stores={"claims": line.store("other")})
    receiver = worker(begin(odd), line)
    wait_held(odd)
    receiver.detach()
    right = line.sidecar(stores={"claims": line.store(), "failed": directory(tmp_path / "failed")},
                         claim_check={"store": "claims", "failed_store": "failed"})
    worker(begin(right), line).receive().settle("rejected")
    dead = line.raw("a.dlq")
    assert (tmp_path / "failed" / dead.headers["bellhop-claim-key"]).read_bytes() == LARGE


def test_crashes_count_across_sidecars(fleet, begin):
    line = fleet({}, {}, retry=["10ms"])
    line.start(b"poison")
    attempts = []
    for _ in range(4):
        daemon = line.sidecar()
        session = begin(daemon)
        attempts.append(worker(session, line, 1).receive().annotations[ATTEMPT])
        line.wait("a.dlq", 0)
        session.connection.close()
        wait_until(lambda: not status_of(daemon)["sessions"], TIMEOUT_S, "the end of the session")
    assert attempts == [1, 1, 1, 2]


def test_the_delivery_count_is_judged(fleet, begin):
    line = fleet({}, {}, retry=["10ms"], arguments={"x-queue-type": "quorum"})
    line.start(b"poison")
    line.wear(7)
    got = worker(begin(line.daemon), line, 1).receive()
    assert (got.annotations[ATTEMPT], got.application[REASON]) == (2, "worker lost")


@pytest.mark.parametrize("body", [b"small", LARGE], ids=["small", "large"])
def test_a_resend_takes_the_run_over(fleet, begin, site, body):
    line = fleet({}, {})
    line.start(body)
    session = begin(line.daemon)
    receiver = worker(session, line)
    got = receiver.receive()
    send(session, at(line.queue("a")), message(body, annotations=got.annotations, application={"tries": 1}))
    got.accept()
    receiver.receive().accept()
    result = line.take("b")
    session.connection.close()
    assert (result.body, result.headers["tries"]) == (body, 1)
    assert [site.count(line.queue(step)) for step in "ab"] == [0, 0]


@pytest.mark.parametrize("write, tries", [("^amq.default$", 1), ("^$", None)])
def test_another_logins_resend_needs_its_permission(fleet, begin, connect, site, write, tries):
    line = fleet({}, {}, config={"broker": {"url": site.node.url}, "http": {"enabled": False}})
    site.node.add_user(site.name("other"), "word", "^$", write, "^$", site.vhost)
    line.start(b"order")
    receiver = worker(begin(line.daemon), line)
    got = receiver.receive()
    other = connect(line.daemon, username=site.name("other"), password="word").session()
    again = message(b"order", annotations=got.annotations, application={"tries": 1}, to=at(line.queue("a")))
    with contextlib.nullcontext() if tries else pytest.raises(Ended, match="unauthorized"):
        send(other, None, again)
    got.accept()
    if tries:
        receiver.receive().accept()
    assert line.raw("b").headers.get("tries") == tries and site.count(line.queue("a")) == 0


def test_a_string_can_be_an_error_reply(fleet, begin):
    line = fleet({"advance": "reply", "error_reply": {"json": "err"}}, {})
    line.start(b"order")
    session = begin(line.daemon)
    got = worker(session, line).receive()
    send(session, got.properties.fields["reply_to"], message(sections=section("amqp-value", '{"err":"no card"}')))
    assert line.raw("a.dlq").headers[ERROR] == "no card"
