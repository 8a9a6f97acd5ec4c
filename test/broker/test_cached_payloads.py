"""Small payloads that are in the page cache share very few threads. None of those may wait for a disk."""

import contextlib
import os
import re

import pytest

from support.claims import Consumer, Side, body_of, claim, put_object

KIB = 1 << 10


def send(side, key, payload):
    side.send(claim(key), headers={"bellhop-claim-key": key, "bellhop-claim-size": len(payload)})


def cached_readers(daemon):
    """Only the threads for cached payloads run as batch jobs."""
    count = 0
    for thread in os.listdir(f"/proc/{daemon.pid}/task"):
        with contextlib.suppress(ProcessLookupError):  # it may end meanwhile
            count += os.sched_getscheduler(int(thread)) == os.SCHED_BATCH
    return count


def warm_up(daemon, side, consumer):
    """The first payload shows bellhop that the cache is warm, and the second goes the quick way."""
    for _ in range(2):
        assert_delivered(daemon, side, consumer, body_of(100 * KIB))
    with open(daemon.store_path / put_object(daemon, b"cached")) as file:
        try:
            os.preadv(file.fileno(), [bytearray(1)], 0, os.RWF_NOWAIT)
        except OSError:
            pytest.skip("this filesystem does not say what it has cached")
    if tuple(map(int, re.findall(r"\d+", os.uname().release)[:2])) < (5, 12):
        pytest.skip("this kernel cannot open only what it has cached")
    assert cached_readers(daemon) >= 1


def assert_delivered(daemon, side, consumer, payload):
    send(side, put_object(daemon, payload), payload)
    assert consumer.deliver().body == payload


def test_payloads_that_wait_for_the_disk_hold_up_no_cached_one(bellhop, broker, name, gate):
    daemon = bellhop(env=gate.env)
    quick, slow = Side(broker, name("quick")), Side(broker, name("slow"))
    quick_consumer, slow_consumer = Consumer(daemon, quick.queue), Consumer(daemon, slow.queue)
    payloads = [body_of(200 * KIB, seed) for seed in range(5)]  # more than cached payloads have threads
    warm_up(daemon, quick, quick_consumer)
    gate.close(200 * KIB, call="pread")
    for payload in payloads:
        assert_delivered(daemon, quick, quick_consumer, body_of(100 * KIB))
        send(slow, put_object(daemon, payload), payload)
        slow.wait_count(0)
    assert_delivered(daemon, quick, quick_consumer, body_of(100 * KIB))
    assert cached_readers(daemon) <= 4, "the threads that wait took over the policy of the one that started them"
    gate.open()
    assert slow_consumer.bodies(len(payloads)) == payloads


@pytest.mark.parametrize("cached_kib", [0, 256, 600])
def test_a_payload_of_which_only_the_start_is_cached_arrives_whole(bellhop, broker, name, cached_kib):
    daemon, side, payload = bellhop(), Side(broker, name()), os.urandom(1000 * KIB)
    consumer = Consumer(daemon, side.queue)
    warm_up(daemon, side, consumer)
    key = put_object(daemon, b"")
    with open(daemon.store_path / key, "wb", buffering=0) as file:
        for at in range(0, len(payload), 4 * KIB):  # one write could be cached, and dropped, as one large page
            file.write(payload[at:at + 4 * KIB])
        os.fsync(file)
        os.posix_fadvise(file.fileno(), cached_kib * KIB, 0, os.POSIX_FADV_DONTNEED)
    send(side, key, payload)
    assert consumer.deliver().body == payload
