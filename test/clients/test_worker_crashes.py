"""One message among 200 kills its worker, which is restarted each time. The workers are in crashing/."""

import signal
from typing import NamedTuple

import pytest
from supervisor import AMQPLIB, BUNNY, JAVA, PIKA, Starter, Supervisor

from support.rabbitmq import wait_until
from support.retries import ERROR, REASON, TIMEOUT_S
from support.runs import Tracked, path_of, run_of

LOST = "worker lost"
JOBS = [b"job"] * 60 + [b"poison"] + [b"job"] * 139
CRASHES = 4  # two for each of the two attempts
CRASHES_MAX = 15  # below the delivery limit of RabbitMQ 4


class Worker(NamedTuple):
    command: list
    is_concurrent: bool
    exit_code: int = -signal.SIGKILL
    arguments: tuple = ()


WORKERS = {"pika killed": Worker(PIKA, False), "pika raising": Worker(PIKA, False, 1, ("raise",)),
           "amqplib": Worker(AMQPLIB, True), "bunny": Worker(BUNNY, True), "java": Worker(JAVA, True, 137)}


def serve_until_poison_is_in(line, end, worker):
    """Returns the exit codes of the worker, once the other runs have finished too."""
    with Supervisor(*worker.command, line.daemon.socket, line.queue("charge"), *worker.arguments) as supervisor:
        def has_failed_for_good():
            supervisor.restart_if_ended()
            assert len(supervisor.exits) <= CRASHES_MAX, "the message kills its worker again and again"
            return line.site.count(line.queue(end)) and len(supervisor.exits) >= CRASHES

        def have_finished():
            supervisor.restart_if_ended()
            return sum(run["state"] == "finished" for run in line.runs().values()) >= len(JOBS) - 1

        wait_until(has_failed_for_good, TIMEOUT_S, f"a message in {end}", pause_s=0.05)
        wait_until(have_finished, TIMEOUT_S, "the end of the other runs", pause_s=0.2)
        return supervisor.exits


def history_in(line, run, state):
    """Once it has that state, with no event missing."""
    def found():
        history = line.history(run, 1)
        return (history["state"], history["gap"]) == (state, False) and history
    return wait_until(found, TIMEOUT_S, f"run {run} as {state}", pause_s=0.2)


# A run that is undone has declared quorum queues, the others have classic ones.
@pytest.mark.parametrize("library, state", [
    ("pika killed", "dead-lettered"), ("pika raising", "undone"), ("amqplib", "undone"), ("amqplib", "dead-lettered"),
    ("bunny", "dead-lettered"), ("java", "undone")])
def test_a_message_that_kills_its_worker_fails_and_the_others_finish(site, bellhop, library, state):
    worker, is_undone = WORKERS[library], state == "undone"
    line = Tracked(site, bellhop, {"name": "reserve", "undo": is_undone}, "charge", retry=["50ms"], declare=is_undone)
    others = Starter(line).start(JOBS)
    poison = others.pop(JOBS.index(b"poison"))

    exits = serve_until_poison_is_in(line, "reserve.undo" if is_undone else "charge.dlq", worker)

    path = [("start", "reserve", 1), ("hop", "reserve", 1), ("retry", "charge", 1)]
    if is_undone:
        undo = line.take("reserve.undo")
        assert (undo.headers["bellhop-failed-step"], LOST in undo.headers[REASON]) == ("charge", True), undo
        assert line.send_on(undo, b"") == "ack"
        path += [("undo", "charge", 2), ("end", "reserve.undo", 1)]
    else:
        path += [("failure", "charge", 2)]
    end = line.take("failed" if is_undone else "charge.dlq")
    assert (run_of(end), end.body) == (poison, b"poison")
    assert LOST in end.headers[REASON if is_undone else ERROR]

    history = history_in(line, poison, state)
    assert path_of(history) == path
    assert all(LOST in event["reason"] for event in history["events"][2:4]), history
    assert LOST in line.cli("runs", poison).stdout
    assert list(line.runs("--failed")) == [poison]
    runs = line.runs()
    assert {run: each["state"] for run, each in runs.items()} == {**dict.fromkeys(others, "finished"), poison: state}
    assert set(exits) == {worker.exit_code}
    if not worker.is_concurrent:  # else the oldest delivery may be another job's, which then loses an attempt
        assert {runs[run]["attempt"] for run in others} == {1}
        assert len(exits) == CRASHES
