"""Clients whose messages all differ, and travel one at a time.

Each write of a client is one whole publish or ack, and the next write awaits the broker's answer to it. So a proxy
wakes twice for each message, whatever the timing. A client that writes frame by frame would wake it up to four times.
"""

import os
import time
import uuid
from collections import deque

from .amqp10_client import amqp10, varied_message
from .bench import Bench
from .client import fresh_queue
from .runs import amqp, confirming
from .services import Proxy

EXCHANGE, TENANT = "amq.topic", "last"
RETRY = 'queues: [{ match: "jobs.#", retry: [1s], timeout: 20m }]\n'


def body_of(number: int) -> bytes:
    """1 KiB on average."""
    return str(number).encode().ljust(974 + number % 100)


def publish_varied(channel: amqp.Channel, number: int) -> None:
    trace = f"00-{os.urandom(16).hex()}-{os.urandom(8).hex()}-01"
    channel.publish(EXCHANGE, f"shop.{TENANT}.{number}", body_of(number), content_type="application/json",
                    delivery_mode=1, message_id=str(uuid.uuid4()), correlation_id=str(uuid.uuid4()),
                    timestamp=int(time.time()), headers={"traceparent": trace, "tenant": TENANT})


class Service:
    """A classic queue for all that `exchange` gets. Each subclass adds a connection through a proxy."""

    client: amqp.Client | amqp10.Connection

    def __init__(self, bench: Bench, exchange: str) -> None:
        self.direct = confirming(f"127.0.0.1:{bench.broker.port}")
        self.queues: list[str] = []
        self.queue = self.declare()
        self.direct.call("queue.bind", queue=self.queue, exchange=exchange, routing_key="#")
        self.moved_count = 0

    def open_channels(self, proxy: Proxy, count: int) -> None:
        """The last channel is the one that works."""
        self.client = amqp.connect(proxy.unix.removeprefix("unix:"), timeout=60)
        self.channels = [self.client.channel() for _ in range(count)]
        self.channel = self.channels[-1]

    def declare(self) -> str:
        self.queues.append(self.direct.declare(f"jobs.{fresh_queue()}", durable=True))
        return self.queues[-1]

    def expect_ready(self, count: int) -> None:
        if (ready := self.direct.count(self.queue)) != count:
            raise RuntimeError(f"{self.queue} has {ready} ready messages instead of {count}")

    def close(self) -> None:
        self.client.close()
        for queue in self.queues:
            self.direct.call("queue.delete", queue=queue)
        self.direct.client.close()


class Publisher(Service):
    """All channels have confirms on. `routed_to` is the exchange at which the messages must arrive."""

    def __init__(self, bench: Bench, proxy: Proxy, channel_count: int = 1, routed_to: str = EXCHANGE) -> None:
        super().__init__(bench, routed_to)
        self.open_channels(proxy, channel_count)
        for channel in self.channels:
            channel.call("confirm.select")

    def move(self, count: int) -> None:
        """Publishes so many messages, and awaits the confirm of each."""
        for _ in range(count):
            self.moved_count += 1
            publish_varied(self.channel, self.moved_count)
            self.channel.expect("basic.ack", delivery_tag=self.moved_count)
        self.expect_ready(self.moved_count)


class Amqp10Publisher(Service):
    """Each AMQP 1.0 session has a sender, and the last one works."""

    def __init__(self, bench: Bench, proxy: Proxy, session_count: int) -> None:
        super().__init__(bench, EXCHANGE)
        self.client = amqp10.connect(proxy.unix.removeprefix("unix:"))
        for _ in range(session_count):
            self.sender = self.client.session().sender(f"/queues/{self.queue}")

    def move(self, count: int) -> None:
        """Publishes so many messages, and awaits the outcome of each."""
        for _ in range(count):
            self.moved_count += 1
            self.sender.send(varied_message(body_of(self.moved_count), self.moved_count)).outcome()
        self.expect_ready(self.moved_count)


class Consumer(Service):
    """All channels also consume an empty queue. The prefetch is always used up, so each ack releases one delivery."""

    def __init__(self, bench: Bench, proxy: Proxy, channel_count: int = 1, prefetch: int = 1) -> None:
        super().__init__(bench, EXCHANGE)
        self.open_channels(proxy, channel_count)
        empty_queue = self.declare()
        for channel in self.channels:
            channel.call("basic.consume", queue=empty_queue)
        self._fill(prefetch)
        self.channel.call("basic.qos", prefetch_count=prefetch)
        self.channel.call("basic.consume", queue=self.queue)
        self.unacked_tags = deque(self._receive() for _ in range(prefetch))

    def move(self, count: int) -> None:
        """Acknowledges the oldest delivery and receives the next, so many times."""
        self._fill(count)
        for _ in range(count):
            self.channel.ack(self.unacked_tags.popleft())
            self.unacked_tags.append(self._receive())
        self.expect_ready(0)

    def _fill(self, count: int) -> None:
        for number in range(count):
            publish_varied(self.direct, self.moved_count + number + 1)
        self.direct.confirms(self.moved_count + count)
        self.expect_ready(count)  # none has been delivered ahead of its turn

    def _receive(self) -> int:
        self.moved_count += 1
        delivery = self.channel.expect("basic.deliver")
        if delivery.body != body_of(self.moved_count):
            raise RuntimeError(f"delivery {self.moved_count} from {self.queue} has another message's body")
        return delivery.delivery_tag
