"""What the tests of tracked runs share: a pipeline with `track` in a virtual host, its sidecars, and `bellhop runs`.

    line = Tracked(site, bellhop, "pick", "ship", retry=["50ms"])
    line.start()
    run = line.hop("pick")
    line.history(run, events=2)         # what `bellhop runs ID --json` prints, once it has so many events
"""

import contextlib
import json
import time
import uuid

from . import slips
from .admin import Admin
from .bellhop import run_cli
from .rabbitmq import wait_until
from .retries import TIMEOUT_S, Site, publish

STREAM = "bellhop.runs"


@contextlib.contextmanager
def fresh_site(rabbit, name):
    """A virtual host that has no stream yet."""
    vhost = f"runs-{uuid.uuid4().hex[:8]}"
    rabbit.add_vhost(vhost)
    rabbit.set_permissions("guest", vhost=vhost)
    site = Site(rabbit, vhost, name)
    try:
        yield site
    finally:
        site.close()
        rabbit.delete_vhost(vhost)


def run_of(delivery):
    return delivery.headers[slips.RUN]


def path_of(history):
    return [(event["outcome"], event["step"], event["attempt"]) for event in history["events"]]


def event_line(run, outcome, step, position, time_ms=None, **fields):
    """An event as another writer may put it, with blanks."""
    time_ms = time_ms or int(time.time() * 1000)
    return json.dumps({"outcome": outcome, "run": run, "v": 1, "time_ms": time_ms, "pipeline": "line", "step": step,
                       "position": position, "service": "elsewhere", **fields}).encode() + b"\n"


class Tracked:
    """The step queues are classic, because quorum queues take long to declare. `config` has further sections."""

    def __init__(self, site, bellhop, *steps, config=None, route=None, **keys):
        self.site, self.bellhop, self.name = site, bellhop, site.name("line")
        steps = [{"name": step} if isinstance(step, str) else step for step in steps]
        stops = [step["name"] for step in steps] + [step["name"] + ".undo" for step in steps if step.get("undo")]
        site.direct.call("exchange.declare", exchange=self.name, type="direct", durable=True)
        for stop in [] if keys.get("declare") else [*stops, "failed"]:
            site.direct.declare(self.queue(stop), durable=True)
            site.direct.call("queue.bind", queue=self.queue(stop), exchange=self.name, routing_key=stop)
        config = config or {}
        self.config = {**config, "pipelines": {self.name: {"advance": "publish",
                                                           "steps": steps, "track": True, **keys}},
                       "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": self.name},
                                   **(route or {})}],
                       "broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest",
                                  **config.get("broker", {})}}
        self.daemon = self.sidecar("shop")
        self.channel = site.channel(self.daemon.socket)

    def sidecar(self, service, **more):
        return self.bellhop({**self.config, "service": service, **more})

    def queue(self, step):
        return f"{self.name}.{step}"

    def start(self, body=b"order", **properties):
        assert publish(self.channel, "orders", "new", body, **properties) == "ack"

    def take(self, step, channel=None):
        return (channel or self.channel).get_wait(self.queue(step), no_ack=False)

    def send_on(self, delivery, body=b"result", channel=None, **options):
        """The confirm of the delivery's hop."""
        slips.hop(channel or self.channel, delivery, body, **options)
        return (channel or self.channel).wait_for(("basic.ack", "basic.nack")).name[len("basic."):]

    def hop(self, step, body=b"result", channel=None):
        """Does the step for its next message, and returns the run."""
        delivery = self.take(step, channel)
        assert self.send_on(delivery, body, channel) == "ack"
        return run_of(delivery)

    def counted(self, result, daemon=None):
        metrics = Admin((daemon or self.daemon).admin_socket).metrics()
        return metrics.get(("bellhop_run_events_total", f"result={result}"), 0)

    def wait_written(self, count, daemon=None):
        wait_until(lambda: self.counted("written", daemon) >= count, TIMEOUT_S, f"{count} events in the stream")

    def cli(self, *args):
        return run_cli(*args, "--config", self.daemon.config_path, timeout=TIMEOUT_S)

    def listing(self, *args):
        done = self.cli("runs", "--json", *args)
        assert done.returncode == 0, done
        return json.loads(done.stdout)

    def runs(self, *args):
        return {each["run"]: each for each in self.listing("--pipeline", self.name, *args)["runs"]}

    def history(self, run, events):
        def found():
            done = self.cli("runs", run, "--json")
            history = json.loads(done.stdout) if done.returncode == 0 else {"events": []}
            return len(history["events"]) >= events and history
        return wait_until(found, TIMEOUT_S, f"{events} events of run {run}")
