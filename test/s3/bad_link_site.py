"""The site of test_bad_link.py: a sidecar with `spool.when: always` behind a thin link, its publishers, and a reader on
the far side who has no sidecar."""

import contextlib
import dataclasses
import itertools
import json
import logging
import math
import random
import subprocess
import sys
import threading
import time
import typing
from concurrent.futures import ThreadPoolExecutor

import pika

from support import amqp, http, packing
from support.admin import Admin
from support.always import files_with, local_payloads, route
from support.backlog import listed
from support.bellhop import ROOT
from support.claims import CLAIM
from support.disk_steps import DiskSteps
from support.rabbitmq import wait_until

sys.path.insert(0, str(ROOT / "deploy"))
import pika_unix  # noqa: E402

logging.getLogger("pika").setLevel(logging.CRITICAL)  # it logs a traceback for each kill

EVENTS, FILES, FULL = "events", "files", "full"
# The exchange, the routing key and `mandatory` of what a misbehaving service publishes, and the broker never takes.
MISTAKES = [("missing", "key", False), ("", FULL, False), ("amq.topic", "nobody", True)]
SECRET = b"the text of an attachment"


@dataclasses.dataclass
class Publish:
    route: str
    size: int
    began: float
    ended: float = math.inf
    outcome: typing.Optional[str] = None  # "confirmed", "refused" or "cut off"


def routes(attachments_name):
    """The last one takes all other publishes. Readiness would otherwise depend on the bucket."""
    return [route(attachments_name, FILES), {"name": EVENTS, "durability": "spool"}]


def body_of(message_id, size):
    """An attachment does not compress, and has SECRET in each 4 KiB."""
    chance = random.Random(message_id)
    if size < 4096:
        return chance.randbytes(size).hex().encode()[:size]
    return b"".join(SECRET + chance.randbytes(4096 - len(SECRET)) for _ in range(size // 4096 + 1))[:size]


class Pika:
    """With `declares`, it opens a channel and declares the queue for each publish."""

    def __init__(self, socket, declares=False):
        self.socket, self.declares, self.connection, self.channel = socket, declares, None, None
        self.connected_at = None

    def send(self, queue, message_id, body):
        return self.publish(queue, "", queue, body, message_id)

    def publish(self, queue, exchange, routing_key, body, message_id=None, mandatory=False):
        try:
            if self.connection is None:
                self.connected_at = time.monotonic()
                self.connection = pika_unix.connect(self.socket, credentials=pika.PlainCredentials("guest", "guest"))
            if self.channel is None:
                self.channel = self.connection.channel()
                self.channel.confirm_delivery()
                self.channel.queue_declare(queue, durable=True)
            properties = pika.BasicProperties(message_id=message_id, delivery_mode=2)
            self.channel.basic_publish(exchange, routing_key, body, properties, mandatory)
        except pika.exceptions.NackError:
            return "refused"
        except (pika.exceptions.AMQPError, OSError):
            self.close()
            return "cut off"
        return "confirmed"

    def rest(self):
        if self.declares and self.channel is not None:
            with contextlib.suppress(pika.exceptions.AMQPError):
                self.channel.close()
            self.channel = None

    def close(self):
        if self.connection is not None:
            with contextlib.suppress(pika.exceptions.AMQPError):
                self.connection.close()
        self.connection = self.channel = None


class Curl:
    def __init__(self, socket):
        self.door, self.connected_at = http.Door(socket), None

    def send(self, queue, message_id, body):
        self.connected_at = time.monotonic()
        command = self.door.command("POST", f"/v1/queues/{queue}", {"Amqp-Message-Id": message_id}, "--data-binary",
                                    "@-", "--output", "/dev/null", "--write-out", "%{http_code}")
        done = subprocess.run(command, input=body, capture_output=True)
        return "cut off" if done.returncode != 0 else "confirmed" if done.stdout == b"202" else "refused"

    def rest(self):
        pass

    close = rest


class Site:
    def __init__(self, bellhop, node, bucket, link, folder, max_bytes):
        self.node, self.bucket, self.link = node, bucket, link
        self.spool, self.scratch = folder / "spool", folder / "scratch"
        self.key, self.steps = packing.Key.make(folder), DiskSteps(folder)
        self.scratch.mkdir()
        self.reader = amqp.connect(node.address).channel()
        for queue in (EVENTS, FILES):
            self.reader.declare(queue, durable=True)
            self.reader.call("basic.consume", queue=queue, no_ack=True)
        self.reader.declare(FULL, durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        store = bucket.store(endpoint=f"http://{link.across(bucket.port)}", **packing.settings(self.key, reads=False))
        self.config = {"broker": {"url": f"amqp://{link.across(node.port)}", "username": "guest", "password": "guest"},
                       "stores": {"archive": store}, "http": {"enabled": True, "publish": [""]},
                       "spool": {"path": str(self.spool), "when": "always", "max_bytes": max_bytes},
                       "routes": routes(FILES)}
        with link.site():
            self.daemon = bellhop(self.config, env={**self.steps.env, "TMPDIR": str(self.scratch)})
        self.admin = Admin(self.daemon.admin_socket)
        self.publishes, self.arrivals, self.damaged = {}, [], []
        self.mistakes = []  # the outcome of each
        self.restarts = []  # [from, to]
        self.unready, self.errors = [], []  # (time, reason) of each probe that failed, and each error of `status`
        self.files_route, self.attaching = FILES, threading.Lock()
        self._numbers = itertools.count()

    # -- the publishers

    def publish(self, client, queue, size):
        message_id = f"{queue}-{next(self._numbers)}"
        body = body_of(message_id, size)
        route_name = self.files_route if queue == FILES else queue
        its = self.publishes[message_id] = Publish(route_name, size, time.monotonic())
        its.outcome = client.send(queue, message_id, body)
        its.ended = time.monotonic()
        if its.outcome == "cut off":  # a client learns of a kill only at its next publish
            its.began = min(its.began, client.connected_at)
        client.rest()
        return its.outcome

    def make_mistake(self, client):
        exchange, routing_key, mandatory = MISTAKES[len(self.mistakes) % len(MISTAKES)]
        self.mistakes.append(client.publish(EVENTS, exchange, routing_key, b"a mistake", mandatory=mandatory))

    def attach(self, size, kind=Pika):
        with self.attaching, contextlib.closing(kind(self.daemon.socket)) as client:
            return self.publish(client, FILES, size)

    @contextlib.contextmanager
    def publishing(self, attachment_bytes, attachment_s):
        """Ten events and three mistakes a second, and an attachment at the start of each period."""
        socket, kinds = self.daemon.socket, itertools.cycle([Pika, Curl])
        clients = {Pika(socket): 1 / 6, Pika(socket, declares=True): 1 / 2, Curl(socket): 1 / 2}
        events = [(period_s, lambda each=each: self.publish(each, EVENTS, 300)) for each, period_s in clients.items()]
        mistaken = Pika(socket)
        with repeating(*events, (1 / 3, lambda: self.make_mistake(mistaken)),
                       (attachment_s, lambda: self.attach(attachment_bytes, next(kinds)))):
            yield
        for each in *clients, mistaken:
            each.close()

    def wait_for_events(self, count):
        def confirmed():
            return sum(each.route == EVENTS and each.outcome == "confirmed" for each in list(self.publishes.values()))

        goal = confirmed() + count
        wait_until(lambda: confirmed() >= goal, 30 + count / 2, f"{count} more confirmed events", pause_s=0.2)

    # -- the far side, and the operator

    def watching(self):
        return repeating((0.05, self._read), (1, self._probe))

    def _read(self):
        """A claim's payload must be in the bucket at the moment at which the claim arrives."""
        with contextlib.suppress(amqp.Timeout):
            while True:
                message = self.reader.deliver(timeout=0.2)
                message_id, body = message.properties["message_id"], message.body
                if body.startswith(CLAIM):
                    key = body[len(CLAIM):].decode()
                    stored = self.bucket.get(packing.object_name(key))
                    assert SECRET not in stored
                    body = packing.unpack(stored, key[36:], self.key)
                if body != body_of(message_id, self.publishes[message_id].size):
                    self.damaged.append(message_id)
                self.arrivals.append(message_id)

    def _probe(self):
        began = time.monotonic()
        try:
            ready, problems = self.admin.get("/readyz"), self.admin.status()["problems"]
        except (OSError, ValueError) as error:
            return self.unready.append((began, repr(error)))
        if ready.status != 200:
            self.unready.append((began, ready.body))
        # Mistakes are set aside after five minutes. spooled() shows whether a good message is among them.
        self.errors += [(began, json.dumps(each)) for each in problems
                        if each["severity"] != "warning" and each["kind"] != "set aside"]

    def spooled(self):
        """The numbers of good messages and of mistakes that wait or are set aside."""
        addresses = {each[:2] for each in MISTAKES}
        are_mistakes = [(each["exchange"], each["routing_key"]) in addresses for each in listed(self.daemon)]
        return are_mistakes.count(False), are_mistakes.count(True)

    def local(self):
        return local_payloads(self.spool)

    def assert_no_plaintext(self):
        assert files_with(SECRET, self.daemon, self.spool, self.scratch) == []

    # -- incidents

    def kill(self):
        self.restarts.append([time.monotonic(), math.inf])
        self.daemon.kill()

    def start(self):
        with self.link.site():
            self.daemon.start()
        wait_until(lambda: self.admin.get("/readyz").status == 200, 60, "readiness after a restart")
        self.restarts[-1][1] = time.monotonic()
        self.wait_for_events(5)
        self.assert_no_plaintext()

    def is_in_restart(self, began, ended):
        return any(began <= to and ended >= since for since, to in self.restarts)

    # -- the result

    def counts(self):
        confirmed = {name: each for name, each in self.publishes.items() if each.outcome == "confirmed"}
        out_of_order, latest = 0, {}
        # A message is overtaken by one that was begun after its confirm.
        for each in map(self.publishes.get, dict.fromkeys(self.arrivals)):
            out_of_order += each.outcome == "confirmed" and each.ended < latest.get(each.route, 0)
            latest[each.route] = max(each.began, latest.get(each.route, 0))
        steady = [each for each in self.publishes.values() if not self.is_in_restart(each.began, each.ended)]
        events = [each for each in steady if each.route == EVENTS]
        return {"confirmed": len(confirmed), "attachments": sum(each.route != EVENTS for each in confirmed.values()),
                "lost": len(confirmed.keys() - set(self.arrivals)), "damaged": len(self.damaged),
                "repeated": len(self.arrivals) - len(set(self.arrivals)), "out of order": out_of_order,
                "refused events": sum(each.outcome != "confirmed" for each in events),
                "refused attachments": sum(each.outcome != "confirmed" for each in steady if each.route != EVENTS),
                "mistakes": self.mistakes.count("confirmed"),
                "slowest event, s": round(max(each.ended - each.began for each in events), 2)}


@contextlib.contextmanager
def repeating(*jobs):
    """Calls each (period in seconds, function) in a thread of its own. A call that is late does not catch up."""
    over = threading.Event()

    def repeat(period_s, function):
        due = time.monotonic()
        while not over.wait(due - time.monotonic()):
            due = max(due, time.monotonic() - period_s) + period_s
            function()

    with ThreadPoolExecutor(len(jobs)) as pool:
        running = [pool.submit(repeat, *job) for job in jobs]
        try:
            yield
        finally:
            over.set()
            for each in running:
                each.result()
