"""A no_ack delivery costs a stopping sidecar's other traffic nothing."""

import select

import pytest

from support import amqp
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until
from support.stalls import repeated_after_stall

LONG_DRAIN = {"limits": {"drain_timeout": "5m"}}


def hold_the_drain(site, daemon, queue=None):
    """A no_ack consumer with one unread delivery."""
    listener = site.channel(daemon.socket)
    queue = queue or listener.declare(exclusive=True)
    site.put(queue, b"unread")
    listener.send("basic.consume", queue=queue, no_ack=True, nowait=True)
    assert select.select([listener.client.sock], [], [], 60)[0]
    return listener


def subscribe(site, daemon):
    subscriber = site.channel(daemon.socket)
    queue = subscriber.declare(exclusive=True)
    subscriber.call("basic.consume", queue=queue)
    return subscriber, queue


def wait_for_cancel(site, queue):
    wait_until(lambda: site.direct.call("queue.declare", queue=queue, passive=True).consumer_count == 0,
               what=f"the cancel on {queue}")


@pytest.mark.parametrize("takes_jobs", [True, False])
def test_temporary_queues_are_served_while_a_no_ack_consumer_holds_the_drain(site, bellhop, takes_jobs):
    daemon, jobs = bellhop(LONG_DRAIN), site.queue(word="acked")
    listener = hold_the_drain(site, daemon, site.queue() if takes_jobs else None)
    subscriber, news = subscribe(site, daemon)
    site.worker(daemon, jobs)
    daemon.sigterm()
    wait_for_cancel(site, jobs)
    for body in b"one", b"two":
        site.put(news, body)
        subscriber.ack(subscriber.deliver().delivery_tag)
        subscriber.expect_nothing()
    assert listener.deliver().body == b"unread"
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log


def test_only_a_job_from_before_the_drain_delays_its_cancel(site, bellhop):
    daemon, jobs, idle = bellhop(LONG_DRAIN), site.queue(), site.queue(word="idle")
    listener, (subscriber, news) = hold_the_drain(site, daemon, jobs), subscribe(site, daemon)
    site.worker(daemon, idle)
    site.put(news, b"before")
    subscriber.deliver()
    daemon.sigterm()
    wait_for_cancel(site, idle)
    subscriber.expect_nothing()
    site.put(news, b"during")
    subscriber.deliver()
    assert site.direct.call("queue.declare", queue=jobs, passive=True).consumer_count == 1
    subscriber.ack(1)
    wait_for_cancel(site, jobs)
    subscriber.ack(2)
    listener.deliver()
    assert daemon.wait() == 0


@repeated_after_stall(0.2)
def test_a_busy_temporary_queue_does_not_outlast_the_drain(site, bellhop):
    daemon = bellhop({"limits": {"drain_timeout": "10s"}})
    daemon.expect_exit = None  # asserted below, for the try that counts
    hold_the_drain(site, daemon)
    subscriber, news = subscribe(site, daemon)
    subscriber.publish("", news, b"each brings the next")
    daemon.sigterm()
    tag = 0
    with pytest.raises(amqp.AmqpError):
        while True:
            tag = subscriber.deliver().delivery_tag
            site.direct.expect_nothing(0.05)
            subscriber.publish("", news, b"next")
            subscriber.ack(tag)
    assert tag > 3 and daemon.wait() == 0 and "closes what is left" not in daemon.log


@pytest.mark.parametrize("ends", ["sidecar", "broker"])
def test_the_first_write_fails_for_a_publisher_that_has_read_its_reply(site, bellhop, rabbit, ends):
    with Proxy(rabbit.upstream) as proxy:
        daemon = bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                          "broker": {"url": proxy.url}})
        publisher = site.channel(daemon.tcp).client.channel()
        replies = publisher.declare(exclusive=True)
        publisher.call("basic.consume", queue=replies, no_ack=True)
        publisher.publish("", replies, b"reply")
        publisher.deliver()
        publisher.client.send_raw(amqp.HEARTBEAT)  # it carries TCP's acknowledgement, which may else be delayed
        daemon.sigterm() if ends == "sidecar" else proxy.cut()
        daemon.wait_log("session closed session=1 ")
        end = select.poll()  # the socket closes after that line; a FIN would end this wait too
        end.register(publisher.client.sock, select.POLLRDHUP)
        assert end.poll(10_000)
        with pytest.raises(amqp.SocketClosed):
            publisher.publish("", "nowhere", b"would be lost without an error")
