"""Runs the programs in steady/ side by side, and counts what reaches their queues.

    PROGRAM QUEUE RATE URL...

Each input line lists sizes. The program publishes a persistent message of each, without confirms and at RATE a second,
and prints "sent". A body repeats its number in eight digits. After an error it reconnects and repeats that publish.
"""

import concurrent.futures
import contextlib
import itertools
import json
import socketserver
import threading
import time
import uuid
from typing import NamedTuple

from default_services import PYTHON, Service
from programs import HERE

from bench.driver.model_bucket import Behaviour, Connection
from support import amqp
from support.bellhop import Bellhop
from support.rabbitmq import TIME_FACTOR, free_port

LIBRARIES = {
    "pika": [*PYTHON, HERE / "steady/publisher.py", "pika"],
    "amqplib": ["node", HERE / "steady/publisher.js"],
    "Celery": [*PYTHON, HERE / "steady/publisher.py", "Celery"],
}
BATCH = (100_000, *[104] * 9)
UPLOAD_S = {200: 0.1, 20: 0.5, 5: 0.1}  # by messages a second


class Counts(NamedTuple):
    sent: int
    lost: int
    repeated: int
    disordered: int  # those that first arrived behind a later one


class Bucket(socketserver.ThreadingTCPServer):
    """The bench's model of S3, without TLS. s3rver cannot keep up with these publishers."""

    daemon_threads, request_queue_size = True, 256

    def __init__(self, objects, request_s):
        super().__init__(("127.0.0.1", 0), Connection)
        self.objects, self.bodies, self.behaviour = objects, {}, Behaviour(fixed_s=request_s)
        self.store = {"type": "s3", "endpoint": f"http://127.0.0.1:{self.server_address[1]}", "bucket": "claims",
                      "region": "us-east-1", "access_key": "test", "secret_key": "test"}
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def finish_request(self, *arguments):
        with contextlib.suppress(OSError):
            super().finish_request(*arguments)

    def __exit__(self, *_):
        self.shutdown()
        self.server_close()


class Publisher(Service):
    """`given` and `sent` count batches."""

    def __init__(self, library, rate, way, sidecar, urls, folder):
        self.rate, self.queue, self.given, self.sent, self.arrived = rate, f"steady-{uuid.uuid4().hex}", 0, 0, []
        super().__init__(library, f"at {rate}", way, sidecar, [*LIBRARIES[library], self.queue, str(rate), *urls],
                         folder / f"{library}-{rate}-{way}.log")

    def advance(self, lines):
        assert self.process.poll() is None, self.log_path.read_text()
        self.sent += len(lines)

    def feed(self):
        while self.given - self.sent < 2 + self.rate // 50:
            self.write(" ".join(map(str, BATCH)))
            self.given += 1

    def take(self, body):
        text = json.loads(body)[0][0] if self.library == "Celery" else body.decode()
        number = int(text[:8])
        assert text == text[:8] * (BATCH[number % len(BATCH)] // 8), f"{self}: {number} is damaged"
        self.arrived.append(number)

    def counts(self):
        sent, firsts = self.sent * len(BATCH), list(dict.fromkeys(self.arrived))
        return Counts(sent, sent - len(firsts), len(self.arrived) - len(firsts),
                      sum(each < highest for each, highest in zip(firsts, itertools.accumulate(firsts, max))))


class Trial(contextlib.ExitStack):
    """The queues are on the node `home`. `programs` maps each way to a bellhop, or to None for a direct connection."""

    def __init__(self, home, folder, programs):
        super().__init__()
        self.home, self.folder, self.programs = home, folder, programs
        self.publishers, self.objects = [], {}

    def _sidecar(self, program, nodes, bucket):
        """Linux shares the processors among sessions, so it gets one of its own, as each publisher does."""
        sidecar = Bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                           "broker": {"url": [node.url for node in nodes]},
                           "stores": {"claims": bucket.store}}, program=program, wrapper=["setsid"])
        self.callback(sidecar.stop)
        self.callback(sidecar.kill)
        return sidecar

    def start(self, rate, nodes):
        """Starts each library on each way, with these nodes as its broker. Returns their bucket."""
        bucket = self.enter_context(Bucket(self.objects, UPLOAD_S[rate]))
        with amqp.connect(self.home.address, timeout=60) as client:
            for library, (way, program) in itertools.product(LIBRARIES, self.programs.items()):
                sidecar = program and self._sidecar(program, nodes, bucket)
                addresses = [sidecar.tcp] if sidecar else [node.address for node in nodes]
                publisher = Publisher(library, rate, way, sidecar, [f"amqp://{at}" for at in addresses], self.folder)
                self.callback(publisher.stop)
                self.publishers.append(publisher)
                client.channel().declare(publisher.queue, durable=True)
        return bucket

    def _run(self, until, feeds):
        deadline = time.monotonic() + 300 * TIME_FACTOR
        while not until():
            assert time.monotonic() < deadline, {each: (each.given, each.sent) for each in self.publishers}
            for each in self.publishers:
                each.poll(may_restart=False)
                if feeds:
                    each.feed()
            time.sleep(0.05)

    def flow(self, seconds):
        ends_at = time.monotonic() + seconds
        self._run(lambda: time.monotonic() > ends_at, feeds=True)

    def interrupt(self, node, expression):
        """Evaluates an expression that closes the connections. Traffic flows until a second after the first error."""
        def logged_bytes():
            return sum(each.log_path.stat().st_size for each in self.publishers)

        before = logged_bytes()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            call = pool.submit(node.eval, expression, 300)
            self._run(lambda: logged_bytes() > before or call.done(), feeds=True)
            self.flow(1)
        call.result()
        assert logged_bytes() > before, f"no publisher has noticed {expression}"

    def rest(self):
        """Returns when each publisher has sent some more, and so is connected."""
        for each in self.publishers:
            each.feed()
        self._run(lambda: all(each.sent == each.given for each in self.publishers), feeds=False)

    def collect(self):
        """Reads the queues through one more sidecar, up to each publisher's last message and any behind it."""
        self.rest()
        queues = {each.queue: each for each in self.publishers}
        reader = self._sidecar(None, [self.home], self.enter_context(Bucket(self.objects, 0.001)))
        with amqp.connect(reader.socket, timeout=120) as client:
            channel = client.channel()
            channel.call("basic.qos", prefetch_count=200)
            for queue, publisher in queues.items():
                channel.call("basic.consume", queue=queue, consumer_tag=queue)
                while publisher.sent * len(BATCH) - 1 not in publisher.arrived[-1:]:
                    self._take(channel, queues)
            for queue in queues:
                channel.publish("", queue, b"")
                while self._take(channel, queues):
                    pass

    @staticmethod
    def _take(channel, queues):
        """False for the empty message that ends a queue."""
        delivery = channel.deliver()
        if delivery.delivery_tag % 50 == 0:
            channel.send("basic.ack", delivery_tag=delivery.delivery_tag, multiple=True)
        if delivery.body:
            queues[delivery.consumer_tag].take(delivery.body)
        return bool(delivery.body)
