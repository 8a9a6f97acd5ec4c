"""A sidecar of 0.6.0 delivers the bodies that fell back, without a store."""

from support.claims import Consumer, Side
from support.fallback import FALLBACK, LARGE, LOOKS_FRAMED, assert_bodies, lose
from support.old_programs import program_of
from support.publishing import publisher
from support.retries import publish


def test_it_delivers_them_unchanged(bellhop, broker, name):
    new, side, bodies = bellhop(FALLBACK), Side(broker, name()), [LOOKS_FRAMED, LARGE, LOOKS_FRAMED]
    old = bellhop(store=None, program=program_of("86fde854", "BELLHOP_TEST_86FDE854_BIN"))
    channel, consumer = publisher(new).channel, Consumer(old, side.queue, no_ack=True)
    lose(new.store_path)
    assert [publish(channel, "", side.queue, body) for body in bodies] == ["ack"] * 3
    assert_bodies([consumer.deliver() for _ in bodies], bodies)
