"""A byte relay between bellhop and a broker, which loses nothing that bellhop's kernel has taken.

A broker that writes to a closed socket gets a reset, which discards both kernels' buffers. This relay can keep the
broker's bytes back, so that each publish that bellhop has written whole arrives, even after bellhop's exit.
"""

import contextlib
import socket
import threading

from .amqp import open_socket


class Passage:
    """One connection. While `reads` is clear, bellhop's bytes stay in the kernel."""

    def __init__(self, sidecar, broker):
        self.sidecar, self.broker, self.is_muted, self.passed_bytes = sidecar, broker, False, 0
        self.reads, self.has_ended = threading.Event(), threading.Event()
        self.reads.set()
        for target in self._pass_up, self._pass_down:
            threading.Thread(target=target, daemon=True).start()

    def cut(self):
        """bellhop sees the broker's end."""
        self.is_muted = True
        self.sidecar.shutdown(socket.SHUT_WR)

    def close(self):
        self.reads.set()
        for end in self.sidecar, self.broker:
            with end, contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    # The broker's end stays open, because RabbitMQ discards what it has not handled when a socket closes.
    def _pass_up(self):
        with contextlib.suppress(OSError):
            while self.reads.wait() and (data := self.sidecar.recv(1 << 16)):
                self.passed_bytes += len(data)
                self.broker.sendall(data)
        self.has_ended.set()

    def _pass_down(self):
        with contextlib.suppress(OSError):
            while data := self.broker.recv(1 << 16):
                if not self.is_muted:
                    self.sidecar.sendall(data)
            if not self.is_muted:
                self.cut()


class HoldingRelay:
    def __init__(self, upstream):
        self.upstream, self.passages = upstream, []
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._accept, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()
        for passage in self.passages:
            passage.close()

    def _accept(self):
        with contextlib.suppress(OSError):
            while True:
                sidecar, _ = self.listener.accept()
                broker = open_socket(self.upstream)
                broker.settimeout(None)
                self.passages.append(Passage(sidecar, broker))
