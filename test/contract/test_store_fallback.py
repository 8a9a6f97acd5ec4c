"""claim_check.inline_fallback with every kind of store."""

import pytest

from support.bellhop import short_waits
from support.claims import INLINE, Side, body_of
from support.fallback import FALLBACK, LARGE, LOOKS_FRAMED, assert_bodies, store_status, wait_for_claims
from support.publishing import MIB, publisher
from support.s3_proxy import Hang, Reply


@pytest.fixture
def outage(bellhop, broker, name):
    """Publishes between begin() and end(), and once more afterwards."""
    def run(store, begin, end, confirm=True, silent_ms=600_000, **keys):
        waits = short_waits(housekeeping=100, silent_store=silent_ms, store_outage=600_000)
        daemon = bellhop({"stores": {"archive": store.config(**keys)}, **FALLBACK}, env={**store.env, **waits})
        side, channel = Side(broker, name()), publisher(daemon, confirm=confirm).channel
        begin()
        for _ in "meets the failure", "bypasses the store":
            for body in LOOKS_FRAMED, b"small", body_of(2 * MIB):
                channel.publish("", side.queue, body)
            assert_bodies([side.take(side.queue) for _ in range(3)],
                          [INLINE + LOOKS_FRAMED, b"small", body_of(2 * MIB)])
        if confirm:
            assert set(channel.confirms(6).values()) == {"ack"}
        status = store_status(daemon)
        assert (status["bypassed"], status["inline_fallbacks"]) == (True, 4)
        end()
        wait_for_claims(daemon)
        if silent_ms == 600_000:  # a loaded machine could miss a shorter wait
            channel.publish("", side.queue, LARGE)
            assert side.take(side.queue).headers["bellhop-claim-size"] == len(LARGE)
    return run


def test_bodies_travel_in_order_and_claims_resume(outage, store):
    outage(store, store.take_away, store.bring_back, **({"retries": 0} if store.server_class else {}))


@pytest.mark.parametrize("store", ["directory", "s3"], indirect=True)
def test_without_confirms_nothing_waits_out_the_outage(outage, store):
    outage(store, store.take_away, store.bring_back, confirm=False, compress="zstd")


@pytest.mark.parametrize("cloud", ["s3"], indirect=True)
@pytest.mark.parametrize("answer, options", [(Reply(507), {"retries": 0}),
                                             (Hang(), {"silent_ms": 300, "timeout": "10m"})], ids=["full", "hung"])
def test_a_bucket_that_is_full_or_hangs(outage, cloud, answer, options):
    def begin():
        cloud.proxy.rule = lambda request: answer

    def end():
        cloud.bring_back()
        cloud.proxy.hang_over()

    outage(cloud, begin, end, **options)
