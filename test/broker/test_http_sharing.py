"""The receives and leases of a queue share one broker connection, and none of them holds up or ends another."""

import contextlib
import socket

import pytest

from support.admin import Admin
from support.bellhop import run_cli
from support.drains import SHORT_DRAIN
from support.http import Wire, request
from support.http_shop import HttpShop
from support.proxy import Proxy
from support.publishing import KIB, MIB, count, pattern
from support.rabbitmq import wait_until


@pytest.fixture
def connect():
    with contextlib.ExitStack() as stack:
        yield lambda door: stack.enter_context(contextlib.closing(Wire(door.address)))


def receive(queue, wait="20s", headers=None):
    return request("POST", f"/v1/queues/{queue}/receive?wait={wait}", headers)


def lease_of(message):
    return f"/v1/leases/{message.headers['bellhop-lease']}"


def consumers(door):
    return door.direct.call("queue.declare", queue=door.queue, passive=True).consumer_count


def serve_one(door, wire):
    door.direct.publish("", door.queue, b"other")
    wire.send(receive(door.queue))
    message = wire.answer()
    assert message.body == b"other" and wire.ask("POST", f"{lease_of(message)}/ack").status == 204


def test_many_workers_have_one_connection_and_one_row_in_status(door, connect):
    door = door(SHORT_DRAIN)
    wires = [connect(door) for _ in range(32)]
    for wire in wires:
        wire.send(receive(door.queue))
    wait_until(lambda: consumers(door) == 32, what="a consumer for each plain receive")
    for number in range(32):
        door.direct.publish("", door.queue, b"%02d" % number)
    messages = [wire.answer() for wire in wires]
    assert sorted(each.body for each in messages) == [b"%02d" % number for number in range(32)]
    assert [each["queue"] for each in Admin(door.daemon.admin_socket).status()["sessions"]] == [door.queue]
    assert f"bellhop http for {door.queue}" in run_cli("status", "--config", door.daemon.config_path).stdout
    assert {wires[0].ask("POST", f"{lease_of(each)}/ack").status for each in messages} == {204}
    assert consumers(door) == 0
    door.daemon.kill()
    assert count(door.direct, door.queue) == 0


def test_a_client_that_serves_queues_in_turn_has_one_connection(door, connect, name):
    door, queues = door(), [name(f"tenant{number}") for number in range(6)]
    for queue in queues:
        door.direct.call("queue.declare", queue=queue, durable=True)
        door.direct.publish("", queue, b"job")
    wait_until(lambda: all(count(door.direct, queue) for queue in queues), what="the jobs")
    wire = connect(door)
    for queue in queues:
        wire.send(receive(queue, "0"))
        assert wire.ask("POST", f"{lease_of(wire.answer())}/ack").status == 204
    assert [each["queue"] for each in Admin(door.daemon.admin_socket).status()["sessions"]] == queues[-1:]


def test_an_ack_stops_waiting_for_the_next_message_when_its_client_has_gone(door, connect):
    door, prefer = door(), {"Prefer": "consumer"}

    def is_seen_to_go():
        """A busy machine may let the ack's short wait end first."""
        door.direct.publish("", door.queue, b"job")
        with contextlib.closing(Wire(door.address)) as wire:
            wire.send(receive(door.queue, headers=prefer))
            wire.send(request("POST", f"{lease_of(wire.answer())}/ack", prefer))
            wait_until(lambda: not admin.metrics()["bellhop_http_leases", ""], what="the ack")
        wait_until(lambda: consumers(door) == 0, what="the consumer's end")
        return ("bellhop_http_requests_total", "code=499,operation=ack") in admin.metrics()

    admin = Admin(door.daemon.admin_socket)
    wait_until(is_seen_to_go, what="an ack that nobody waits for")


def test_a_plain_receive_leaves_no_consumer_behind_its_answer(door, connect):
    door = door()
    wire = connect(door)
    wire.send(receive(door.queue, "1s"))
    assert wire.answer().status == 204 and consumers(door) == 0


def test_a_plain_receive_waits_beside_an_exclusive_consumer(door, connect):
    door = door()
    door.direct.call("basic.consume", queue=door.queue, exclusive=True)
    wire = connect(door)
    wire.send(receive(door.queue, "1s"))
    assert wire.answer().status == 204


def test_a_plain_ack_is_answered_only_after_the_broker_has_it(door, rabbit, connect):
    with Proxy(rabbit.upstream) as proxy:
        door = door({"broker": {"url": proxy.url}})
        wire = connect(door)
        serve_one(door, wire)
        door.direct.publish("", door.queue, b"job")
        wire.send(receive(door.queue))
        lease = lease_of(wire.answer())
        proxy.stall("up")
        wire.send(request("POST", f"{lease}/ack"))
        wait_until(door.daemon.rests, what="the ack on its way")
        proxy.reset()
        assert wire.answer().status == 410
        assert door.direct.get_wait(door.queue).body == b"job"
        door.daemon.stop()


@pytest.mark.parametrize("is_claim", [True, False], ids=["claim", "inline"])
def test_a_slow_reader_holds_up_no_other_lease(door, connect, is_claim):
    door, body = door(SHORT_DRAIN), pattern(12 * MIB)
    if is_claim:
        assert door.post(f"/v1/queues/{door.queue}", body).status == 204
    else:
        door.direct.publish("", door.queue, body)
    slow = connect(door)
    slow.send(receive(door.queue))
    slow.socket.recv(1, socket.MSG_PEEK)
    serve_one(door, connect(door))
    assert slow.answer().body == body


def test_without_a_scratch_disk_a_large_body_passes_at_its_readers_pace(door, connect, tmp_path):
    scratch, body = tmp_path / "scratch", pattern(15 * MIB)
    scratch.mkdir()
    door = door(SHORT_DRAIN, env={"TMPDIR": str(scratch)})
    scratch.rmdir()
    wire = connect(door)
    serve_one(door, wire)
    before_kib = door.daemon.memory_kib()
    door.direct.publish("", door.queue, body)
    wire.send(receive(door.queue))
    wire.socket.recv(1, socket.MSG_PEEK)
    wait_until(door.daemon.rests, what="full buffers")
    door.daemon.assert_memory_below(10 * KIB, beyond=before_kib)
    message = wire.answer()
    assert message.body == body and wire.ask("POST", f"{lease_of(message)}/ack").status == 204
    door.daemon.wait_log("cannot wait on the scratch disk")


def test_a_result_that_breaks_off_ends_only_its_own_lease(http_shop, connect):
    shop = http_shop("a", "b")
    for body in b"first", b"second":
        shop.start(body)
    first, second = shop.receive("a"), shop.receive("a")
    wire = connect(shop.door)
    wire.send(request("POST", f"{lease_of(first)}/next", {"Content-Length": 2 * MIB}, pattern(MIB)))
    wire.close()
    assert shop.receive("a").body == b"first"
    shop.settle(second, "next", b"result")
    assert shop.take("b").body == b"result"


def test_a_result_that_ends_the_brokers_connection_ends_no_other_lease(door, rabbit, broker, name):
    with Proxy(rabbit.upstream) as proxy:
        def proxied(config, **options):
            return door({**config, "broker": {"url": proxy.url}}, **options)

        shop = HttpShop(proxied, broker, name(), ["a", "b"])
        for body in b"first", b"second":
            shop.start(body)
        first, second = shop.receive("a"), shop.receive("a")
        proxy.cut_after("up", 40 * KIB)
        assert shop.ask(first, "next", pattern(50 * KIB)).status == 502
        shop.settle(first, "nack")
        shop.settle(second, "next", b"result")
        assert (shop.take("b").body, shop.receive("a").body) == (b"result", b"first")
        shop.daemon.stop()
    shop.remove()


def test_a_result_whose_store_hangs_holds_up_no_other_lease(door, gate, broker, name):
    def gated(config, **options):
        return door({**config, "limits": {**config["limits"], "inflight_bytes": "4MiB"}}, gate.env, **options)

    shop = HttpShop(gated, broker, name(), ["a", "b"])
    for body in b"first", b"second":
        shop.start(body)
    first, second = shop.receive("a"), shop.receive("a")
    gate.close(call="writev")
    result = pattern(16 * MIB)
    with contextlib.closing(Wire(shop.door.address)) as wire:
        rest = memoryview(request("POST", f"{lease_of(first)}/next", body=result))
        wire.socket.settimeout(0.5)
        with pytest.raises(TimeoutError):
            while rest:
                rest = rest[wire.socket.send(rest):]
        shop.settle(second, "next", b"small")
        gate.open()
        wire.socket.settimeout(30)
        wire.send(rest)
        assert wire.answer().status == 204
    assert [shop.receive("b").body for _ in range(2)] == [b"small", result]
    shop.remove()


def test_a_result_in_an_alarm_holds_up_no_ack(http_shop, own_rabbit, connect):
    shop = http_shop("a", "b")
    for body in b"first", b"second", b"third":
        shop.start(body)
    first, second = shop.receive("a"), shop.receive("a")
    wire = connect(shop.door)
    own_rabbit.block()
    try:
        wire.send(request("POST", f"{lease_of(first)}/next", body=b"result"))
        shop.daemon.wait_log("memory or disk alarm")
        shop.settle(second, "ack")
        shop.settle(shop.receive("a"), "ack")
    finally:
        own_rabbit.unblock()
    assert wire.answer().status == 204
