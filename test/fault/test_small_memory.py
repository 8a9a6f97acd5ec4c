"""In a container of 256 MiB no input from client or broker ends the daemon: what is collected or remembered has a bound."""

import os
import subprocess
import uuid

import pytest

from support import amqp, retries, slips
from support.bellhop import binary
from support.claims import CLAIM, Consumer, Marker, Side, claim
from support.plain_steps import Steps, reply
from support.publishing import begin_hops
from support.rabbitmq import version, wait_until
from support.scripted_broker import background

MIB = 1 << 20


def sizes_read_side_by_side(consumers, count):
    """Of so many deliveries to each. RabbitMQ ends a connection that takes no bytes for 30 s, as the last one's would
    on a slow machine if they took turns."""
    def read(consumer):
        return [len(consumer.deliver(timeout=240).body) for _ in range(count)]

    return [each.result() for each in [background(read, consumer) for consumer in consumers]]


def sides(broker, name, count):
    return [Side(broker, name(str(n))) for n in range(count)]


LARGE_MIB = 60 if version() < (4, 0) else 15  # RabbitMQ 4 takes 16 MiB


def test_bodies_that_look_like_claims_and_are_none(small, broker, name):
    daemon = small()
    for side in sides(broker, name, 8):
        side.send(CLAIM + bytes(LARGE_MIB * MIB))
        side.consumer = Consumer(daemon, side.queue)
        assert len(side.consumer.deliver(timeout=120).body) == LARGE_MIB * MIB + 3
        side.channel.call("queue.delete", queue=side.queue)


def test_eight_such_bodies_at_once_for_clients_that_read_nothing(small, broker, name):
    daemon = small()
    all_sides = sides(broker, name, 8)
    for side in all_sides:
        side.send(CLAIM + bytes(LARGE_MIB * MIB))
    consumers = [Consumer(daemon, side.queue) for side in all_sides]
    for side in all_sides:
        side.wait_count(0)
    assert sizes_read_side_by_side(consumers, 1) == [[LARGE_MIB * MIB + 3]] * 8
    for side in all_sides:
        side.channel.call("queue.delete", queue=side.queue)


def held(daemon, broker, name, count, bodies, **consume):
    """That many consumers, each of whose deliveries stand behind a claim that no store can give now."""
    Marker(daemon).remove()
    consumers = []
    for side in sides(broker, name, count):
        side.send(claim(str(uuid.uuid4())), *bodies)
        consumers.append(Consumer(daemon, side.queue, **consume))
        consumers[-1].side = side
    return consumers


def test_large_bodies_behind_held_claims_of_many_sessions(small, broker, name):
    daemon = small({"consume": {"hold_max": "20s"}})
    bodies = [CLAIM[:2] + b"\x00" + bytes(8 * MIB), bytes(8 * MIB)]
    consumers = held(daemon, broker, name, 24, bodies)
    assert sizes_read_side_by_side(consumers, 2) == [[8 * MIB] * 2] * 24
    for consumer in consumers:
        consumer.client.close()
        consumer.side.channel.call("queue.delete", queue=consumer.side.queue)


def test_large_bodies_that_are_parked_since_their_consumers_have_gone(small, broker, name):
    daemon = small({"consume": {"hold_max": "60s"}})
    consumers = held(daemon, broker, name, 8, [bytes(8 * MIB)] * 4, no_ack=True)
    for consumer in consumers:
        consumer.side.wait_count(0)
    for consumer in consumers:
        consumer.client.abort()
    wait_until(lambda: daemon.log.count("session closed session=") == 8, 120, "the end of all sessions")


def test_halves_of_hops_on_many_channels(small):
    daemon = small()
    clients = [amqp.connect(daemon.socket) for _ in range(3)]
    for client in clients:
        begin_hops(client, 250)
    daemon.wait_log("more than limits.inflight_bytes")


def test_mandatory_publishes_with_large_headers(small, broker, name):
    """Without confirms nothing says that one can no longer come back."""
    daemon = small()
    side = Side(broker, name(), arguments={"x-max-length": 10})
    for _ in range(4):
        client = amqp.connect(daemon.socket)
        for _ in range(3):
            channel = client.channel()
            for _ in range(400):
                channel.publish("", side.queue, b"small", mandatory=True, headers={"trace": "t" * 100_000})
            channel.call("queue.declare", queue=side.queue, passive=True)
    assert daemon.memory_kib("VmHWM") < 128 * 1024


def test_a_worker_with_15000_headers_and_a_command_that_writes_without_end(small, rabbit, broker, name):
    daemon = small({"broker": {"url": rabbit.url, "username": "guest", "password": "guest"},
                    "http": {"enabled": True, "consume": ["#"]}, "limits": {"message_bytes": "300MiB"}})
    side = Side(broker, name())
    side.send(b"x", headers={**{f"{number:04x}": True for number in range(15_000)}, **slips.declared(["one", "two"])})
    done = subprocess.run([*small.wrapper, binary(), "work", side.queue, "--socket", daemon.socket, "--limit", "1", "--", "yes"],
                          capture_output=True, text=True, timeout=300)
    assert done.returncode == 0, done
    parked = side.channel.get_wait(side.queue + ".parked")
    assert f"limits.message_bytes ({300 * MIB})" in parked.headers["x-acemq-error"] and len(parked.headers) > 15_000


def test_a_consumer_without_prefetch_on_a_queue_with_retries(small, site):
    queue = site.queue()
    daemon = small(retries.rule(queue, "50ms"))
    # Just under the stated room (docs/limits.md, "Copies of deliveries").
    count = 700_000 if os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1" else 20_000
    retries.hold_all_then_fail_some(site, daemon, queue, count, 300)
    daemon.assert_memory_below(160 * 1024, "VmHWM")


@pytest.mark.parametrize("options", [{"retry": ["1h"]}, {"payload": "read"}], ids=["retry", "payload"])
def test_messages_that_claim_to_be_of_a_stream_without_scratch_files(small, site, tmp_path, options):
    queue, count = site.queue(), 300
    daemon = small({"queues": [{"match": queue, **options}]}, env={"TMPDIR": str(tmp_path / "missing")})
    site.put(queue, *(b"%08d" % number + bytes(MIB) for number in range(count)), headers={"x-stream-offset": 1})
    worker, seen = site.worker(daemon, queue), set()
    while len(seen) < count and "give the consumer a prefetch" not in daemon.log:
        try:
            seen.add(worker.deliver(timeout=0.5).body[:8])
        except amqp.Timeout:
            assert daemon.process.poll() is None
    while len(seen) < count:
        worker.ack(0, multiple=True)
        seen.add(worker.deliver().body[:8])


MANY = 20_000 if os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1" else 3000


@pytest.mark.parametrize("count, body_bytes", [(MANY, 300), (5000, 60_000)], ids=["many", "large"])
@pytest.mark.parametrize("advance", ["ack", "reply"])
def test_a_consumer_without_prefetch_takes_all_and_then_advances_all(small, site, advance, count, body_bytes):
    line = Steps(site, small, {"advance": advance}, {})
    retries.fill(site, line.queue("a"), count, body_bytes, headers=line.slip())
    worker, deliveries = line.worker(), []
    for _ in range(count):
        deliveries.append(worker.deliver())
        deliveries[-1].body = deliveries[-1].body[:8]
    worker.ack(0, multiple=True)
    for delivery in deliveries if advance == "reply" else ():
        reply(worker, delivery, delivery.body)
    following = site.channel(site.node.address)
    following.call("basic.consume", queue=line.queue("b"), no_ack=True)
    for number in range(count):
        assert following.deliver().body == (b"%08d" % number).ljust(body_bytes if advance == "ack" else 0, b".")
    line.assert_left(worker)
    line.daemon.assert_memory_below(160 * 1024, "VmHWM")
