"""The scenario for releases since 82f575b: encrypted stores, retries, undo and tracked runs.

`record` has a release stop runs in each state, and test_rules.py has today's program continue them.
"""

import contextlib
import json

import scenario

from support import amqp, packing, slips
from support.bellhop import Bellhop
from support.retries import TIMEOUT_S
from support.runs import path_of

VHOST = "releases-rules"
PAYLOAD = packing.orders(70_000)  # more than one chunk of the cipher
STORES = {"age": "~age", "zst": "~zst", "both": "~zst~age"}
STEPS = ["validate", "reserve", "charge", "dispatch"]
DELAY = "1s"
KEY_FILE = "test-only.key"

# As scenario.COMMANDS. RUN is the run that was undone, and KEY the claim of its payload.
COMMANDS = [f"{command} --config CONFIG" for command in (
    "check --json", "check --broker --json", "doctor --json", "status --json", "pipelines --json", "pipelines nowhere",
    "runs --json", "runs --failed --json", "runs RUN --json", "runs nobody", "where KEY --json", "where RUN --json",
    "where --queue billing.failed --json", "peek billing.failed --json", "replay billing.failed",
    "replay billing.failed --step nowhere", "replay billing.failed --step charge --dry-run --json",
    f"publish CONFIG --queue plain --json --vhost {VHOST}", f"receive plain --json --vhost {VHOST}",
    f"receive plain --vhost {VHOST}", f"publish CONFIG --route billing --json --vhost {VHOST}",
    "keygen FOLDER --json", "version --json")]
COMMANDS.append(f"work billing.validate -n 1 --json --vhost {VHOST} --config CONFIG -- true")


class Site(scenario.Site):
    """An empty virtual host, and a bellhop in front of it. `folder` has the stores and their key."""

    def __init__(self, node, folder):
        self.folder, self.ends, self.url = folder, contextlib.ExitStack(), f"{node.url}/{VHOST}"
        self.words = {}
        node.add_vhost(VHOST)
        self.ends.callback(node.delete_vhost, VHOST)
        node.set_permissions("guest", vhost=VHOST)
        self.direct = slips.confirming(self.ends.enter_context(amqp.connect(node.address, TIMEOUT_S, vhost=VHOST)))

    def config(self):
        path = self.folder / KEY_FILE
        key = packing.Key(path, packing.tool("age-keygen", "-y", path).decode().strip(), "")
        steps = [{"name": "validate", "payload": "read"}, {"name": "reserve", "payload": "none", "undo": True},
                 {"name": "charge", "undo": True, "retry": [DELAY, DELAY]}, "dispatch"]
        return {"service": "shop", "broker": {"url": self.url, "username": "guest", "password": "guest"},
                "stores": {name: {"type": "filesystem", "path": str(self.folder / "stores" / name),
                                  **packing.settings(key, marks)} for name, marks in STORES.items()},
                "claim_check": {"threshold": "1KiB", "store": "both"},
                "pipelines": {"billing": {"declare": True, "track": True, "advance": "publish", "steps": steps}},
                "queues": [{"match": "mail", "retry": [DELAY, DELAY]}],
                "routes": [{"name": "billing", "match": {"exchange": "invoices"}, "slip": {"pipeline": "billing"}},
                           *({"name": name, "match": {"routing_key": name}, "to": {"routing_key": "plain"},
                              "claim_check": {"store": name}} for name in STORES)],
                "http": {"enabled": True, "publish": [""], "consume": ["#"]}}

    def start(self):
        self.daemon = self.ends.enter_context(Bellhop(self.config(), folder=self.folder))
        return self.daemon

    def channel(self):
        client = amqp.connect(self.daemon.socket, TIMEOUT_S, vhost=VHOST)
        self.ends.callback(client.abort)
        return slips.confirming(client)

    def put_back(self, message):
        self.direct.publish(message["exchange"], message["routing_key"], bytes.fromhex(message["body"]),
                            header=bytes.fromhex(message["header"]), mandatory=True)
        self.direct.expect("basic.ack")

    def run(self, command):
        return super().run(" ".join(self.words.get(word, word) for word in command.split()))

    def keys_in(self, value, path=""):
        """At every depth, but for the names of headers and what depends on the moment."""
        if isinstance(value, list):
            for item in value:
                yield from self.keys_in(item, path)
        for key, item in value.items() if isinstance(value, dict) else ():
            yield path + key
            if key not in ("headers", "sessions", "depths"):
                yield from self.keys_in(item, f"{path}{key}.")

    def history(self, run):
        """The run's state and events, as `runs ID --json` has them. None: the stream has no such run."""
        done = self.run(f"runs {run} --json --config CONFIG")
        if done.returncode != 0:
            return None
        history = json.loads(done.stdout)
        return {"run": run, "state": history["state"], "path": [list(event) for event in path_of(history)]}


def serve(channel, step):
    """Does a step without changing the payload, and returns its input."""
    delivery = channel.get_wait(f"billing.{step}", no_ack=False)
    slips.hop(channel, delivery, delivery.body, **scenario.PROPERTIES)
    channel.expect("basic.ack")
    return delivery
