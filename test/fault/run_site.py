"""Runs of four steps whose workers fail, crash and hang at random, the faults that they meet, and their check.

Seeded: BELLHOP_TEST_SEED repeats the workers' failures and the order of the faults.
"""

import collections
import os
import random
import re
import shlex
import time

from run_clients import Collector, Journal, Publisher, Worker
from run_scripts import FINISHED, FORWARD, RETRY, STEPS, THRESHOLD, WORKED
from soak_page import figures

from support import rabbitmq
from support.bellhop import run_cli
from support.claims import CLAIM

PIPELINE = "fulfilment"
HOLD_MAX_S = 1
STEP_TIMEOUT_S = round(3 * rabbitmq.TIME_FACTOR)
PATIENCE_S = 120
BYSTANDERS_MAX = 0.02  # of all runs


class Node(rabbitmq.Node):
    def env(self):
        """A dead letter whose queue was not up yet is sent again after 2 s, not after 3 minutes."""
        env = super().env()
        env["RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS"] += " -rabbit dead_letter_worker_publisher_confirm_timeout 2000"
        return env


class Site:
    """A broker of one or more nodes, two sidecars with one store, and their clients."""

    def __init__(self, nodes, bellhop, store, seed, runs):
        self.nodes, self.store, self.runs = nodes, store, runs
        self.dice = random.Random(seed)
        self.journal = Journal(seed, PIPELINE)
        self.has_faults_to_come = True
        store.mkdir()
        urls = [node.url for node in nodes]
        self.sidecars = [bellhop({
            "broker": {"url": url, "username": "guest", "password": "guest"},
            "stores": {"claims": {"type": "filesystem", "path": str(store)}},
            "claim_check": {"threshold": THRESHOLD}, "consume": {"hold_max": f"{HOLD_MAX_S}s"},
            "pipelines": {PIPELINE: {"advance": "publish",
                                     "declare": True, "retry": RETRY, "timeout": f"{STEP_TIMEOUT_S}s", "steps": STEPS}},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": PIPELINE}}],
        }) for url in (urls, urls[::-1])]
        for sidecar in self.sidecars:
            sidecar.wait_log("pipelines declared", timeout=PATIENCE_S)
        if len(nodes) > 1:
            self.apply_advised_policies()
        nodes[0].eval("catch mnesia:sync_log().")  # RabbitMQ 3 writes declarations some time after it confirms them
        self.workers = [Worker(self.journal, sidecar.socket, step) for sidecar in self.sidecars for step in WORKED]
        self.clients = [Collector(self.journal, nodes[0].address), *self.workers,
                        Publisher(self.journal, self.sidecars[0].socket, self.wants_runs)]

    def apply_advised_policies(self):
        """While a .dlq's node is away, a message that crashes its worker reaches the broker's delivery limit."""
        done = run_cli("check", "--broker", "--config", str(self.sidecars[0].config_path))
        commands = re.findall("rabbitmqctl (set_policy .*)", done.stdout)
        assert any("at-least-once" in command for command in commands), done
        for command in commands:
            self.nodes[0].ctl(*shlex.split(command))

    def __enter__(self):
        for client in self.clients:
            client.start()
        return self

    def __exit__(self, *_):
        for client in self.clients:
            client.stopping.set()
        for client in self.clients:
            client.join()

    def wants_runs(self):
        return self.has_faults_to_come or len(self.journal.confirmed) < self.runs

    def wait_until(self, condition, what):
        """Fails when a client does, or when no run has been confirmed or has ended for a long time."""
        def progress():
            for client in self.clients:
                if client.failure:
                    raise client.failure
            return len(self.journal.confirmed), len(self.journal.open)

        while not condition():
            before = progress()
            try:
                rabbitmq.wait_until(lambda: condition() or progress() != before, PATIENCE_S, what)
            except AssertionError:
                print("open runs:", {number: self.journal.runs[number] for number in list(self.journal.open)})
                raise

    def kill_node(self):
        node = self.dice.choice(self.nodes)
        node.flush_declarations()
        # On 3.10 a new quorum queue stays without a leader if the kill comes before Raft's tables are saved.
        node.eval("[dets:sync(Table) || Table <- dets:all()], ok.")
        node.kill()
        node.launch()

    def restart_nodes(self):
        for node in self.nodes:
            node.restart()
            due = len(self.journal.confirmed) + 10
            self.wait_until(lambda: len(self.journal.confirmed) >= due, "new runs after a node's restart")

    def raise_alarm(self):
        """It lasts longer than a step may take."""
        node, over_at = self.dice.choice(self.nodes), time.monotonic() + 1.5 * STEP_TIMEOUT_S
        node.block()
        self.wait_until(lambda: any(client.is_blocked for client in self.clients) and time.monotonic() > over_at,
                        "a blocked client")
        node.unblock()

    def restart_workers(self):
        for worker in self.workers:
            worker.restart = self.dice.choice(["crash", "close"])
            self.wait_until(lambda: not worker.restart, "a worker's restart")

    def kill_sidecar(self):
        sidecar = self.dice.choice(self.sidecars)
        sidecar.kill()
        sidecar.start()

    def kill_store(self):
        """The store is away until a hop has been refused, and for long enough to park a delivery."""
        before, back_at = self.journal.refused_hops, time.monotonic() + 1.5 * HOLD_MAX_S
        away = self.store.rename(self.store.with_name("away"))
        self.wait_until(lambda: self.journal.refused_hops > before and time.monotonic() > back_at, "a refused hop")
        away.rename(self.store)

    def payload_of(self, message):
        is_claim = message.body.startswith(CLAIM)
        return (self.store / message.body[len(CLAIM):].decode()).read_bytes() if is_claim else message.body


FAULT_NAMES = {Site.restart_nodes: "rolling restarts", Site.kill_node: "killed nodes", Site.raise_alarm: "alarms",
               Site.kill_sidecar: "killed sidecars", Site.restart_workers: "restarts of all workers",
               Site.kill_store: "store outages"}


def is_side_exit(end, message):
    """Whether the faults took a message off its script's path. Such a message waits for `bellhop replay`."""
    if end.endswith(".parked"):
        assert "store unavailable" in message.headers["x-acemq-error"], message
        return True
    return any(death["reason"] == "delivery_limit" for death in message.headers.get("x-death", []))


def check(site, run):
    """Returns how the run ended."""
    script = run.script
    assert run.ends and len(run.ids) == 1, run
    if run.is_bystander:
        assert all(site.payload_of(message) in (script.order, script.receipt) for _, message in run.ends), run
        return "bystander"
    done = list(dict.fromkeys(run.done))  # a crash may repeat a step, but none may come first before its turn
    assert done == script.done[:len(done)], run
    for end, message in run.ends:
        assert site.payload_of(message) == script.payload_at(FORWARD[-1] if end == FINISHED else
                                                             end.rpartition(".")[0]), run
    ends = [(end, message) for end, message in run.ends if not is_side_exit(end, message)]
    if not ends:
        return "parked" if run.ends[0][0].endswith(".parked") else "at the delivery limit"
    assert done == script.done and {end for end, _ in ends} == {script.end}, run
    if script.end != "failed":
        return FINISHED if script.end == FINISHED else "dead-lettered"
    for _, message in ends:
        assert message.headers["bellhop-failed-step"] == script.failed_step, run
        assert message.headers["bellhop-failed-route"] == ",".join(FORWARD), run
    return "undone"


def soak(nodes, bellhop, store, runs, faults):
    """`faults` says how often to call which method of Site. They are spread over `runs` runs. Returns the figures."""
    seed = os.environ.get("BELLHOP_TEST_SEED") or str(time.time_ns())
    print("BELLHOP_TEST_SEED =", seed)
    with Site(nodes, bellhop, store, seed, runs) as site:
        journal = site.journal
        met = {FAULT_NAMES[fault]: count for fault, count in faults.items()}
        faults = list(collections.Counter(faults).elements())
        site.dice.shuffle(faults)
        for fault in faults:
            due = len(journal.confirmed) + runs // (len(faults) + 1)
            site.wait_until(lambda: len(journal.confirmed) >= due, f"{due} confirmed runs")
            print(f"{fault.__name__} after {len(journal.confirmed)} runs")
            fault(site)
        site.has_faults_to_come = False
        site.wait_until(lambda: len(journal.confirmed) >= runs and not journal.open, "the end of every run")

    assert [client.failure for client in site.clients if client.failure] == []
    outcomes = collections.Counter(check(site, journal.runs[number]) for number in journal.confirmed)
    repeated = sum(len(run.done) - len(set(run.done)) for run in journal.runs.values())
    print(f"{len(journal.confirmed)} confirmed runs: {dict(outcomes)}; {journal.refused_hops} refused hops, "
          f"{repeated} repeated steps, {journal.crashes} crashes, {journal.timeouts} timeouts")
    assert outcomes.keys() >= {FINISHED, "undone", "dead-lettered"}
    assert journal.crashes and journal.timeouts
    bystanders = [run for run in journal.runs.values() if run.is_bystander]
    assert len(bystanders) <= BYSTANDERS_MAX * len(journal.runs), bystanders
    confirmed = [journal.runs[number] for number in journal.confirmed]
    return figures(seed, {**met, "worker crashes": journal.crashes, "step timeouts": journal.timeouts},
                   [(run.done, [end for end, _ in run.ends]) for run in confirmed])
