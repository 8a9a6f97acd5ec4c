"""A pipeline in a virtual host of its own, which a test serves by hand and leaves in every kind of trouble."""

from . import slips
from .rabbitmq import wait_until
from .retries import LONG, TIMEOUT_S, nack, publish, verdict, wait_queue

STEPS = [{"name": "validate", "retry": [LONG]}, {"name": "reserve", "undo": True},
         {"name": "charge", "retry": ["50ms"]}, "dispatch"]
PAYLOAD, HEADER = b"the-payload-text", "the-header-text"
REASON = '<img src=x onerror="window.broken_into=true"> the-reason-text'


def eventually(condition, what):
    """For what changes with bellhop's next look at the broker, seconds from now."""
    return wait_until(condition, TIMEOUT_S, what, pause_s=0.25)


def broker_of(site, url=None):
    return {"url": f"{url or site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}


class StuckShop:
    def __init__(self, site, name, **options):
        self.site, self.name = site, name
        # Classic queues, because a busy quorum queue tells a depth of 0.
        site.direct.call("exchange.declare", exchange=name, type="direct", durable=True)
        for step in ("validate", "reserve", "charge", "dispatch", "reserve.undo", "failed"):
            site.direct.declare(self.queue(step), durable=True)
            site.direct.call("queue.bind", queue=self.queue(step), exchange=name, routing_key=step)
        self.config = {"broker": broker_of(site), "pipelines": {name: {"advance": "publish",
                                                                       "steps": STEPS, **options}},
                       "routes": [{"name": "orders", "match": {"routing_key": "order"}, "slip": {"pipeline": name}}]}

    def queue(self, step):
        return f"{self.name}.{step}"

    def connect(self, daemon):
        self.channel = self.site.channel(daemon.socket)

    def take(self, step):
        return self.channel.get_wait(self.queue(step), no_ack=False, timeout=TIMEOUT_S)

    def start(self):
        """The first step's delivery of a new run."""
        assert publish(self.channel, "", "order", PAYLOAD, headers={"note": HEADER}, message_id=HEADER) == "ack"
        return self.take("validate")

    def hop(self, delivery):
        slips.hop(self.channel, delivery, PAYLOAD)
        self.channel.wait_for("basic.ack")
        return delivery.headers[slips.RUN]

    def finished_run(self):
        self.hop(self.start())
        return [self.hop(self.take(step)) for step in ("reserve", "charge", "dispatch")][0]

    def undone_run(self):
        self.hop(self.start())
        self.hop(self.take("reserve"))
        nack(self.channel, self.take("charge"))
        assert verdict(self.channel, "bellhop.retry", self.take("charge"), "card declined") == "ack"
        return self.hop(self.take("reserve.undo"))

    def failed_run(self, exchange):
        delivery = self.start()
        assert verdict(self.channel, exchange, delivery, REASON) == "ack"
        return delivery.headers[slips.RUN]

    def get_stuck(self, daemon):
        self.connect(daemon)
        self.runs = {"finished": self.finished_run(), "undone": self.undone_run(),
                     "dead": self.failed_run("bellhop.fail"), "retrying": self.failed_run("bellhop.retry")}
        self.site.direct.declare(self.queue("charge.parked"), durable=True)
        self.site.put(self.queue("charge.parked"), b"1", b"2")
        self.site.put(self.queue("dispatch"), *[b"x"] * 229)
        self.site.worker(daemon, self.queue("reserve"))

    def at_broker(self):
        """{(step, figure): number}, by passive declarations of the test's own."""
        def ask(queue):
            return self.site.count(queue) or 0

        found = {}
        for step in ("validate", "reserve", "charge", "dispatch", "reserve.undo"):
            queue = self.queue(step)
            own = self.site.direct.call("queue.declare", queue=queue, passive=True)
            found |= {(step, "waiting"): own.message_count, (step, "consumers"): own.consumer_count,
                      (step, "retrying"): ask(wait_queue(queue, LONG)) + ask(wait_queue(queue, "50ms")),
                      (step, "dead"): ask(f"{queue}.dlq"), (step, "parked"): ask(f"{queue}.parked")}
        return {**found, ("failed", "waiting"): ask(self.queue("failed"))}


# What is not 0 after get_stuck().
STUCK = {("validate", "retrying"): 1, ("validate", "dead"): 1, ("reserve", "consumers"): 1, ("charge", "parked"): 2,
         ("dispatch", "waiting"): 229, ("failed", "waiting"): 1}
