"""An alarm, a huge message, and random kills. BELLHOP_TEST_FULL_SIZE=1 makes the last two larger."""

import collections
import contextlib
import random
import threading
import time
import zlib

import pytest

from common import DURABLE, FULL_SIZE, KIB, LARGE, MIB, QUIET_S, at, chosen_seed, take, with_tcp
from libraries import able_to
from support import amqp10, slips
from support.amqp10 import Ended, data_head, message
from support.claims import MISSING, body_of, claim
from support.listings import queue_count
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, Site

PATIENCE_S = 240


@pytest.fixture
def site(own_rabbit, name, bellhop):
    made = Site(own_rabbit, "/", name)
    yield made
    made.close()


@contextlib.contextmanager
def alarm(node):
    node.block()
    try:
        yield
    finally:
        node.unblock()


@pytest.mark.parametrize("which", able_to("credit"))
def test_a_library_consumes_during_an_alarm(site, library, bellhop, which):
    def transcript(daemon, word):
        queue, program = site.queue(word=word), library(which, daemon)
        program.sender("out", at(queue))
        program.receiver("in", at(queue))
        assert [program.send("out", size) for size in (10, len(LARGE))] == ["accepted"] * 2
        with alarm(site.node):
            program("credit", "in", 1)
            program.receive("in", outcome=None)  # it came behind the closed window
            program("send", "out", "data", len(LARGE), None)
            program("settle", "in", "accepted")
            program("credit", "in", 1)
            assert program.receive("in").size == len(LARGE)
            assert site.count(queue) == 0
        assert program("outcome", "out") == "accepted"
        program.close()
        assert site.count(queue) == 1
        return [line.replace(queue, "Q") for line in program.transcript]

    assert transcript(bellhop(with_tcp()), "again") == transcript(None, "first")


def test_an_alarm_closes_the_window_and_parks_and_retries_wait_for_its_end(site, begin, bellhop):
    queue = site.queue()
    daemon = bellhop({"queues": [{"match": queue, "retry": ["50ms"]}]})
    site.put(queue, b"fails", claim(MISSING), b"one", b"two")
    session = begin(daemon)
    sender, receiver = session.sender(at(queue)), session.receiver(at(queue))
    with alarm(site.node):
        session.wait(lambda: session.remote_window == 0, "the closed window")
        transfer = sender.send(message(LARGE))
        receiver.credit(10)
        receiver.receive().settle("released")
        for body in (b"one", b"two"):
            delivery = receiver.receive()
            assert delivery.body == body
            delivery.accept()
        wait_until(lambda: queue_count(site.node, queue) == 2, PATIENCE_S, "the accepts at the broker")
        session.connection.listen(QUIET_S)
        assert transfer.state is None
    assert transfer.outcome() == "accepted"
    later = [receiver.receive() for _ in range(2)]
    assert {each.body: each.annotations.get(ATTEMPT, 1) for each in later} == {b"fails": 2, LARGE: 1}
    site.wait_count(f"{queue}.parked", 1)


@pytest.fixture
def narrow_window(site):
    site.node.eval("application:set_env(rabbit, max_incoming_window, 12).")
    yield
    site.node.eval("application:set_env(rabbit, max_incoming_window, 400).")


def test_publishes_that_bellhop_holds_at_an_alarm_hold_up_no_accept(site, connect, bellhop, gate, narrow_window):
    """They have more frames than the broker's window, and wait behind an upload."""
    inputs, results, stored = site.queue(), site.queue(word="results"), body_of(512 * KIB)
    site.put(inputs, b"job")
    connection = connect(bellhop({"claim_check": {"threshold": "512KiB"}}, env=gate.env))
    publishing, delivery = connection.session(), connection.session().receiver(at(inputs), credit=1).receive()
    sender = publishing.sender(at(results))
    gate.close(len(stored))
    transfers = [sender.send(message(body)) for body in [stored] + [bytes(300 * KIB)] * 6]
    connection.listen(2 * QUIET_S)
    with alarm(site.node):
        gate.open()
        assert transfers[1].outcome() == "accepted"
        connection.listen(2 * QUIET_S)
        delivery.accept()
        wait_until(lambda: queue_count(site.node, inputs) == 0, PATIENCE_S, "the accept at the broker")
    assert {each.outcome() for each in transfers} == {"accepted"}


def test_a_consumer_timeout_reaches_the_worker_and_fails_the_attempt(site, begin, bellhop):
    queue = site.queue("quorum", **{"x-consumer-timeout": 1000})
    site.put(queue, b"slow")
    session = begin(bellhop({"queues": [{"match": queue, "retry": ["10ms"]}]}))
    receiver = session.receiver(at(queue), credit=1)
    delivery = receiver.receive()
    assert receiver.wait(lambda: delivery.remote_state, "the broker's release").kind == "released"
    assert take(session, queue).annotations[ATTEMPT] == 2


class Checksum:
    """Of a message's bytes from its data section on."""

    def __init__(self, size):
        self.head, self.size, self.value = data_head(size), 0, 0

    def __call__(self, piece):
        if not self.size:
            piece = piece[piece.index(self.head):]
        self.size, self.value = self.size + len(piece), zlib.crc32(piece, self.value)


def test_a_huge_message_needs_little_memory(site, begin, bellhop):
    size = (2048 if FULL_SIZE else 256) * MIB
    queue, daemon = site.queue(), bellhop()
    session, sent, received, block = begin(daemon, window=64), Checksum(size), Checksum(size), body_of(MIB - 8)
    session.connection.timeout = 500  # the thread that verifies gives way to all the other tests
    transfer = session.sender(at(queue)).begin().write(sent.head)
    sent(sent.head)
    for number in range(size // MIB):
        piece = b"%08d" % number + block
        sent(piece)
        transfer.write(piece)
        session.wait_sent()
    assert transfer.write(b"", more=False).outcome() == "accepted"
    session.receiver(at(queue), credit=1, sink=received).receive().accept()
    assert (received.size, received.value) == (sent.size, sent.value)
    daemon.assert_memory_below(64 * 1024, "VmHWM")


class Service(threading.Thread):
    """A client that connects again whenever it loses its link."""

    def __init__(self, daemon, work):
        super().__init__(daemon=True)
        self.address, self.work, self.failure, self.stopped = daemon.socket, work, None, threading.Event()
        self.start()

    def run(self):
        while not self.stopped.wait(0.05):
            try:
                connection = amqp10.connect(self.address)
                try:
                    for _ in self.work(connection.session()):
                        if self.stopped.is_set():
                            return
                finally:
                    connection.abort()
            except (Ended, OSError):
                pass
            except BaseException as error:
                self.failure = error
                return


def payload_of(number):
    return b"%08d" % number + (LARGE if number % 4 == 0 else b"small")


class Orders:
    """A shop and the workers of two steps. The first step fails each fifth order once. Each method is a Service's
    work, and yields whenever it may be stopped."""

    def __init__(self, line):
        self.line, self.sent, self.accepted, self.arrived = line, 0, set(), set()

    def publish(self, session):
        sender, under_way = session.sender("/exchanges/orders/new"), collections.deque()
        while True:
            while len(under_way) < 8:
                self.sent += 1
                under_way.append((self.sent, sender.send(message(payload_of(self.sent), header=DURABLE))))
            number, transfer = under_way.popleft()
            if transfer.outcome() == "accepted":
                self.accepted.add(number)
            time.sleep(0.01)  # leaves the processors to a broker that starts
            yield

    def deliveries(self, session, queue):
        receiver = session.receiver(at(queue), credit=10)
        while True:
            deadline = time.monotonic() + 0.2
            receiver.wait(lambda: receiver.deliveries or time.monotonic() > deadline, "a delivery")
            if not receiver.deliveries:
                yield None, None
                continue
            delivery = receiver.receive()
            number = int(delivery.body[:8])
            is_intact = delivery.body == payload_of(number)
            assert is_intact, f"order {number} is damaged"
            yield number, delivery
            receiver.credit(1)

    def check(self, session):
        for number, delivery in self.deliveries(session, self.line.queue("check")):
            if delivery:
                is_first = delivery.annotations.get(ATTEMPT, 1) == 1
                delivery.settle("released" if number % 5 == 0 and is_first else "accepted")
            yield

    def ship(self, session):
        for number, delivery in self.deliveries(session, self.line.queue("ship")):
            if delivery:
                self.arrived.add(number)
                delivery.accept()
            yield


def test_nothing_accepted_is_lost(site, bellhop, tmp_path):
    dice, store, away = random.Random(chosen_seed()), tmp_path / "claims", tmp_path / "away"
    store.mkdir()
    line = slips.Line(site.direct, site.name("line"), "check", "ship", queues=False)
    config = {"broker": {"username": "guest", "password": "guest"},
              "stores": {"claims": {"type": "filesystem", "path": str(store)}},
              "pipelines": {line.name: {"declare": True, "advance": "ack", "retry": ["100ms"] * 30,
                                        "steps": line.steps}},
              "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}]}
    shop, workers = bellhop(config), bellhop(config)
    orders = Orders(line)
    services = [Service(shop, orders.publish), Service(workers, orders.check), Service(workers, orders.ship)]

    def wait_for(condition, what):
        wait_until(lambda: condition() or any(each.failure for each in services), PATIENCE_S, what)
        for each in services:
            if each.failure:
                raise each.failure

    def wait_progress():
        wanted = len(orders.arrived) + dice.randrange(30, 90)
        wait_for(lambda: len(orders.arrived) >= wanted, "more orders at the last step")

    def kill_broker():
        site.node.flush_declarations()
        site.node.kill()
        site.node.launch()

    def kill(daemon):
        daemon.kill()
        daemon.start()

    def lose_store():
        store.rename(away)
        wanted = orders.sent + 20
        wait_for(lambda: orders.sent >= wanted, "orders without a store")
        away.rename(store)

    faults = [kill_broker, lambda: kill(shop), lambda: kill(workers), lose_store] * (6 if FULL_SIZE else 1)
    dice.shuffle(faults)
    try:
        wait_progress()
        for fault in faults:
            fault()
            wait_progress()
        services[0].stopped.set()
        services[0].join()
        wait_for(lambda: orders.accepted <= orders.arrived, "every accepted order at the last step")
    finally:
        print(f"{len(orders.accepted)} of {orders.sent} accepted; missing: {sorted(orders.accepted - orders.arrived)}")
        for each in services:
            each.stopped.set()
            each.join()
