"""Runs through twelve pods that disagree, come and go, on a broker without any policy.

BELLHOP_TEST_FULL_SIZE=1 makes it 2,000 runs on three nodes of RabbitMQ 4.3. BELLHOP_TEST_SEED repeats the orders, the
replacements and how late each pod learns of a change.
"""

import collections
import json
import os
import random
import signal
import time

import pytest
from fleet_clients import (FIRST_POISON, PIPELINE, POISON_EVERY, ROUTES, THRESHOLD_BYTES, UNDO, VERSIONS, Journal,
                           Publisher, Worker)
from run_site import PATIENCE_S
from soak_page import figures

from support import rabbitmq
from support.bellhop import run_cli, short_waits
from support.claims import CLAIM
from support.cluster import Cluster
from support.retries import ERROR, REASON, Site

IS_FULL_SIZE = os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1"
RUNS, RUNS_PER_S = (2000, 25) if IS_FULL_SIZE else (500, 12)
RUNS_PER_REPLACEMENT, OPEN_RUNS_MAX = 20, 100
LAST_KILL = RUNS * 2 // 3  # so that `runs` has to be exact about all later runs
CRASHES_MAX = 60  # for each poison. It takes 14 if every sidecar dies with it, and a kill can duplicate it
LATE_S_MAX = 10
STEPS = ROUTES[2]
ROLES = ["shop", *STEPS, *STEPS, "charge"]  # the last has the wrong folder
ENDS = ["failed", *(f"{stop}.{end}" for stop in [*STEPS, *UNDO.values()] for end in ("dlq", "parked"))]
STATES = {"failed": "undone", "dlq": "dead-lettered", "parked": "parked"}
STATES_WITH_LOST_EVENTS = {None, "incomplete", "waiting", "retrying", "undoing"}
WRONG_STORE, UNKNOWN_STEP = "writer and reader use different stores", "lacks step"


@pytest.fixture(scope="module")
def own_rabbit():
    if not IS_FULL_SIZE:
        node = rabbitmq.Node.start()
        yield node
        node.stop()
        return
    if os.geteuid() != 0 or rabbitmq.version() < (4, 3):
        pytest.skip("a cluster needs root, and the RabbitMQ 4.3 that test/run long then installs")
    with Cluster() as cluster:
        yield cluster


class Pod:
    """A place for a sidecar and its client. A replacement starts with the same version of the file."""

    def __init__(self, fleet, number):
        self.fleet, self.role, self.is_odd = fleet, ROLES[number], number == len(ROLES) - 1
        self.node = fleet.nodes[number % len(fleet.nodes)]
        self.dice = random.Random(f"{fleet.journal.seed}/pod {number}")
        self.version, self.learns_at = 0, 0
        self.sidecar = self.client = None

    def start(self):
        self.sidecar = self.fleet.bellhop({
            "service": self.role, "broker": {"url": self.node.url, "username": "guest", "password": "guest"},
            "stores": {"claims": {"type": "filesystem", "path": str(self.fleet.folders[self.is_odd])}},
            "claim_check": {"threshold": THRESHOLD_BYTES},
            "consume": {"hold_max": f"{1 if self.is_odd else LATE_S_MAX + 5}s"},
            "pipelines": {PIPELINE: {"declare": True, "track": True, "advance": "ack", "retry": ["50ms"],
                                     "steps": VERSIONS[self.version]}},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": PIPELINE}}],
            "limits": {"drain_timeout": "55s"},  # a busy broker must not cost an orderly stop its events
        }, env=short_waits(linger=40_000))
        self.client = None

    def tend(self):
        fleet = self.fleet
        if self.client and not self.client.is_alive():
            self.replace(Pod.stop_client)
        if not self.client and self.role == "shop":
            self.client = Publisher(fleet.journal, self.sidecar, fleet.wants_run)
            self.client.start()
        elif not self.client and any(self.role in route for route in ROUTES[:fleet.version + 1]):
            self.client = Worker(fleet.journal, self.sidecar, self.role, self.on_poison)
            self.client.start()
        if self.version < fleet.version and time.monotonic() > self.learns_at and not self.awaits_first_hold():
            self.learn()

    def awaits_first_hold(self):
        """On any machine, some run must reach a new step before its sidecars know it."""
        is_new = self.role in set(ROUTES[self.fleet.version]) - set(ROUTES[self.version])
        return is_new and not self.fleet.has_logged(f"{UNKNOWN_STEP} '{self.role}'")

    def learn(self):
        self.version, path = self.fleet.version, self.sidecar.config_path
        config = json.loads(path.read_text())
        config["pipelines"][PIPELINE]["steps"] = VERSIONS[self.version]
        path.with_suffix(".new").write_text(json.dumps(config))
        path.with_suffix(".new").rename(path)
        self.sidecar.process.send_signal(signal.SIGHUP)

    def on_poison(self):
        if self.dice.random() < 0.5:
            self.kill()

    def kill(self):
        if len(self.fleet.journal.runs) < LAST_KILL:
            self.sidecar.kill()
            assert self.sidecar.process.returncode in (0, -signal.SIGKILL), self.sidecar.log
            self.fleet.killed.add(self.sidecar)
            self.fleet.runs_at_last_kill = len(self.fleet.journal.runs)

    def drain(self):
        if self.sidecar.told_to_end is None:
            self.sidecar.sigterm()

    def stop_client(self):
        if self.client:
            self.client.stopping.set()
            self.client.join()

    def replace(self, first_move):
        first_move(self)
        self.stop_client()
        if self.client and self.client.failure:
            raise self.client.failure
        self.drain()
        self.start()


class Fleet:
    def __init__(self, nodes, bellhop, folder, seed):
        self.nodes, self.bellhop, self.folders = nodes, bellhop, [folder / "claims", folder / "wrong"]
        self.journal, self.direct = Journal(seed, PIPELINE), Site(nodes[0], "/", None)
        self.replacing, self.changing = (random.Random(f"{seed}/{use}") for use in ("replace", "change"))
        self.version = self.replacements = self.runs_at_last_kill = self.next_run_at = self.next_collection_at = 0
        self.killed, self.is_publishing = set(), True
        self.pods = [Pod(self, number) for number in range(len(ROLES))]

    def __enter__(self):
        for folder in self.folders:
            folder.mkdir()
        for pod in self.pods:
            pod.start()
            pod.sidecar.wait_log("pipelines declared", timeout=PATIENCE_S)
        return self

    def __exit__(self, *_):
        for pod in self.pods:
            pod.stop_client()
        self.direct.close()

    def wants_run(self):
        if not self.is_publishing or time.monotonic() < self.next_run_at or len(self.journal.open) >= self.open_max():
            return False
        self.next_run_at = max(self.next_run_at, time.monotonic() - 1) + 1 / RUNS_PER_S
        return True

    def open_max(self):
        """Runs pile up at a step whose sidecars are late, and the replacements must go on meanwhile."""
        return OPEN_RUNS_MAX + (0 if self.agrees() else LATE_S_MAX * RUNS_PER_S)

    def agrees(self):
        return all(pod.version == self.version for pod in self.pods)

    def has_logged(self, text):
        return any(text in sidecar.log for sidecar in self.bellhop.running)

    def has_run(self, route):
        return any(run.route == route for run in list(self.journal.runs.values()))

    def change_pipeline(self):
        self.version += 1
        for pod in self.pods:
            late_s = self.changing.uniform(0, LATE_S_MAX / 2 if pod.role == "shop" else LATE_S_MAX)
            pod.learns_at = time.monotonic() + late_s

    def tend(self):
        journal = self.journal
        assert journal.crashes <= CRASHES_MAX * (1 + len(journal.runs) // POISON_EVERY), "a poison kills for ever"
        if self.replacements < len(journal.runs) // RUNS_PER_REPLACEMENT:
            self.replacements += 1
            self.replacing.choice(self.pods).replace(self.replacing.choice([Pod.stop_client, Pod.drain, Pod.kill]))
        for pod in self.pods:
            pod.tend()
        if time.monotonic() > self.next_collection_at:
            self.collect()
            self.next_collection_at = time.monotonic() + 3

    def collect(self):
        for end in ENDS:
            for _ in range(self.direct.count(f"{PIPELINE}.{end}") or 0):
                if message := self.direct.direct.get(f"{PIPELINE}.{end}", no_ack=True):
                    self.journal.keep(message, end)

    def tend_until(self, condition, what, pause_s=0.05):
        rabbitmq.wait_until(lambda: self.tend() or condition(), 2 * PATIENCE_S, what, pause_s)

    def payload_of(self, message):
        if not message.body.startswith(CLAIM):
            return message.body
        key = message.body[len(CLAIM):].decode()
        return next(((folder / key).read_bytes() for folder in self.folders if (folder / key).exists()), None)

    def may_lack_events(self, run):
        """A sidecar can also park a run, or fail its attempt, without showing it to a worker."""
        return run.sidecars & self.killed or (
            run.number < self.runs_at_last_kill and (run.kept or run.has_lost_attempt))

    def disagreements(self, runs):
        """The runs of which `bellhop runs` says something else than the clients saw."""
        done = run_cli("runs", "--json", "--pipeline", PIPELINE, "--limit", len(self.journal.runs),
                       "--config", self.pods[0].sidecar.config_path, timeout=PATIENCE_S)
        assert done.returncode == 0, done
        shown = {each["run"]: each["state"] for each in json.loads(done.stdout)["runs"]}
        return [(shown.get(run.id), run) for run in runs if shown.get(run.id) not in
                states_of(run) | (STATES_WITH_LOST_EVENTS if self.may_lack_events(run) else set())]


def states_of(run):
    """Duplicates may end in different ways."""
    return {STATES[end.rpartition(".")[2]] for end, _ in run.kept} | ({"finished"} if STEPS[-1] in run.done else set())


def check(fleet, run):
    done = list(dict.fromkeys(run.done))  # a step may be repeated, but none may come first before its turn
    assert run.route in ROUTES and done == run.path()[:len(done)] and states_of(run), run
    for end, message in run.kept:
        assert fleet.payload_of(message) == run.payload_at(end.rpartition(".")[0]), run
        if end == "failed":
            assert done == run.path() and "worker lost" in message.headers[REASON], run
        elif end.endswith(".parked"):
            assert WRONG_STORE in message.headers[ERROR] or UNKNOWN_STEP in message.headers[ERROR], run
        else:  # its last sidecar did not know all the steps before
            assert end == f"{run.kills_at}.dlq" and "cannot be undone" in message.headers.get(ERROR, ""), run


def test_every_confirmed_run_is_finished_undone_or_kept(own_rabbit, bellhop, tmp_path, record_property):
    seed = os.environ.get("BELLHOP_TEST_SEED") or str(time.time_ns())
    print("BELLHOP_TEST_SEED =", seed)
    with Fleet(own_rabbit.nodes if IS_FULL_SIZE else [own_rabbit], bellhop, tmp_path, seed) as fleet:
        journal = fleet.journal
        for version, route in enumerate(ROUTES):
            if version:
                fleet.change_pipeline()
            due = RUNS * (version + 1) // len(ROUTES)
            fleet.tend_until(lambda: len(journal.confirmed) >= due and fleet.agrees() and fleet.has_run(route),
                             f"{due} runs, and version {version} in every pod")
        fleet.tend_until(lambda: fleet.has_logged(WRONG_STORE), "a claim from another folder")
        fleet.is_publishing = False
        try:
            fleet.tend_until(lambda: not journal.open, "the end of every run")
        finally:
            print("open runs:", [journal.runs[number] for number in list(journal.open)])
        runs = [journal.runs[number] for number in list(journal.confirmed)]
        try:
            fleet.tend_until(lambda: not fleet.disagreements(runs), "the same states in `bellhop runs`", pause_s=1)
        finally:
            print("disagreements:", fleet.disagreements(runs))

    assert [pod.client.failure for pod in fleet.pods if pod.client.failure] == []
    for run in runs:
        check(fleet, run)
    assert FIRST_POISON not in journal.confirmed or states_of(journal.runs[FIRST_POISON]) == {"undone"}
    print(f"{len(runs)} confirmed runs: {dict(collections.Counter('+'.join(sorted(states_of(run))) for run in runs))}; "
          f"{len(bellhop.running)} sidecars, {len(fleet.killed)} killed; {journal.crashes} crashes, "
          f"{sum(len(run.done) - len(set(run.done)) for run in runs)} repeated steps, "
          f"{sum(run.has_lost_attempt and not run.kills_at for run in runs)} healthy runs lost an attempt, "
          f"{sum(not fleet.may_lack_events(run) for run in runs)} compared exactly")
    faults = {"stopped pods": len(bellhop.running) - len(ROLES) - len(fleet.killed), "killed pods": len(fleet.killed),
              "worker crashes": journal.crashes, "changes of the pipeline": fleet.version}
    record_property("fleet", figures(seed, faults, [
        (run.done, ["finished"] * run.done.count(STEPS[-1]) + [end for end, _ in run.kept]) for run in runs]))
