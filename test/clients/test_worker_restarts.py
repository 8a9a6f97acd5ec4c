"""Healthy workers that are stopped and started again fail no message. The workers are in crashing/.

Three workers are restarted in turn: fifty times with BELLHOP_TEST_FULL_SIZE=1, else once by each signal. They
share one sidecar, or each is a pod that gets a new sidecar with each restart.
"""

import contextlib
import itertools
import os
import signal
import subprocess

import pytest
from programs import HERE
from supervisor import PIKA, RECOVERING_JAVA, Starter, Supervisor

from support import amqp
from support.rabbitmq import TIME_FACTOR, wait_until
from support.retries import ATTEMPT, REASON, TIMEOUT_S, rule
from support.runs import Tracked, run_of

ROLLS = 50 if os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1" else 3
EXIT_CODES = {signal.SIGTERM: -signal.SIGTERM, signal.SIGKILL: -signal.SIGKILL, signal.SIGINT: 0}
SIGNALS = list(itertools.islice(itertools.cycle(EXIT_CODES), ROLLS))
BACKLOG = 50
FAILURES = ("charge.dlq", "charge.parked", "reserve.undo", "failed")


def shop(site, bellhop, kind, *more_steps):
    return Tracked(site, bellhop, {"name": "reserve", "undo": True}, "charge", *more_steps, retry=["50ms"],
                   declare=kind == "quorum")


def take_all(line, stop):
    """{run: message}, straight from the broker."""
    return {run_of(each): each for each in iter(lambda: line.site.direct.get(line.queue(stop), no_ack=True), None)}


class Load:
    """Keeps a backlog at the step charge while the test waits."""

    def __init__(self, line):
        self.line, self.starter = line, Starter(line)
        self.runs = self.starter.start([b"slow"] * BACKLOG)

    def until(self, condition, what):
        def is_met():
            if self.line.site.direct.count(self.line.queue("charge")) < BACKLOG:
                self.runs.extend(self.starter.start([b"slow"] * BACKLOG))
            return condition()
        wait_until(is_met, TIMEOUT_S, what)


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_rolling_restarts_under_load_fail_no_run(site, bellhop, kind):
    line = shop(site, bellhop, kind)
    load = Load(line)
    runs = load.runs

    def open_runs():
        listed = line.runs("--limit", len(runs))
        return [listed.get(run, run) for run in runs if run not in listed or
                listed[run]["state"] in ("waiting", "retrying", "incomplete")]

    with contextlib.ExitStack() as stack:
        workers = [stack.enter_context(Supervisor(*PIKA, line.daemon.socket, line.queue("charge"))) for _ in range(3)]
        load.until(lambda: all(worker.has_printed() for worker in workers), "a job done by each worker")
        for number, worker in itertools.product(SIGNALS, workers):
            worker.process.send_signal(number)
            load.until(worker.restart_if_ended, "the end of a worker")
            load.until(worker.has_printed, "a job done by the new worker")
        assert [worker.exits for worker in workers] == [[EXIT_CODES[number] for number in SIGNALS]] * len(workers)
        site.wait_count(line.queue("charge"), 0)
        try:
            wait_until(lambda: not open_runs(), TIMEOUT_S, "the end of every run", pause_s=0.3)
        finally:
            print("open runs:", open_runs())

    listed = line.runs("--limit", len(runs))
    print(f"{len(runs)} runs, of which {sum(run['attempt'] > 1 for run in listed.values())} lost an attempt")
    assert {run: each["state"] for run, each in listed.items()} == dict.fromkeys(runs, "finished")
    assert not any(site.count(line.queue(end)) for end in FAILURES)


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_rolling_restarts_with_a_new_sidecar_each_time_fail_no_run(site, bellhop, kind):
    """A killed sidecar loses run events, so the runs are counted in the next step's queue."""
    line = shop(site, bellhop, kind, "ship")
    load, shipped = Load(line), set()

    def have_all_arrived():
        shipped.update(take_all(line, "ship"))
        assert [end for end in FAILURES if site.count(line.queue(end))] == []
        return shipped == set(load.runs)

    with contextlib.ExitStack() as stack:
        pods = {sidecar: stack.enter_context(Supervisor(*PIKA, sidecar.socket, line.queue("charge")))
                for sidecar in [line.sidecar("billing") for _ in range(3)]}
        load.until(lambda: all(worker.has_printed() for worker in pods.values()), "a job done by each worker")
        for number, (sidecar, worker) in itertools.product(SIGNALS, pods.items()):
            worker.process.send_signal(number)
            if number == signal.SIGKILL:
                sidecar.kill()
            load.until(lambda: worker.process.poll() is not None, "the end of a worker")
            sidecar.restart()
            worker.restart_if_ended()
            load.until(worker.has_printed, "a job done by the new worker")
        wait_until(have_all_arrived, TIMEOUT_S, "every run at the next step", pause_s=0.3)
    print(len(shipped), "runs")


@pytest.mark.parametrize("payload", ["change", "read"])
def test_a_java_worker_hops_each_order_after_its_automatic_recovery(site, bellhop, payload):
    """The client then adds the last tag of its former channel to every tag."""
    line = Tracked(site, bellhop, {"name": "charge", "payload": payload}, "ship", track=False)
    sidecar = line.sidecar("billing")

    def start(orders):
        for order in orders:
            line.start(order.encode(), message_id=order)

    def shipped(count):
        site.wait_count(line.queue("ship"), count)
        return sorted((each.properties["message_id"], each.body.decode()) for each in take_all(line, "ship").values())

    with Supervisor(*RECOVERING_JAVA, sidecar.socket, line.queue("charge"), payload):
        start("abc")
        shipped(3)
        sidecar.sigterm()
        sidecar.wait()
        start("0123456789")
        sidecar.restart()
        assert shipped(10) == [(order, order) for order in "0123456789"]


def serve_one(line, prefetch, is_over):
    """A new pod does one job and exits, or its worker dies of it. Returns the delivery, if there was one."""
    sidecar = line.sidecar("job")
    worker, delivery = line.site.worker(sidecar, line.queue("charge"), prefetch), None

    def has_job():
        nonlocal delivery
        with contextlib.suppress(amqp.Timeout):
            delivery = worker.deliver(timeout=0.2)
        return delivery

    wait_until(lambda: has_job() or is_over(), TIMEOUT_S, "a job, or the end of every run")
    if delivery and delivery.body == b"poison":
        worker.client.abort()
    else:
        assert not delivery or line.send_on(delivery, channel=worker) == "ack"
        worker.client.close()
    sidecar.stop()
    return delivery


@pytest.mark.parametrize("prefetch", [1, 5])
@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_with_a_pod_for_each_message_only_the_poison_is_undone(site, bellhop, kind, prefetch):
    line, jobs = shop(site, bellhop, kind, "ship"), [b"job"] * 5 + [b"poison"] + [b"job"] * 6
    healthy = Starter(line).start(jobs)
    poison = healthy.pop(jobs.index(b"poison"))
    served, shipped, undone = [], {}, {}

    def is_over():
        shipped.update(take_all(line, "ship"))
        undone.update(take_all(line, "reserve.undo"))
        return len(shipped | undone) == len(jobs)

    while not is_over():
        assert len(served) < len(jobs) + 30, "the message kills its worker again and again"
        served.append(serve_one(line, prefetch, is_over))
    print("served:", [(each.body, each.headers[ATTEMPT]) for each in served if each])
    assert (set(shipped), list(undone)) == (set(healthy), [poison])
    assert "worker lost" in undone[poison].headers[REASON]
    assert not site.count(line.queue("charge.dlq"))


# RabbitMQ 3's quorum queues put a requeued message at their back. With 70 messages and a prefetch of 10, the same ones
# would then be prefetched at several stops.
@pytest.mark.parametrize("library, count, prefetch",
                         [("pika", 60, 0), ("pika", 70, 10), ("aio-pika", 40, 25), ("kombu", 40, 25)])
@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_consumer_that_takes_ten_and_exits_costs_no_attempt(site, bellhop, kind, library, count, prefetch):
    queue = site.queue(kind)
    config = rule(queue, "10ms", broker={"url": f"{site.node.url}/{site.vhost}", "username": "guest",
                                         "password": "guest"})
    daemon = bellhop(config)
    site.put(queue, *(b"%d" % number for number in range(count)))
    taken = []
    for left in range(count, 0, -10):
        site.wait_count(queue, left)
        # A reject waits 50 ms for its cancel, and other tests can keep the consumer off the processor for longer.
        taken += subprocess.check_output(
            ["nice", "-n", "-20", "/usr/bin/python3", "-B", HERE / "crashing" / "take_ten.py", daemon.socket, queue,
             str(prefetch), library],
            text=True, timeout=TIMEOUT_S * TIME_FACTOR).splitlines()
    assert sorted(int(line.split()[0]) for line in taken) == list(range(count))
    assert [line for line in taken if not line.endswith(" 1")] == []
