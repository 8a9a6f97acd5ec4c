"""One request's error, or its stopped transfer, hurts no other request."""

import contextlib
import os
import pathlib
import select
import socket

import pytest

from support import http
from support.admin import Admin
from support.drains import SHORT_DRAIN
from support.http import Wire, request
from support.moved_clock import NO_HEARTBEATS, MovedClock
from support.proxy import Proxy
from support.publishing import KIB, MIB, count, pattern
from support.rabbitmq import wait_until


def all_at_once(door, requests):
    """The status of each, on connections of their own."""
    wires = [Wire(door.address) for _ in requests]
    for wire, each in zip(wires, requests):
        wire.send(each[:-1])
    for wire, each in zip(wires, requests):
        wire.send(each[-1:])
    return [wire.answer().status for wire in wires]


@pytest.mark.parametrize("limits", [{}, {"channels_per_session": 10}], ids=["usual", "few channels"])
def test_more_small_bodies_than_a_socket_holds_all_arrive(door, limits):
    door = door({"limits": limits})
    bodies = [b"%03d" % number * 20_000 for number in range(100)]
    assert all_at_once(door, [request("POST", f"/v1/queues/{door.queue}", body=body) for body in bodies]) == [204] * 100
    assert sorted(door.direct.get(door.queue).body for _ in bodies) == bodies


@pytest.mark.parametrize("target, headers, statuses", [
    ("/v1/exchanges/no-such/x", {}, {404}),
    ("/v1/queues/no-such", {"Amqp-Headers": '{"CC":1}'}, {400}),
    ("/v1/queues/no-such", {"Amqp-User-Id": "another"}, {400}),
    ("/v1/queues/no-such", {"Amqp-Headers": '{"a":[' + "1," * 7_000 + "1]}"}, {404}),
    ("/v1/queues/no-such", {"ce-" + "a" * 250: "x"}, {400}),
    ("/v1/queues/no-such?vhost=" + "v" * 256, {}, {400}),
    # Brokers differ in what they make of these.
    ("/v1/queues/no-such", {"Amqp-Headers": '{"a":[{"$double":"NaN"}]}'}, {404, 504}),
    ("/v1/queues/no-such", {"Amqp-Headers": '{"a":{"$uint64":1}}'}, {404, 504}),
    ("/v1/queues/amq.rabbitmq.reply-to.a.b", {}, {204, 404, 504}),
    ("/v1/queues/no-such", {"Amqp-Reply-To": "amq.rabbitmq.reply-to"}, {400}),
], ids=["exchange", "CC", "user", "large table", "long name", "long vhost", "NaN", "uint64", "bad reply", "reply-to"])
def test_a_wrong_publish_among_good_ones_fails_alone(door, target, headers, statuses):
    door = door()
    good, wrong = request("POST", f"/v1/queues/{door.queue}", body=b"x"), request("POST", target, headers, b"x")
    assert all_at_once(door, [good]) == [204]
    answers = all_at_once(door, [good, wrong, good] * 3)
    assert answers[0::3] + answers[2::3] == [204] * 6 and set(answers[1::3]) <= statuses
    assert all_at_once(door, [good]) == [204] and "session closed session=1 " not in door.daemon.log


def test_a_lease_can_be_settled_wherever_its_payload_filled_the_doors_buffer(door):
    door = door()
    wire = Wire(door.address)
    for size in range(512 * KIB, 1400 * KIB, 64 * KIB):
        door.direct.publish("", door.queue, pattern(size))
        wire.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=20s"))
        wire.socket.recv(1, socket.MSG_PEEK)
        wait_until(door.daemon.rests, what="full buffers")
        answer = wire.answer()
        assert answer.body == pattern(size)
        assert wire.ask("POST", f"/v1/leases/{answer.headers['bellhop-lease']}/ack").status == 204


def test_a_request_that_another_overtakes_at_its_lease_gets_a_409(door):
    door = door()
    door.direct.publish("", door.queue, b"x")
    lease = "/v1/leases/" + door.post(f"/v1/queues/{door.queue}/receive?wait=20s").headers["bellhop-lease"]
    with http.begun(door.address, f"{lease}/ack") as ack, http.begun(door.address, f"{lease}/park") as park:
        ack.send(b"x")
        assert ack.answer().status == 409
        park.send(b"x")
        assert park.answer().status == 204


def test_what_waits_for_a_broker_that_does_not_read_is_bounded(door, rabbit):
    with Proxy(rabbit.address) as proxy:
        door = door({"broker": {"url": f"amqp://{proxy.address}"}}, connections=2, confirm_timeout="500ms")
        wire, target = Wire(door.address), f"/v1/queues/{door.queue}"
        wait_until(lambda: wire.ask("POST", target, body=b"x").status == 204, what="an open session")
        proxy.stall("up")
        statuses = [wire.ask("POST", target, body=b"x").status for _ in range(5)]
        assert (statuses[0], statuses[-1]) == (504, 503)
        proxy.resume()
        wait_until(lambda: wire.ask("POST", target, body=b"x").status == 204, what="the broker's return")
        door.daemon.stop()


def test_a_blocked_publish_holds_up_no_receive(door, own_rabbit):
    """Only consumers can end a broker's memory alarm."""
    door = door(confirm_timeout="500ms")
    target = f"/v1/queues/{door.queue}"
    door.direct.publish("", door.queue, b"first")
    wait_until(lambda: count(door.direct, door.queue) == 1, what="the message")
    own_rabbit.block()
    try:
        wait_until(lambda: door.post(target, pattern(100 * KIB)).status == 504, what="a blocked publish")
        answer = door.post(f"{target}/receive?wait=20s")
        assert answer.body == b"first"
        assert door.post(f"/v1/leases/{answer.headers['bellhop-lease']}/ack").status == 204
    finally:
        own_rabbit.unblock()


def test_a_publisher_that_goes_while_the_store_stands_still_frees_its_connection(bellhop, gate):
    daemon = bellhop({"broker": {"username": "guest", "password": "guest"}, "http": {"enabled": True, "publish": [""], "confirm_timeout": "10m"}}, env=gate.env)
    gate.close()
    wire = Wire(daemon.socket)
    wire.send(request("POST", "/v1/queues/no-such", body=pattern(MIB)))

    def wait_connections(number):
        wait_until(lambda: Admin(daemon.admin_socket).metrics()["bellhop_http_connections", ""] == number, what=f"{number} connections")

    wait_connections(1)
    wire.close()
    wait_connections(0)


def open_files_in(folder, daemon):
    """A scratch file has no name, so only its descriptor shows it."""
    paths = []
    for each in pathlib.Path(f"/proc/{daemon.pid}/fd").iterdir():
        with contextlib.suppress(FileNotFoundError):
            paths.append(os.readlink(each))
    return [path for path in paths if path.startswith(f"{folder}/")]


def test_stopped_transfers_hold_up_nobody_and_are_cut_after_75_seconds(door, name, tmp_path):
    """But a client that waits for bellhop is not, and neither is a chunked publish on a Unix socket."""
    clock, scratch = MovedClock(tmp_path), tmp_path / "scratch"
    scratch.mkdir()
    door = door(SHORT_DRAIN | NO_HEARTBEATS, env={**clock.env, "TMPDIR": str(scratch)})
    target = f"/v1/queues/{door.queue}"
    door.direct.declare(name("quiet"))
    patient, reader, chunked, *writers = (Wire(door.address) for _ in range(5))
    patient.send(request("POST", f"/v1/queues/{name('quiet')}/receive?wait=10m"))
    assert door.post(target, pattern(20 * MIB)).status == 204
    reader.send(request("POST", f"{target}/receive?wait=20s&lease=1s"))
    reader.socket.recv(1)
    writers[0].send(request("POST", target, {"Content-Length": 100}, b"half"))
    writers[1].send(request("POST", target, {"Content-Length": 5 * MIB}, pattern(2 * MIB)))
    chunked.send(request("POST", target, {"Transfer-Encoding": "chunked"}, b"500000\r\n" + pattern(2 * MIB)))
    for body in (b"small", pattern(MIB)):
        assert door.post(target, body).status == 204
        assert door.post(f"{target}/receive?wait=20s&lease=10m").body == body
    clock.move(door, 30)
    assert not select.select([writer.socket for writer in writers], [], [], 0)[0]
    clock.move(door, 76)
    assert [writer.rest() for writer in writers] == [b""] * 2
    wait_until(lambda: count(door.direct, door.queue) == 1 and not door.daemon.debris(), what="the unread message in its queue")
    door.direct.publish("", name("quiet"), b"at last")
    assert patient.answer().body == b"at last"
    assert not select.select([chunked.socket], [], [], 0)[0] and open_files_in(scratch, door.daemon)
    chunked.close()
    wait_until(lambda: not open_files_in(scratch, door.daemon), what="the end of the chunked body's scratch file")
    assert (count(door.direct, door.queue), len(door.daemon.objects()), door.daemon.debris()) == (1, 2, [])
