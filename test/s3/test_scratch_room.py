"""A small scratch disk slows a publisher, and loses nothing."""

import itertools
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.bellhop import short_waits
from support.claims import Consumer, Side, body_of
from support.disks import Mount, needs_root
from support.fallback import assert_bodies, store_status
from support.publishing import MIB, publisher
from support.rabbitmq import wait_until
from support.s3_proxy import Hang

pytestmark = needs_root
BODY = body_of(1_500_000)


@pytest.fixture
def start(bellhop, broker, name, plain_s3rver, tmp_path):
    with Mount.tmpfs(tmp_path / "scratch", "5m") as mount:
        def run(silent_ms=600_000, store=(), **claim_check):
            archive = plain_s3rver.store(probe=False, **dict(store))
            config = {"stores": {"archive": archive}, "claim_check": claim_check}
            env = {"TMPDIR": str(mount.folder), **short_waits(silent_store=silent_ms)}
            return bellhop(config, env=env), Side(broker, name())
        yield run


@pytest.mark.parametrize("sessions", [1, 6])
def test_a_burst_waits_for_room(start, sessions):
    daemon, side = start(inline_fallback=0)

    def burst(number):
        channel = publisher(daemon, confirm=number % 2).channel
        for _ in range(12 // sessions):
            channel.publish("", side.queue, BODY)
        return channel

    with ThreadPoolExecutor(sessions) as pool:
        channels = list(pool.map(burst, range(sessions)))
    side.wait_count(12)
    assert len(channels) == sessions and "No space left" not in daemon.log


def test_compressed_uploads_hold_only_what_they_have_written(start, proxy):
    proxy.rule = lambda request: Hang() if request.method == "PUT" else None
    daemon, side = start(store={"endpoint": proxy.endpoint, "compress": "zstd", "timeout": "5m"})
    channel = publisher(daemon).channel
    for _ in range(6):
        channel.publish("", side.queue, bytes(len(BODY)))
    wait_until(lambda: len({each.target for each in proxy.seen("PUT")}) == 6, what="six uploads at once")
    daemon.kill()


def test_bodies_that_arrive_frame_by_frame_do_not_wait_for_each_other(start):
    daemon, side = start(silent_ms=500)
    client = publisher(daemon).client
    for frames in zip(*(client.channel().publish_frames("", side.queue, BODY) for _ in range(5))):
        client.send_raw(b"".join(frames))
    side.wait_count(5)


def test_a_client_that_stops_within_a_body_holds_nobody_up(start):
    daemon, side = start(silent_ms=500)
    stopped, other = publisher(daemon), publisher(daemon).channel
    frames = stopped.channel.publish_frames("", side.queue, bytes(5 * MIB))
    stopped.client.send_raw(b"".join(itertools.islice(frames, 3)))
    stopped.client.channel()
    other.publish("", side.queue, BODY)
    other.expect("basic.ack")
    daemon.wait_log("publishes wait for room")
    stopped.client.abort()


def test_a_body_larger_than_the_disk_uses_memory_if_it_cannot_be_nacked(start):
    (daemon, side), bodies = start(), [BODY, body_of(6 * MIB), BODY]
    confirming, plain = publisher(daemon).channel, publisher(daemon, confirm=False).channel
    for body in bodies:
        confirming.publish("", "nobody", body)
        plain.publish("", side.queue, body)
    assert confirming.confirms(3, 60) == {1: "ack", 2: "nack", 3: "ack"}
    side.wait_count(3)
    consumer = Consumer(daemon, side.queue)
    assert_bodies([consumer.deliver() for _ in bodies], bodies)
    assert store_status(daemon)["inline_fallbacks"] == 0
