"""A relay in front of the broker that pauses between frames, of either protocol.

It also makes a rare order common. RabbitMQ may deliver behind its own channel.close, and such deliveries can come
behind the next channel's open-ok or consume-ok. The relay holds them until then. It invents and drops nothing.
"""

import collections
import contextlib
import random
import socket
import struct
import threading
import time

from support import amqp


class PausingRelay:
    """`pause_share` is the share of frames that wait. `late_behind` has the answers that old deliveries may follow."""

    def __init__(self, upstream, pause_share=0.06, late_behind=(None, "channel.open-ok", "basic.consume-ok")):
        self.upstream, self.pause_share, self.late_behind = upstream, pause_share, late_behind
        self.dice = random.Random(0)
        self.aims = False  # the next delivery gets a long pause inside
        self.is_inside_delivery = False  # that pause has begun
        self.stopped, self.is_waiting = threading.Lock(), False  # the broker's frames wait while a test holds this
        self.behind_close = collections.Counter()  # the methods between the broker's close and its next open-ok
        self._clients, self._is_away, self._clients_lock = set(), False, threading.Lock()
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    @contextlib.contextmanager
    def away(self):
        """Cuts every connection, and closes new ones at once."""
        with self._clients_lock:
            self._is_away = True
            for client in self._clients:
                with contextlib.suppress(OSError):
                    client.shutdown(socket.SHUT_RDWR)
        try:
            yield
        finally:
            self._is_away = False

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self._serve, args=self.listener.accept()[:1], daemon=True).start()

    def _serve(self, client):
        with client:
            with self._clients_lock:
                if self._is_away:
                    return
                self._clients.add(client)
            try:
                self._carry(client)
            finally:
                with self._clients_lock:
                    self._clients.remove(client)

    def _carry(self, client):
        with amqp.open_socket(self.upstream) as broker:
            broker.settimeout(None)
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            up = threading.Thread(target=self._up, args=(client, broker), daemon=True)
            up.start()
            with contextlib.suppress(OSError), broker.makefile("rb") as stream:
                for frame in self._frames_10(stream) if stream.peek(1)[:1] == b"A" else self._frames_091(stream):
                    self._pause()
                    self.is_waiting = self.stopped.locked()
                    with self.stopped:
                        pass
                    client.sendall(frame)
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)
            up.join()

    def _pause(self):
        if self.dice.random() < self.pause_share:
            time.sleep(self.dice.uniform(0, 0.008))

    def _up(self, client, broker):
        with contextlib.suppress(OSError):
            while data := client.recv(1 << 18):
                broker.sendall(data)
                self._pause()
        with contextlib.suppress(OSError):
            broker.shutdown(socket.SHUT_WR)

    @staticmethod
    def _frames_10(stream):
        while len(head := stream.read(8)) == 8:
            yield head if head.startswith(b"AMQP") else head + stream.read(int.from_bytes(head[:4], "big") - 8)

    def _frames_091(self, stream):
        closed, held, method = set(), {}, None
        while len(head := stream.read(7)) == 7:
            kind, channel, size = struct.unpack("!BHI", head)
            frame = head + stream.read(size + 1)
            if kind == amqp.FRAME_METHOD:
                method = amqp.METHOD_NAMES[struct.unpack_from("!HH", frame, 7)]
                if method == "channel.open-ok":
                    closed.discard(channel)
                if channel in closed:
                    self.behind_close[method] += 1
            elif method == "basic.deliver" and self.aims and self.dice.random() < 0.6:
                self.aims, self.is_inside_delivery = False, True
                time.sleep(0.03)
            answer, late = held.get(channel, (None, []))
            if answer and channel in closed and method == "basic.deliver":
                late.append(frame)
                continue
            yield frame
            if method in (answer, "channel.close"):
                held.pop(channel, None)
                yield from late
            if method == "channel.close" and channel:
                closed.add(channel)
                held[channel] = self.dice.choice(self.late_behind), []
