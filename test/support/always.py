"""A daemon with `spool.when: always`, two spooling routes, and a store that can be taken away.

    it = Always(spooling, tmp_path)
    bring_back = lose(it.store)              # support/fallback.py
    it.send(it.files, LARGE)                 # confirmed, and it.local() names its file
    bring_back()
    it.expect(it.files, LARGE)               # the broker has a claim, and the real store its payload
    it.wait_drained()
"""

import contextlib
import json
import os
import pathlib
import re

from . import packing
from .backlog import state
from .bellhop import run_cli
from .claims import CLAIM, body_of
from .rabbitmq import wait_until

LARGE = body_of(100_000)


def route(name, routing_key, **keys):
    return {"name": name, "match": {"routing_key": routing_key}, "durability": "spool", **keys}


ROUTES = [route("events", "spooled.#"), route("files", "files.#")]


def local_payloads(spool_path):
    """The names of all files in the folder, also of unfinished ones."""
    return sorted(os.listdir(spool_path / "local-payloads"))


def files_with(word, daemon, *folders):
    """Searches the folders, and the daemon's open files, which may have no name."""
    paths = [path for folder in folders for path in folder.rglob("*")]
    found = []
    for path in [*paths, *pathlib.Path(f"/proc/{daemon.pid}/fd").iterdir()]:
        with contextlib.suppress(FileNotFoundError):
            is_memory = path.is_symlink() and str(path.readlink()).startswith("/memfd:")
            if path.is_file() and not is_memory and word in path.read_bytes():
                found.append(path)
    return found


class Always:
    """Has the members of a Spooling. Its queues are .events and .files, which have routes of those names, and .plain.
    `store` has more keys for the directory .store, or a whole store of another type."""

    def __init__(self, spooling, folder, config=None, store=None, **options):
        self.store = folder / "store"
        self.store.mkdir(exist_ok=True)
        store = store or {}
        stores = {"claims": store if "type" in store else {"type": "filesystem", "path": str(self.store), **store}}
        config = {"stores": stores, "routes": ROUTES, **(config or {})}
        it = spooling({**config, "spool": {"when": "always", **config.get("spool", {})}}, **options)
        self.daemon, self.admin, self.proxy, self.path = it.daemon, it.admin, it.proxy, it.path
        self.publisher, self.broker_leaves, self.broker_returns = it.publisher, it.broker_leaves, it.broker_returns
        self.direct, self.events, self.plain = it.direct, it.queue, it.plain
        self.files = self.direct.declare(it.queue.replace("spooled", "files"), durable=True)
        self.read_object = lambda name: (self.store / name).read_bytes()
        self.key = None  # a packing.Key, if the store encrypts
        self.connect()

    def connect(self):
        self.up = self.publisher().channel

    def restart(self):
        self.daemon.restart()
        self.connect()

    def reload(self, **sections):
        """Replaces these sections of the configuration."""
        path = self.daemon.config_path
        path.write_text(json.dumps({**json.loads(path.read_text()), **sections}))
        done = run_cli("reload", "--socket", self.daemon.admin_socket)
        assert done.returncode == 0, done

    def send(self, queue, *bodies, answer="basic.ack", **properties):
        for body in bodies:
            self.up.publish("", queue, body, **properties)
            assert self.up.wait_for(("basic.ack", "basic.nack")).name == answer

    def payload_of(self, message):
        """Follows a claim as an AceMQ library does: the key in the body names an object of the real store."""
        if not message.body.startswith(CLAIM):
            return message.body
        key = message.body[len(CLAIM):].decode()
        return packing.unpack(self.read_object(packing.object_name(key)), re.sub("^[^~]*", "", key), self.key)

    def expect(self, queue, *bodies):
        """Takes the queue's next messages, as the broker has them."""
        messages = []
        for number, body in enumerate(bodies):
            messages.append(self.direct.get_wait(queue))
            payload = self.payload_of(messages[-1])
            is_equal = payload == body  # pytest would print both
            assert is_equal, f"message {number} has {len(payload)} bytes, and begins with {payload[:20]!r}"
        return messages

    def local(self):
        return local_payloads(self.path)

    def objects(self):
        return sorted(name for name in os.listdir(self.store) if not name.startswith("."))

    def wait_drained(self):
        """Nothing is left in the spool, and the broker has no message beyond those that were taken."""
        def left():
            return [state(self.daemon)[key] for key in ("waiting", "set_aside", "bytes")] + self.local()

        wait_until(lambda: left() == [0, 0, 0], what="an empty spool without local payloads")
        assert [self.direct.count(queue) for queue in (self.events, self.files)] == [0, 0]
