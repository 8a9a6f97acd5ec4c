"""Takes the generated services through an outage of the broker, behind sidecars with a spool and without one."""

import asyncio
import contextlib
import time
from typing import NamedTuple

from support.cable import Cable
from support.proxy import Proxy

from .celery_publisher import CeleryPublisher
from .events import Event
from .habits import OTHER_SPOOL, OWN_SPOOL, Habits, services
from .trial import Pod, Trial, until

NO_SPOOL, OWN_ROUTE, OTHER_ROUTE = "no spool", "its route spools", "another route spools"
COLUMNS = {NO_SPOOL: "", OWN_ROUTE: OWN_SPOOL, OTHER_ROUTE: OTHER_SPOOL}
CELERY = Habits(publishes="events", library="Celery")
PUBLISHERS = [Habits(publishes="events", over="same channel", confirms=each) for each in ("confirms", "no confirms")]
RECOVERY_S = 8  # for the services to reconnect, before they get new jobs


def outage_services():
    return list(dict.fromkeys([CELERY, *PUBLISHERS, *(each._replace(spool="") for each in services())]))


class Outage(NamedTuple):
    drops_packets: bool = False
    queues_late_s: float = 0  # if not 0, the broker returns without queues, and the outlet is declared that much later
    seconds: float = 25
    quiet_s: float = 30  # TCP's retransmissions, and the spool's attempts at an unroutable message, lie that far apart


OUTAGES = {"reset": Outage(quiet_s=10), "dropped packets": Outage(drops_packets=True),
           "no queues": Outage(queues_late_s=15)}


class Losses(NamedTuple):
    published: int  # without an error
    lost: int  # as in Counts
    unarrived: int  # of the published messages
    in_gap: int  # of those: published when the broker was back, and their queue was not

    def __str__(self):
        return "{:9} {:4} {:9} {:6}".format(*self)


class OutageTrial(Trial):
    """The services and sidecars reach the broker through a network that fails. The rest of the world does not."""

    def __init__(self, rabbit, s3, pods, outage):
        super().__init__(rabbit, s3, pods, outage.quiet_s)
        self.outage, self.gap = outage, (0, 0)
        self._resting = set()  # the routing keys that get no jobs for now
        self._may_declare = asyncio.Event()
        self._may_declare.set()

    def losses(self):
        """Returns each pod's Losses."""
        with Proxy(self.rabbit.upstream) as self.network:
            self.run(Event(OutageTrial._fail))
        return [self._losses_of(pod) for pod in self.pods]

    def _losses_of(self, pod):
        times = [at for each in pod.services for message, at in each.published_at.items() if message not in each.done]
        return Losses(sum(len(each.published_at) for each in pod.services), pod.counts().lost, len(times),
                      sum(self.gap[0] < at < self.gap[1] for at in times))

    async def _fail(self):
        # A job for a queue that has ended is lost whatever the sidecar does, and such losses would hide the others.
        self._resting = {each.inlet for each in self.services.values()
                         if not self.outage.drops_packets or each.habits.queue == "auto-delete"}
        with self._dropping() if self.outage.drops_packets else self._refusing():
            await asyncio.gather(asyncio.sleep(self.outage.seconds), self._lose_queues())
        if self.outage.queues_late_s:
            back_at = time.monotonic()
            await asyncio.sleep(self.outage.queues_late_s)
            self._may_declare.set()
            await until(lambda: self._link, lambda: "the broker does not answer")
            self.gap = back_at, time.monotonic()
        await asyncio.sleep(RECOVERY_S)
        await self._await_publishers()
        self._resting = set()

    async def _await_publishers(self):
        """Until a new message of each steady publisher has arrived."""
        def silent():
            return [str(each.habits) for each in self.services.values() if each.habits.publishes in ("calls", "events")
                    and not any(at > began and message in each.done for message, at in each.published_at.items())]

        began = time.monotonic()
        await until(lambda: not silent(), lambda: f"not back after the outage: {silent()}")

    @contextlib.contextmanager
    def _refusing(self):
        self.network.refuse()
        self.network.reset()
        yield
        self.network.accept()

    @contextlib.contextmanager
    def _dropping(self):
        cable = Cable(self.network)
        cable.pull()
        yield
        cable.plug()

    async def _lose_queues(self):
        """The rest of the world has taken what they held by then."""
        if self.outage.queues_late_s:
            await asyncio.sleep(self.outage.seconds / 2)
            self._may_declare.clear()
            await asyncio.to_thread(self._delete_queues)

    def _make_service(self, habits, *arguments):
        return CeleryPublisher(habits, *arguments) if habits.library else super()._make_service(habits, *arguments)

    async def _send(self, routing_key, kind, number="0"):
        return (kind != "job" or routing_key not in self._resting) and await super()._send(routing_key, kind, number)

    async def _subscribe(self, link):
        await self._may_declare.wait()
        for queue in [name for name, each in self.services.items() if each.habits.library]:
            await link.call("queue.declare", queue=queue, durable=True)
            await link.call("basic.consume", queue=queue)
        await super()._subscribe(link)

    async def _take(self, delivery):
        if delivery.routing_key == self.name:
            await super()._take(delivery)
        else:
            self.services[delivery.routing_key].take(delivery.body)


def measure_outage(rabbit, s3, outage, rows, program):
    """{habits: {column: Losses}}, from one run side by side."""
    pods = [Pod(habits._replace(spool=spool), program) for habits in rows for spool in COLUMNS.values()]
    losses = iter(OutageTrial(rabbit, s3, pods, outage).losses())
    return {habits: {column: next(losses) for column in COLUMNS} for habits in rows}
