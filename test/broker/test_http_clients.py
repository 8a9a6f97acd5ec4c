"""Habits of ordinary HTTP clients and proxies: resets, pauses, kept connections, chunks and slow downloads."""

import socket
import struct

from support.http import Wire
from support.publishing import count
from support.rabbitmq import free_port, wait_until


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
