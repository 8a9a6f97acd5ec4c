"""Seeded random traffic of the strict peer, with parks and refusals. BELLHOP_TEST_SEED repeats a run's choices."""

import collections
import random
import time

import pytest

from common import DURABLE, KIB, at, chosen_seed
from support import slips
from support.amqp10 import message, section
from support.amqp10.links import ahead
from support.claims import MISSING, body_of, claim
from support.rabbitmq import TIME_FACTOR

STALL_S = 60
BYTES = body_of(400 * KIB)


class Stream:
    """One queue with a sender and a receiver. Its messages are numbered, so their order shows."""

    def __init__(self, dice, queue, sessions, count):
        self.dice, self.queue, self.left = dice, queue, count
        self.sender = dice.choice(sessions).sender(None, snd_settle_mode=2, first_count=dice.choice([0, 1, 2**32 - 9]))
        self.receiver = dice.choice(sessions).receiver(at(queue), settled=dice.random() < 0.25)
        self.expected, self.outcomes, self.held = collections.deque(), collections.deque(), []
        self.unfinished = None
        self.received = self.lost = 0

    @property
    def is_done(self):
        return not (self.left or self.unfinished or self.expected or self.outcomes)

    def compose(self):
        """The next message, its outcome, and whether it is to arrive."""
        dice, kind = self.dice, self.dice.random()
        fields = {"header": DURABLE, "to": at(self.queue), "message_id": str(self.left)}
        if kind < 0.02:
            return message(claim(MISSING), **fields), "accepted", "parked"
        if kind < 0.04:
            return message(b"x", **{**fields, "to": "/exchanges/amq.direct/unbound"}), "released", None
        if kind < 0.06:  # a hop with a broken slip, which bellhop refuses itself
            fields.update(to="/exchanges/bellhop.next", application={slips.ITINERARY: "{"})
            return message(b"x", **fields), "rejected", None
        size = dice.randrange(64 * KIB, 300 * KIB) if kind < 0.08 else dice.choice([0, 10, 1000, 1000, 9000])
        body = BYTES[self.left % 1000:][:size]
        return message(body, sections=dice.choice([None, section("amqp-value", body)]), **fields), "accepted", "arrives"

    def publish(self, uses_bellhop):
        if len(self.sender.session.backlog) > 50 or len(self.expected) > 500:
            return
        if self.unfinished:
            (transfer, encoded, cut, outcome, fate), self.unfinished = self.unfinished, None
            if cut and uses_bellhop and self.dice.random() < 0.1:  # RabbitMQ 4.3 ignores an abort
                return transfer.abort()
            transfer.write(encoded[cut:], more=False)
            self.left -= 1
            self.lost += fate == "parked"
            if not transfer.settled:
                self.outcomes.append((transfer, outcome))
            if fate == "arrives":
                self.expected.append(encoded)
        elif self.left:
            encoded, outcome, fate = self.compose()
            if not uses_bellhop and (fate == "parked" or outcome == "rejected"):
                return
            transfer = self.sender.begin(settled=outcome == "accepted" and self.dice.random() < 0.2)
            cut = self.dice.randrange(len(encoded)) if self.dice.random() < 0.2 else 0
            if cut:
                transfer.write(encoded[:cut])
            self.unfinished = transfer, encoded, cut, outcome, fate

    def consume(self):
        """Credit is given only when none is left, so any that bellhop loses stalls the stream."""
        receiver, dice = self.receiver, self.dice
        while receiver.deliveries:
            delivery = receiver.deliveries.popleft()
            assert self.expected, f"{delivery.properties} was not sent"
            is_next = self.expected.popleft().endswith(delivery.bare)
            assert is_next, f"{self.queue}: {delivery.properties} is changed or out of order"
            self.received += 1
            if not delivery.settled:
                self.held.append(delivery)
        if receiver.is_drained:
            receiver.is_draining = False
            if dice.random() < 0.15:
                receiver.drain(dice.choice([1, 3, 40]), wait=False)
            else:
                receiver.credit(dice.choice([1, 2, 7, 50, 200]))
        if dice.random() < 0.3:
            self.accept_held()

    def accept_held(self):
        """In ranges, which come in any order."""
        ranges = []
        for delivery in self.held:
            if ranges and ahead(delivery.id, ranges[-1][1].id) == 1:
                ranges[-1][1] = delivery
            else:
                ranges.append([delivery, delivery])
        self.dice.shuffle(ranges)
        for first, last in ranges:
            self.receiver.session.settle(first, last, "accepted")
        self.held.clear()

    def check_outcomes(self):
        while self.outcomes and self.outcomes[0][0].state:
            transfer, outcome = self.outcomes.popleft()
            assert transfer.state.kind == outcome, transfer.state

    def state(self):
        return (f"{self.queue}: {self.left} to send, {len(self.outcomes)} without an outcome, {len(self.expected)} to "
                f"come; credit {self.sender.credit_left} to send and {self.receiver.credit_left} to receive, "
                f"draining {self.receiver.is_draining}; remote window {self.sender.session.remote_window}")


def run_traffic(connection, streams, dice, uses_bellhop):
    progress, progress_at = None, time.monotonic()
    while not all(stream.is_done for stream in streams):
        for stream in dice.sample(streams, len(streams)):
            for _ in range(dice.choice([0, 1, 4, 30])):
                stream.publish(uses_bellhop)
            stream.consume()
            stream.check_outcomes()
            for link in (stream.sender, stream.receiver):
                assert not (link.ended or link.session.ended or connection.ended), (
                    link.ended or link.session.ended or connection.ended)
        for session in connection.sessions.values():
            if session.window_left == 0 and dice.random() < 0.7:
                session.open_window(dice.choice([1, 5, 100, 2000]))
        connection.pump(0.002)
        now = [(stream.left, stream.received, len(stream.outcomes)) for stream in streams]
        if now != progress:
            progress, progress_at = now, time.monotonic()
        assert time.monotonic() - progress_at < STALL_S * TIME_FACTOR, "\n".join(each.state() for each in streams)


@pytest.mark.parametrize("uses_bellhop, count", [(False, 600), (True, 10_000)], ids=["direct", "bellhop"])
def test_mixed_messages_arrive_right_and_in_order(site, connect, bellhop, uses_bellhop, count):
    """The direct run shows that the peer asks for nothing that RabbitMQ does not do."""
    dice = random.Random(chosen_seed())
    daemon = bellhop({"claim_check": {"already_framed": "pass"}}) if uses_bellhop else None
    connection = connect(daemon, max_frame_size=dice.choice([8 * KIB, 32 * KIB, 128 * KIB]))
    sessions = [connection.session(window=5, renews=False, first_id=first, allows_gaps=not uses_bellhop)
                for first in (0, 1, 2**32 - 100)]
    kinds = ["classic", "classic", "classic", "quorum"]
    streams = [Stream(dice, site.queue(kind, f"q{number}"), sessions, count // len(kinds))
               for number, kind in enumerate(kinds)]
    run_traffic(connection, streams, dice, uses_bellhop)

    for stream in streams:
        stream.accept_held()
    for session in sessions:
        session.open_window(1000)
    for stream in streams:
        # Messages to be parked may stand behind the last one that arrived, and need credit too.
        stream.receiver.wait(lambda: not stream.receiver.is_draining or stream.receiver.is_drained, "the last drain")
        stream.receiver.credit(1)
        if stream.lost:
            site.wait_count(f"{stream.queue}.parked", stream.lost)
    connection.close()
    assert [site.count(stream.queue) for stream in streams] == [0] * len(streams)
    assert sum(stream.received for stream in streams) > 0.9 * count
