"""With `spool.when: always`: what publishers get from a spool that has no room."""

import functools
from concurrent.futures import ThreadPoolExecutor

import pytest

from support import amqp
from support.always import LARGE, Always
from support.backlog import assert_calm, state, wait_for
from support.bellhop import short_waits
from support.claims import body_of
from support.fallback import lose
from support.rabbitmq import wait_until
from support.spool_host import Host

SMALL_SPOOL = {"max_bytes": "1MiB"}


@pytest.fixture
def always(spooling, tmp_path):
    return functools.partial(Always, spooling, tmp_path)


def flood(pool, it, queue, bodies, **options):
    """Writes them at once, and without confirms. Returns the channel, and the future of the write."""
    channel = it.publisher(confirm=False, **options).channel
    frames = b"".join(frame for body in bodies for frame in channel.publish_frames("", queue, body))
    return channel, pool.submit(channel.client.send_raw, frames, 60)


def wait_until_full(it):
    wait_until(lambda: state(it.daemon)["bytes"] > 0.7 * 2**20, what="a full spool")


@pytest.mark.parametrize("size, count, clients", [(10_000, 300, 1), (100_000, 30, 1), (30_000, 5, 20)])
def test_publishers_without_confirms_wait_for_room(always, size, count, clients):
    it = always({"spool": SMALL_SPOOL})
    queues = [it.direct.declare(f"{it.events}.{number}", durable=True) for number in range(clients)]
    bodies = [body_of(size, number) for number in range(count)]
    bring_back = lose(it.store)
    it.broker_leaves()
    with ThreadPoolExecutor(clients) as pool:
        floods = [flood(pool, it, queue, bodies) for queue in queues]
        wait_until_full(it)
        assert_calm(it.daemon)
        bring_back()
        it.broker_returns(wait=False)
        for channel, written in floods:
            written.result()
            channel.client.abort()  # what it has written outlives it
    for queue in queues:
        it.expect(queue, *bodies)
    it.wait_drained()


def test_a_waiting_publisher_gets_heartbeats_and_a_drain_gives_it_the_last_tenth(always):
    it = always({"spool": SMALL_SPOOL, "limits": {"drain_timeout": "2s"}})
    bodies = [body_of(10_000, number) for number in range(98)]
    it.broker_leaves()
    with ThreadPoolExecutor(1) as pool:
        channel, written = flood(pool, it, it.events, bodies, heartbeat=1)
        written.result()
    heartbeats = 0
    while heartbeats < 8:  # for longer than a silent client may stay
        heartbeats += channel.client.read_frame().type == amqp.FRAME_HEARTBEAT
    assert state(it.daemon)["waiting"] < len(bodies)
    it.daemon.sigterm()
    assert it.daemon.wait() == 0
    it.broker_returns(wait=False)
    it.daemon.restart()
    it.expect(it.events, *bodies)


def test_the_wait_ends_when_the_spool_makes_no_progress(always):
    it = always({"spool": SMALL_SPOOL}, env=short_waits(spool_progress=500))
    lose(it.store)
    with ThreadPoolExecutor(1) as pool:
        channel, _ = flood(pool, it, it.files, [LARGE] * 9)
        assert "the spool is full" in channel.expect_close(541).reply_text


def test_refused_guests_do_not_end_the_wait_for_room(always, tmp_path):
    host = Host(tmp_path)
    it = always({"spool": SMALL_SPOOL}, env=host.env)
    it.broker_leaves()
    logs = it.publisher(confirm=False)
    for number in range(9):
        logs.channel.publish("no such exchange", "key", body_of(50_000, number))
    logs.client.close()
    it.broker_returns()
    it.daemon.wait_log("spool waits for an exchange")
    host.pass_time(61)
    it.send(it.events, b"progress")
    it.expect(it.events, b"progress")
    bring_back = lose(it.store)
    with ThreadPoolExecutor(1) as pool:
        flood(pool, it, it.files, [LARGE] * 6)
        wait_until_full(it)
        bring_back()
        it.expect(it.files, *[LARGE] * 6)


def test_nobody_waits_for_the_room_of_refused_messages(always):
    it = always({"spool": SMALL_SPOOL, "limits": {"drain_timeout": "2s"}}, env=short_waits(spool_progress=3_600_000))
    full = it.direct.declare(f"{it.events}.full", durable=True,
                             arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    it.send(full, *(body_of(10_000, number) for number in range(94)))
    assert state(it.daemon)["bytes"] > 0.9 * 2**20
    with ThreadPoolExecutor(1) as pool:
        flood(pool, it, it.events, [b"one", b"two"])
    it.expect(it.events, b"one", b"two")


def test_a_payload_that_can_never_fit_is_refused_at_once(always):
    it = always({"spool": SMALL_SPOOL})
    lose(it.store)
    with ThreadPoolExecutor(1) as pool:
        channel, _ = flood(pool, it, it.files, [LARGE, body_of(900_000)])
        assert "the spool is full" in channel.expect_close(541, timeout=30).reply_text


def test_blocking_ends_when_only_payloads_are_left(always):
    it = always({"spool": SMALL_SPOOL})
    lose(it.store)
    it.broker_leaves()
    it.send(it.files, *[LARGE] * 8)
    it.send(it.events, *[body_of(10_000)] * 14)
    it.up.publish("", it.events, body_of(10_000))
    it.up.client.wait_for("connection.blocked")
    it.broker_returns()
    it.up.client.wait_for("connection.unblocked")
    wait_for(it.daemon, waiting=8)
    assert state(it.daemon)["bytes"] > 0.75 * 2**20
