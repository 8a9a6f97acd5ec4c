"""A model of a cloud's bucket, over TLS: PUT, GET and DELETE of whole objects, in memory, without signatures.

    model_bucket.py PORT CERTIFICATE KEY

A POST with JSON replaces its Behaviour, and returns the number of requests since the last POST. The random delays then
start again, so both sides of a comparison meet the same ones.
"""

import base64
import collections
import contextlib
import dataclasses
import hashlib
import json
import random
import socketserver
import ssl
import sys
import threading
import time

MEDIAN_S = {"GET": 0.026, "PUT": 0.035, "DELETE": 0.026}
SIGMA = 0.5  # of a log-normal distribution, whose 99th percentile is then 3.2 times its median
HANDSHAKE_S, IDLE_S, STRAGGLER_S, FOR_EVER_S = 0.005, 5, 5, 3600
REQUESTS_PER_CONNECTION, BYTES_PER_S, TRICKLE_BYTES_PER_S = 100, 85e6, 2000
PIECE_BYTES = 16384


@dataclasses.dataclass
class Behaviour:
    fixed_s: float = 0  # instead of the random delay
    straggle_every: int = 0  # of each method
    fail_every: int = 0  # with 500 and 503 in turn
    refused_share: float = 0  # of writes, at random
    writes_per_s: int = 0  # enforced for each tenth of a second
    link_bytes_per_s: int = 0  # for all connections together
    hangs: str = ""  # the next request of this method
    trickles: bool = False  # the next GET
    silences_connections: bool = False  # those that are open

    def __post_init__(self):
        self.lock, self.counts = threading.Lock(), collections.Counter()
        self.random = {method: random.Random(method) for method in MEDIAN_S}
        self.began_at = self.link_free_at = time.monotonic()
        self.written_at = collections.deque(maxlen=self.writes_per_s // 10)

    def plan(self, method, connected_at):
        """A request's delay, and its error status or None."""
        with self.lock:
            self.counts[method] += 1
            number = self.counts[method]
            if (self.hangs, number) == (method, 1) or self.silences_connections and connected_at < self.began_at:
                return FOR_EVER_S, None
            if self.straggle_every and number % self.straggle_every == self.straggle_every // (2 + (method == "PUT")):
                return STRAGGLER_S, None
            delay_s = self.fixed_s or MEDIAN_S[method] * self.random[method].lognormvariate(0, SIGMA)
            if self.fail_every and number % self.fail_every == 0:
                return delay_s, (500, 503)[number // self.fail_every % 2]
            if method == "PUT" and self.refused_share and self.random[method].random() < self.refused_share:
                return delay_s, 503
            if method == "PUT" and self.writes_per_s:
                if len(self.written_at) == self.written_at.maxlen and self.written_at[0] > time.monotonic() - 0.1:
                    return delay_s, 503
                self.written_at.append(time.monotonic())
            return delay_s, None

    def cross_link(self, size):
        for at in range(0, size if self.link_bytes_per_s else 0, PIECE_BYTES):
            with self.lock:
                now = time.monotonic()
                wait_s = max(self.link_free_at - now, 0) + min(PIECE_BYTES, size - at) / self.link_bytes_per_s
                self.link_free_at = now + wait_s
            time.sleep(wait_s)


class Connection(socketserver.StreamRequestHandler):
    disable_nagle_algorithm, timeout = True, IDLE_S

    def handle(self):
        self.connected_at = time.monotonic()
        for left in reversed(range(REQUESTS_PER_CONNECTION)):
            if not (line := self.rfile.readline()):
                return
            self.is_last = left == 0
            self.serve(*line.decode().split()[:2])

    def serve(self, method, path):
        fields = {}
        while field := self.rfile.readline().decode().strip():
            name, _, value = field.partition(": ")
            fields[name.lower()] = value
        if "expect" in fields:
            self.wfile.write(b"HTTP/1.1 100 Continue\r\n\r\n")
        body = self.rfile.read(int(fields.get("content-length", 0)))
        behaviour, objects = self.server.behaviour, self.server.objects
        if method == "POST":
            self.server.behaviour = Behaviour(**json.loads(body))
            return self.answer(200, b"%d" % behaviour.counts.total())
        delay_s, error = behaviour.plan(method, self.connected_at)
        if method == "GET":
            body, etag = objects.get(path, (b"", None))
        time.sleep(delay_s + len(body) / BYTES_PER_S)
        behaviour.cross_link(len(body))
        if error:
            self.answer(error, b"<Error><Code>%s</Code></Error>" % (b"SlowDown" if error == 503 else b"InternalError"))
        elif method == "PUT":
            etag = (base64.b64decode(fields.get("content-md5", "")) or hashlib.md5(body).digest()).hex()
            objects[path] = self.server.bodies.setdefault(etag, body), etag
            self.answer(200, etag=etag)
        elif method == "DELETE":
            objects.pop(path, None)
            self.answer(204)
        elif etag:
            trickles, behaviour.trickles = behaviour.trickles, False
            self.answer(200, body, etag, trickles)
        else:
            self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>")

    def answer(self, status, body=b"", etag="", trickles=False):
        left = (f'HTTP/1.1 {status} Model\r\nContent-Length: {len(body)}\r\nETag: "{etag}"\r\n'
                f'Connection: {"close" if self.is_last else "keep-alive"}\r\n\r\n').encode() + body
        while trickles and left:
            left = left[self.wfile.write(left[:TRICKLE_BYTES_PER_S // 10]):]
            time.sleep(0.1)
        self.wfile.write(left)


class Bucket(socketserver.ThreadingTCPServer):
    daemon_threads, request_queue_size = True, 256

    def __init__(self, port, certificate, key):
        super().__init__(("127.0.0.1", int(port)), Connection)
        self.behaviour, self.objects, self.bodies = Behaviour(), {}, {}
        self.tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        self.tls.load_cert_chain(certificate, key)

    def finish_request(self, request, address):
        time.sleep(HANDSHAKE_S)
        with contextlib.suppress(OSError), self.tls.wrap_socket(request, server_side=True) as secured:
            super().finish_request(secured, address)


if __name__ == "__main__":
    Bucket(*sys.argv[1:]).serve_forever()
