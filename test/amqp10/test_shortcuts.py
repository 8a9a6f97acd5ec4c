"""A message that takes bellhop's shortcuts fares exactly like one that takes none.

A connection reuses an earlier message's transfer and view, gives the relay a publish whole if it came in one transfer,
and joins the acks of a range. So the same seeded messages go twice: in batches on one connection, and each in small
transfers on a connection of its own.
"""

import contextlib
import json
import random

import pytest

from common import DURABLE, at, chosen_seed
from support.admin import Admin
from support.amqp10 import Ended, data, message, section
from support.rabbitmq import wait_until

COUNTED = ("bellhop_publishes", "bellhop_publish_size_bytes", "bellhop_deliveries_total")
RELOAD = None
# A list with too few items, a map with a key but no value, and a section out of order.
DAMAGED = tuple(bytes.fromhex(each) for each in ("005370c00202 41", "005374c10301a100", "005374c10100 00537045"))


def seeded_traffic(chance, count):
    """Encoded messages in runs that differ only in their ids and bodies, and two reloads."""
    steps = []
    for number in range(count):
        if number % 20 == 0:
            usual = chance.choice(({}, {"application": {"tenant": "north"}}, {"annotations": {"x-opt-kind": "scan"}}))
            make_id = chance.choice((lambda: None, lambda: chance.randbytes(8).hex(), lambda: chance.randbytes(8)))
        changed = chance.choice(({"application": {"tenant": "south"}}, {"subject": "s"}, {"footer": {"x-sum": 1}},
                                 {"application": {"bellhop-claim-key": "copied"}}, {"header": None}, *[{}] * 10))
        payload = chance.choice((b"\xac\x01\x00", *[b"plain"] * 9)) + chance.randbytes(chance.choice((0, 40, 900)))
        body = chance.choice((section("amqp-value", payload), data(payload) * 2, *[data(payload)] * 8))
        steps.append(message(sections=body, **{"header": DURABLE, "message_id": make_id(), **usual, **changed}))
        if number % 25 == 24:
            steps.append(DAMAGED[number // 25 % len(DAMAGED)] + body)
    for _ in range(2):
        steps.insert(chance.randrange(1, len(steps)), RELOAD)
    return steps


def routes_after(reloads, queue):
    own = ({}, {"headers": {"shop": "one"}}, {"claim_check": {"inline_framing": "always"}})[reloads]
    return [{"name": f"after-{reloads}-reloads", "match": {"routing_key": queue}, **own}]


class Journey:
    """What becomes of the traffic on its way through a new daemon to the queue, and back."""

    def __init__(self, begin, daemon, queue, takes_shortcuts):
        self.begin, self.daemon, self.queue, self.takes_shortcuts = begin, daemon, queue, takes_shortcuts
        self.session = None

    def next_session(self):
        if self.session and not self.takes_shortcuts:
            self.session.connection.close()
        if not self.session or not self.takes_shortcuts:
            self.session = self.begin(self.daemon)
        return self.session

    def reload(self, reloads):
        config = json.loads(self.daemon.config_path.read_text())
        self.daemon.config_path.write_text(json.dumps({**config, "routes": routes_after(reloads, self.queue)}))
        self.daemon.reconfigure()

    def publish(self, steps):
        """The outcome of each message."""
        transfers, reloads, sender = [], 0, None
        for step in steps:
            # The end of a link, or a reload, must find the same messages under way in both journeys.
            if step is RELOAD or step.startswith(DAMAGED):
                wait_for_outcomes(transfers)
            if step is RELOAD:
                self.reload(reloads := reloads + 1)
                continue
            session = self.next_session()
            if not sender or sender.ended or sender.session is not session:
                sender = session.sender(at(self.queue))
            transfers.append(sender.send(step, frame_bytes=None if self.takes_shortcuts else 7))
            if step.startswith(DAMAGED) or not self.takes_shortcuts:
                wait_for_outcomes(transfers)
        wait_for_outcomes(transfers)
        return [each.state.kind if each.state else str(each.link.ended) for each in transfers]

    def consume(self, count):
        """The bytes of each delivery."""
        delivered = []
        while len(delivered) < count:
            credit = count if self.takes_shortcuts else 1
            receiver = self.next_session().receiver(at(self.queue), credit=credit)
            batch = [receiver.receive() for _ in range(credit)]
            self.session.settle(batch[0], batch[-1], "accepted")
            delivered += [each.raw for each in batch]
            receiver.detach()
        return delivered


def wait_for_outcomes(transfers):
    for each in transfers:
        with contextlib.suppress(Ended):
            each.outcome()


def all_that_shows(site, begin, tap, daemon, queue, steps, takes_shortcuts, is_tapped):
    journey, admin = Journey(begin, daemon, queue, takes_shortcuts), Admin(daemon.admin_socket)
    watched = is_tapped and tap(daemon, "--json")
    shown = {"outcomes": journey.publish(steps)}
    accepted = shown["outcomes"].count("accepted")
    direct = begin()
    receiver = direct.receiver(at(queue), credit=accepted)
    at_broker = [receiver.receive() for _ in range(accepted)]
    shown["at the broker"] = [each.raw for each in at_broker]
    direct.connection.close()
    site.wait_count(queue, accepted)
    shown["delivered"] = journey.consume(accepted)
    site.wait_count(queue, 0)

    def counters():
        return {key: value for key, value in admin.metrics().items() if key[0].startswith(COUNTED)}

    wait_until(lambda: sum(value for (name, _), value in counters().items() if "deliveries" in name) == accepted,
               what="the count of the deliveries")
    shown["counters"] = counters()
    if watched:
        shown["tap"] = [{name: value for name, value in line.items() if name not in ("time", "session", "client")}
                        for line in watched.lines(2 * accepted)]
    return shown


@pytest.mark.parametrize("is_tapped", [False, True])
def test_shortcuts_change_no_byte_counter_or_tap_line(site, begin, bellhop, tap, is_tapped):
    steps, queue = seeded_traffic(random.Random(chosen_seed()), 80), site.queue()
    short_way, long_way = (all_that_shows(site, begin, tap, bellhop({"routes": routes_after(0, queue)}), queue, steps,
                                          takes_shortcuts, is_tapped) for takes_shortcuts in (True, False))
    assert len(short_way["delivered"]) == 80 and len(short_way["outcomes"]) == 83
    for what in short_way:
        assert short_way[what] == long_way[what], what


def test_a_range_of_outcomes_settles_no_other_delivery(site, begin, bellhop):
    chance, queue, daemon = random.Random(chosen_seed()), site.queue(), bellhop()
    site.put(queue, *(b"%d" % number for number in range(300)))
    session = begin(daemon)
    receivers = [session.receiver(at(queue), credit=credit) for credit in (200, 100)]
    deliveries = sorted((each.receive() for each, count in zip(receivers, (200, 100)) for _ in range(count)),
                        key=lambda each: each.id)
    cuts = [0, *sorted(chance.sample(range(1, 300), 40)), 300]
    ranges = [deliveries[begin_at:end_at] for begin_at, end_at in zip(cuts, cuts[1:])]
    for _ in range(10):
        at_range = chance.randrange(len(ranges) - 1)
        ranges[at_range:at_range + 2] = reversed(ranges[at_range:at_range + 2])
    left = []
    for number, each in enumerate(ranges):
        outcome = chance.choice(("released", *["accepted"] * 5, *[None] * (number > 20)))
        if outcome:
            session.settle(each[0], each[-1], outcome)
        if outcome != "accepted":
            left += [delivery.body for delivery in each]
    session.connection.close()
    site.wait_count(queue, len(left))
    receiver = begin().receiver(at(queue), credit=len(left))
    assert sorted(receiver.receive().body for _ in left) == sorted(left)


@pytest.mark.parametrize("accepted", [(b"b1", b"b2"), (b"b2",)])
def test_an_ack_never_replaces_that_of_another_link(site, begin, bellhop, accepted):
    """The relay merges an ack into the one before. The flow takes that one away, and B's ack then lies in its place."""
    queues, session = {name: site.queue(word=name) for name in "abc"}, begin(bellhop())
    for name, bodies in {"a": (b"a1", b"a2", b"a3"), "b": (b"b1", b"b2"), "c": (b"c1",)}.items():
        site.put(queues[name], *bodies)
    receivers, got = {name: session.receiver(at(queue)) for name, queue in queues.items()}, {}
    for name in "aacbba":
        receivers[name].credit(1)
        delivery = receivers[name].receive()
        got[delivery.body] = delivery
    with session.connection.corked():
        got[b"a1"].accept()
        got[b"a2"].accept()
        session.flow()
        session.send("disposition", role=True, first=got[b"c1"].id, settled=True)
        session.settle(got[accepted[0]], got[b"a3"], "accepted")
    session.connection.close()
    site.put(queues["b"], b"last")
    site.wait_count(queues["b"], 3 - len(accepted))
    receiver = begin().receiver(at(queues["b"]), credit=3)
    assert set(iter(lambda: receiver.receive().body, b"last")) == {b"b1", b"b2"} - {*accepted}
