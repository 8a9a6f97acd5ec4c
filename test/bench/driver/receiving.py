"""W1: `work --post` against an amqplib consumer. W3: the other ways to receive, each against its amqplib program.
W4: plain HTTP receives against an amqplib consumer."""

import contextlib
import json
import os
import pathlib
import subprocess
import tempfile
import time
import types
from collections.abc import Callable, Iterator
from functools import partial
from http.client import HTTPConnection
from statistics import median
from typing import Any

from . import processes, report
from .bench import Bench
from .services import Bellhop, HAProxy

HERE = pathlib.Path(__file__).resolve().parent
NODE_MODULES = os.environ.get("BELLHOP_TEST_NODE_MODULES", str(HERE.parents[2] / "build/node/node_modules"))
WORKERS = 16
QUEUE, NEXT_QUEUE, STEP, NEXT_STEP = "receiving", "receiving-next", "steps.one", "steps.two"
COMMAND = ["wc", "-c"]
SIZES = {"1 KiB": 1 << 10, "10 MiB": 10 << 20}
CONFIG = """\
stores:
  claims: {{ type: filesystem, path: {store} }}
claim_check: {{ store: claims }}
pipelines:
  steps: {{ steps: [one, two], advance: publish, declare: true }}
routes:
  - {{ name: steps, match: {{ exchange: steps-start }}, slip: {{ pipeline: steps }} }}
http: {{ enabled: true, consume: ["#"], confirm_timeout: 2m }}
"""


def node(mode: str, **arguments: Any) -> list[str]:
    return ["env", f"NODE_PATH={NODE_MODULES}", "node", str(HERE / "workers.js"), mode, json.dumps(arguments)]


def output_of(command: list[str]) -> str:
    done = subprocess.run(command, capture_output=True, text=True, timeout=300)
    if done.returncode != 0:
        raise RuntimeError(f"{' '.join(command)}\n{done.stderr}")
    return done.stdout


def rate_of(ends_ms: list[float]) -> float:
    """Without the first messages, for which the worker was still connecting."""
    first = max(WORKERS, len(ends_ms) // 8)
    return (len(ends_ms) - first) / (ends_ms[-1] - ends_ms[first - 1]) * 1000


class Site:
    """The web service, and a bellhop that reaches the broker at `port`, as amqplib does. Each trial is of bellhop's
    side (`ours`) or of amqplib's."""

    def __init__(self, bench: Bench, port: int) -> None:
        self.bench, self.port, self.store = bench, port, pathlib.Path(tempfile.mkdtemp(dir=bench.folder))
        self.log_path = str(self.store.with_suffix(".log"))
        self.bellhop = Bellhop(bench.folder, types.SimpleNamespace(port=port), bench.bellhop_binary, "stamp",
                               extra=CONFIG.format(store=self.store), logs_in=True)
        self.socket = self.bellhop.unix.removeprefix("unix:")
        [self.web_port] = processes.free_ports(1)
        service = processes.start(["node", str(HERE / "web_service.js"), str(self.web_port)], self.log_path)
        processes.wait_until(lambda: processes.accepts(f"tcp:127.0.0.1:{self.web_port}"), "Node", service,
                             self.log_path)
        self.publish(True, 1, 8, is_step=True)  # bellhop has then declared the steps' queues

    def ask_service(self, path: str = "/", method: str = "GET") -> Any:
        with contextlib.closing(HTTPConnection("127.0.0.1", self.web_port)) as connection:
            connection.request(method, path)
            return json.load(connection.getresponse())

    def publish(self, ours: bool, count: int, size: int, is_step: bool = False, apart_ms: int = 0) -> None:
        output_of(node("publish", port=self.bellhop.tcp_port if ours else self.bench.broker.port, key=QUEUE,
                       exchange="steps-start" if ours and is_step else "", count=count, size=size, apart_ms=apart_ms))

    def fill(self, ours: bool, count: int, size: int, is_step: bool = False) -> None:
        output_of(node("prepare", port=self.bench.broker.port, fresh=[QUEUE, NEXT_QUEUE], purged=[STEP, NEXT_STEP]))
        for payload in self.store.rglob("[!.]*"):
            if payload.is_file():
                payload.unlink()
        self.ask_service(method="DELETE")
        self.publish(ours and (is_step or size > SIZES["1 KiB"]), count, size, is_step)

    def work(self, queue: str, *how: str) -> list[str]:
        return [str(self.bench.bellhop_binary), "work", queue, "--socket", self.socket, "--concurrency", str(WORKERS),
                *how]

    def peer(self, mode: str, **more: Any) -> list[str]:
        return node(mode, **{"port": self.port, "queue": QUEUE, "workers": WORKERS, **more})

    @contextlib.contextmanager
    def posting(self, ours: bool, path: str, count: int, **peer: Any) -> Iterator[None]:
        """Ends when the service has had so many requests. `peer` changes the arguments of amqplib's side."""
        is_step = path == "/step"
        command = (self.work(STEP if is_step else QUEUE, "--post", f"http://127.0.0.1:{self.web_port}{path}") if ours
                   else self.peer("step" if is_step else "post", next=NEXT_QUEUE,
                                  service={"host": "127.0.0.1", "port": self.web_port, "path": path}, **peer))
        with processes.scope():
            worker = processes.start(command, self.log_path)
            yield
            deadline = time.monotonic() + 300
            while self.ask_service("/count") < count:
                if worker.poll() is not None or time.monotonic() > deadline:
                    raise RuntimeError(f"{' '.join(command)}\n{pathlib.Path(self.log_path).read_text()}")
                time.sleep(0.2)
        if (requests := self.ask_service("/count")) != count:
            raise RuntimeError(f"{' '.join(command)} made {requests} requests for {count} messages")

    def post_rate(self, ours: bool, count: int, size: int, path: str = "/", **peer: Any) -> float:
        self.fill(ours, count, size, path == "/step")
        with self.posting(ours, path, count, **peer):
            pass
        return rate_of(self.ask_service()["ends"])

    def idle_delay_ms(self, ours: bool, count: int) -> float:
        """The first messages come while the worker starts."""
        early = 6
        self.fill(ours, 0, SIZES["1 KiB"])
        with self.posting(ours, "/timed", early + count):
            self.publish(False, early + count, SIZES["1 KiB"], apart_ms=130)
        return float(median(self.ask_service()["delays"][early:]))

    def receive_delay_ms(self, ours: bool, count: int) -> float:
        """As idle_delay_ms(), for a program that takes the messages itself."""
        early = 6
        self.fill(ours, 0, SIZES["1 KiB"])
        command = self.peer("receive" if ours else "consume", socket=self.socket, count=early + count, delays=True)
        with subprocess.Popen(command, stdout=subprocess.PIPE) as worker:
            try:
                self.publish(False, early + count, SIZES["1 KiB"], apart_ms=130)
                return float(median(json.loads(worker.communicate(timeout=60)[0])[early:]))
            finally:
                worker.kill()

    def command_rate(self, ours: bool, count: int, size: int) -> float:
        self.fill(ours, count, size)
        command = self.work(QUEUE, "--", *COMMAND) if ours else self.peer("command", command=COMMAND)
        with open(self.log_path, "w") as log, subprocess.Popen(command, stdout=subprocess.PIPE, stderr=log) as worker:
            try:
                lines = zip(range(count), worker.stdout or [])
                ends_ms = [time.monotonic() * 1000 for _, line in lines if int(line) == size]
            finally:
                worker.terminate()
        if len(ends_ms) != count:
            raise RuntimeError(f"{' '.join(command)}\n{pathlib.Path(self.log_path).read_text()}")
        return rate_of(ends_ms)

    def receive_rate(self, ours: bool, count: int, size: int, prefers: bool = False) -> float:
        self.fill(ours, count, size)
        return rate_of(json.loads(output_of(self.peer("receive" if ours else "consume", socket=self.socket,
                                                      count=count, prefers=prefers))))


def both_sides(bench: Bench, trial: Callable[..., float], *arguments: Any, warm_up: bool = True) -> list[list[float]]:
    results = bench.interleaved({ours: partial(trial, ours, *arguments) for ours in (True, False)}, warm_up)
    return [results[True], results[False]]


def messages(bench: Bench, count: int) -> int:
    return int(max(2 * WORKERS, bench.scaled(count)))


def compare_backlogs(bench: Bench, site: Site, setting: str, place: str) -> None:
    """The floor is amqplib's program with what the door adds to it: a connection for each worker, and a proxy."""
    trial = partial(site.post_rate, count=messages(bench, 6000), size=SIZES["1 KiB"])
    proxy = HAProxy(bench.folder, types.SimpleNamespace(port=site.port))
    rates = bench.interleaved({"work --post": partial(trial, True), "amqplib": partial(trial, False),
                               "the floor": partial(trial, False, port=proxy.tcp_port, connections=WORKERS)})
    for ours, theirs, target in (("work --post", "amqplib", 0.7), ("the floor", "amqplib", None),
                                 ("work --post", "the floor", 0.9)):
        report.ratio_line("W1", setting, f"{place}, {ours} / {theirs}", rates[ours], rates[theirs], "/s", target)


def compare_delays(bench: Bench, identity: str, setting: str, what: str, trial: Callable[..., float]) -> None:
    report.recorded[what] = both_sides(bench, trial, bench.scaled(11), warm_up=False)
    ours, theirs = map(median, report.recorded[what])
    report.line(identity, setting, what, f"{ours:.1f} against {theirs:.1f} ms",
                report.verdict(ours <= theirs + 5, "<= amqplib's + 5 ms"))


def w1(bench: Bench) -> None:
    if not bench.bellhop_binary:
        return
    setting = f"unix, {WORKERS} at once, quorum"
    with processes.scope():
        [far_port] = processes.free_ports(1)
        log_path = os.path.join(bench.folder, "relay.log")
        relay = processes.start(node("relay", port=far_port, to=bench.broker.port), log_path)
        processes.wait_until(lambda: processes.accepts(f"tcp:127.0.0.1:{far_port}"), "the relay", relay, log_path)
        for place, port in ("loopback", bench.broker.port), ("2 ms away", far_port):
            with processes.scope():
                site = Site(bench, port)
                compare_backlogs(bench, site, setting, place)
                compare_delays(bench, "W1", setting, f"{place}, delay when idle", site.idle_delay_ms)


def w3(bench: Bench) -> None:
    if not bench.bellhop_binary:
        return
    with processes.scope():
        site = Site(bench, bench.broker.port)
        ways = {"work -- COMMAND": (site.command_rate, 1000), "step": (partial(site.post_rate, path="/step"), 3000),
                "receives": (site.receive_rate, 1000),
                "Prefer: consumer": (partial(site.receive_rate, prefers=True), 3000)}
        for title, size in SIZES.items():
            if title.replace(" ", "") not in bench.sizes:
                continue
            for way, (trial, small_count) in ways.items():
                is_small = size == SIZES["1 KiB"]
                sides = both_sides(bench, trial, messages(bench, small_count if is_small else 64), size,
                                   warm_up=is_small)
                report.ratio_line("W3", f"unix, {WORKERS} at once, quorum", f"{way}, {title} / amqplib", *sides, "/s")


def w4(bench: Bench) -> None:
    if not bench.bellhop_binary:
        return
    setting = f"unix, {WORKERS} at once, quorum"
    with processes.scope():
        site = Site(bench, bench.broker.port)
        sides = both_sides(bench, site.receive_rate, messages(bench, 3000), SIZES["1 KiB"])
        report.ratio_line("W4", setting, "plain receives / amqplib", *sides, "/s", 0.16)
        compare_delays(bench, "W4", setting, "plain receives, delay when idle", site.receive_delay_ms)
