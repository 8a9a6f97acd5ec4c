"""Takes many services through one event at the same time, directly and each through a sidecar of its own."""

import contextlib
import json
import time
import uuid

from default_services import Publisher, Worker

from support import amqp
from support.bellhop import Bellhop
from support.rabbitmq import TIME_FACTOR, free_port

SMALL, LARGE = 100, 200_000
MIXED = (SMALL, LARGE, SMALL, SMALL, LARGE, SMALL)
STARTING_MAX = 12  # With more at once, programs would miss their libraries' time limits for connecting.


class Trial(contextlib.ExitStack):
    """`libraries` maps names to commands. The test itself sends jobs and reads results through one more sidecar."""

    def __init__(self, rabbit, s3, folder, libraries):
        super().__init__()
        self.rabbit, self.s3, self.folder, self.libraries = rabbit, s3, folder, libraries
        self.services, self.bodies, self.arrived = [], {}, set()
        self.excused = set()  # The jobs that a handler had acknowledged early when its sidecar stopped.
        self.results = f"results-{uuid.uuid4().hex}"
        self.has_broker = self.has_store = True
        self.callback(self._delete_queues)
        self.observer = self._sidecar(s3.endpoint)
        self._connect()
        self.channel.declare(self.results, durable=True)

    def _delete_queues(self):
        """They would slow down each later start of the broker."""
        with contextlib.closing(amqp.connect(self.rabbit.address, timeout=60)) as client:
            channel = client.channel()
            for queue in self.results, *(each.queue for each in self.services if isinstance(each, Worker)):
                channel.call("queue.delete", queue=queue)

    def _sidecar(self, endpoint):
        sidecar = Bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                           "broker": {"url": self.rabbit.url}, "stores": {"claims": self.s3.store(endpoint=endpoint)}})
        self.callback(sidecar.stop)
        self.callback(sidecar.kill)
        return sidecar

    def _connect(self):
        self.channels = {}
        for way, address in (("direct", self.rabbit.address), ("through", self.observer.socket)):
            client = amqp.connect(address, timeout=60)
            self.callback(client.abort)
            self.channels[way] = client.channel()
            self.channels[way].call("confirm.select")
        self.channel = self.channels["through"]

    def start(self, *roles, ways=("direct", "through"), endpoint=None):
        """Starts each library in these roles, and returns the services once they all work."""
        started = []
        for library, program in self.libraries.items():
            for way in ways:
                sidecar = self._sidecar(endpoint or self.s3.endpoint) if way == "through" else None
                url = f"amqp://guest:guest@{sidecar.tcp if sidecar else self.rabbit.address}"
                for role in roles:
                    jobs = [self.channel.declare(f"jobs-{uuid.uuid4().hex}", durable=True)] if role is Worker else []
                    log_path = self.folder / f"{library}-{way}-{role.__name__}.log"
                    started.append(role(library, sidecar, [*program, url, self.results, *jobs], log_path))
                    self.callback(started[-1].stop)
                    self.services.append(started[-1])
                    if len(started) % STARTING_MAX == 0:
                        self.catch_up(started[-STARTING_MAX:])
        self.catch_up(started)
        return started

    def send(self, service, size, **task):
        """Gives a publisher a message, or a worker a job, and returns its id. `task` has Celery's headers."""
        key = f"{len(self.bodies):08}"
        self.bodies[key] = size
        body, properties = self._body(key), {}
        if isinstance(service, Publisher):
            (self.folder / key).write_text(body)
            self.callback((self.folder / key).unlink)
            service.unsent.append(self.folder / key)
            return key
        if service.is_celery:
            body = json.dumps([[body], {}, {}])
            properties = {"content_type": "application/json", "content_encoding": "utf-8",
                          "headers": {"task": "job", "id": key, **task}}
        self.channels[service.way].publish("", service.queue, body, delivery_mode=2, **properties)
        self.channels[service.way].wait_for("basic.ack")
        return key

    def _body(self, key):
        return key * (self.bodies[key] // len(key))

    def give(self, services, sizes=MIXED):
        for service in services:
            service.owed.update(self.send(service, size) for size in sizes)

    def _poll(self):
        for service in self.services:
            has_sidecar = not service.sidecar or service.sidecar.process.poll() is None
            service.poll(may_restart=self.has_broker and has_sidecar)
        while self.has_broker and self.has_store and (result := self.channel.get(self.results)):
            body = json.loads(result.body)[0][0] if result.body.startswith(b"[") else result.body.decode()
            if body == self._body(body[:8]):
                self.arrived.add(body[:8])
            self.channel.ack(result.delivery_tag)
        time.sleep(0.03)

    def run(self, seconds, until=lambda: False):
        deadline = time.monotonic() + seconds
        while not until() and time.monotonic() < deadline:
            self._poll()

    def wait(self, services, condition, what):
        self.run(120 * TIME_FACTOR, until=lambda: all([condition(each) for each in services]))
        late = [each for each in services if not condition(each)]
        assert not late, f"{late} did not {what}\n{self.logs(late)}"

    def catch_up(self, services):
        """Sends markers until one of each service has arrived. A dead connection may swallow some, uncounted."""
        markers, due_at = {each: set() for each in services}, dict.fromkeys(services, 0)

        def has_answered(service):
            if markers[service] & self.arrived:
                return True
            if time.monotonic() > due_at[service] and not (isinstance(service, Publisher) and service.unsent):
                markers[service].add(self.send(service, SMALL))
                due_at[service] = time.monotonic() + 2
            return False
        self.wait(services, has_answered, "pass on a message")

    @contextlib.contextmanager
    def broker_down(self, stop):
        self.rabbit.flush_declarations()
        self.has_broker = False
        stop()
        try:
            yield
        finally:
            self.rabbit.launch()
        self._connect()
        self.has_broker = True

    def lost(self, service):
        return service.owed - self.arrived

    @staticmethod
    def logs(services):
        return "\n".join(f"---- {each}\n{each.log_path.read_text(errors='replace')[-1500:]}\n"
                         f"{each.sidecar.log[-3000:] if each.sidecar else ''}" for each in services)
