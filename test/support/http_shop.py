"""A pipeline with retries, payload modes or undo, served over HTTP.

    shop = http_shop({"name": "reserve", "undo": True}, "dispatch", retry=["50ms"])      # the fixture
    shop.start(b"order")
    shop.settle(shop.receive("reserve"), "next", b"result")
"""

import contextlib

from .drains import SHORT_DRAIN
from .publishing import count
from .rabbitmq import wait_until

# The answer to a first nack waits for quorum queues to be declared. Door gives up after 30 s.
PATIENT = {"confirm_timeout": "28s"}


class HttpShop:
    """The step queues are classic, because quorum queues take long to declare."""

    def __init__(self, door, broker, name, steps, retry=None, **http):
        self.name, self.broker = name, broker
        steps = [{"name": step} if isinstance(step, str) else step for step in steps]
        self.steps = [step["name"] for step in steps] + [step["name"] + ".undo" for step in steps if step.get("undo")]
        self.direct = broker.channel()
        self.direct.call("exchange.declare", exchange=name, type="direct", durable=True)
        for step in [*self.steps, "failed"]:
            self.direct.call("queue.declare", queue=self.queue(step), durable=True)
            self.direct.call("queue.bind", queue=self.queue(step), exchange=name, routing_key=step)
        self.door = door({"pipelines": {name: {"advance": "publish",
                                               "steps": steps, **({"retry": retry} if retry else {})}},
                          "routes": [{"name": "orders", "slip": {"pipeline": name}}], **SHORT_DRAIN},
                         **{**PATIENT, **http})
        self.daemon = self.door.daemon

    def queue(self, step):
        return f"{self.name}.{step}"

    def start(self, body=b"order", headers=None):
        assert self.door.post("/v1/routes/orders", body, headers).status == 204

    def receive(self, step, lease="60s"):
        message = self.door.post(f"/v1/queues/{self.queue(step)}/receive?wait=25s&lease={lease}")
        assert message.status == 200, message
        return message

    def ask(self, message, action, *args):
        return self.door.post(f"/v1/leases/{message.headers['bellhop-lease']}/{action}", *args)

    def settle(self, message, action, *args):
        answer = self.ask(message, action, *args)
        assert answer.status == 204, answer
        return answer

    def take(self, step):
        """The next message of the queue, as the broker has it."""
        return self.direct.get_wait(self.queue(step))

    def wait_count(self, step, ready, timeout=30):
        wait_until(lambda: count(self.direct, self.queue(step)) == ready, timeout, f"{ready} messages at {step}")

    def assert_all_settled(self):
        self.daemon.stop()  # requeues what is not
        assert not any(count(self.direct, self.queue(step)) for step in self.steps)

    @contextlib.contextmanager
    def store_away(self):
        marker = self.daemon.store_path / ".bellhop-store"
        marker.rename(marker.with_name(".away"))
        yield
        marker.with_name(".away").rename(marker)

    def remove(self):
        """The wait queues stay. Deleting one just after its declaration can crash RabbitMQ 3.10's supervisor of
        dead-lettering, after which that node declares no wait queue any more."""
        channel = self.broker.channel()
        for step in [*self.steps, "failed"]:
            for end in ("", ".parked", ".dlq"):
                channel.call("queue.delete", queue=self.queue(step) + end)
        channel.call("exchange.delete", exchange=self.name)
