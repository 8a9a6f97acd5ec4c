"""Habits of ordinary HTTP clients and proxies: resets, pauses, kept connections, chunks and slow downloads."""

import socket
import struct
import subprocess

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import binary
from support.http import Wire, read_head, request
from support.moved_clock import NO_HEARTBEATS, MovedClock
from support.publishing import MIB, count, pattern
from support.rabbitmq import free_port, wait_until

CHUNKED = {"Transfer-Encoding": "chunked"}


def lease_of(answer):
    return "/v1/leases/" + answer.headers["bellhop-lease"]


def test_a_reset_after_the_whole_answer_leaves_the_lease(door):
    """HAProxy ends its connections in this way."""
    address = f"127.0.0.1:{free_port()}"
    door = door({"listen": [{"unix": "{socket}"}, {"tcp": address, "anonymous": True}]})
    door.direct.publish("", door.queue, b"x")
    wire = Wire(address)
    wire.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
    wire.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_QUICKACK, 0)  # the reset then comes before any ACK
    answer = wire.ask("POST", f"/v1/queues/{door.queue}/receive?wait=20s")
    wire.close()
    wait_until(door.daemon.rests, what="the sidecar's rest")
    assert door.post(f"{lease_of(answer)}/ack").status == 204
    assert count(door.direct, door.queue) == 0


def test_a_kept_connection_outlasts_a_pause_of_a_minute(door, tmp_path):
    clock = MovedClock(tmp_path)
    door = door(NO_HEARTBEATS, env=clock.env)
    wire = Wire(door.address)
    for ahead_s in (62, 124):
        assert wire.ask("POST", f"/v1/queues/{door.queue}", CHUNKED, b"1\r\nx\r\n0\r\n\r\n").status == 204
        clock.move(door, ahead_s)
    clock.move(door, 62 + 76)
    assert wire.rest() == b""


def test_only_a_publish_from_a_pipe_may_be_silent_for_any_time(door, tmp_path):
    clock, address = MovedClock(tmp_path), f"127.0.0.1:{free_port()}"
    door = door({"listen": [{"unix": "{socket}"}, {"tcp": address, "anonymous": True}], **NO_HEARTBEATS}, env=clock.env)
    door.direct.publish("", door.queue, b"x")
    lease = lease_of(door.post(f"/v1/queues/{door.queue}/receive?wait=20s&lease=10m"))
    result, remote = Wire(door.address), Wire(address)
    assert result.ask("POST", f"{lease}/next", {**CHUNKED, "Expect": "100-continue"}).status == 100
    remote.send(request("POST", f"/v1/queues/{door.queue}", CHUNKED, b"500000\r\n" + pattern(2 * MIB)))
    with subprocess.Popen([binary(), "publish", "--socket", door.address, "--queue", door.queue],
                          stdin=subprocess.PIPE) as report:
        report.stdin.write(pattern(MIB))  # more than a pipe holds, so the request has begun
        report.stdin.flush()
        wait_until(lambda: Admin(door.daemon.admin_socket).metrics()["bellhop_http_connections", ""] == 3,
                   what="all three requests")
        clock.move(door, 3600)
        assert (result.rest(), remote.rest()) == (b"", b"")
        report.stdin.write(b"end")
    assert report.returncode == 0
    assert door.post(f"{lease}/ack").status == 204
    assert count(door.direct, door.queue) == 1


def test_a_drain_leaves_kept_connections_open_for_a_lease(door):
    door = door({"limits": {"drain_timeout": "5m"}})
    door.direct.publish("", door.queue, b"x")
    wire, idle = Wire(door.address), Wire(door.address)
    assert idle.ask("GET", "/paths").status == 200
    lease = lease_of(wire.ask("POST", f"/v1/queues/{door.queue}/receive?wait=20s"))
    door.daemon.sigterm()
    wait_until(lambda: "bellhop-drain-ms" in door.post(f"{lease}/extend").headers, what="the drain")
    answer = wire.ask("POST", f"{lease}/ack")
    assert (answer.status, answer.headers["connection"]) == (204, "close")
    assert door.daemon.wait() == 0, "a kept connection does not hold up the end"
    assert count(door.direct, door.queue) == 0


def test_a_drain_without_a_lease_closes_kept_connections_at_once(door):
    door = door({"limits": {"drain_timeout": "5m"}})
    door.direct.publish("", door.queue, b"x")
    with amqp.connect(door.address) as client:  # its delivery keeps the drain going
        channel = client.channel()
        delivery = channel.get_wait(door.queue, no_ack=False)
        wire = Wire(door.address)
        assert wire.ask("POST", f"/v1/queues/{door.queue}", body=b"y").status == 204
        door.daemon.sigterm()
        with pytest.raises(EOFError):
            wire.answer()
        assert door.get("/paths").status == 200
        channel.ack(delivery.delivery_tag)
        client.abort()
    assert door.daemon.wait() == 0


def chunks(*pieces):
    return b"".join(b"%x\r\n%s\r\n" % (len(each), each) for each in (*pieces, b""))


def test_small_chunked_bodies_share_a_broker_connection(door):
    door = door()
    assert door.post(f"/v1/queues/{door.queue}", b"first").status == 204
    wires = [Wire(door.address) for _ in range(20)]
    with door.daemon.frozen():
        for number, wire in enumerate(wires):
            wire.send(request("POST", f"/v1/queues/{door.queue}", CHUNKED, chunks(b"number ", b"%02d" % number)))
    assert [wire.answer().status for wire in wires] == [204] * 20
    assert len(Admin(door.daemon.admin_socket).status()["sessions"]) == 1
    assert sorted(door.direct.get(door.queue).body for _ in range(21))[1:] == [b"number %02d" % n for n in range(20)]


@pytest.mark.parametrize("config, small_bytes", [
    ({}, 65_535), ({"claim_check": {"threshold": "1KiB"}}, 1023)], ids=["usual", "low threshold"])
def test_a_chunked_body_is_whole_on_either_side_of_small(door, config, small_bytes):
    door = door(config)
    wire = Wire(door.address)
    for size in (0, small_bytes, small_bytes + 1, small_bytes + 2, 2 * MIB):
        body = pattern(size)
        for cut in {min(1, size), min(small_bytes, size), size}:
            sent = chunks(*filter(None, (body[:cut], body[cut:])))
            assert wire.ask("POST", f"/v1/queues/{door.queue}", CHUNKED, sent).status == 204
            answer = wire.ask("POST", f"/v1/queues/{door.queue}/receive?wait=20s")
            assert answer.body == body
            assert wire.ask("POST", f"{lease_of(answer)}/ack").status == 204


def test_a_lease_can_be_extended_while_its_payload_is_read(door):
    door = door()
    body = pattern(5 * MIB)
    assert door.post(f"/v1/queues/{door.queue}", body).status == 204
    wire = Wire(door.address)
    wire.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=20s&lease=1ms"))
    head = b"".join(iter(wire.stream.readline, b"\r\n"))
    lease = "/v1/leases/" + read_head(head.decode())[1]["bellhop-lease"]
    assert door.post(f"{lease}/extend?lease=10m").headers["bellhop-lease-ms"] == "600000"
    assert door.post(f"{lease}/ack").status == 409, "the payload is not read yet"
    assert wire.stream.read(len(body)) == body
    assert wire.ask("POST", f"{lease}/ack").status == 204
    assert count(door.direct, door.queue) == 0


def test_a_broken_download_ends_its_extended_lease(door):
    door = door()
    assert door.post(f"/v1/queues/{door.queue}", pattern(5 * MIB)).status == 204
    wire = Wire(door.address)
    wire.send(request("POST", f"/v1/queues/{door.queue}/receive?wait=20s"))
    head = b"".join(iter(wire.stream.readline, b"\r\n"))
    lease = "/v1/leases/" + read_head(head.decode())[1]["bellhop-lease"]
    assert door.post(f"{lease}/extend?lease=10m").status == 204
    wire.close()
    wait_until(lambda: count(door.direct, door.queue) == 1, what="the message's return")
    assert door.post(f"{lease}/extend").status == 410
