"""A pipeline with `result: reply`, its workers and its callers.

    line = Service(site, bellhop, tmp_path, {}, {"advance": "ack"})     # steps a and b; `reply` unless they say
    caller = line.caller()
    caller.call(b"order")
    line.serve("a", "b")
    caller.answer().body                                                # b"order a"
"""

from . import slips
from .admin import Admin
from .fleet import directory
from .plain_steps import reply
from .rabbitmq import free_port, wait_until
from .retries import TIMEOUT_S, nack, publish
from .runs import Tracked

DIRECT = "amq.rabbitmq.reply-to"
END, FAILED_STEP = "bellhop-end", "bellhop-failed-step"
DROPPED = ("bellhop_replies_dropped_total", "")


class Caller:
    """`way` is "queue", for an exclusive reply queue, or "direct"."""

    def __init__(self, channel, way="queue"):
        self.channel = channel
        self.reply_to = DIRECT if way == "direct" else channel.declare(exclusive=True)
        channel.call("basic.consume", queue=self.reply_to, no_ack=True)

    def call(self, body=b"order", correlation_id="c1", **properties):
        assert publish(self.channel, "orders", "new", body, reply_to=self.reply_to, correlation_id=correlation_id,
                       **properties) == "ack"

    def answer(self, correlation_id="c1"):
        answer = self.channel.deliver()
        assert answer.properties.get("correlation_id") == correlation_id
        return answer


class Service(Tracked):
    """Its sidecars share a store, and listen on TCP too. Runs are tracked only with `track=True`."""

    def __init__(self, site, bellhop, folder, *steps, config=None, advance="reply", **keys):
        self.steps = {name: {"name": name, "advance": advance, **step} for name, step in zip("abcd", steps)}
        http = {"enabled": True, "publish": ["orders"], "consume": ["#"], "confirm_timeout": "28s"}
        super().__init__(site, bellhop, *self.steps.values(), **{"result": "reply", "track": False, **keys},
                         config={"stores": {"claims": directory(folder / "claims")}, "http": http, **(config or {})})
        self.worker = self.channel.client.channel()  # without confirms

    def sidecar(self, service="other", **sections):
        listen = [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}", "anonymous": True}]
        return super().sidecar(service, listen=listen, **sections)

    def url(self, daemon=None):
        return f"amqp://guest:guest@{(daemon or self.daemon).tcp}/{self.site.vhost}"

    def without_result(self):
        """The section `pipelines` of a sidecar that has not learned of `result`."""
        pipeline = self.config["pipelines"][self.name]
        return {self.name: {key: value for key, value in pipeline.items() if key != "result"}}

    def caller(self, way="queue", daemon=None):
        return Caller(self.site.channel((daemon or self.daemon).socket), way)

    def serve(self, *stops, channel=None, **properties):
        """A step that has a result appends its name to the body. Returns the last input."""
        channel = channel or self.worker
        for stop in stops:
            delivery = self.take(stop, channel)
            self.finish(stop, delivery, channel, **properties)
        return delivery

    def finish(self, stop, delivery, channel, **properties):
        step, _, undo = stop.partition(".")
        result = delivery.body if undo else delivery.body + b" " + step.encode()
        if self.steps[step]["advance"] == "publish":
            slips.hop(channel, delivery, result, **properties)
            return
        if self.steps[step]["advance"] == "reply" and not undo:
            reply(channel, delivery, result, **properties)
        channel.ack(delivery.delivery_tag)

    def reject(self, stop, channel=None):
        delivery = self.take(stop, channel or self.worker)
        nack(channel or self.worker, delivery, requeue=False)
        return delivery

    def wait_dropped(self, count):
        admin = Admin(self.daemon.admin_socket)
        wait_until(lambda: admin.metrics()[DROPPED] == count, TIMEOUT_S, f"{count} dropped answers")

    def assert_settled(self):
        """Closes the worker's channel, which gives back what is unacknowledged."""
        self.worker.close()
        assert not any(self.site.count(self.queue(step)) for step in self.steps)

    def assert_silent(self, caller):
        """The caller's next answer is that of a new call."""
        caller.call(correlation_id="later")
        self.serve(*self.steps)
        caller.answer("later")
