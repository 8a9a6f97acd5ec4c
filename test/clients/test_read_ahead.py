"""bellhop keeps reading a little of a py-amqp client that a slow store holds back."""

import contextlib
import os
import socket

import kombu
import pytest

from steady_trial import Bucket
from support import amqp
from support.claims import Consumer, Side, body_of
from support.fallback import assert_bodies
from support.proxy import Proxy
from support.publishing import MIB
from support.rabbitmq import free_port, wait_until

WARNING = "TCP_USER_TIMEOUT"


@pytest.fixture
def start(bellhop):
    with contextlib.ExitStack() as stack:
        def run(upload_s, **store):
            bucket = stack.enter_context(Bucket({}, upload_s))
            return bucket, bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                                    "stores": {"claims": {**bucket.store, "probe": False, **store}}})
        yield run


class Flood:
    """Publishes as much as its socket takes, without blocking."""

    def __init__(self, daemon, product):
        self.daemon = daemon
        self.client = amqp.connect(daemon.tcp, client_properties={"product": product})
        self.frames = b"".join(self.client.channel().publish_frames("", "nobody", body_of(100_000)))
        self.client.sock.setblocking(False)
        self.client.sock.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 100_000)
        self.sent = 0

    def send(self):
        with contextlib.suppress(BlockingIOError):
            while True:
                self.sent += self.client.sock.send(self.frames[self.sent % len(self.frames):])

    def taken_by_bellhop(self):
        ports = [f":{end[1]:04X}" for end in (self.client.sock.getpeername(), self.client.sock.getsockname())]

        def queues():  # the table may skip a row while other sockets come and go
            with open("/proc/net/tcp") as table:
                return [row[4] for row in map(str.split, table) if [row[1][-5:], row[2][-5:]] == ports]

        return self.sent - int(wait_until(queues, what="bellhop's socket")[0].split(":")[1], 16)


@contextlib.contextmanager
def flooded_until_warning(daemon, *floods):
    def is_at_the_bound():
        for flood in floods:
            flood.send()
        return WARNING in daemon.log

    try:
        wait_until(is_at_the_bound, 120, "the warning")
        yield
    finally:
        for each in {flood.daemon for flood in floods}:
            each.kill()
        for flood in floods:
            flood.client.abort()


def test_only_py_amqp_is_read_ahead_and_the_bound_is_logged(start):
    (_, ahead), (_, plain) = start(600, timeout="5m"), start(600, timeout="5m")
    py_amqp, other = Flood(ahead, "py-amqp"), Flood(plain, "rabbitmq-c")
    with flooded_until_warning(ahead, py_amqp, other):
        assert 14 * MIB < py_amqp.taken_by_bellhop() - other.taken_by_bellhop() < 28 * MIB
        assert WARNING not in plain.log


def test_the_brokers_back_pressure_reaches_py_amqp(start, bellhop, rabbit):
    """A client behind a slow store shows how long reading ahead would take to reach its bound."""
    _, ahead = start(600, timeout="5m")
    with Proxy(rabbit.upstream) as wire:
        stalled = bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                           "broker": {"url": f"amqp://{wire.address}"}, "claim_check": {"threshold": "1MiB"}})
        py_amqp, other = Flood(stalled, "py-amqp"), Flood(stalled, "rabbitmq-c")
        wire.stall("up")
        with flooded_until_warning(ahead, py_amqp, other, Flood(ahead, "py-amqp")):
            assert py_amqp.taken_by_bellhop() - other.taken_by_bellhop() < 8 * MIB
            assert WARNING not in stalled.log


# The real library leaves bellhop a second for each read, which takes a machine that does little else.
if os.environ.get("BELLHOP_TEST_TIMED"):
    @pytest.mark.parametrize("count, size", [(24, 5_000_000), (150, 500_000)])
    def test_kombu_with_its_defaults_loses_nothing_behind_a_slow_bucket(start, broker, name, count, size):
        (bucket, daemon), side = start(3), Side(broker, name())
        bodies = [b"%08d" % number * (size // 8) for number in range(count)]
        with kombu.Connection(f"amqp://{daemon.tcp}") as connection:
            producer = connection.Producer()
            for body in bodies:
                producer.publish(body, routing_key=side.queue)
        side.wait_count(count)
        bucket.behaviour.fixed_s = 0.001
        consumer = Consumer(daemon, side.queue)
        assert_bodies([consumer.deliver() for _ in bodies], bodies)
