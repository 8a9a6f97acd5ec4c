"""SIGTERM under a handler that has more than one connection, and under publishers without confirms."""

import errno
import tempfile

import pytest

from support import amqp
from support.bellhop import short_waits
from support.gate import SUPPORT, preloaded
from support.proxy import Proxy
from support.publishing import KIB, pattern, publisher
from support.rabbitmq import wait_until
from support.retries import LONG, rule
from support.stalls import repeated_after_stall

LARGE = pattern(70 * KIB)


@pytest.fixture(scope="module")
def fast_store():
    """A busy disk could use up the second that the deadline gives an upload."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as path:
        yield {"claims": {"type": "filesystem", "path": path}}


def drain(daemon):
    daemon.sigterm()
    daemon.wait_log("draining")


def holding(site, daemon, queue):
    site.put(queue, b"job")
    worker = site.worker(daemon, queue)
    worker.deliver()
    return worker


def test_a_handler_can_publish_on_an_idle_and_on_a_new_connection(site, bellhop):
    jobs, results, daemon = site.queue(), site.queue(word="results"), bellhop()
    worker, idle = holding(site, daemon, jobs), publisher(daemon, confirm=False, vhost=site.vhost)
    drain(daemon)
    idle.client.expect_nothing(0.5)
    new = publisher(daemon, confirm=False, vhost=site.vhost)
    for body in (LARGE, b"small") * 20:
        idle.channel.publish("", results, body)
        new.channel.publish("", results, body)
    worker.ack(1)
    for each in (worker, idle, new):
        each.client.expect_close(320)
    assert daemon.wait() == 0
    site.wait_count(results, 80)
    assert site.count(jobs) == 0


def test_a_new_connection_gets_no_delivery(site, bellhop):
    jobs, others, daemon = site.queue(), site.queue(word="others"), bellhop()
    worker = holding(site, daemon, jobs)
    site.put(others, b"one", b"two")
    drain(daemon)
    consumer, poller = site.worker(daemon, others, prefetch=1), site.channel(daemon.socket)
    poller.send("basic.get", queue=others)
    consumer.client.expect_nothing()
    poller.client.expect_nothing()
    site.wait_count(others, 2)  # for other sidecars' consumers
    worker.ack(1)
    poller.client.expect_close(320)
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log


def test_a_get_behind_an_upload_and_the_last_ack_gets_nothing(site, bellhop):
    jobs, daemon = site.queue(), bellhop()
    site.put(jobs, b"one", b"two")
    worker, witness = site.channel(daemon.socket), site.channel(daemon.socket)
    worker.get_wait(jobs, no_ack=False)
    drain(daemon)
    site.channel(daemon.socket)  # the sessions have been told
    worker.publish("", site.queue(word="results"), LARGE)
    worker.ack(1)
    worker.send("basic.get", queue=jobs)
    witness.client.expect_close(320)
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log
    assert not site.direct.get_wait(jobs).redelivered


def test_a_handler_can_publish_by_http(door):
    door = door()
    worker = publisher(door.daemon).channel
    worker.publish("", door.queue, b"job")
    worker.get_wait(door.queue, no_ack=False)
    drain(door.daemon)
    assert door.post(f"/v1/queues/{door.queue}", LARGE).status < 300
    assert door.post(f"/v1/queues/{door.queue}/receive").status == 503
    worker.ack(1)
    assert door.daemon.wait() == 0
    assert door.direct.count(door.queue) == 1


@pytest.mark.parametrize("settle", ["basic.ack", "basic.reject", "bellhop.fail"])
@repeated_after_stall(0.2)
def test_the_deadline_forwards_whole_publishes_and_takes_no_settlement(site, bellhop, gate, fast_store, settle):
    daemon = bellhop({"limits": {"drain_timeout": "4s"}, "stores": fast_store, **rule("#", LONG)}, env=gate.env)
    jobs, results = (site.queue(word=f"{word}{daemon.pid}") for word in ("jobs", "results"))
    worker, idle = holding(site, daemon, jobs), site.channel(daemon.socket)
    gate.close()
    worker.client.channel().publish("", results, LARGE)
    daemon.sigterm()
    idle.client.expect_close(320)
    if settle == "bellhop.fail":
        worker.publish(settle, "", headers={"bellhop-ack": 1})
    else:
        worker.send(settle, delivery_tag=1)  # as a handler does whose publish has failed
    gate.open()
    worker.client.expect_close(320)
    assert daemon.wait() == 0
    site.wait_count(results, 1)
    site.wait_count(jobs, 1)


def write_until_it_fails(channel, queue):
    def fails():
        try:
            channel.publish("", queue, b"small")
        except amqp.AmqpError:
            return True
    wait_until(fails, what="a failed write")


def test_a_publisher_that_never_reads_learns_of_a_lost_broker(site, bellhop, rabbit):
    with Proxy(rabbit.upstream) as proxy:
        daemon = bellhop({"broker": {"url": proxy.url}}, env=short_waits(close=600_000))
        up = publisher(daemon, confirm=False, vhost=site.vhost)
        proxy.cut()
        write_until_it_fails(up.channel, site.queue())


def test_a_publisher_that_never_reads_learns_of_a_channel_that_a_full_store_has_closed(site, bellhop, tmp_path):
    fault = tmp_path / "fault"
    daemon = bellhop(env={**preloaded(SUPPORT / "failing_disk.c", tmp_path), "BELLHOP_TEST_DISK_FAULT": str(fault),
                          **short_waits(close=200)})
    fault.write_text(f"fsync {errno.ENOSPC}\n")
    queue, up = site.queue(), publisher(daemon, confirm=False, vhost=site.vhost)
    up.channel.publish("", queue, LARGE)
    write_until_it_fails(up.channel, queue)
    daemon.wait_log("goes on publishing on channel 1")
