"""Takes many generated services through one event side by side, in one process, each with a sidecar of its own."""

import asyncio
import contextlib
import tempfile
import time
import uuid
from typing import NamedTuple

from default_trial import CLOSE_CONNECTIONS

from support import amqp
from support.bellhop import Bellhop, short_waits
from support.disks import Mount
from support.rabbitmq import TIME_FACTOR, free_port
from support.s3_proxy import S3Proxy

from .habits import NEIGHBOURS, OWN_SPOOL
from .link import Link
from .service import BACKLOG, RECONNECT_S, Service, tick

DIE_WITH_PARENT = ("setpriv", "--pdeathsig=KILL")  # also for one that a thread starts again


class Counts(NamedTuple):
    lost: int
    repeated: int
    disordered: int
    unanswered: int
    pause_s: float
    stop_s: float

    def __str__(self):
        return "{:4} {:8} {:10} {:10} {:7.1f} {:6.1f}".format(*self)


class Pod:
    """A service, its neighbour and their sidecar. `program` is None for a direct connection."""

    def __init__(self, habits, program):
        self.habits, self.program = habits, program
        self.services, self.sidecar, self.stop_s = [], None, 0
        self.delay_s = 0  # its traffic begins that much later

    def counts(self):
        return Counts(sum(each.missing("job", "event", "call") for each in self.services),
                      sum(each.done.total() - len(each.done) for each in self.services),
                      sum(each.disordered() for each in self.services),
                      sum(each.missing("reply") for each in self.services),
                      max(each.pause_s for each in self.services), self.stop_s)

    async def finish(self):
        """Ends the traffic a while after the services are back."""
        if self.services[0].has_traffic:
            await asyncio.sleep(1)
            await until(lambda: all(each.is_connected for each in self.services),
                        lambda: f"{self.habits} is not back: {[each.error for each in self.services]}")
            await asyncio.sleep(2)
        for each in self.services:
            each.has_traffic, each.active_at = False, time.monotonic()


async def until(condition, complaint):
    deadline = time.monotonic() + 120 * TIME_FACTOR
    while not condition():
        assert time.monotonic() < deadline, complaint()
        await asyncio.sleep(0.1)


class Trial:
    """It also plays the rest of the world, on a direct connection: it sends jobs, answers calls and takes results.
    A message counts as lost once its service has done nothing for `quiet_s`."""

    def __init__(self, rabbit, s3, pods, quiet_s=3):
        self.rabbit, self.s3, self.pods, self.quiet_s = rabbit, s3, pods, quiet_s
        self.network = rabbit  # its address and url are the broker's, for the services and sidecars
        self.name = f"generated{uuid.uuid4().hex}"
        self.direct_user, self.sidecar_user = self.name + "direct", self.name + "sidecar"
        self.services, self.store, self._link = {}, None, None
        self.stall_s = 0  # the longest time for which all services stood still

    def run(self, event):
        """Returns each pod's counts."""
        with contextlib.ExitStack() as stack:
            for user in self.direct_user, self.sidecar_user:
                self.rabbit.add_user(user, "guest")
                stack.callback(self.rabbit.delete_user, user)
            stack.callback(self._delete_queues)
            self.store = stack.enter_context(S3Proxy(self.s3.address))
            for pod in self.pods:
                self._set_up(pod, event, stack)
            asyncio.run(self._play(event))
        return [pod.counts() for pod in self.pods]

    async def close_connections(self, user):
        await asyncio.to_thread(self.rabbit.eval, CLOSE_CONNECTIONS.replace("USER", user))

    def _set_up(self, pod, event, stack):
        address, user = self.network.address, self.direct_user
        if pod.program:
            pod.delay_s = event.stagger_s * sum(each.sidecar is not None for each in self.pods)
            address, user = f"127.0.0.1:{free_port()}", self.sidecar_user
            config = {"listen": [{"unix": "{socket}"}, {"tcp": address}], "broker": {"url": self.network.url},
                      "stores": {"claims": self.s3.store(endpoint=self.store.endpoint, probe=False)},
                      "claim_check": {"threshold": "1KiB"}, "log": {"level": "error"}}
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="bellhop-"))
            env = short_waits(store_outage=event.store_wait_s * 1000, late_hold=event.late_hold_ms)
            if pod.habits.spool:
                config["broker"].update(username=user, password="guest")
                config["listen"][1]["anonymous"] = True
                key = "#" if pod.habits.spool == OWN_SPOOL else "another"
                config.update(spool={"path": f"{folder}/spool"},
                              routes=[{"name": "kept", "match": {"routing_key": key}, "durability": "spool"}])
            if event.scratch_size:
                env["TMPDIR"] = str(stack.enter_context(Mount.tmpfs(f"{folder}/scratch", event.scratch_size)).folder)
            pod.sidecar = Bellhop(config, folder=folder, program=pod.program, start=False, wrapper=DIE_WITH_PARENT,
                                  env=env).start(wait=False)
            stack.callback(pod.sidecar.stop)
            stack.callback(pod.sidecar.kill)
        for habits in filter(None, (pod.habits, NEIGHBOURS.get(pod.habits.beside))):
            name = f"{self.name}-{len(self.services)}"
            self.services[name] = self._make_service(habits, name, address, user, self.name, event.large_bytes)
            pod.services.append(self.services[name])

    def _make_service(self, *arguments):
        return Service(*arguments)

    def _delete_queues(self):
        with contextlib.closing(amqp.connect(self.rabbit.address, timeout=60)) as client:
            channel = client.channel()
            for queue in self.name, *self.services:
                channel.call("queue.delete", queue=queue)

    async def _play(self, event):
        services = self.services.values()
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(self._serve())]
            await until(lambda: self._link, lambda: "the broker does not answer")
            tasks += [group.create_task(each.run()) for each in services]
            await asyncio.gather(*map(self._greet, services))
            tasks += [group.create_task(self._feed(each, pod.delay_s)) for pod in self.pods for each in pod.services]
            tasks.append(group.create_task(self._watch_for_stalls()))
            await asyncio.sleep(1.5)
            await event.play(self)
            await asyncio.gather(*(pod.finish() for pod in self.pods))
            await until(lambda: all(map(self._has_settled, services)), lambda: "a service does not come to rest")
            for task in tasks:
                task.cancel()

    async def _watch_for_stalls(self):
        while True:
            due_at = time.monotonic() + 0.05
            await asyncio.sleep(0.05)
            self.stall_s = max(self.stall_s, time.monotonic() - due_at)

    def _has_settled(self, service):
        quiet_s = self.quiet_s if service.owed - service.done.keys() else 1
        return not service.is_working and time.monotonic() > service.active_at + quiet_s

    async def _send(self, routing_key, kind, number="0"):
        """False while the broker is away."""
        with contextlib.suppress(OSError):
            return self._link and await self._link.publish(routing_key, type=kind, message_id=number)

    async def _greet(self, service):
        """Even an idle consumer has had a delivery. A deaf one that publishes no events also has one unread."""
        await until(lambda: service.is_connected and (service.inlet or not service.habits.queue),
                    lambda: f"{service.habits} does not start: {service.error}")
        if service.inlet:
            for _ in range(2 if service.is_deaf and service.habits.publishes != "events" else 1):
                await self._send(service.inlet, "greeting")
            await until(lambda: service.is_greeted, lambda: f"{service.habits} gets nothing")

    async def _feed(self, service, delay_s):
        async def give_job():
            number = service.next_id("job")
            if await self._send(service.inlet, "job", number):
                service.owed.add(("job", number))

        await asyncio.sleep(delay_s)
        service.has_traffic = True
        for _ in range(BACKLOG.get(service.habits.load, 0)):
            await give_job()
        while service.has_traffic and service.habits.load == "busy":
            await give_job()
            await tick()

    async def _serve(self):
        while True:
            with contextlib.suppress(OSError):
                async with Link() as link:
                    await link.open(self.rabbit.address, "guest")
                    await self._subscribe(link)
                    self._link = link
                    while True:
                        delivery = await link.receive("basic.deliver")
                        await self._take(delivery)
                        if delivery.delivery_tag % 100 == 0:
                            await link.send("basic.ack", delivery_tag=delivery.delivery_tag, multiple=True)
            self._link = None
            await asyncio.sleep(RECONNECT_S)

    async def _subscribe(self, link):
        await link.call("queue.declare", queue=self.name, durable=True)
        await link.call("basic.consume", queue=self.name)

    async def _take(self, delivery):
        properties = delivery.properties
        service, kind, number = self.services[properties["app_id"]], properties["type"], properties.get("message_id")
        if kind == "address":
            service.inlet = properties["reply_to"]
        elif not (delivery.redelivered and (kind, number) in service.done):  # that repeat would be the trial's own
            service.note(kind, number)
            if kind == "call":
                service.owed.add(("reply", number))
                await self._send(properties["reply_to"], "reply", number)
