"""claim_check.inline_fallback for AMQP 1.0."""

import pytest

from common import MIB, RICH, assert_same_properties, at, bodies_of, take
from support.amqp10 import message
from support.claims import body_of
from support.fallback import FALLBACK, LARGE, LOOKS_FRAMED, assert_bodies, lose, store_status


@pytest.mark.parametrize("settled, keys", [(False, FALLBACK), (True, FALLBACK), (True, {})],
                         ids=["unsettled", "pre-settled", "last resort"])
def test_messages_arrive_whole_and_in_order(site, begin, bellhop, settled, keys):
    queue, daemon = site.queue(), bellhop({**keys, "limits": {"inflight_bytes": "1MiB"}})
    session, bodies = begin(daemon), [body_of(3 * MIB), b"small", LOOKS_FRAMED]
    sender, receiver = session.sender(at(queue), settled=settled), begin(daemon).receiver(at(queue), 6, settled=True)
    lose(daemon.store_path)
    for _ in "meets the failure", "bypasses the store":
        transfers = [sender.send(message(body, **RICH)) for body in bodies]
        session.wait_sent()
        assert settled or [each.outcome() for each in transfers] == ["accepted"] * 3
        assert_bodies([receiver.receive() for _ in bodies], bodies)
    assert store_status(daemon)["inline_fallbacks"] == 4


@pytest.mark.parametrize("kind", ["two data", "map value"])
def test_a_direct_consumer_gets_the_sections_as_they_were_sent(site, begin, bellhop, kind):
    queue, daemon = site.queue(), bellhop(FALLBACK)
    lose(daemon.store_path)
    for session in begin(), begin(daemon):
        assert session.sender(at(queue)).send(message(sections=bodies_of(LARGE)[kind], **RICH)).outcome() == "accepted"
    control, fallen = take(begin(), queue), take(begin(), queue)
    are_equal = fallen.body_raw == control.body_raw  # pytest would print both
    assert are_equal
    assert_same_properties(fallen, control)


def test_the_brokers_announced_limit_holds_from_the_start(site, begin, bellhop):
    queue, daemon = site.queue(), bellhop({"claim_check": {"inline_fallback": "32MiB"}})
    sender = begin(daemon).sender(at(queue))
    lose(daemon.store_path)
    assert [sender.send(message(body)).outcome() for body in (bytes(16 * MIB), LARGE)] == ["rejected", "accepted"]
    assert store_status(daemon)["inline_fallbacks"] == 1
