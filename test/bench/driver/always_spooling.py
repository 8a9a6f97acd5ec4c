"""A bellhop with `spool.when: always`, and a queue that it fills."""

import json
import os
import time

from . import processes
from .client import fresh_queue
from .runs import confirming
from .services import Proxy
from .spool import spool_state

EVERYTHING = [{"name": "all", "match": {"exchange": ""}, "durability": "spool"}]
FORWARD_S_MAX = 300


class AlwaysSpooling(Proxy):
    """It has seen the broker at `address`, which by default is the bench's. `sections` are more of its file."""

    def __init__(self, bench, address=None, wrapper=(), **sections):
        super().__init__(bench.folder, "bellhop-always")
        self.path, self.process = self.unix.removeprefix("unix:"), None
        self.command = [*wrapper, bench.bellhop_binary, "run", "--config", os.path.join(self.folder, "bellhop.yaml")]
        self.config = {"listen": [{"unix": self.path}, {"tcp": f"127.0.0.1:{self.tcp_port}", "anonymous": True}],
                       "broker": {"url": f"amqp://guest:guest@{address or f'127.0.0.1:{bench.broker.port}'}"},
                       "spool": {"path": os.path.join(self.folder, "spool"), "max_bytes": "4GiB", "when": "always"},
                       "routes": EVERYTHING, "limits": {"drain_timeout": "1s"}}
        self.restart(**sections)
        confirming(self.path).client.close()

    def restart(self, **sections):
        if self.process:
            processes.stop(self.process)
        self.config |= sections
        with open(self.command[-1], "w") as file:
            json.dump(self.config, file)
        self.started_s = time.monotonic()
        self.launch(self.command)

    def waiting(self):
        return spool_state(self)["waiting"]

    def await_empty(self):
        processes.wait_until(lambda: not self.waiting(), "an empty spool", self.process, self.log_path, FORWARD_S_MAX)

    def peak_mib(self):
        return processes.resident_kib(self.pid, "VmHWM") / 1024


class Destination:
    """A new classic queue, watched straight at the broker. Leaving the context deletes the queue."""

    def __init__(self, bench):
        self.channel = confirming(f"127.0.0.1:{bench.broker.port}")
        self.name = self.channel.declare(fresh_queue(), durable=True)

    def count(self):
        return self.channel.call("queue.declare", queue=self.name, passive=True).message_count

    def await_count(self, count):
        """Returns the time at which the queue had so many messages."""
        processes.wait_until(lambda: self.count() >= count, f"{count} forwarded messages", patience_s=FORWARD_S_MAX)
        reached_s = time.monotonic()
        if (found := self.count()) != count:
            raise RuntimeError(f"{self.name} holds {found} messages instead of {count}")
        return reached_s

    def consume(self):
        self.channel.call("basic.consume", queue=self.name, no_ack=True)
        return self.channel

    def __enter__(self):
        return self

    def __exit__(self, failure, *_):
        if not failure:
            self.channel.call("queue.delete", queue=self.name)
            self.channel.client.close()
