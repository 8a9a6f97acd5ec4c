"""Hops by `advance: ack`, against a direct worker that consumes, publishes with confirms and acknowledges (Q4)."""

import os
import shutil
import struct
import tempfile
import time
from functools import partial
from statistics import median

from .client import CPU, RATE
from .directories import empty
from .processes import cpu_s_of
from .report import line, number, picked, ratio_line, recorded
from .runs import ACK, BODY, DELIVER, HEADER, METHOD, PREFETCH, amqp, confirming, frame, frames_of, publish_all
from .services import Bellhop

KIB, MIB = 1 << 10, 1 << 20
HOPS = {"1 KiB": {"size": KIB, "count": 20000}, "1 MiB": {"size": MIB, "count": 2 * PREFETCH}}
PAYLOADS = ("read", "none")
# By size: two ways to hop, and the least ratio of their rates.
COMPARED = {"1 KiB": (("read", "direct", None), ("floor", "direct", None), ("read", "floor", None)),
            "1 MiB": (("read", "direct", 4), ("none", "direct", 25))}
# Of 1 KiB against release 0.8.0: no slower, but for 4 % of noise.
KEPT_RATE = 0.96
PATIENCE_S = 60


def acknowledge(channel, count, body_bytes):
    """The worker of a step with `advance: ack`."""
    tag, left, done = b"", 0, 0
    for frames in frames_of(channel.client):
        out = []
        for kind, payload in frames:
            if kind == METHOD:
                tag = payload[6:14]
                continue
            if kind == HEADER and struct.unpack_from("!Q", payload, 4)[0] != body_bytes:
                raise RuntimeError(f"a delivery's body does not have {body_bytes} bytes")
            left = body_bytes if kind == HEADER else left - len(payload)
            if left == 0:
                out.append(frame(METHOD, channel, b"%b%b\0" % (ACK, tag)))
        channel.client.sock.sendall(b"".join(out))
        done += len(out)
        if done >= count:
            return


def republish(channel, count, exchange):
    """The direct worker. Its publishes and deliveries have the same numbers, so a confirm is also the right ack."""
    publish, confirmed = channel.publish_frames(exchange, "two")[0], 0
    for frames in frames_of(channel.client):
        out = []
        for kind, payload in frames:
            if kind in (HEADER, BODY):
                out += struct.pack("!BHI", kind, channel.number, len(payload)), payload, b"\xce"
            elif payload[:4] == DELIVER:
                out.append(publish)
            elif payload[:4] == ACK:
                out.append(frame(METHOD, channel, payload))
                confirmed = max(confirmed, struct.unpack_from("!Q", payload, 4)[0])
        channel.client.sock.sendall(b"".join(out))
        if confirmed >= count:
            return


class Steps:
    """An exchange with the queues of two steps, new for each measurement."""

    def __init__(self, direct, name, queue_type):
        self.direct, self.name = direct, name
        direct.call("exchange.declare", exchange=name, type="direct", durable=True)
        for step in "one", "two":
            direct.call("queue.delete", queue=f"{name}.{step}")
            direct.declare(f"{name}.{step}", durable=True, arguments={"x-queue-type": queue_type})
            direct.call("queue.bind", queue=f"{name}.{step}", exchange=name, routing_key=step)

    def fill(self, address, exchange, count, size, header=None):
        channel = confirming(address)
        frames = list(channel.publish_frames(exchange, "one", os.urandom(size), delivery_mode=2))
        if header:
            frames[1] = frame(HEADER, channel, header)
        message, batch = b"".join(frames), 1000 if size == KIB else 16
        sizes = [min(batch, count - at) for at in range(0, count, batch)]
        publish_all(channel, ((message * each, each) for each in sizes))
        channel.client.close()

    def rate(self, address, count, work):
        """Hops a second, from the consume until the second queue has them all."""
        channel = confirming(address)
        channel.call("basic.qos", prefetch_count=PREFETCH)
        began = time.monotonic()
        channel.send("basic.consume", queue=f"{self.name}.one", consumer_tag="w", nowait=True)
        work(channel)
        deadline = time.monotonic() + PATIENCE_S
        while (arrived := self.direct.count(f"{self.name}.two")) != count:
            if time.monotonic() > deadline:
                raise RuntimeError(f"{self.name}.two got {arrived} of {count} hops")
            time.sleep(0.001)
        rate = count / (time.monotonic() - began)
        channel.client.abort()
        return rate

    def delete(self):
        for step in "one", "two":
            self.direct.call("queue.delete", queue=f"{self.name}.{step}")


def header_of_next(address, queue):
    """The payload of the content header frame of the queue's first message."""
    channel = confirming(address)
    channel.send("basic.get", queue=queue, no_ack=True)
    header = next(bytes(payload) for frames in frames_of(channel.client) for kind, payload in frames if kind == HEADER)
    channel.client.abort()
    return header


def show_header(setting, header):
    """The bytes of a content header, and of each property and header in it."""
    _, properties, table = amqp.decode_header(header)
    properties.pop("headers", None)
    bare, headers = amqp.encode_header(0, {}), amqp.decode_table(table, typed=True)
    sizes = {name: len(amqp.encode_header(0, {name: value})) - len(bare) for name, value in properties.items()}
    sizes |= {name: len(amqp.short_string(name) + amqp.encode_value(value)) for name, value in headers.items()}
    line("Q4", setting, "content header of a 1 KiB hop",
         f"{len(header)} bytes, {len(properties)} properties, {len(headers)} headers: "
         + ", ".join(f"{name} {size}" for name, size in sizes.items()))


class Hopping:
    """A bellhop with a pipeline for each of PAYLOADS."""

    def __init__(self, bench):
        self.address, self.store = f"127.0.0.1:{bench.broker.port}", tempfile.mkdtemp(dir=bench.folder)
        self.direct = confirming(self.address)
        pipelines = routes = ""
        for mode in PAYLOADS:
            pipelines += f"  {mode}: {{ steps: [{{ name: one, advance: ack, payload: {mode} }}, two] }}\n"
            routes += f"  - {{ name: {mode}, match: {{ exchange: start-{mode} }}, slip: {{ pipeline: {mode} }} }}\n"
        self.bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", logs_in=True,
                               extra=f"stores:\n  claims: {{ type: filesystem, path: {self.store} }}\n"
                                     f"pipelines:\n{pipelines}routes:\n{routes}")
        self._advance(Steps(self.direct, "read", "classic"), 1, KIB)
        self.hop_header = header_of_next(self.address, "read.two")
        show_header(os.path.basename(bench.bellhop_binary), self.hop_header)

    def _advance(self, steps, count, size):
        path = self.bellhop.unix.removeprefix("unix:")
        steps.fill(path, f"start-{steps.name}", count, size)
        before = cpu_s_of(self.bellhop.pid)
        rate = steps.rate(path, count, lambda channel: acknowledge(channel, count, size if steps.name == "read" else 0))
        return {RATE: rate, CPU: (cpu_s_of(self.bellhop.pid) - before) * 1e6 / count}

    def measure(self, way, queue_type, work):
        """`way` is one of PAYLOADS, "direct" or "floor"."""
        steps, count = Steps(self.direct, way, queue_type), work["count"]
        if way in PAYLOADS:
            result = self._advance(steps, **work)
        else:
            steps.fill(self.address, way, **work, header=self.hop_header if way == "floor" else None)
            result = {RATE: steps.rate(self.address, count, lambda channel: republish(channel, count, way))}
        steps.delete()
        empty(self.store)
        return result

    def stop(self):
        self.direct.client.close()
        self.bellhop.stop()
        shutil.rmtree(self.store)


def q4(bench):
    if not bench.bellhop_binary:
        return
    hopping = Hopping(bench)
    for queue_type in bench.queue_types:
        for title, work in bench.chosen(HOPS).items():
            results = bench.interleaved({way: partial(hopping.measure, way, queue_type, work)
                                         for *ways, _ in COMPARED[title] for way in ways})
            for ours, theirs, at_least in COMPARED[title]:
                ratio_line("Q4", f"unix, batching, {queue_type}", f"hops of {title}, {ours} / {theirs}",
                           *picked(results, RATE, ours, theirs), "/s", at_least)
            if title == "1 KiB":
                what = "CPU time of a 1 KiB hop"
                recorded[what] = picked(results, CPU, "read")
                line("Q4", f"unix, batching, {queue_type}", what, f"{number(median(recorded[what][0]))} us")
                line("Q4", f"unix, batching, {queue_type}", "hops of 1 KiB, read / release 0.8.0",
                     "needs --against with that program", "target: no slower")
    hopping.stop()
