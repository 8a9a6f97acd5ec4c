"""Messages at the edge of the bounds, and what a client may not change of bellhop's login."""

import pytest

from common import KIB, LARGE, at, send, take
from support import slips
from support.amqp10 import data, message, section
from support.claims import body_of
from support.retries import ERROR, rule

GUEST = {"broker": {"username": "guest", "password": "guest"}}


def test_tiny_sections_need_little_memory(site, begin, bellhop):
    queue, daemon, count = site.queue(), bellhop(), 2_000_000
    session = begin(daemon)
    session.connection.timeout = 300
    send(session, at(queue), data(b"x") * count)
    assert take(session, queue).body == b"x" * count
    daemon.assert_memory_below(64 * KIB, "VmHWM")


def test_the_properties_of_unfinished_messages_count_as_memory(site, begin, bellhop):
    queue, daemon = site.queue(), bellhop()
    sent = message(b"body", application={"long": body_of(125 * KIB).hex()})
    sessions, before_kib = [begin(daemon) for _ in range(6)], daemon.memory_kib()
    transfers = [session.sender(at(queue)).begin().write(sent[:-2]) for session in sessions for _ in range(64)]
    for transfer in transfers[::21]:
        assert transfer.write(sent[-2:], more=False).outcome() == "accepted"
        assert take(sessions[0], queue).bare == sent
    daemon.assert_memory_below(72 * KIB, "VmHWM", beyond=before_kib)


def test_the_largest_properties_leave_room_for_a_claim_and_a_retry(site, begin, bellhop):
    queue, properties = site.queue(), {"long": "x" * (256 * KIB - 40)}
    session = begin(bellhop(rule(queue, "50ms")))
    send(session, at(queue), message(LARGE, application=properties))
    worker = session.receiver(at(queue), credit=2)
    for outcome in ("modified", "accepted"):
        delivery = worker.receive()
        assert (delivery.body, delivery.application["long"]) == (LARGE, properties["long"])
        delivery.settle(outcome)


@pytest.fixture
def replying(site, begin, bellhop):
    """A session, and the queue of a step with `advance: reply`, which /exchanges/orders leads to."""
    line = slips.Line(site.direct, site.name("line"), "a", "b")
    daemon = bellhop({
        "pipelines": {line.name: {"steps": [{"name": "a", "advance": "reply"}, "b"]}},
        "routes": [{"name": "all", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}]})
    return begin(daemon), line.queue("a")


def test_a_reply_that_makes_the_properties_too_large_fails_its_step(site, replying):
    session, queue = replying
    send(session, "/exchanges/orders", message(LARGE, application={"a": "x" * 200 * KIB}))
    delivery = session.receiver(at(queue), credit=1).receive()
    session.sender(delivery.properties.reply_to).send(message(LARGE, application={"b": "x" * 200 * KIB})).outcome()
    site.wait_count(f"{queue}.dlq", 1)
    assert "320 KiB" in take(session, f"{queue}.dlq").headers[ERROR]


def test_only_replied_deliveries_are_forgotten(site, replying):
    (session, queue), count = replying, 8300
    send(session, "/exchanges/orders", *[message(b"x")] * count)
    worker, replies = session.receiver(at(queue), credit=2), session.sender(None)
    slow = worker.receive()
    for number in range(count - 1):
        if number % 100 == 0:
            worker.credit(100)
        last = replies.send(message(b"y", to=worker.receive().properties.reply_to))
        session.received.clear()
    assert last.outcome() == "accepted"
    slow.settle("released")
    assert worker.receive().annotations[slips.RUN] == slow.annotations[slips.RUN]


def test_tokens_that_bellhop_answers_cost_no_credit(site, begin, bellhop):
    queue, ask = site.queue(), begin(bellhop(GUEST)).management()
    for path in ["/auth/tokens", "/x/../auth/%74okens?y"] * 10:  # more than the broker's credit
        answer = ask("PUT", path, b"not the password")
        assert answer.properties.subject == "204" and answer.properties.correlation_id
        assert ask("GET", at(queue)).value["name"] == queue


def test_a_token_in_several_transfers_is_refused(begin, bellhop):
    session = begin(bellhop(GUEST))
    session.management()
    sender = session.links[0]
    sender.send(message(sections=section("amqp-value", b"token"), to="/auth/tokens", subject="PUT", reply_to="$me"),
                frame_bytes=10)
    assert sender.wait_ended().condition == "amqp:decode-error"
