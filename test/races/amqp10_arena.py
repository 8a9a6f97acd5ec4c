"""The arena of the AMQP 1.0 clients. Its queues serve the same programs with and without bellhop."""

import contextlib

from amqp10_generator import READ_QUEUES
from failing_stores import FailingBucket, FailingDirectory
from fault_arena import BROKER_TIMEOUT, HANDSHAKE_TIMEOUT, WAITS, FaultArena
from generator import THRESHOLD
from pausing_relay import PausingRelay
from support import amqp, packing
from support.bellhop import Bellhop

RETRY = ["20ms"] * 30  # no job uses them up


class Relay(PausingRelay):
    """Its only fault is a cut, which needs no mending."""
    history = ()

    def cut(self):
        with self.away():
            pass

    def mend(self):
        pass

    forget = mend


class ClientsArena(FaultArena):
    def _set_up(self, address):
        self.relay, self.key = Relay(address, pause_share=0.03), packing.Key.make(self.folder)
        self.store = FailingBucket(self.s3) if self.s3 else FailingDirectory(self.folder, self.gate)
        self.encrypts, self.processes = False, []
        self.daemon = Bellhop(self._config(), folder=self.folder / "sidecar", start=False,
                              env={**self.gate.env, **WAITS})

    def _declare(self):
        """Directly, a call goes to its server's queue. Through bellhop, a route makes a run of it."""
        ends = [f"{word}.{end}" for word in READ_QUEUES for end in ("dlq", "parked")]
        arguments = {word: {} for word in (*ends, "calls")} | {"full": {"x-max-length": 0,
                                                                        "x-overflow": "reject-publish"}}
        for word in READ_QUEUES:
            arguments[word] = {"x-queue-type": "quorum" if self.quorum and word != "results" else "classic",
                               "x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.queue(f"{word}.dlq")}
        for word, own in arguments.items():
            self.direct.declare(self.queue(word), durable=True, arguments={"x-expires": 3_600_000, **own})
        self.direct.call("exchange.declare", exchange=self.name, type="direct", durable=True)
        for exchange, key in (self.name, "serve"), ("amq.direct", self.name):
            self.direct.call("queue.bind", queue=self.queue("serve"), exchange=exchange, routing_key=key)
        self._consume(ends)

    def target(self, word):
        return {"serve": f"/exchanges/amq.direct/{self.name}", "nowhere": "/exchanges/amq.direct/nowhere",
                "missing": "/exchanges/missing/key"}.get(word) or self.source(word)

    def source(self, word):
        return f"/queues/{self.queue(word)}"

    def _config(self):
        """A drain never reaches its timeout, so one that hangs is found."""
        encrypt = {"identities": [self.key.identity], **({"recipients": [self.key.recipient]} if self.encrypts else {})}
        return {"broker": {"url": f"amqp://guest:guest@{self.relay.address}", "connect_timeout": BROKER_TIMEOUT},
                "stores": {"claims": {**self.store.settings(), "encrypt": encrypt}},
                "claim_check": {"threshold": THRESHOLD},
                "queues": [{"match": self.queue("retried"), "retry": RETRY}],
                "routes": [{"name": "calls", "match": {"exchange": "amq.direct", "routing_key": self.name},
                            "slip": {"pipeline": self.name}}],
                "pipelines": {self.name: {"result": "reply", "retry": RETRY,
                                          "steps": [{"name": "serve", "advance": "reply"}]}},
                "limits": {"drain_timeout": "20m", "handshake_timeout": HANDSHAKE_TIMEOUT}}

    def begin(self, program):
        """A direct run needs no sidecar, so the player starts it."""
        self.plays += 1
        self.relay.dice.seed(program["seed"])
        self.daemon.log = ""
        return f"{self.plays}-"

    def start_sidecar(self, program):
        self.plays -= 1  # FaultArena.begin() counts this play again
        super().begin(program)

    def purge(self):
        """After a failure, so that the next program does not fail at this one's messages."""
        for word in READ_QUEUES:
            self.direct.call("queue.purge", queue=self.queue(word))

    def consumers(self, word):
        return self.direct.call("queue.declare", queue=self.queue(word), passive=True).consumer_count

    def take_rest(self):
        """Yields queue and message of what is left in the queues that programs read."""
        for word in READ_QUEUES:
            while message := self.direct.get(self.queue(word), no_ack=True):
                yield word, message

    def take_left(self):
        """Yields queue and message of the dead letters and parked messages. Their payloads are not read."""
        with contextlib.suppress(amqp.Timeout):
            while message := self.direct.deliver(timeout=0.002):
                yield message.consumer_tag, message
