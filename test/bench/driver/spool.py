"""P10: the spool. Its broker comes and goes by a restart with another broker.url."""

import json
import os
import socket
import time

from . import processes
from .client import fresh_queue
from .report import line, number, ratio_line, verdict
from .services import Proxy

SETTING = "unix, batching, classic"
COUNT = 30_000


def spool_state(bellhop):
    path = os.path.join(bellhop.folder, "admin.sock")
    processes.wait_until(lambda: processes.accepts("unix:" + path), "the admin socket")
    with socket.socket(socket.AF_UNIX) as admin:
        admin.connect(path)
        admin.sendall(b"GET /status HTTP/1.0\r\n\r\n")
        return json.loads(admin.makefile("rb").read().partition(b"\r\n\r\n")[2])["spool"]


class Spooling(Proxy):
    """A bellhop that has seen the broker, and spools everything."""

    def __init__(self, bench):
        super().__init__(bench.folder, "bellhop-spool")
        self.bench, self.process = bench, None
        self.tcp = self.unix  # it has no other listener
        self.restart(has_broker=True)
        bench.client.publish(self.unix, count=1)

    def restart(self, has_broker):
        if self.process:
            processes.stop(self.process)
        path = os.path.join(self.folder, "bellhop.yaml")
        with open(path, "w") as file:
            json.dump({"listen": [{"unix": self.unix.removeprefix("unix:")}],
                       "broker": {"url": f"amqp://guest:guest@127.0.0.1:{self.bench.broker.port if has_broker else 1}"},
                       "spool": {"path": os.path.join(self.folder, "spool"), "max_bytes": "4GiB"},
                       "routes": [{"name": "all", "match": {"exchange": ""}, "durability": "spool"}]}, file)
        self.launch([self.bench.bellhop_binary, "run", "--config", path])

    def fill(self, count, window):
        """For a new queue; gives confirms a second."""
        self.queue, self.count = fresh_queue(), count
        self.bench.client.publish(self.bench.broker.endpoint, queue=self.queue, count=1, keep_queue=True)
        self.restart(has_broker=False)
        return self.bench.client.publish(self.unix, queue=self.queue, count=count, window=window, no_broker=True)["messages_per_s"]

    def forward(self, parts=1):
        """Gives messages a second for each part of what fill() left."""
        self.restart(has_broker=True)
        rates, began, done = [], time.monotonic(), 0
        for part in range(1, parts + 1):
            while (forwarded := spool_state(self)["forwarded"]) < self.count * part // parts:
                if time.monotonic() > began + 300:
                    raise RuntimeError(f"the spool is not forwarded: {spool_state(self)}")
                time.sleep(0.02)
            now = time.monotonic()
            rates.append((forwarded - done) / (now - began))
            began, done = now, forwarded
        self.bench.client.run("expect", self.bench.broker.endpoint, queue=self.queue, count=self.count + 1)
        return rates


def flushes_per_s(folder, count):
    """Into blocks that the file has already, as the spool's log does."""
    with open(os.path.join(folder, "flushed"), "wb", buffering=0) as file:
        file.write(bytes(4096 * count))
        os.fsync(file.fileno())
        began = time.monotonic()
        for block in range(count):
            os.pwrite(file.fileno(), b"x" * 4096, block * 4096)
            os.fdatasync(file.fileno())
        return count / (time.monotonic() - began)


def p10(bench):
    if not bench.bellhop_binary:
        return
    spool, count = Spooling(bench), bench.scaled(COUNT)
    rates = bench.interleaved({
        "direct": lambda: bench.client.publish(bench.broker.endpoint, count=count, window=256)["messages_per_s"],
        "window": lambda: (spool.fill(count, 256), *spool.forward()),
        "single": lambda: (spool.fill(bench.scaled(2000), 1), spool.forward())[0],
        "disk": lambda: flushes_per_s(spool.folder, bench.scaled(2000))})
    spool.stop()
    confirmed, forwarded = zip(*rates["window"])
    ratio_line("P10", SETTING, "confirmed from disk, window 256 / direct", confirmed, rates["direct"], "/s", 1.0)
    ratio_line("P10", SETTING, "confirmed one at a time / the disk's flushes", rates["single"], rates["disk"], "/s")
    ratio_line("P10", SETTING, "forwarded / direct", forwarded, rates["direct"], "/s", 0.7)


def backlog(bench):
    if not bench.bellhop_binary:
        return
    spool = Spooling(bench)
    spool.fill(1_000_000, 256)
    filling_mib = processes.resident_kib(spool.pid, "VmHWM") / 1024
    rates = spool.forward(parts=10)
    forwarding_mib = processes.resident_kib(spool.pid, "VmHWM") / 1024
    spool.stop()
    line("P10", SETTING, "a million waiting: start", f"{number(spool.ready_ms)} ms", verdict(spool.ready_ms <= 1000, "<= 1,000"))
    line("P10", SETTING, "a million waiting: peak RSS filling, forwarding", f"{filling_mib:.1f}, {forwarding_mib:.1f} MiB",
         verdict(max(filling_mib, forwarding_mib) <= 32, "<= 32"))
    line("P10", SETTING, "a million waiting: forwarded /s, by tenths", " ".join(map(number, rates)))
