"""Healthy workers that are stopped and started again fail no message. The workers are in crashing/.

Three workers are restarted in turn: fifty times with BELLHOP_TEST_FULL_SIZE=1, else once by each signal.
"""

import contextlib
import itertools
import os
import signal
import subprocess

import pytest
from programs import HERE
from supervisor import PIKA, Starter, Supervisor

from support.rabbitmq import TIME_FACTOR, wait_until
from support.retries import TIMEOUT_S, rule
from support.runs import Tracked

ROLLS = 50 if os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1" else 3
EXIT_CODES = {signal.SIGTERM: -signal.SIGTERM, signal.SIGKILL: -signal.SIGKILL, signal.SIGINT: 0}
BACKLOG = 50


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_rolling_restarts_under_load_fail_no_run(site, bellhop, kind):
    line = Tracked(site, bellhop, {"name": "reserve", "undo": True}, "charge", retry=["50ms"], declare=kind == "quorum")
    starter = Starter(line)
    runs = starter.start([b"slow"] * BACKLOG)

    def under_load(condition, what):
        def is_met():
            if site.direct.count(line.queue("charge")) < BACKLOG:
                runs.extend(starter.start([b"slow"] * BACKLOG))
            return condition()
        wait_until(is_met, TIMEOUT_S, what)

    def open_runs():
        listed = line.runs("--limit", len(runs))
        return [listed.get(run, run) for run in runs if run not in listed or
                (listed[run]["state"], listed[run]["step"]) in (("waiting", "reserve"), ("waiting", "charge"))]

    with contextlib.ExitStack() as stack:
        workers = [stack.enter_context(Supervisor(*PIKA, line.daemon.socket, line.queue("charge"))) for _ in range(3)]
        under_load(lambda: all(worker.has_printed() for worker in workers), "a job done by each worker")
        signals = list(itertools.islice(itertools.cycle(EXIT_CODES), ROLLS))
        for number, worker in itertools.product(signals, workers):
            worker.process.send_signal(number)
            under_load(worker.restart_if_ended, "the end of a worker")
            under_load(worker.has_printed, "a job done by the new worker")
        assert [worker.exits for worker in workers] == [[EXIT_CODES[number] for number in signals]] * len(workers)
        site.wait_count(line.queue("charge"), 0)
        try:
            wait_until(lambda: not open_runs(), TIMEOUT_S, "the end of every run", pause_s=0.3)
        finally:
            print("open runs:", open_runs())

    listed = line.runs("--limit", len(runs))
    print(f"{len(runs)} runs, of which {sum(run['attempt'] > 1 for run in listed.values())} lost an attempt")
    assert {run: each["state"] for run, each in listed.items()} == dict.fromkeys(runs, "finished")
    assert not any(site.count(line.queue(end)) for end in ("charge.dlq", "reserve.undo", "failed"))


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
        taken += subprocess.check_output(
            ["/usr/bin/python3", "-B", HERE / "crashing" / "take_ten.py", daemon.socket, queue, str(prefetch), library],
            text=True, timeout=TIMEOUT_S * TIME_FACTOR).splitlines()
        assert [line for line in taken if not line.endswith(" 1")] == []
    assert sorted(taken) == sorted(f"{number} 1" for number in range(count))
