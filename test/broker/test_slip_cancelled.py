"""A hop whose input's consumer the broker has cancelled leaves its result or its input: one of them, never both."""

import subprocess

import pytest

from support import amqp, slips
from support.amqp import Typed
from support.bellhop import binary
from support.http import Door
from support.rabbitmq import TIME_FACTOR, version, wait_until
from support.retries import TIMEOUT_S


def take_input(bellhop, direct, line):
    direct.publish("", line.queue("one"), b"input", headers=slips.declared(line.steps, 0))
    channel = slips.confirming(amqp.connect(bellhop({"pipelines": line.config()}).socket))
    channel.call("basic.consume", queue=line.queue("one"))
    return channel, channel.deliver()


@pytest.mark.skipif(version() < (4, 3), reason="before 4.3 a consumer timeout closes the channel")
def test_a_hop_after_the_consumer_timeout_is_refused(bellhop, broker, name):
    direct = broker.channel()
    line = slips.Line(direct, name("line"), "one", "two")
    direct.call("queue.delete", queue=line.queue("one"))
    arguments = {"x-queue-type": "quorum", "x-consumer-timeout": Typed("l", 500), **slips.SHORT_LIVED}
    direct.declare(line.queue("one"), durable=True, arguments=arguments)
    channel, got = take_input(bellhop, direct, line)
    channel.expect("basic.cancel", timeout=60)
    slips.hop(channel, got, b"result")
    channel.expect("basic.nack", delivery_tag=1)
    channel.send("basic.nack", delivery_tag=got.delivery_tag, requeue=True)
    assert direct.get_wait(line.queue("one")).body == b"input"
    assert channel.get(line.queue("two")) is None


def test_the_hop_goes_on_if_the_inputs_queue_was_deleted(bellhop, broker, name):
    direct = broker.channel()
    line = slips.Line(direct, name("line"), "one", "two")
    channel, got = take_input(bellhop, direct, line)
    direct.call("queue.delete", queue=line.queue("one"))
    channel.expect("basic.cancel")
    slips.hop(channel, got, b"result")
    channel.expect("basic.ack", delivery_tag=1)
    assert direct.get_wait(line.queue("two")).body == b"result"


def replace_queue(line, kind="classic", worker=None):
    line.site.direct.call("queue.delete", queue=line.queue("a"), if_empty=kind == "classic")
    if worker:
        worker.expect("basic.cancel")
    line.site.direct.declare(line.queue("a"), durable=True, arguments={"x-queue-type": kind, "x-max-length": 9})


@pytest.mark.parametrize("kind", ["classic", "quorum"])
@pytest.mark.parametrize("advance", ["publish", "ack"])
def test_running_jobs_go_on_if_their_queue_is_replaced(fleet, advance, kind):
    line = fleet({}, {}, advance=advance, arguments={"x-queue-type": kind})
    line.start(b"first", b"second")
    worker = line.worker()
    jobs = [worker.deliver(), worker.deliver()]
    replace_queue(line, kind, worker)
    for job in jobs:
        if advance == "ack":
            worker.ack(job.delivery_tag)
        else:
            slips.hop(worker, job, job.body)
            worker.expect("basic.ack")
        assert line.raw("b").body == job.body
        line.site.put(line.queue("a"), b"new")  # so the second job ends when the new queue is in use


def test_the_job_of_work_goes_on_if_its_queue_is_replaced(fleet, tmp_path):
    line, began, go = fleet({}, {}, advance="publish"), tmp_path / "began", tmp_path / "go"
    line.start(b"job")
    script = f"touch {began}; until [ -e {go} ]; do sleep 0.05; done; cat"
    with subprocess.Popen([binary(), "work", line.queue("a"), "--socket", line.daemon.socket, "--",
                           "sh", "-c", script]) as worker:
        try:
            wait_until(began.exists, TIMEOUT_S, "the job's start")
            replace_queue(line)
            go.touch()
            assert line.raw("b").body == b"job"
        finally:
            go.touch()
            worker.terminate()


def lease_of_consumer(line):
    """Returns a function that asks for an action on it."""
    door = Door(line.daemon.socket)
    got = door.post(f"/v1/queues/{line.queue('a')}/receive?wait=25s&lease=10m", b"", {"Prefer": "consumer"})
    return lambda action: door.post(f"/v1/leases/{got.headers['bellhop-lease']}/{action}").status


@pytest.mark.skipif(version() < (4, 3), reason="before 4.3 a consumer timeout closes the channel")
def test_a_consumer_timeout_ends_the_lease(fleet):
    arguments = {"x-queue-type": "quorum", "x-consumer-timeout": Typed("l", int(3000 * TIME_FACTOR))}
    line = fleet({}, {}, advance="publish", arguments=arguments)
    line.start(b"job")
    ask = lease_of_consumer(line)
    wait_until(lambda: ask("extend?lease=10m") == 410, TIMEOUT_S, "the end of the lease")
    assert line.raw("a").body == b"job"


@pytest.mark.skipif(version() < (4, 3), reason="before 4.3 a consumer timeout closes the channel")
def test_a_hop_stays_refused_when_another_worker_has_emptied_the_queue(fleet):
    line = fleet({}, {}, advance="publish", arguments={"x-queue-type": "quorum", "x-consumer-timeout": Typed("l", 500)})
    line.start(b"job")
    worker = line.worker()
    job = worker.deliver()
    worker.expect("basic.cancel")
    slips.hop(worker, job, b"result")
    worker.expect("basic.nack")
    worker.call("basic.cancel", consumer_tag="worker")
    assert line.raw("a").body == b"job"
    slips.hop(worker, job, b"result")
    worker.expect("basic.nack")
    assert line.site.count(line.queue("b")) == 0
