"""Where programs run, one after another: a sidecar, its relay, and queues of their own at the broker."""

import collections
import contextlib
import json
import signal
import uuid

from generator import CLIENT_QUEUES, JOB_QUEUES, THRESHOLD, WORKER_QUEUES
from pausing_relay import PausingRelay
from responder import Responder
from support import amqp
from support.admin import Admin
from support.bellhop import Bellhop, run_cli, short_waits
from support.gate import Gate

STEPS = {"ack": {"advance": "ack", "undo": True}, "reply": {"advance": "reply"},
         "publish": {"advance": "publish", "undo": True}, "timed": {"advance": "ack", "timeout": "300ms"},
         "blind": {"advance": "ack", "payload": "none"}, "done": {"advance": "ack"}}
WAITS_MS = {"late_hop": 300, "batch": 500}  # a channel's replies and jobs wait behind the retries of a batch
CLAIM, INLINE = b"\xac\x01\x01", b"\xac\x01\x00"


class Arena:
    def __init__(self, address, folder, quorum, spool):
        self.name, self.quorum, self.spool, self.folder = f"race{uuid.uuid4().hex[:8]}", quorum, spool, folder
        self.plays = self.reloads = 0
        self.has_unroutable = False  # the spool may still try an outage's unroutable messages
        self.known_faults = collections.Counter()  # by name; README.md lists them
        self.reached = collections.defaultdict(set)  # by the name of a rare event: the plays that have had it
        self.direct = amqp.connect(address, timeout=60).channel()
        self._declare()
        self.responder = Responder(address, self.queue("calls"))
        self.gate = Gate(folder)
        self._set_up(address)

    def _set_up(self, address):
        self.relay = PausingRelay(address)
        # An outage's unroutable messages hold their own address for as long as `stray`.
        self.daemon = Bellhop(self._config(), env={**self.gate.env, **short_waits(**WAITS_MS, stray=1000)})

    def close(self):
        self.direct.client.abort()
        self.responder.close()
        self._drop_unroutable()
        self.daemon.stop()
        self.relay.close()

    def queue(self, word):
        return f"{self.name}.{word}"

    def _declare(self):
        self.direct.call("exchange.declare", exchange=self.name, type="direct", durable=True)
        read = CLIENT_QUEUES + WORKER_QUEUES
        ends = ["done", "failed", *(f"{word}.{end}" for word in read for end in ("dlq", "parked"))]
        for word in (*read, *ends, *JOB_QUEUES, "calls"):
            arguments = {"x-expires": 3_600_000}
            if word in read:
                arguments |= {"x-queue-type": "quorum" if self.quorum else "classic", "x-dead-letter-exchange": "",
                              "x-dead-letter-routing-key": self.queue(f"{word}.dlq")}
            self.direct.declare(self.queue(word), durable=True, arguments=arguments)
            self.direct.call("queue.bind", queue=self.queue(word), exchange=self.name, routing_key=word)
        self._consume(ends)

    def _config(self):
        """A reload changes the number of attempts, and which bodies are claims."""
        retry = ["100ms"] * (1 + self.reloads % 2)
        routes = [{"name": step, "match": {"exchange": "start", "routing_key": step},
                   "slip": {"pipeline": self.name, "skip": list(STEPS)[:position]}}
                  for position, step in enumerate(STEPS)]
        config = {"broker": {"url": f"amqp://guest:guest@{self.relay.address}"},
                  "claim_check": {"threshold": THRESHOLD >> self.reloads % 2},
                  "queues": [{"match": self.queue("plain"), "retry": retry}], "routes": routes,
                  "pipelines": {self.name: {"advance": "publish",
                                            "retry": retry, "steps": [{"name": key, **STEPS[key]} for key in STEPS]}}}
        if self.spool:
            config["spool"] = {"path": str(self.folder / "spool")}
            routes.append({"name": "rest", "match": {"routing_key": "#"}})
            config["routes"] = [{**route, "durability": "spool"} for route in routes]
        return config

    def reload(self):
        self.reloads += 1
        self._replace_config(json.loads(self.daemon.config_path.read_text()) | self._config())
        self.daemon.process.send_signal(signal.SIGHUP)

    def _replace_config(self, config):
        path = self.daemon.config_path
        path.with_suffix(".new").write_text(json.dumps(config))
        path.with_suffix(".new").replace(path)

    def begin(self, program):
        """Returns the prefix of this play's message ids, since an earlier play's duplicates may still come."""
        self.plays += 1
        self._drop_unroutable()
        self.relay.dice.seed(program["seed"])
        self.gate.open()
        self.daemon.check_log()
        self.daemon.log = ""
        if self.reloads % 2:
            self.reload()
        return f"{self.plays}-"

    def _drop_unroutable(self):
        if self.has_unroutable:
            done = run_cli("spool", "drop", "--waiting", "--socket", self.daemon.admin_socket)
            assert done.returncode == 0, done
            self.has_unroutable = False

    def reach(self, event):
        self.reached[event].add(self.plays)

    def history(self):
        return self.daemon.log

    def reset(self):
        """After a failure, so that the next program does not inherit the sidecar's state."""
        self.daemon.kill()
        self.daemon.start()

    def has_sessions(self):
        return bool(Admin(self.daemon.admin_socket).status()["sessions"])

    def _consume(self, words):
        for word in words:
            self.direct.call("basic.consume", queue=self.queue(word), consumer_tag=word, no_ack=True)

    @contextlib.contextmanager
    def emptying(self, words):
        self._consume(words)
        try:
            yield
        finally:
            for word in words:
                self.direct.call("basic.cancel", consumer_tag=word)

    def take_left(self):
        """Yields queue, message and payload of what has reached an end or a queue that is being emptied."""
        with contextlib.suppress(amqp.Timeout):
            while message := self.direct.deliver(timeout=0.02):
                is_claim = "bellhop-claim-key" in (message.headers or {})
                payload = self._payload(message.body[3:].decode()) if is_claim else message.body
                yield message.consumer_tag, message, payload if is_claim else payload.removeprefix(INLINE)

    def _payload(self, key):
        return self.daemon.object(key)
