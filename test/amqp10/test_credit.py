"""Windows, credit, drains, delivery ids and order, one case at a time."""

import pytest

from common import LARGE, MIB, QUIET_S, at, send, take
from support.amqp10 import message
from support.claims import MISSING, body_of, claim

LOST = claim(MISSING)


def test_frames_are_cut_to_the_clients_size_and_window(site, connect, bellhop):
    queue = site.queue()
    session = connect(bellhop(), max_frame_size=512).session(window=3)
    send(session, at(queue), message(LARGE, application={"long": "x" * 2000}), message(LARGE[:5000]))
    receiver = session.receiver(at(queue), credit=2)
    assert [receiver.receive().body for _ in range(2)] == [LARGE, LARGE[:5000]]


@pytest.mark.parametrize("first", [1, (1 << 32) - 3])
def test_counts_begin_anywhere_and_wrap(site, begin, bellhop, first):
    sender = begin(bellhop(), first_id=first).sender(at(site.queue()), first_count=first)
    transfers = [sender.send(message(LARGE if number % 100 == 2 else b"small")) for number in range(600)]
    assert {each.outcome() for each in transfers} == {"accepted"}


def test_a_closed_window_holds_up_no_other_session(site, connect, bellhop):
    slow_queue, queue, connection = site.queue(word="slow"), site.queue(), connect(bellhop())
    slow, quick = connection.session(window=1, renews=False), connection.session()
    bodies = [body_of(3 * MIB, number) if number % 3 == 0 else b"%d" % number for number in range(12)]
    send(quick, at(slow_queue), *map(message, bodies))
    receiver = slow.receiver(at(slow_queue), credit=len(bodies))
    slow.wait(lambda: slow.window_left == 0, "the window's only frame")
    send(quick, at(queue), message(LARGE))
    assert take(quick, queue).body == LARGE
    slow.open_window(10_000)
    assert [receiver.receive().body for _ in bodies] == bodies


def test_no_more_than_the_credit_leaves_the_queue(site, begin, bellhop):
    queue = site.queue()
    site.put(queue, b"0", LOST, LOST, b"1", b"2", b"3")
    receiver = begin(bellhop()).receiver(at(queue), credit=2)
    assert [receiver.receive().body for _ in range(2)] == [b"0", b"1"]
    site.wait_count(f"{queue}.parked", 2)
    receiver.session.connection.listen(QUIET_S)
    assert site.count(queue) == 2
    receiver.credit(1)
    assert receiver.receive().body == b"2"


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_drain_waits_for_payloads_and_skips_parks(site, begin, bellhop, kind):
    queue, session = site.queue(kind), begin(bellhop())
    receiver = session.receiver(at(queue))
    for bodies, credit in (([], 3), ([LARGE, b"a"], 5), ([LOST, b"b"], 1), ([LOST], 1), ([LOST, LARGE, LOST], 3),
                           ([b"c"], 1)):
        for body in bodies:
            site.put(queue, body) if body == LOST else send(session, at(queue), message(body))
        assert [each.body for each in receiver.drain(credit)] == [body for body in bodies if body != LOST]


def test_an_echo_is_answered_with_the_clients_own_count(site, begin, bellhop):
    queue = site.queue()
    site.put(queue, LOST, b"one")
    receiver = begin(bellhop()).receiver(at(queue), credit=5)
    receiver.receive()
    before = receiver.flows
    receiver.credit(0, echo=True)
    receiver.wait(lambda: receiver.flows > before, "the echo")


def test_a_range_settles_only_what_the_client_got(site, begin, bellhop):
    dead, other = site.queue(word="dead"), site.queue(word="other")
    queue = site.queue(**{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": dead})
    site.put(queue, b"0", LOST, b"1", LOST, b"2", b"3")
    site.put(other, b"other")
    session = begin(bellhop())
    receiver = session.receiver(at(queue), credit=3)
    first, _, _ = (receiver.receive() for _ in range(3))
    last = session.receiver(at(other), credit=1).receive()
    session.settle(first, last, "rejected")
    site.wait_count(f"{queue}.parked", 2)
    site.wait_count(dead, 3)
    session.end()
    assert [site.count(each) for each in (queue, other, dead)] == [1, 0, 3]


def test_links_may_interleave_and_abort(site, begin, bellhop):
    queue, daemon = site.queue(), bellhop()
    session = begin(daemon)
    senders = [session.sender(at(queue)) for _ in range(3)]
    messages = [message(body_of(5 * MIB, number)) for number in range(3)]
    transfers = [sender.begin() for sender in senders]
    for offset in range(0, 5 * MIB, MIB):
        for transfer, encoded in zip(transfers, messages):
            transfer.write(encoded[offset:offset + MIB])
    transfers[1].abort()
    for number in (2, 0):
        assert transfers[number].write(messages[number][5 * MIB:], more=False).outcome() == "accepted"
    assert senders[1].send(message(b"after the abort")).outcome() == "accepted"
    assert [take(session, queue).body for _ in range(3)] == [body_of(5 * MIB, 2), body_of(5 * MIB), b"after the abort"]
    assert len(daemon.objects()) == 2


def test_a_message_may_be_split_at_every_byte(site, begin, bellhop):
    queue, session = site.queue(), begin(bellhop())
    sent = message(b"body", subject="s", application={"a": 1})
    assert session.sender(at(queue)).send(sent, frame_bytes=1).outcome() == "accepted"
    assert take(session, queue).bare == sent


def test_an_accept_never_overtakes_its_result(site, begin, bellhop, gate):
    inputs, results, daemon = site.queue(), site.queue(word="results"), bellhop(env=gate.env)
    site.put(inputs, b"job")
    session = begin(daemon)
    delivery, sender = session.receiver(at(inputs), credit=1).receive(), session.sender(at(results))
    gate.close(len(LARGE))
    sender.send(message(LARGE))
    session.wait_sent()
    delivery.accept()
    session.connection.listen(QUIET_S)
    daemon.kill()
    site.wait_count(inputs, 1)
    assert site.count(results) == 0


def test_a_close_waits_for_presettled_uploads(site, begin, bellhop):
    queue, daemon = site.queue(), bellhop()
    session = begin(daemon)
    sender = session.sender(at(queue), settled=True)
    bodies = [LARGE, b"small"] * 5
    for body in bodies:
        sender.send(message(body))
    session.wait_sent()
    session.connection.close()
    receiver = begin(daemon).receiver(at(queue), credit=len(bodies), settled=True)
    assert [receiver.receive().body for _ in bodies] == bodies
