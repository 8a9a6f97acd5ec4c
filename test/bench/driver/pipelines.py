"""What a retry rule costs while nothing fails (Q1), and what `payload: read` and `none` save (Q2)."""

import os
import shutil
import struct
import sys
import time

from .report import ratio_line
from .services import Bellhop

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", ".."))

from support import amqp  # noqa: E402

MIB = 1 << 20
STEPS = ("one", "two", "three")
MODES = {"changing": ("change", "change", "change"), "passing": ("read", "none", "none")}


def q1(bench):
    """Consuming 1 KiB, prefetch 500, every message acked: a queue with a retry rule against one without."""
    if not bench.bellhop_binary:
        return
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-retry",
                      'queues:\n  - { match: "retried.*", retry: [1s, 30s, 5m] }\n')

    def consume(prefix, queue_type):
        def measure():
            # The same name each time, so that only the warm-up pays for creating the wait queues.
            work = {"queue": f"{prefix}.{queue_type}", "queue_type": queue_type, "count": bench.scaled(20000)}
            bench.client.publish(bench.broker.endpoint, keep_queue=True, **work)
            return bench.client.run("consume", bellhop.unix, prefetch=500, cpu_of=bellhop.pid, **work)

        return measure

    for queue_type in bench.queue_types:
        results = bench.interleaved({prefix: consume(prefix, queue_type) for prefix in ("retried", "plain")})
        for what, figure, unit, at_least in (("consume", "messages_per_s", "/s", 0.9),
                                             ("CPU time", "cpu_us_per_message", "us", None)):
            ours, theirs = ([each[figure] for each in results[prefix]] for prefix in ("retried", "plain"))
            ratio_line("Q1", f"unix, batching, {queue_type}", f"{what}, with a retry rule / without", ours, theirs,
                       unit, at_least)
    bellhop.stop()


class Worker:
    """Starts runs and serves their steps. It receives body frames into one buffer and sends them back as they are,
    since every copy of its own would count against `change`."""

    def __init__(self, path, size):
        self.client = amqp.connect(path, timeout=60)
        self.channel = self.client.channel()
        self.channel.call("confirm.select")
        self.size = size
        self.payload = b"".join(self.channel.publish_frames("", "", os.urandom(size))[2:])
        self.received = memoryview(bytearray(size + size // 8))

    def run(self, pipeline):
        """Runs a second, from the first byte published to the last hop's confirm."""
        began = time.monotonic()
        self._publish(f"start-{pipeline}", self.size, self.payload, {})
        for step, mode in zip(STEPS, MODES[pipeline]):
            delivery, frames = self._get(f"{pipeline}.{step}")
            if delivery.body_size != (0 if mode == "none" else self.size):
                raise RuntimeError(f"{pipeline}.{step} got a body of {delivery.body_size} bytes")
            size, frames = (self.size, frames) if mode == "change" else (0, b"")
            self._publish("bellhop.next", size, frames, {**delivery.headers, "bellhop-ack": delivery.delivery_tag})
        return 1 / (time.monotonic() - began)

    def _publish(self, exchange, size, frames, headers):
        self.channel.publish(exchange, "", body_size=size, headers=headers, delivery_mode=2)
        self.client.send_raw(frames)
        self.channel.expect("basic.ack")

    def _get(self, queue):
        """The next message of the queue, and its body frames."""
        self.channel.send("basic.get", queue=queue)
        delivery = amqp.decode_method(self.channel.number, bytes(self._read_frame(0)))
        if delivery.name != "basic.get-ok":
            raise RuntimeError(f"{queue}: {delivery!r}")
        delivery.set_header(bytes(self._read_frame(0)))
        left, end = delivery.body_size, 0
        while left:
            size = len(self._read_frame(end))
            left, end = left - size, end + size + 8
        return delivery, self.received[:end]

    def _read_frame(self, at):
        """Receives a frame into the buffer at this offset, and returns its payload."""
        self._fill(self.received[at:at + 7])
        size, = struct.unpack_from("!I", self.received, at + 3)
        self._fill(self.received[at + 7:at + size + 8])
        return self.received[at + 7:at + size + 7]

    def _fill(self, view):
        while view:
            count = self.client.sock.recv_into(view)
            if not count:
                raise RuntimeError("bellhop closed the connection")
            view = view[count:]


def q2(bench):
    """Runs of 100 MiB through three steps, one at a time, with a filesystem store that syncs."""
    if not bench.bellhop_binary:
        return
    store = os.path.join(bench.folder, "store")
    os.mkdir(store)
    pipelines = routes = ""
    for name, modes in MODES.items():
        steps = ", ".join(f"{{ name: {step}, payload: {mode} }}" for step, mode in zip(STEPS, modes))
        pipelines += f"  {name}: {{ declare: true, advance: publish, steps: [{steps}] }}\n"
        routes += f"  - {{ name: {name}, match: {{ exchange: start-{name} }}, slip: {{ pipeline: {name} }} }}\n"
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-payloads", logs_in=True,
                      extra=f"stores:\n  claims: {{ type: filesystem, path: {store} }}\n"
                            f"pipelines:\n{pipelines}routes:\n{routes}")
    worker = Worker(bellhop.unix.removeprefix("unix:"), 100 * MIB)

    def runs(pipeline):
        def measure():
            rate = worker.run(pipeline)
            objects = [entry.path for entry in os.scandir(store) if not entry.name.startswith(".")]
            stored_mib = sum(map(os.path.getsize, objects)) / MIB
            for path in objects:
                os.unlink(path)
            os.sync()  # or the next run's fsync would pay for these removals
            return rate, stored_mib

        return measure

    results = bench.interleaved({name: runs(name) for name in MODES})
    for at, what, unit, at_least in ((0, "runs of 100 MiB", "/s", 2.5), (1, "stored by a run", "MiB", None)):
        ours, theirs = ([each[at] for each in results[name]] for name in ("passing", "changing"))
        ratio_line("Q2", "unix, one at a time, quorum", f"{what}, read, none, none / change", ours, theirs, unit,
                   at_least)
    worker.client.close()
    bellhop.stop()
    shutil.rmtree(store)
