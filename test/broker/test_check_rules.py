"""`check` and `doctor` warn of rules that the broker may not support."""

import json

import pytest

from support.bellhop import Bellhop, run_cli

DROPS = "the broker drops each rejected run"


@pytest.fixture
def file_with(site, tmp_path):
    def write(**sections):
        broker = {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}
        return Bellhop({"broker": broker, **sections}, folder=tmp_path / "checked", start=False).config_path
    return write


def dropping_lines(file):
    """What `check --broker` says of it. `doctor` must warn of the same, and neither may fail."""
    checked, examined = run_cli("check", "--broker", file), run_cli("doctor", "--json", "-c", file, timeout=120)
    assert (checked.returncode, examined.returncode) == (0, 0), (checked, examined)
    lines = [line for line in checked.stdout.splitlines() if DROPS in line]
    findings = [each for each in map(json.loads, examined.stdout.splitlines()) if DROPS in each["text"]]
    assert [each["result"] for each in findings] == ["warn"] * len(lines)
    return lines


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_delay_loop_needs_a_dead_letter_exchange(site, file_with, kind):
    bare, plain = site.queue(kind, "bare"), site.queue(kind, "plain")
    steps = [{"name": "bare", "queue": bare, "own_retries": "dead_letter"}, {"name": "plain", "queue": plain}]
    for word, exchange in (("named", "amq.direct"), ("default", "")):
        queue = site.queue(kind, word, **{"x-dead-letter-exchange": exchange})
        steps.append({"name": word, "queue": queue, "own_retries": "dead_letter"})
    [line] = dropping_lines(file_with(pipelines={site.name("line"): {"advance": "publish",
                                                                     "declare": True, "steps": steps}}))
    assert f"queue {bare}: no x-dead-letter-exchange, but step 'bare'" in line


@pytest.mark.parametrize("dead_letter", [True, False])
def test_a_queue_that_bellhop_will_declare_is_judged_by_the_file(site, file_with, dead_letter):
    pipeline = {"declare": True, "dead_letter": dead_letter, "steps": [{"name": "a", "own_retries": "dead_letter"}]}
    assert len(dropping_lines(file_with(pipelines={site.name("line"): pipeline}))) == (not dead_letter)


def test_a_timeout_beyond_the_brokers_is_a_warning(file_with):
    steps = ["slow", {"name": "just", "timeout": "30m"}, {"name": "never", "timeout": "off"}]
    done = run_cli("check", file_with(pipelines={"line": {"advance": "publish", "timeout": "31m", "steps": steps}},
                                      queues=[{"match": "jobs.#", "timeout": "2h"}, {"match": "a", "timeout": "30m"}]))
    assert done.returncode == 0, done
    step, queues = (line for line in done.stdout.splitlines() if "consumer_timeout" in line)
    assert "the timeout of step 'slow' of pipeline 'line' is 31m" in step and "set timeout to at most 30m" in step
    assert "the timeout of queues 'jobs.#' is 2h" in queues
