"""What `record` has a release do, and test_releases.py asks of today's program: configuration, messages, commands."""

import contextlib
import json
import re
import shutil

from support import amqp, slips
from support.admin import Admin
from support.bellhop import Bellhop, run_cli
from support.claims import CLAIM, body_of
from support.proxy import Proxy
from support.stalls import health_answer

VHOST = "releases"
SMALL, LARGE = b"a small order", body_of(3000)
LIKE_A_CLAIM = CLAIM + b"not one"
PROPERTIES = {"content_type": "image/tiff", "correlation_id": "order-1"}
HEADERS = {"tenant": "Zoë", "attempt": 3}
STEPS = ["validate", "reserve", "dispatch"]

# Each runs beside a daemon. CONFIG is its configuration file, and FOLDER a path that does not exist.
COMMANDS = [
    "--version", "--help", "nonsense", "check CONFIG", "check FOLDER", "check --broker CONFIG", "run --config FOLDER",
    "health --config CONFIG", "health --ready --config CONFIG", "health --socket FOLDER",
    "status --json --config CONFIG", "reload --config CONFIG", "log-level info --config CONFIG",
    "sweep claims --older-than 3650d --dry-run --config CONFIG", "sweep nowhere --config CONFIG",
    f"peek plain -n 1 --json --vhost {VHOST} --config CONFIG", f"peek nowhere --vhost {VHOST} --config CONFIG",
    f"replay plain.parked --dry-run --json --vhost {VHOST} --config CONFIG",
    "spool list --set-aside --json --config CONFIG", "spool export --set-aside --to FOLDER --config CONFIG",
]


class Site:
    """A virtual host with the scenario's queues, and bellhops in front of it whose broker can be taken away."""

    def __init__(self, node, folder):
        self.folder, self.ends = folder, contextlib.ExitStack()
        node.add_vhost(VHOST)
        self.ends.callback(node.delete_vhost, VHOST)
        node.set_permissions("guest", vhost=VHOST)
        self.proxy = self.ends.enter_context(Proxy(node.upstream))
        self.direct = slips.confirming(self.ends.enter_context(amqp.connect(node.address, vhost=VHOST)))
        slips.Line(self.direct, "fulfilment", *STEPS, queues=False)
        for queue in ("plain", "plain.parked", "spooled", *(f"fulfilment.{step}" for step in STEPS)):
            self.direct.declare(queue, durable=True)
        for step in STEPS:
            self.direct.call("queue.bind", queue=f"fulfilment.{step}", exchange="fulfilment", routing_key=step)

    def __enter__(self):
        return self

    def __exit__(self, *error):
        return self.ends.__exit__(*error)

    def config(self, max_age="7d"):
        stops = [{"exchange": "fulfilment", "routing_key": step, "name": step} for step in STEPS]
        routes = {"pipeline": {"slip": {"pipeline": "fulfilment"}, "durability": "spool"},
                  "itinerary": {"slip": {"itinerary": stops}},
                  "envelope": {"to": {"routing_key": "plain"}, "stamp": {"envelope": "acemq"}},
                  "spooled": {"durability": "spool"}}
        return {"service": "shop", "broker": {"url": self.proxy.url, "username": "guest", "password": "guest"},
                "claim_check": {"threshold": "1KiB"}, "spool": {"path": str(self.folder / "spool"), "max_age": max_age},
                "pipelines": {"fulfilment": {"advance": "publish", "steps": STEPS, "dead_letter": False}},
                "routes": [{"name": key, "match": {"routing_key": key}, **more} for key, more in routes.items()]}

    def start(self, max_age="7d", env=None):
        self.daemon = self.ends.enter_context(Bellhop(self.config(max_age), folder=self.folder, env=env))
        return self.daemon

    def channel(self):
        """In confirm mode, through the daemon."""
        return slips.confirming(self.ends.enter_context(amqp.connect(self.daemon.socket, vhost=VHOST)))

    def run(self, command):
        places = {"CONFIG": self.daemon.config_path, "FOLDER": self.folder / "absent"}
        shutil.rmtree(places["FOLDER"], ignore_errors=True)
        return run_cli(*(places.get(word, word) for word in command.split()))

    def keys_in(self, value):
        return key_paths(value)

    def outcome(self, command):
        """(the exit code, the keys of what --json prints)"""
        done = health_answer(lambda: self.run(command))
        keys, rest = set(), done.stdout.strip() if "--json" in command else ""
        while rest:
            value, end = json.JSONDecoder().raw_decode(rest)
            keys.update(self.keys_in(value))
            rest = rest[end:].strip()
        return done.returncode, keys

    def interface(self, commands):
        """What a script may rely on, as entries of interface.txt."""
        entries = set()
        for command in commands:
            code, keys = self.outcome(command)
            name = re.sub(r" --config CONFIG| --vhost \S+", "", command)
            entries |= {f"{name}: exits with {code}", *(f"{name}: prints {key}" for key in keys)}
        return entries | metrics(Admin(self.daemon.admin_socket))


def key_paths(value, path=""):
    """Two levels deep: below that are the names of headers, and what depends on the moment."""
    for key, item in value.items() if isinstance(value, dict) else ():
        yield path + key
        if not path:
            yield from key_paths(item, f"{key}.")


def flags():
    """Each command with each of its flags, as the program's help lists them."""
    def listed(*command):
        lines = re.findall(r"^ {2,6}(-[\w-]+(?:, *-[\w-]+)*)", run_cli(*command, "--help").stdout, re.M)
        return {" ".join(("flag", *command, flag.strip())) for line in lines for flag in line.split(",")}

    commands = re.split(r"^subcommands:$", run_cli("--help").stdout, flags=re.M | re.I)[1].split("\n\n")[0]
    return listed().union(*map(listed, re.findall(r"^  ([a-z][\w-]*)", commands, re.M)))


def metrics(admin):
    """Each metric with the names of its labels."""
    return {"metric {}{{{}}}".format(name, ",".join(re.findall(r"(?:^|,)(\w+)=", labels)))
            for name, labels in admin.metrics()}
