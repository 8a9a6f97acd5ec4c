"""A thin link carries each byte of a payload about once, however short the store's timeout is."""

import os
import random

import pytest

from support.claims import Consumer, Side
from support.publishing import publisher
from support.rabbitmq import wait_until
from support.thin_link import ThinLink

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can shape a link")

FULL_SIZE = bool(os.environ.get("BELLHOP_TEST_FULL_SIZE"))
KBIT, TIMEOUT = (1000, "10s") if FULL_SIZE else (6000, "3s")
BODIES = {"parts": (1, 30_000_000 if FULL_SIZE else 11_000_000), "burst": (16, 1_000_000 if FULL_SIZE else 400_000)}
# The packets' headers add 5 %.
OVERHEAD_MAX = 1.15


class Site:
    """A bellhop whose store is behind the link. It has seen the store while the link was fast."""

    def __init__(self, link, bellhop, broker, name, s3, **keys):
        self.side, self.sent = Side(broker, name(), arguments={"x-expires": 3_600_000}), 0
        store = s3.store(endpoint=f"http://{link.across(s3.port)}", prefix=name("objects") + "/", probe=False, **keys)
        with link.site():
            self.daemon = bellhop({"stores": {"archive": store}})
        self.up = publisher(self.daemon)
        self.send(bytes(100_000))
        self.wait_for_confirms()
        self.side.take(self.side.queue)

    def send(self, *bodies):
        for body in bodies:
            self.up.channel.publish("", self.side.queue, body)
        self.sent += len(bodies)

    def wait_for_confirms(self):
        assert set(self.up.channel.confirms(self.sent, timeout=600).values()) == {"ack"}

    def expect(self, *bodies):
        consumer = Consumer(self.daemon, self.side.queue)
        for body in bodies:
            is_equal = consumer.deliver(timeout=600).body == body  # pytest would print both
            assert is_equal


@pytest.fixture
def link(rabbit):
    with ThinLink(1_000_000) as made:
        made.beside(int(rabbit.address.rpartition(":")[2]))
        yield made


@pytest.fixture
def site(link, bellhop, broker, name, plain_s3rver):
    return lambda **keys: Site(link, bellhop, broker, name, plain_s3rver, **keys)


@pytest.mark.parametrize("count, size", BODIES.values(), ids=BODIES)
def test_each_byte_crosses_the_link_once(site, link, count, size):
    here, bodies = site(timeout=TIMEOUT), [random.Random(seed).randbytes(size) for seed in range(count)]
    link.shape(KBIT)
    before = link.carried_bytes("up")
    here.send(*bodies)
    here.wait_for_confirms()
    assert link.carried_bytes("up") - before <= OVERHEAD_MAX * count * size

    link.shape(KBIT if FULL_SIZE else 1_000_000)
    before = link.carried_bytes("down")
    here.expect(*bodies)
    assert link.carried_bytes("down") - before <= OVERHEAD_MAX * count * size


def test_bytes_that_leave_the_kernel_are_progress(site, link):
    """bellhop hands this body to its socket at once, and the link needs more than the timeout for it."""
    here = site(timeout="3s", retries=0)
    link.shape(150)
    here.send(bytes(100_000))
    here.wait_for_confirms()


def test_a_small_payload_passes_a_large_one(site, link, broker, name):
    here, other = site(), Side(broker, name("other"))
    link.shape(1000)
    before = link.carried_bytes("up")
    here.send(bytes(11_000_000))
    wait_until(lambda: "the link is thin" in here.daemon.log, what="bellhop to see the thin link")
    channel = here.up.client.channel()
    channel.call("confirm.select")
    channel.publish("", other.queue, bytes(100_000))
    channel.expect("basic.ack", timeout=120)
    assert link.carried_bytes("up") - before < 5_000_000  # less than one part
    link.shape(1_000_000)
    here.wait_for_confirms()
