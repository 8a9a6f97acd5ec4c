"""What `track: true` costs a hop, and how long `bellhop runs ID` takes among a million events (Q3)."""

import json
import os
import struct
import subprocess
import sys
import time
import uuid
from functools import partial

from .report import ratio_line
from .services import Bellhop

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", ".."))

from support import amqp  # noqa: E402

THOUSANDS_OF_HOPS, PREFETCH = 20, 256
STREAM, EVENTS, EVENTS_IN_BATCH = "bellhop.runs", 1_000_000, 240
METHOD, HEADER, BODY = 1, 2, 3
DELIVER, ACK = struct.pack("!HH", 60, 60), struct.pack("!HH", 60, 80)


def frames_of(client):
    """For each read, its whole frames as (kind, payload). The tests' own client would be slower than the broker."""
    rest = b""
    while True:
        data = rest + client.sock.recv(1 << 20)
        if len(data) == len(rest):
            raise RuntimeError("the connection has ended")
        view, at, frames = memoryview(data), 0, []
        while at + 7 <= len(data):
            kind, _, size = struct.unpack_from("!BHI", data, at)
            if at + size + 8 > len(data):
                break
            frames.append((kind, view[at + 7:at + 7 + size]))
            at += size + 8
        rest = data[at:]
        yield frames


def frame(kind, channel, payload):
    return b"%b%b\xce" % (struct.pack("!BHI", kind, channel.number, len(payload)), payload)


def confirming(address):
    channel = amqp.connect(address, timeout=60).channel()
    channel.call("confirm.select")
    return channel


def publish_all(channel, batches):
    """Each batch is its frames and their number of messages."""
    sent = 0
    for frames, count in batches:
        channel.client.send_raw(frames)
        sent += count
        while channel.wait_for("basic.ack").delivery_tag < sent:
            pass


def hop_rate(path, pipeline, count):
    """Hops a second of a worker that sends each message back as it came."""
    channel = confirming(path)
    start = b"".join(channel.publish_frames(f"start-{pipeline}", "", b"x" * 1024))
    publish_all(channel, [(start * 1000, 1000)] * (count // 1000))
    channel.client.close()
    channel = confirming(path)
    channel.call("basic.qos", prefetch_count=PREFETCH)
    publish, ack = channel.publish_frames("bellhop.next", "")[0], b""
    began = time.monotonic()
    channel.send("basic.consume", queue=f"{pipeline}.one", consumer_tag="w")
    for frames in frames_of(channel.client):
        out, confirmed = [], 0
        for kind, payload in frames:
            if kind == HEADER:  # the table is the first property
                size, = struct.unpack_from("!I", payload, 14)
                out += publish, frame(HEADER, channel, b"%b%b%b%b" % (
                    payload[:14], struct.pack("!I", size + len(ack)), ack, payload[18:]))
            elif kind == BODY:
                out.append(frame(BODY, channel, payload))
            elif payload[:4] == DELIVER:
                ack = b"\x0bbellhop-ackl" + bytes(payload[6:14])
            elif payload[:4] == ACK:
                confirmed = max(confirmed, struct.unpack_from("!Q", payload, 4)[0])
        channel.client.sock.sendall(b"".join(out))
        if confirmed >= count:
            break
    rate = count / (time.monotonic() - began)
    channel.client.abort()
    return rate


def bellhop_for_hops(bench, direct, queue_type, names, extra=""):
    """Serves a pipeline for each of the names, with `track` as they say."""
    pipelines = routes = ""
    for name, track in names.items():
        pipelines += f"  {name}: {{ track: {json.dumps(track)}, steps: [one, two], advance: publish }}\n"
        routes += f"  - {{ name: {name}, match: {{ exchange: start-{name} }}, slip: {{ pipeline: {name} }} }}\n"
        direct.call("exchange.declare", exchange=name, type="direct", durable=True)
        for step in "one", "two":
            direct.declare(f"{name}.{step}", durable=True, arguments={"x-queue-type": queue_type})
            direct.call("queue.bind", queue=f"{name}.{step}", exchange=name, routing_key=step)
    return Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "-".join(["bellhop", *names]),
                   f"pipelines:\n{pipelines}routes:\n{routes}{extra}", logs_in=True)


def measure_hops(bench, direct, bellhop, name):
    count = 1000 * bench.scaled(THOUSANDS_OF_HOPS)
    # A quorum queue may miss the last acknowledgements of a connection that ends.
    direct.call("queue.purge", queue=f"{name}.one")
    rate = hop_rate(bellhop.unix.removeprefix("unix:"), name, count)
    arrived = direct.call("queue.purge", queue=f"{name}.two").message_count
    if arrived < count:
        raise RuntimeError(f"{name}.two got {arrived} of {count} hops")
    return rate


def compare_hops(bench, queue_type):
    direct = confirming(f"127.0.0.1:{bench.broker.port}")
    names = {f"{word}-{queue_type}": word == "tracked" for word in ("tracked", "plain")}
    bellhop = bellhop_for_hops(bench, direct, queue_type, names)
    results = bench.interleaved({name: partial(measure_hops, bench, direct, bellhop, name) for name in names})
    ratio_line("Q3", f"unix, batching, {queue_type}", "hops of 1 KiB, with track / without", *results.values(), "/s",
               at_least=0.85)
    direct.client.close()
    bellhop.stop()


def fill_stream(channel):
    """Runs of four events, in batches as a busy sidecar writes them. Returns a run in the middle, and their number."""
    form = ('{"v":1,"run":"%s","outcome":"%s","time_ms":%d,"service":"checkout-7d9f","pipeline":"fulfilment",'
            '"step":"%s","position":%d,"attempt":1,%s"work_ms":12,"size":1024,"message_id":"%s"}\n')
    way = (("start", "validate", 0, ""), ("hop", "validate", 0, '"next":"reserve",'),
           ("hop", "reserve", 1, '"next":"dispatch",'), ("end", "dispatch", 2, ""))
    count, now, runs = -(-EVENTS // EVENTS_IN_BATCH), int(time.time() * 1000), []

    def batches():
        for _ in range(count):
            ids = [str(uuid.uuid4()) for _ in range(EVENTS_IN_BATCH // len(way))]
            runs.append(ids[0])
            body = "".join(form % (run, outcome, now, *place, run) for run in ids for outcome, *place in way)
            yield b"".join(channel.publish_frames("", STREAM, body.encode(), delivery_mode=2)), 1

    channel.call("queue.delete", queue=STREAM)
    channel.declare(STREAM, durable=True, arguments={"x-queue-type": "stream"})
    publish_all(channel, batches())
    return runs[count // 2], count


def read_bare(address, count):
    """Takes so many messages off the socket, and looks into none."""
    channel = amqp.connect(address, timeout=120).channel()
    channel.call("basic.qos", prefetch_count=512)
    channel.send("basic.consume", queue=STREAM, arguments={"x-stream-offset": "first"})
    bodies = 0
    for frames in frames_of(channel.client):
        came = sum(kind == BODY for kind, _ in frames)
        bodies += came
        if bodies >= count:
            break
        if bodies // 128 != (bodies - came) // 128:
            channel.ack(bodies, multiple=True)
    channel.client.abort()


def q3(bench):
    if not bench.bellhop_binary:
        return
    address = f"127.0.0.1:{bench.broker.port}"
    direct = confirming(address)
    for queue_type in bench.queue_types:
        compare_hops(bench, queue_type)
    config = os.path.join(bench.folder, "runs.yaml")
    with open(config, "w") as file:
        file.write(f"broker: {{ url: 'amqp://guest:guest@{address}' }}\n")
    run, count = fill_stream(direct)

    def find():
        found = subprocess.run([bench.bellhop_binary, "runs", run, "--json", "--config", config], check=True,
                               stdout=subprocess.PIPE).stdout
        if json.loads(found)["state"] != "finished":
            raise RuntimeError(f"runs says {found}")

    def timed(work):
        def measure():
            began = time.monotonic()
            work()
            return (time.monotonic() - began) * 1000

        return measure

    results = bench.interleaved({"runs": timed(find), "bare": timed(lambda: read_bare(address, count))})
    ratio_line("Q3", "tcp, stream", "runs ID among a million events / a bare read", *results.values(), "ms", at_most=3)
    direct.call("queue.delete", queue=STREAM)
    direct.client.close()
