"""bellhop delays TCP's first ACKs. A peer with Nagle's algorithm must not wait for them: that takes 40 ms."""

import socket
import time

from support import amqp
from support.scripted_broker import background


def seconds_to_open(here):
    connecting = background(amqp.connect, here.daemon.socket)
    leg = here.fake.accept(handshake=False)
    leg.sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 0)
    send = leg.send_raw
    leg.send_raw = lambda data, **_: (send(data[:7]), send(data[7:]))
    began = time.monotonic()
    leg.send_start()
    leg.send_raw = send
    leg.send_tune()
    leg.send_open_ok()
    connecting.result().abort()
    return time.monotonic() - began


def test_a_start_that_comes_in_two_writes_waits_for_no_delayed_ack(stage):
    here = stage()
    assert any(seconds_to_open(here) < 0.030 for _ in range(100))  # one is enough: the machine may be busy
