"""Small payloads that are in the page cache share very few threads. None of those may wait for a disk."""

import contextlib
import errno
import os
import pathlib
import sys

import pytest

from support.claims import MISSING, Consumer, Side, body_of, claim, put_object

KIB = 1 << 10
# Arguments: an errno, and a command. A seccomp filter answers the command's openat2 with that error.
WITHOUT_OPENAT2 = """
import ctypes, os, struct, sys
LOAD, IF_EQUAL, RETURN, OPENAT2, ERRNO, ALLOW = 0x20, 0x15, 6, 437, 0x50000, 0x7fff0000
NO_NEW_PRIVS, SECCOMP, FILTER = 38, 22, 2
steps = [(LOAD, 0, 0, 0), (IF_EQUAL, 0, 1, OPENAT2), (RETURN, 0, 0, ERRNO | int(sys.argv[1])), (RETURN, 0, 0, ALLOW)]
code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *step) for step in steps))
prctl = ctypes.CDLL(None).prctl
assert prctl(NO_NEW_PRIVS, 1, 0, 0, 0) == 0
assert prctl(SECCOMP, FILTER, struct.pack("HP", len(steps), ctypes.addressof(code))) == 0
os.execv(sys.argv[2], sys.argv[2:])
"""


def send(side, key, payload):
    side.send(claim(key), headers={"bellhop-claim-key": key, "bellhop-claim-size": len(payload)})


def cached_readers(daemon):
    count = 0
    for thread in os.listdir(f"/proc/{daemon.pid}/task"):
        with contextlib.suppress(ProcessLookupError, FileNotFoundError):  # it may end meanwhile
            count += pathlib.Path(f"/proc/{daemon.pid}/task/{thread}/comm").read_text() == "cached claims\n"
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
    assert cached_readers(daemon) >= 1


def assert_delivered(daemon, side, consumer, payload):
    send(side, put_object(daemon, payload), payload)
    assert consumer.deliver().body == payload


@pytest.mark.parametrize("error", [errno.ENOSYS, errno.EPERM, errno.EINVAL],
                         ids=["RestrictSUIDSGID", "an older sandbox", "Linux 5.10"])
def test_cached_payloads_go_the_quick_way_without_openat2(bellhop, broker, name, error):
    daemon, side = bellhop(wrapper=[sys.executable, "-c", WITHOUT_OPENAT2, str(error)]), Side(broker, name())
    consumer = Consumer(daemon, side.queue, no_ack=True)
    warm_up(daemon, side, consumer)
    send(side, MISSING, b"gone")
    side.wait_parked(1)
    assert_delivered(daemon, side, consumer, body_of(100 * KIB))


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
    assert cached_readers(daemon) <= 4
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
