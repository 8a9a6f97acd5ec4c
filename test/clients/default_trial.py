"""Takes many services through one event at the same time, directly and each through a sidecar of its own."""

import contextlib
import json
import time
import uuid
from typing import NamedTuple

from default_services import Listener, Publisher, Worker

from support import amqp
from support.bellhop import Bellhop
from support.rabbitmq import TIME_FACTOR, free_port

SMALL, LARGE = 100, 200_000
MIXED = (SMALL, LARGE, SMALL, SMALL, LARGE, SMALL)
STARTING_MAX = 12  # With more at once, programs would miss their libraries' time limits for connecting.
# Each in a process of its own, because a client that does not read holds up its close.
# It waits up to 2 s for each close, so that what a test does next cannot cross it.
CLOSE_CONNECTIONS = """Closers = [spawn_monitor(fun() -> rabbit_reader:info(Each, [user]) == [{user, <<"USER">>}]
    andalso rabbit_networking:close_connection(Each, "maintenance") end) || Each <- rabbit_networking:connections()],
    [receive {'DOWN', Monitor, _, _, _} -> ok after 2000 -> ok end || {_, Monitor} <- Closers], ok."""


class Setting(NamedTuple):
    """What a service and its sidecar have beyond their defaults."""
    name: str = ""
    config: dict = {}
    env: dict = {}
    is_unix: bool = False
    libraries: tuple = ()  # If not empty, only these get the setting.


class Trial(contextlib.ExitStack):
    """`libraries` maps names to commands. The test itself sends jobs and reads results through one more sidecar.

    A brief trial has no direct connections, and shorter events.
    """

    def __init__(self, rabbit, s3, folder, libraries, is_brief=False):
        super().__init__()
        self.is_brief = is_brief
        self.ways = ["through"] if is_brief else ["direct", "through"]
        self.direct_user = f"direct{uuid.uuid4().hex}"
        rabbit.add_user(self.direct_user, "guest")
        self.callback(rabbit.delete_user, self.direct_user)
        self.rabbit, self.s3, self.folder, self.libraries = rabbit, s3, folder, libraries
        self.services, self.bodies, self.arrived = [], {}, set()
        self.excused = set()  # The ids whose loss README.md names as an exception.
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

    def _sidecar(self, endpoint, setting=Setting()):
        config = {"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                  "broker": {"url": self.rabbit.url}, "stores": {"claims": self.s3.store(endpoint=endpoint)},
                  **setting.config}
        if "spool" in config:
            config["spool"] = {"path": str(self.folder / f"spool-{len(self.services)}")}
            config["broker"].update(username="guest", password="guest")
            config["listen"][1]["anonymous"] = True
        sidecar = Bellhop(config, env=setting.env)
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
        self.channels["plain"] = self.channels["direct"].client.channel()

    def start(self, *roles, ways=None, endpoint=None, setting=Setting()):
        """Starts each library in these roles, and returns the services once they all work."""
        started = []
        for library in (each for each in self.libraries if each in (setting.libraries or self.libraries)):
            for way in ways or self.ways:
                sidecar, url = None, f"amqp://{self.direct_user}:guest@{self.rabbit.address}"
                if way != "direct":
                    sidecar = self._sidecar(endpoint or self.s3.endpoint, setting)
                    url = sidecar.socket if setting.is_unix else f"amqp://guest:guest@{sidecar.tcp}"
                for role in roles:
                    jobs = [] if role is Publisher else [self.channel.declare(f"jobs-{uuid.uuid4().hex}", durable=True)]
                    command = [*role.program(library, self.libraries), url, self.results, *jobs]
                    log_path = self.folder / f"{len(self.services)}-{library}-{way}.log"
                    started.append(role(library, setting.name, way, sidecar, command, log_path))
                    self.callback(started[-1].stop)
                    self.services.append(started[-1])
                    if len(started) % STARTING_MAX == 0:
                        self.catch_up(started[-STARTING_MAX:])
        self.catch_up(started)
        return started

    def send(self, service, size, is_plain=False, **task):
        """Gives a publisher a message, or a worker a job, and returns its id. `task` has Celery's headers.
        A plain job needs no store, and its confirm is not awaited."""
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
        channel = self.channels["plain" if is_plain else "through" if service.sidecar else "direct"]
        channel.publish("", service.queue, body, delivery_mode=2, **properties)
        if not is_plain:
            channel.wait_for("basic.ack")
        return key

    def _body(self, key):
        return key * (self.bodies[key] // len(key))

    def give(self, services, sizes=MIXED, is_plain=False):
        for service in services:
            service.owed.update(self.send(service, size, is_plain) for size in sizes)

    def _poll(self):
        for service in self.services:
            has_sidecar = not service.sidecar or service.sidecar.process.poll() is None
            service.poll(may_restart=self.has_broker and has_sidecar)
            if isinstance(service, Listener):
                self.arrived.update(service.starts)
        while self.has_broker and self.has_store and (result := self.channel.get(self.results)):
            body = json.loads(result.body)[0][0] if result.body.startswith(b"[") else result.body.decode()
            if result.properties.get("type") == "call":
                self.channels["plain"].publish("", result.properties["reply_to"], body)
            elif body == self._body(body[:8]):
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

    def close_direct_connections(self):
        if "direct" in self.ways:
            self.rabbit.eval(CLOSE_CONNECTIONS.replace("USER", self.direct_user))

    def lost(self, service):
        return service.owed - self.arrived

    def unexcused(self, service):
        return len(self.lost(service) - self.excused)

    def rows(self):
        """{row: {way: service}}"""
        rows = {}
        for service in self.services:
            rows.setdefault(service.row, {})[service.way] = service
        return rows

    @staticmethod
    def logs(services):
        return "\n".join(f"---- {each}\n{each.log_path.read_text(errors='replace')[-1500:]}\n"
                         f"{each.sidecar.log[-3000:] if each.sidecar else ''}" for each in services)
