"""A service that acts out its habits, and the account of its messages."""

import asyncio
import collections
import itertools
import random
import time

from .link import Link

TICK_S, RECONNECT_S = 0.2, 0.2
WORK_S = {"idle": 0, "busy": 0.1, "behind": 0.05, "long job": 6}
BACKLOG = {"behind": 100, "long job": 1}
SMALL = 100
FIXED_TAG, RENEWS_EVERY = "worker", 12  # deliveries
POLL_S = 0.1  # without a delivery, before a service that polls cancels and consumes again
DIRECT_REPLIES = "amq.rabbitmq.reply-to"
DECLARATIONS = {"durable": {}, "exclusive": {"exclusive": True}, "auto-delete": {"auto_delete": True},
                "x-expires": {"arguments": {"x-expires": 600_000}},
                "delivery limit": {"arguments": {"x-queue-type": "quorum", "x-delivery-limit": 20}}}


async def tick():
    """Uneven, so that copies of a service do not meet an event in the same state."""
    await asyncio.sleep(TICK_S * random.uniform(0.8, 1.2))


class Service:
    """After any error it drops what it has read, connects again, and repeats the event or call that failed.
    A message's type says what it is, and its id is a number. All publishes go to the queue `outlet`."""

    def __init__(self, habits, name, address, user, outlet, large_bytes):
        self.habits, self.name, self.address, self.user, self.outlet = habits, name, address, user, outlet
        self.large_bytes = large_bytes
        self.inlet = None  # the routing key that reaches its consumer
        self.is_connected = self.has_traffic = self.is_working = self.is_greeted = False
        self.error = None  # the latest
        self.owed, self.done = set(), collections.Counter()  # of (type, id)
        self.published_at = {}  # by (type, id): when its latest publish ended without an error
        self.pause_s, self.active_at = 0, 0
        self._last_at, self._numbers = {}, collections.defaultdict(itertools.count)
        self._unsent, self._publishing, self._deliveries = None, asyncio.Lock(), itertools.count(1)

    @property
    def is_deaf(self):
        """It has no reason to read after its greeting."""
        return self.habits.reads == "does not read" and self.habits.load == "idle" and self.habits.publishes != "calls"

    def next_id(self, kind):
        return str(next(self._numbers[kind]))

    def note(self, kind, number):
        self.done[kind, number] += 1
        self.active_at = time.monotonic()
        self.pause_s = max(self.pause_s, self.active_at - self._last_at.get(kind, self.active_at))
        self._last_at[kind] = self.active_at

    def note_published(self, kind, number):
        self.published_at[kind, number] = time.monotonic()

    def missing(self, *kinds):
        return sum(kind in kinds for kind, _ in self.owed - self.done.keys())

    def disordered(self):
        """The calls and events that first arrived behind a later one."""
        numbers = [int(number) for kind, number in self.done if kind in ("call", "event")]
        return sum(each < highest for each, highest in zip(numbers, itertools.accumulate(numbers, max)))

    async def run(self):
        while True:
            try:
                await self._live()
            except* OSError as errors:
                self.is_connected = self.is_working = False
                self.error = errors.exceptions[0]
            await asyncio.sleep(RECONNECT_S)

    async def _live(self):
        reads_ahead = self.habits.reads == "reads ahead"
        async with Link(reads_ahead) as link, Link(reads_ahead) as other, asyncio.TaskGroup() as tasks:
            out = other if self.habits.over == "other connection" else link
            for each in {link, out}:
                await each.open(self.address, self.user)
            if self.habits.queue:
                await self._subscribe(link)
            if self.habits.confirms == "confirms":
                await out.call("confirm.select")
            self.is_connected = True
            if self.habits.publishes in ("calls", "events"):
                tasks.create_task(self._publish_steadily(out, self.habits.publishes.removesuffix("s")))
            while not (self.is_deaf and self.is_greeted):
                await self._handle(await self._next_delivery(link), link, out)
                if self.habits.renews and next(self._deliveries) % RENEWS_EVERY == 0:
                    await self._renew(link)
            await asyncio.Future()

    async def _next_delivery(self, link):
        while self.habits.renews == "polls" and not link.has("basic.deliver"):
            await asyncio.sleep(POLL_S)
            if not link.has("basic.deliver"):
                await self._renew(link)
        return await link.receive("basic.deliver")

    async def _renew(self, link):
        async with self._publishing:
            if self.habits.renews == "reopens its channel":
                await link.fail_and_reopen(keeps_deliveries=self.habits.acks == "no_ack")
            else:
                await link.call("basic.cancel", consumer_tag=FIXED_TAG)
            await self._subscribe(link, has_queue=self.habits.queue != "auto-delete")

    async def _subscribe(self, link, has_queue=False):
        queue = DIRECT_REPLIES
        if self.habits.queue in DECLARATIONS and has_queue:
            queue = self.inlet
        elif self.habits.queue in DECLARATIONS:
            name = "" if self.habits.queue == "exclusive" else self.name
            declared = await link.call("queue.declare", queue=name, durable=bool(name),
                                       **DECLARATIONS[self.habits.queue])
            queue = self.inlet = declared.queue
        await link.call("basic.qos", prefetch_count=10)
        await link.call("basic.consume", queue=queue, no_ack=self.habits.acks == "no_ack",
                        consumer_tag=FIXED_TAG if self.habits.renews else "")
        if queue == DIRECT_REPLIES:  # only the receiver of a call learns this address
            await link.publish(self.outlet, app_id=self.name, type="address", reply_to=queue)

    async def _handle(self, delivery, link, out):
        kind, number = delivery.properties["type"], delivery.properties["message_id"]
        self.is_greeted = self.is_working = True
        if self.habits.acks == "acks early":
            await link.send("basic.ack", delivery_tag=delivery.delivery_tag)
        if kind == "job":
            await asyncio.sleep(WORK_S[self.habits.load])
        if kind == "job" and self.habits.publishes == "results":
            await self._publish(out, kind, number)
        elif kind != "greeting":
            self.note(kind, number)
        if self.habits.acks == "acks late":
            await link.send("basic.ack", delivery_tag=delivery.delivery_tag)
        self.is_working, self.active_at = False, time.monotonic()

    async def _publish(self, out, kind, number):
        size = self.large_bytes if number.endswith("9") else SMALL
        while not await out.publish(self.outlet, size, app_id=self.name, type=kind, message_id=number,
                                    reply_to=self.inlet if kind == "call" else ""):
            await tick()
        self.note_published(kind, number)

    async def _publish_steadily(self, out, kind):
        while True:
            await tick()
            if self.has_traffic or self._unsent:
                self._unsent = self._unsent or self.next_id(kind)
                async with self._publishing:
                    await self._publish(out, kind, self._unsent)
                self.owed.add((kind, self._unsent))
                self._unsent = None
