"""L1: how long late publishes take, and whether a client that reconnects overtakes them."""

import pathlib
import time
import types
from statistics import median

from . import processes
from .client import fresh_queue
from .report import line, verdict
from .runs import amqp
from .services import Bellhop
from .slow_s3 import SlowS3

from support.proxy import Proxy  # importing .runs has put it on the path

COUNT = 1000
UPLOAD_S, ONE_WAY_S, HOLD_S = 1, 0.001, 2


def trial(bench, bellhop, proxy):
    """The seconds from the broker's return to the last confirm, and the messages that were lost, repeated or late."""
    direct = amqp.connect(f"127.0.0.1:{bench.broker.port}").channel()
    queue = direct.declare(fresh_queue(), durable=True, arguments={"x-queue-type": "quorum"})
    socket, log = bellhop.unix.removeprefix("unix:"), pathlib.Path(bellhop.log_path)
    sent_before = log.read_text().count("late publishes sent")
    bodies = [b"%d" % number for number in range(COUNT + 1)]
    channel = amqp.connect(socket).channel()
    channel.client.send_raw(b"".join(frame for body in (bytes(100_000), *bodies[1:COUNT])
                                     for frame in channel.publish_frames("", queue, body, delivery_mode=2)))
    channel.client.channel()  # so bellhop has read them all
    proxy.refuse()
    proxy.cut()
    channel.client.wait_for("connection.close")
    channel.client.abort()
    time.sleep(UPLOAD_S)
    proxy.accept()
    began_s = time.monotonic()
    channel = amqp.connect(socket).channel()
    channel.publish("", queue, bodies[COUNT], delivery_mode=2)
    channel.client.close()
    processes.wait_until(lambda: log.read_text().count("late publishes sent") > sent_before, "the late publishes")
    took_s = time.monotonic() - began_s
    got = [each.body for each in iter(lambda: direct.get(queue, no_ack=True), None)]
    direct.call("queue.delete", queue=queue)
    direct.client.close()
    return {"s": took_s, "lost": len(bodies) - len(set(got)), "repeated": len(got) - len(set(got)),
            "overtaken": len(got) - 1 - got.index(bodies[COUNT])}


@processes.scope()
def l1(bench):
    if not bench.bellhop_binary:
        return
    bucket = SlowS3(UPLOAD_S)
    with Proxy(f"127.0.0.1:{bench.broker.port}") as proxy:
        proxy.delay(ONE_WAY_S)
        bellhop = Bellhop(bench.folder, types.SimpleNamespace(port=proxy.port), bench.bellhop_binary, "stamp",
                          "bellhop-late", bucket.config)
        trials = [trial(bench, bellhop, proxy) for _ in range(bench.pairs)]
    bucket.stop()
    times_s = [each["s"] for each in trials]
    counts = {name: sum(each[name] for each in trials) for name in ("lost", "repeated", "overtaken")}
    line("L1", "unix, no confirms, quorum", f"{COUNT:,} late publishes, broker 1 ms away",
         f"{median(times_s):.2f} s ({min(times_s):.2f} to {max(times_s):.2f}), "
         + ", ".join(f"{count} {name}" for name, count in counts.items()),
         verdict(max(times_s) <= HOLD_S and not any(counts.values()), f"<= {HOLD_S} s, none repeated"))
