"""Every step says what its worker's ack means. Messages of steps that a sidecar does not know need no such key."""

import pytest

from support import slips
from support.bellhop import run_cli, short_waits
from support.fleet import status_of
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, publish
from support.runs import Tracked, run_of


def kinds_of_problems(daemon):
    return [each["kind"] for each in status_of(daemon)["problems"]]


@pytest.mark.parametrize("command", ["check", "run"])
def test_a_file_without_advance_is_refused_with_the_three_choices(tmp_path, command):
    file = tmp_path / "bellhop.yaml"
    file.write_text("broker: { url: 'amqp://127.0.0.1:1' }\npipelines: { orders: { steps: [check, ship] } }\n")
    done = run_cli(command, "--config", file)
    first, *choices = done.stderr.splitlines()[:4]
    assert done.returncode == 2 and "pipelines.orders.steps: step 'check' needs `advance`" in first
    assert [line.split()[:2] for line in choices] == [["advance:", each] for each in ("ack", "reply", "publish")]


def test_a_value_that_check_cannot_see_counts_as_written(tmp_path):
    file = tmp_path / "bellhop.yaml"
    file.write_text("broker: { url: 'amqp://127.0.0.1:1' }\n"
                    "pipelines: { orders: { advance: '${UNSET_ADVANCE}', steps: [check, ship] } }\n")
    done = run_cli("check", "--no-secrets", file)
    assert done.returncode == 0, done


def test_a_result_long_after_its_ack_leaves_no_duplicate(site, bellhop):
    line = Tracked(site, lambda config: bellhop(config, env=short_waits(late_hop=50)), "a", "b", advance="publish")
    line.start()
    worker = site.worker(line.daemon, line.queue("a"))
    job = worker.deliver()
    worker.ack(job.delivery_tag)
    worker.client.close()
    wait_until(lambda: set(line.runs("--ended")) == {run_of(job)}, TIMEOUT_S, "the end of the wait for a hop", 0.2)
    assert publish(line.channel, "bellhop.next", "", job.body, **job.properties) == "ack"
    assert run_of(line.take("b")) == run_of(job)
    assert status_of(line.daemon)["losses"] == []
    line.daemon.stop()
    assert (site.count(line.queue("a")), site.count(line.queue("a.parked"))) == (0, None)


@pytest.fixture
def stranger(site, bellhop):
    """A pipeline on the broker, and a sidecar that may send messages through it, but has only another pipeline."""
    line = slips.Line(site.direct, site.name("line"), "a", "b")
    daemon = bellhop({"pipelines": {site.name("other"): {"advance": "ack", "steps": ["x", "y"]}},
                      "slip": {"allowed_exchanges": [line.name]}})
    return line, daemon


@pytest.mark.parametrize("form", ["itinerary", "pipeline"])
def test_an_ack_of_an_unknown_step_is_an_ordinary_ack(site, stranger, form):
    line, daemon = stranger
    headers = slips.itinerary(*line.stops()) if form == "itinerary" else slips.declared(line.steps)
    site.direct.publish(line.name, "a", b"order", headers=headers)
    worker = site.worker(daemon, line.queue("a"))
    job = worker.deliver()
    assert (job.body, job.headers.keys()) == (b"order", headers.keys())
    worker.ack(job.delivery_tag)
    worker.client.close()
    assert status_of(daemon)["losses"] == []
    daemon.stop()
    assert [site.count(line.queue(stop)) for stop in ("a", "a.parked", "b")] == [0, None, 0]


def test_a_result_follows_an_unknown_itinerary(site, stranger):
    line, daemon = stranger
    site.direct.publish(line.name, "a", b"order", headers=slips.itinerary(*line.stops()))
    worker = site.worker(daemon, line.queue("a"))
    job = worker.deliver()
    assert publish(worker, "bellhop.next", "", b"result", **job.properties) == "ack"
    worker.ack(job.delivery_tag)
    assert site.direct.get_wait(line.queue("b")).body == b"result"


def test_an_ack_of_an_unknown_step_of_a_known_pipeline_is_reported(site, bellhop):
    line = slips.Line(site.direct, site.name("line"), "a", "b", "c")
    daemon = bellhop({"pipelines": {line.name: {"advance": "ack", "steps": ["b", "c"]}}})
    site.direct.publish(line.name, "a", b"order", headers=slips.declared(line.steps))
    worker = site.worker(daemon, line.queue("a"))
    worker.ack(worker.deliver().delivery_tag)
    wait_until(lambda: "runs ended" in kinds_of_problems(daemon), TIMEOUT_S, "the ended run")
    daemon.stop()
    assert [site.count(line.queue(stop)) for stop in ("a", "a.parked", "b")] == [0, None, 0]


def test_a_run_with_more_steps_than_the_file_is_parked_and_not_lost(site, bellhop):
    """Another library has started it, so it has no plan header. The file's last step needs no `advance`."""
    line = slips.Line(site.direct, site.name("line"), "a", "b")
    daemon = bellhop({"pipelines": {line.name: {"steps": ["a"]}}}, env=short_waits(late_hop=50))
    site.direct.publish(line.name, "a", b"order", headers=slips.declared(line.steps))
    worker = site.worker(daemon, line.queue("a"))
    worker.ack(worker.deliver().delivery_tag)
    site.wait_count(line.queue("a.parked"), 1)
    parked = site.direct.get_wait(line.queue("a.parked"))
    assert parked.body == b"order" and "`advance`" in parked.headers["x-acemq-error"]
