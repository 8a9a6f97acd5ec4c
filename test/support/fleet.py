"""A pipeline whose sidecars differ, come and go.

    fleet = Fleet(site, bellhop, tmp_path, {"undo": True}, {}, retry=["50ms"])      # steps a and b, by `advance: ack`
    fleet.start(b"order")
    worker = fleet.worker(fleet.sidecar(pipelines={}), "a")
"""

from .admin import Admin
from .http import Door
from .rabbitmq import wait_until
from .retries import TIMEOUT_S, publish

PLAN = "x-bellhop-plan"


class Fleet:
    """`arguments` are those of the first step's queue, and `config` has further sections for all sidecars."""

    def __init__(self, site, bellhop, folder, *steps, arguments=None, config=None, word="line", **keys):
        self.site, self.bellhop, self.folder, self.name = site, bellhop, folder, site.name(word)
        self.steps = [{"name": name, **step} for name, step in zip("abcd", steps)]
        self.pipeline = {"steps": self.steps, "advance": "ack", **keys}
        site.direct.call("exchange.declare", exchange=self.name, type="direct", durable=True)
        undos = [step["name"] + ".undo" for step in self.steps if step.get("undo")]
        for stop in [*(step["name"] for step in self.steps), *undos, "failed"]:
            site.direct.declare(self.queue(stop), durable=True,
                                arguments=arguments if stop == "a" and arguments else {})
            site.direct.call("queue.bind", queue=self.queue(stop), exchange=self.name, routing_key=stop)
        self.config = {"pipelines": {self.name: self.pipeline}, "stores": {"claims": self.store()},
                       "broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                       "http": {"enabled": True, "consume": ["#"], "confirm_timeout": "28s"}, **(config or {})}
        self.daemon = self.sidecar(
            routes=[{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": self.name}}])
        self.channel = site.channel(self.daemon.socket)

    def store(self, name="claims", **keys):
        return directory(self.folder / name, **keys)

    def sidecar(self, **sections):
        return self.bellhop({**self.config, **sections})

    def teach(self, daemon):
        daemon.reconfigure(pipelines={self.name: self.pipeline})

    def queue(self, stop):
        step, dot, end = stop.partition(".")
        own = next((each.get("queue") for each in self.steps if each["name"] == step and end != "undo"), None)
        return own + dot + end if own else f"{self.name}.{stop}"

    def start(self, *bodies, **properties):
        for body in bodies:
            assert publish(self.channel, "orders", "new", body, **properties) == "ack"

    def worker(self, daemon=None, step="a", prefetch=0):
        return self.site.worker(daemon or self.daemon, self.queue(step), prefetch)

    def receive(self, daemon, step="a", query="wait=25s"):
        return Door(daemon.socket).post(f"/v1/queues/{self.queue(step)}/receive?{query}")

    def wait(self, stop, count=1):
        self.site.wait_count(self.queue(stop), count)

    def take(self, stop):
        """Through the first sidecar, and unsettled."""
        wait_until(lambda: self.site.count(self.queue(stop)), TIMEOUT_S, f"a message at {stop}")
        return self.channel.get_wait(self.queue(stop), no_ack=False)

    def finish(self, step):
        self.channel.ack(self.take(step).delivery_tag)

    def raw(self, stop):
        """Taken at the broker."""
        wait_until(lambda: self.site.count(self.queue(stop)), TIMEOUT_S, f"a message at {stop}")
        return self.site.direct.get_wait(self.queue(stop))

    def wear(self, times, count=1):
        """What sidecars that die with their workers do to the first messages of step a."""
        for _ in range(times):
            self.wait("a", count)
            channel = self.site.channel(self.site.node.address)
            channel.call("basic.consume", queue=self.queue("a"))
            for _ in range(count):
                channel.deliver()
            channel.client.abort()
        self.wait("a", count)


def directory(path, **keys):
    path.mkdir(exist_ok=True)
    return {"type": "filesystem", "path": str(path), **keys}


def status_of(daemon):
    return Admin(daemon.admin_socket).status()


def wait_held(daemon, count=1):
    wait_until(lambda: status_of(daemon)["held"] == count, TIMEOUT_S, f"{count} held deliveries")
