"""`runs ID --follow --expect-failure STEP` exits with 0 only if the run fails for good at that step, and
`--expect-success` only if it finishes."""

import contextlib
import json
import signal
import subprocess

import pytest

from support.bellhop import binary
from support.retries import TIMEOUT_S, nack, publish
from support.runs import STREAM, Tracked, event_line


@pytest.fixture
def line(site, bellhop):
    return Tracked(site, bellhop, {"name": "reserve", "undo": True}, "charge", "ship", advance="ack", retry=["10ms"])


def expect(line, step, *words):
    """The trial's message has the pipeline's name as its id."""
    return line.cli("runs", line.name, "--follow", "--expect-failure", step, *words)


def fail(line, step, times=2):
    for _ in range(times):
        nack(line.channel, line.take(step))


def finish(line, step):
    line.channel.ack(line.take(step).delivery_tag)


@contextlib.contextmanager
def follower(line, step):
    words = ["runs", line.name, "--follow", "--expect-failure", step, "--timeout", "5m", "-c", line.daemon.config_path]
    # A shell's background job inherits an ignored SIGINT.
    with subprocess.Popen(["env", "--default-signal=INT", binary(), *words], stdout=subprocess.PIPE,
                          stderr=subprocess.PIPE, text=True) as process:
        try:
            assert "waiting for a run" in process.stderr.readline()
            yield process
        finally:
            process.kill()


def test_it_waits_for_the_run_and_its_last_attempt(line):
    with follower(line, "charge") as process:
        line.start(correlation_id=line.name)
        finish(line, "reserve")
        fail(line, "charge")
        said = process.communicate(timeout=TIMEOUT_S)[0]
    assert process.returncode == 0 and "failed for good at step 'charge', as expected: exhausted 2 attempts" in said
    elsewhere = expect(line, "ship")
    assert elsewhere.returncode == 1 and "failed at step 'charge', not at 'ship'" in elsewhere.stderr
    fail(line, "reserve.undo")
    undo = expect(line, "reserve.undo", "--json")
    assert (undo.returncode, json.loads(undo.stdout)["state"]) == (0, "dead-lettered")


def test_an_interrupted_check_does_not_pass(line):
    with follower(line, "charge") as process:
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) != 0


def test_a_retry_is_no_failure_and_a_later_ack_passes_the_step(line):
    line.start(message_id=line.name)
    fail(line, "reserve", 1)
    line.wait_written(2)
    slow = expect(line, "reserve", "--timeout", "200ms")
    assert slow.returncode == 1 and "within 200ms (--timeout): it is retrying at 'reserve'" in slow.stderr
    finish(line, "reserve")
    passed = expect(line, "reserve")
    assert passed.returncode == 1 and "passed step 'reserve'" in passed.stderr


def test_a_reject_that_is_left_to_the_broker_counts_only_until_the_run_comes_back(line, site):
    with follower(line, "reserve") as process:
        line.start(message_id=line.name)
        got = line.take("reserve")
        for events, code, said in (2, 0, "has not come back"), (3, 1, "within 1s"):
            nack(line.channel, got, False)
            line.wait_written(events)
            done = expect(line, "reserve", "--timeout", "1s")
            assert done.returncode == code and said in done.stdout + done.stderr, done
            site.put(line.queue("reserve"), got.body, **got.properties)  # as a delay loop does
            got = line.take("reserve")
        line.channel.ack(got.delivery_tag)
        assert process.wait(TIMEOUT_S) == 1 and "passed step" in process.stderr.read()


def test_a_publish_that_misses_the_route_never_starts(line):
    assert publish(line.channel, "amq.direct", "new", b"order", message_id=line.name) == "ack"
    done = expect(line, "charge", "--timeout", "200ms")
    assert done.returncode == 1 and "never started" in done.stderr


@pytest.mark.parametrize("events, said", [
    ([("1", "failure", {"queue": "q.dlq"}), ("1", "hop", {"next": "charge"})], "passed step"),
    ([("1", "ack", {})], "passed step"),
    ([("1", "park", {"queue": "q.parked"})], "stopped as parked"),
    ([("1", "failure", {"reason": "no queue took its start"})], "never started"),
    ([("1", "hop", {"next": "charge"}), ("2", "start", {}), ("2", "failure", {})], "several runs")])
def test_what_only_looks_like_the_failure(line, site, events, said):
    line.start()
    line.wait_written(1)
    site.put(STREAM, b"".join(event_line(line.name + run, outcome, "reserve", 0, message_id=line.name, **fields)
                              for run, outcome, fields in [("1", "start", {}), *events]))
    done = expect(line, "reserve")
    assert done.returncode == 1 and said in done.stderr, done


def test_success_is_expected_only_of_a_run_that_finishes(line):
    def expect_success(run, *words):
        return line.cli("runs", run, "--follow", "--expect-success", *words)
    line.start(message_id="good")
    finish(line, "reserve")
    line.wait_written(2)
    slow = expect_success("good", "--timeout", "200ms")
    assert slow.returncode == 1 and "did not finish within 200ms (--timeout): it is waiting at 'charge'" in slow.stderr
    finish(line, "charge")
    finish(line, "ship")
    assert expect_success("good").returncode == 0

    line.start(message_id="undone")
    finish(line, "reserve")
    fail(line, "charge")
    undone = expect_success("undone")
    assert undone.returncode == 1 and "failed at step 'charge'" in undone.stderr


def test_wrong_usage(line):
    for words, said in [("id --expect-failure charge", "--follow"), ("id --follow --timeout 1s", "--expect-failure"),
                        ("--follow --expect-failure charge", "needs the ID"),
                        ("--follow --expect-success", "needs the ID"), ("id --expect-success", "--follow"),
                        ("id --follow --expect-success --expect-failure charge", "--expect-success"),
                        ("id --follow --expect-failure chrage", "allowed: reserve, charge, ship"),
                        ("id --follow --expect-failure charge --timeout soon", "--timeout: 'soon'")]:
        done = line.cli("runs", *words.split())
        assert done.returncode == 2 and said in done.stderr, done
