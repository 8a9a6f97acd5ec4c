"""A pipeline whose workers know nothing of bellhop: they acknowledge, or they reply.

    line = Steps(site, bellhop, {"advance": "reply"}, {})           # steps a and b
    line.put(b"order")
    worker = line.worker()
    reply(worker, worker.deliver(), b"result")
    line.arrived().body                                             # at b, as the broker has it
"""

from . import slips
from .retries import TIMEOUT_S, publish

RUN_ID = "run-1"
TICKET = "bellhop.reply."
FULL = {"x-max-length": 1, "x-overflow": "reject-publish"}


def reply(channel, delivery, body=b"result", **options):
    """What an RPC server does."""
    options.setdefault("correlation_id", delivery.properties["correlation_id"])
    channel.publish("", delivery.properties["reply_to"], body, **options)


def finish(channel, delivery):
    """Completes a step of either kind, so that the next step gets the same body."""
    if delivery.properties.get("reply_to", "").startswith(TICKET):
        reply(channel, delivery, delivery.body)
    channel.ack(delivery.delivery_tag)


def round_trip(channel):
    """Returns when bellhop has read all that the channel sent before."""
    channel.call("exchange.declare", exchange="amq.direct", passive=True)


class Steps:
    """Each of `steps` has the keys of one step, and `keys` are the pipeline's, whose `advance` is otherwise `publish`.
    The queues are classic."""

    def __init__(self, site, bellhop, *steps, config=None, **keys):
        self.site = site
        self.line = slips.Line(site.direct, site.name("line"), *"abcd"[:len(steps)])
        self.name, self.queue = self.line.name, self.line.queue
        named = [{"name": name, **step} for name, step in zip(self.line.steps, steps)]
        self.daemon = bellhop({"pipelines": {self.name: {"advance": "publish",
                                                         "steps": named, **keys}}, **(config or {})})

    def slip(self, step="a"):
        return slips.declared(self.line.steps, self.line.steps.index(step), RUN_ID)

    def put(self, *bodies, step="a", headers=None, **properties):
        """Through bellhop, so a large body is stored."""
        channel = self.site.channel(self.daemon.socket)
        for body in bodies:
            assert publish(channel, self.name, step, body, headers={**self.slip(step), **(headers or {})},
                           **properties) == "ack"
        channel.client.close()

    def channel(self):
        """On a new connection, without confirms."""
        return self.site.channel(self.daemon.socket).client.channel()

    def worker(self, step="a", prefetch=0, confirms=False):
        channel = self.channel()
        if confirms:
            channel.call("confirm.select")
        channel.call("basic.qos", prefetch_count=prefetch)
        channel.call("basic.consume", queue=self.queue(step), consumer_tag="worker")
        return channel

    def arrived(self, stop="b"):
        """The next message of a queue that need not exist yet, taken at the broker."""
        slips.wait_until(lambda: self.site.count(self.queue(stop)), TIMEOUT_S, f"a message in {self.queue(stop)}")
        return self.site.direct.get_wait(self.queue(stop))

    def bodies(self, count, stop="b"):
        return [self.site.direct.get_wait(self.queue(stop)).body for _ in range(count)]

    def delete(self, step):
        self.site.direct.call("queue.delete", queue=self.queue(step))

    def declare(self, step, **arguments):
        self.site.direct.declare(self.queue(step), durable=True, arguments=arguments)
        self.site.direct.call("queue.bind", queue=self.queue(step), exchange=self.name, routing_key=step)

    def obstruct(self, step, how):
        """Makes the step's queue "missing" or "full". Returns the function that mends it."""
        self.delete(step)
        if how == "missing":
            return lambda: self.declare(step)
        self.declare(step, **FULL)
        self.site.put(self.queue(step), b"fills it")
        return lambda: self.bodies(1, step)

    def assert_left(self, worker, **counts):
        """Closes the channel, which gives back what is unacknowledged. Steps that are not named must then be empty."""
        worker.close()
        for step, count in counts.items():
            self.site.wait_count(self.queue(step), count)
        found = {step: self.site.count(self.queue(step)) or 0 for step in self.line.steps}
        assert found == {step: counts.get(step, 0) for step in self.line.steps}
