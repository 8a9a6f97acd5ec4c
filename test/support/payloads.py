"""A pipeline whose steps have payload modes, with a worker on bellhop and a direct channel beside it.

    run = Run(bellhop, broker, name, "read", "none", "change")      # steps a, b, c
    run.start(b"payload")
    run.hop(run.take("a"))                                          # returns when it is confirmed
    run.raw("b").body                                               # as the broker has it
"""

import time

from . import amqp, slips
from .admin import Admin
from .claims import Side, claim

DAY_S = 86400


def claim_headers(key, size=None, age_s=None, store="claims"):
    headers = {"bellhop-claim-store": store, "bellhop-claim-key": key}
    if size is not None:
        headers["bellhop-claim-size"] = amqp.Typed("l", size)
    if age_s is not None:
        headers["bellhop-claim-time"] = amqp.Typed("l", int((time.time() - age_s) * 1000))
    return headers


class Run:
    def __init__(self, bellhop, broker, name, *modes, config=None, **options):
        self.above = broker.channel()
        self.line = slips.Line(self.above, name("line"), *"abcd"[:len(modes)])
        self.side = Side(broker, name("side"))
        self.daemon = bellhop({"pipelines": self.pipelines(*modes), **(config or {})}, **options)
        self.client = amqp.connect(self.daemon.socket, timeout=120)
        self.reopen()

    def pipelines(self, *modes):
        """A mode of None leaves the step a plain name."""
        steps = [{"name": step, "payload": mode} if mode else step for step, mode in zip(self.line.steps, modes)]
        return {self.line.name: {"advance": "publish", "steps": steps}}

    def reopen(self):
        self.channel = slips.confirming(self.client)

    def slip(self, step="a"):
        return slips.declared(self.line.steps, self.line.steps.index(step))

    def start(self, body, step="a", **properties):
        """Through bellhop, so a large body is stored."""
        self.channel.publish(self.line.name, step, body, headers=self.slip(step), **properties)
        self.channel.expect("basic.ack")

    def start_claim(self, key, headers=None):
        """Past bellhop."""
        self.side.send(claim(key), queue=self.line.queue("a"), headers={**self.slip(), **(headers or {})})

    def take(self, step):
        return self.channel.get_wait(self.line.queue(step), no_ack=False)

    def raw(self, step):
        return self.above.get_wait(self.line.queue(step))

    def hop(self, delivery, body=b"", answer="basic.ack", **options):
        slips.hop(self.channel, delivery, body, **options)
        self.channel.expect(answer)

    def assert_nothing_left(self):
        """No step has a message, once the worker has given back what it did not settle."""
        self.channel.close()
        assert [self.above.get(self.line.queue(step)) for step in self.line.steps] == [None] * len(self.line.steps)

    def counted(self, metric, label=""):
        """The sum over the series that have this label."""
        metrics = Admin(self.daemon.admin_socket).metrics()
        return sum(value for (name, labels), value in metrics.items()
                   if name == f"bellhop_{metric}" and label in labels)
