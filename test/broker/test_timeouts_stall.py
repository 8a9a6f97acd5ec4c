"""A timeout is no progress: a step whose attempts all time out is STALLED, and one that also finishes jobs is not."""

import time

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import short_waits
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, publish

STALLED_S = 4


class Step:
    """A step with a backlog. Each delivery goes to a new connection, as after a worker's restart."""

    def __init__(self, site, bellhop, pipeline):
        self.site, self.queue, self.labels = site, f"{pipeline}.scan", f"pipeline={pipeline},step=scan"
        steps = [{"name": "scan", "timeout": "1s", "retry": ["100ms"] * 50}]
        self.daemon = bellhop({
            "broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
            "pipelines": {pipeline: {"declare": True, "advance": "ack", "steps": steps}},
            "routes": [{"name": "scans", "match": {"exchange": "scans"}, "slip": {"pipeline": pipeline}}]},
            env=short_waits(stalled_step=STALLED_S * 1000, depths=200))
        self.daemon.wait_log("pipelines declared", TIMEOUT_S)
        self.admin = Admin(self.daemon.admin_socket)
        starter = site.channel(self.daemon.socket)
        assert all(publish(starter, "scans", "", b"%d" % number) == "ack" for number in range(20))

    def take(self):
        worker = self.site.worker(self.daemon, self.queue, prefetch=1)
        return worker, worker.deliver()

    def time_out(self):
        worker, _ = self.take()
        with pytest.raises(amqp.ChannelClosed, match="timed out"):
            worker.deliver()

    def finish(self):
        worker, job = self.take()
        worker.call("basic.cancel", consumer_tag="worker")
        before = self.count("bellhop_step_answers_total")
        worker.ack(job.delivery_tag)
        wait_until(lambda: self.count("bellhop_step_answers_total") > before, TIMEOUT_S, "the answer")

    def count(self, metric):
        return self.admin.metrics()[metric, self.labels]

    def stalls(self):
        status = self.admin.get("/status?verbose").json()
        return [each for each in status["problems"] if each["kind"] == "stalled"]


@pytest.fixture
def step(site, bellhop, name):
    return Step(site, bellhop, name("scans"))


def test_a_step_whose_attempts_all_time_out_is_stalled_until_one_is_answered(step):
    def stalls_after_a_timeout():
        step.time_out()
        return step.stalls()

    [problem] = wait_until(stalls_after_a_timeout, 40, "STALLED")
    assert "times out" in problem["details"][0]
    assert step.count("bellhop_step_answers_total") == 0 < step.count("bellhop_step_work_seconds_count")
    step.finish()
    assert step.stalls() == []


def test_timeouts_among_finished_jobs_are_no_stall(step):
    until, rounds = time.monotonic() + STALLED_S + 1, 0
    while time.monotonic() < until:
        step.time_out()
        step.finish()
        rounds += 1
        assert step.stalls() == []
    assert step.count("bellhop_step_answers_total") == rounds
    assert step.count("bellhop_step_work_seconds_count") == 2 * rounds
