"""`bellhop work` after a deployment has broken its command: the exit codes 126 and 127, and --max-failures."""

import json

import pytest

from support.bellhop import run_cli
from support.publishing import count
from support.rabbitmq import wait_until


def work(door, queue, script, *options):
    """The exit code, each message's outcome, and the standard error."""
    done = run_cli("work", queue, "--socket", door.address, "--json", *options, "--", "sh", "-c", script, timeout=90)
    return done.returncode, [json.loads(line)["outcome"] for line in done.stdout.splitlines()], done.stderr


def filled(door, *bodies, **properties):
    """A plain queue. Its messages have no id, unless `properties` has one."""
    door = door()
    for body in bodies:
        door.direct.publish("", door.queue, body, **properties)
    wait_ready(door, len(bodies))
    return door


def wait_ready(door, ready):
    wait_until(lambda: count(door.direct, door.queue) == ready, what=f"{ready} messages in the queue")


def test_a_program_that_cannot_run_uses_its_attempts_and_starts_no_undo(http_shop):
    shop = http_shop({"name": "reserve", "undo": True}, "charge", retry=["50ms"])
    for script, code in ("exec /no/such/tool", 127), ("exec /etc/passwd", 126):
        shop.start()
        shop.settle(shop.receive("reserve"), "next", b"order")
        assert work(shop.door, shop.queue("charge"), script, "-n", 2)[:2] == (0, ["retried", "parked"])
        assert f"exit code {code}" in shop.take("charge.parked").headers["x-acemq-error"]


@pytest.mark.parametrize("options, outcome", [([], "parked"), (["--retry-on", "127"], "requeued")])
def test_without_retry_127_is_permanent_unless_it_is_listed(door, options, outcome):
    door = filled(door, b"x")
    assert work(door, door.queue, "exit 127", "-n", 1, *options)[:2] == (0, [outcome])


@pytest.mark.parametrize("script", ["exit 1", "exit 127", "kill -9 $$"])
def test_messages_that_look_alike_count_each_and_the_rest_stays(door, script):
    door = filled(door, *[b"x"] * 5)
    code, outcomes, errors = work(door, door.queue, script, "--max-failures", 3)
    assert (code, outcomes) == (1, ["parked"] * 3) and "--max-failures" in errors
    wait_ready(door, 2)


def test_without_the_flag_no_failure_ends_work(door):
    door = filled(door, *[b"x"] * 20)
    assert work(door, door.queue, "exit 1", "-n", 20)[:2] == (0, ["parked"] * 20)


def test_a_success_resets_the_count(door):
    door = filled(door, b"1", b"0", b"1", b"0", b"1", b"1", b"0")
    code, outcomes, _ = work(door, door.queue, "exit $(cat)", "--max-failures", 2)
    assert (code, outcomes) == (1, ["parked", "done", "parked", "done", "parked", "parked"])


def test_a_message_that_is_requeued_counts_once(door):
    door = filled(door, b"x")
    assert work(door, door.queue, "exit 75", "--max-failures", 2, "-n", 2)[:2] == (0, ["requeued"] * 2)


def test_a_message_that_comes_again_with_its_id_counts_once(door):
    door = filled(door, b"x", b"x", message_id="one")
    assert work(door, door.queue, "exit 1", "--max-failures", 2, "-n", 2)[:2] == (0, ["parked"] * 2)


def test_the_attempts_of_one_run_count_once_and_other_runs_survive_a_broken_command(http_shop):
    shop = http_shop("one", "two", retry=["50ms"])
    queue = shop.queue("one")
    shop.start()
    assert work(shop.door, queue, "exit 127", "--max-failures", 2, "-n", 2)[:2] == (0, ["retried", "dead-lettered"])
    for _ in range(4):
        shop.start()
    assert work(shop.door, queue, "exit 127", "--max-failures", 2)[:2] == (1, ["retried"] * 2)
    assert work(shop.door, queue, "cat", "--max-failures", 2, "-n", 4)[:2] == (0, ["done"] * 4)


def test_retries_tell_messages_without_an_id_apart(door, name):
    queue = name("jobs")
    door = door({"queues": [{"match": queue, "retry": ["50ms"]}]})
    door.direct.declare(queue, durable=True)
    door.direct.publish("", queue, b"x")
    assert work(door, queue, "exit 127", "--max-failures", 2, "-n", 2)[:2] == (0, ["retried", "dead-lettered"])
    for _ in range(2):
        door.direct.publish("", queue, b"x")
    wait_until(lambda: count(door.direct, queue) == 2, what="both messages")
    assert work(door, queue, "exit 127", "--max-failures", 2)[:2] == (1, ["retried"] * 2)


def test_concurrent_commands_share_the_count(door):
    door = filled(door, *[b"x"] * 30)
    code, outcomes, errors = work(door, door.queue, "exit 1", "--max-failures", 5, "--concurrency", 4)
    assert (code, errors.count("--max-failures")) == (1, 1)
    assert 5 <= outcomes.count("parked") <= 5 + 3
    wait_ready(door, 30 - outcomes.count("parked"))


@pytest.mark.parametrize("value", ["0", "-1", "many"])
def test_a_wrong_count_is_wrong_usage(tmp_path, value):
    done = run_cli("work", "jobs", "--socket", tmp_path / "none", f"--max-failures={value}", "--", "cat")
    assert done.returncode == 2 and "--max-failures" in done.stderr
