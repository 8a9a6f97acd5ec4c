"""Many sidecars that start at once, with one store and one declared, tracked pipeline (F1)."""

import concurrent.futures
import json
import os
import pathlib
import shutil
import sys
import time
import uuid
from functools import partial

from . import processes
from .report import line, ratio_line, verdict
from .runs import STREAM, confirming

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", ".."))

from support import amqp, slips  # noqa: E402

FEW, MANY = 10, 100
STEPS = ["one", "two", "three", "four", "five"]
PAYLOAD = b"x" * 100_000
SETTING = "unix, no batching, quorum"


class Pod:
    def __init__(self, bench, folder, number):
        self.binary, self.pipeline, self.folder = bench.bellhop_binary, folder.name, folder / str(number)
        self.socket, self.config, self.log = (str(self.folder / name) for name in ("socket", "bellhop.yaml", "log"))
        self.process = self.channel = None
        self.closes = []
        self.folder.mkdir()
        pathlib.Path(self.config).write_text(json.dumps({
            "listen": [{"unix": self.socket}], "broker": {"url": f"amqp://guest:guest@127.0.0.1:{bench.broker.port}"},
            "stores": {"claims": {"type": "filesystem", "path": str(folder / "store"), "retention": "3d"}},
            "pipelines": {self.pipeline: {"advance": "publish", "declare": True, "track": True, "steps": STEPS}},
            "routes": [{"name": "start", "match": {"exchange": "start"}, "slip": {"pipeline": self.pipeline}}]}))

    def start(self):
        self.process = processes.start([self.binary, "run", "--config", self.config], self.log)
        processes.wait_until(lambda: processes.accepts(f"unix:{self.socket}"), "bellhop", self.process, self.log)
        processes.wait_until(lambda: self.survives(self.hop), "a hop", self.process, self.log)

    def survives(self, work):
        try:
            work()
        except (OSError, amqp.SocketClosed, amqp.ConnectionClosed, amqp.ChannelClosed) as error:
            self.closes.append(repr(error))
            if self.channel:
                self.channel.client.abort()
            return False
        return True

    def hop(self):
        """Starts a run, and does the first step of any."""
        channel = self.channel = confirming(self.socket)
        self.until_confirmed(lambda: channel.publish("start", "", PAYLOAD))
        delivery = channel.get_wait(f"{self.pipeline}.{STEPS[0]}", no_ack=False)
        if delivery.body != PAYLOAD:
            raise RuntimeError("a delivery is not what was published")
        self.until_confirmed(lambda: slips.hop(channel, delivery, PAYLOAD))

    def until_confirmed(self, publish):
        def is_confirmed():
            publish()
            return self.channel.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"
        processes.wait_until(is_confirmed, "a confirm", self.process, self.log)

    def stop(self):
        """Returns its peak memory in MiB."""
        self.survives(self.channel.client.close)
        peak_mib = processes.resident_kib(self.process.pid, "VmHWM") / 1024
        processes.stop(self.process)
        return peak_mib


def f1(bench):
    if not bench.bellhop_binary:
        return
    direct, peaks_mib, closes = confirming(f"127.0.0.1:{bench.broker.port}"), [], []

    def measure(count):
        folder = pathlib.Path(bench.folder, f"fleet-{uuid.uuid4().hex[:8]}")
        (folder / "store").mkdir(parents=True)
        pods = [Pod(bench, folder, number) for number in range(count)]
        began = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(count) as pool:
            list(pool.map(Pod.start, pods))
        took_ms = (time.monotonic() - began) * 1000
        processes.wait_until(lambda: direct.count(f"{folder.name}.{STEPS[1]}") >= count, "every hop in its queue")
        for pod in pods:
            peaks_mib.append(pod.stop())
            closes.extend(pod.closes)
        for queue in [STREAM, *(f"{folder.name}.{step}{end}" for step in STEPS for end in ("", ".dlq", ".parked"))]:
            direct.call("queue.delete", queue=queue)
        shutil.rmtree(folder)
        return took_ms

    with open(bench.broker.log_path, errors="replace") as log:
        log.seek(0, os.SEEK_END)
        times = bench.interleaved({count: partial(measure, count) for count in (MANY, FEW)})
        # The sidecars' own connections have no client that would notice.
        errors = [next(log, "").partition("> ")[2] for each in log if "Error on AMQP connection" in each]
    ratio_line("F1", SETTING, f"until each has made a hop, {MANY} / {FEW} sidecars", *times.values(), "ms", at_most=12)
    line("F1", SETTING, "peak memory of the largest sidecar", f"{max(peaks_mib):.1f} MiB",
         verdict(max(peaks_mib) <= 16, "<= 16 MiB"))
    for what, found in ("connections and channels that clients lost", closes), ("closed by the broker", errors):
        first = f", the first: {found[0].strip()}" if found else ""
        line("F1", SETTING, what, f"{len(found)} with {len(peaks_mib)} sidecars{first}", verdict(not found, "0"))
    direct.client.close()
