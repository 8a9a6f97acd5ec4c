"""A consume during a drain gets its answer, and takes no message that bellhop would not hand over."""

import pytest

from support.proxy import Proxy
from support.rabbitmq import wait_until


class Draining:
    """A daemon whose drain waits for `handler`."""

    def __init__(self, site, daemon, proxy):
        self.site, self.daemon, self.proxy = site, daemon, proxy
        jobs = site.queue(word="slow")
        site.put(jobs, b"a long job")
        self.handler = site.worker(daemon, jobs)
        self.handler.deliver()
        daemon.sigterm()
        daemon.wait_log("draining")
        self.other = site.channel(daemon.socket)

    def end(self):
        self.handler.ack(1)
        assert self.daemon.wait() == 0 and "closes what is left" not in self.daemon.log


@pytest.fixture(params=["plain", "spool"])
def draining(request, rabbit, site, bellhop, tmp_path):
    with Proxy(rabbit.upstream) as proxy:
        config = {"broker": {"url": proxy.url}, "limits": {"drain_timeout": "120s"}}
        if request.param == "spool":
            config["broker"] |= {"username": "guest", "password": "guest"}
            config["spool"] = {"path": str(tmp_path / "spool")}
        made = Draining(site, bellhop(config), proxy)
        yield made
        made.end()


def consumers_of(site, queue):
    return site.direct.call("queue.declare", queue=queue, passive=True).consumer_count


@pytest.mark.parametrize("tag, nowait", [("poll", False), ("", False), ("poll", True)])
def test_polling_uses_up_no_delivery(site, draining, tag, nowait):
    jobs, poller = site.queue("quorum", **{"x-delivery-limit": 2}), draining.other
    site.put(jobs, b"job")
    for _ in range(5):
        poller.send("basic.consume", queue=jobs, consumer_tag=tag, nowait=nowait)
        given = tag if nowait else poller.expect("basic.consume-ok").consumer_tag
        assert given == tag or (not tag and given)
        poller.send("basic.cancel", consumer_tag=given)
        poller.expect("basic.cancel-ok", consumer_tag=given)
    assert not site.direct.get_wait(jobs).redelivered


def test_a_busy_handlers_consume_leaves_the_jobs_to_others(site, draining):
    jobs = site.queue()
    site.put(jobs, b"one", b"two")
    draining.handler.client.channel().call("basic.consume", queue=jobs)
    assert (consumers_of(site, jobs), site.count(jobs)) == (0, 2)


@pytest.mark.parametrize("kind", [{"no_ack": True}, {"exclusive": True}], ids=["no_ack", "exclusive"])
def test_no_consumer_is_cancelled_before_its_answer(site, draining, kind):
    jobs, proxy = site.queue("classic" if "exclusive" in kind else "quorum"), draining.proxy
    proxy.stall("down")
    draining.other.send("basic.consume", queue=jobs, consumer_tag="new", **kind)
    wait_until(lambda: proxy.is_holding("down"), what="the broker's answer")
    draining.other.expect_nothing(0.5)
    assert consumers_of(site, jobs) == 1
    proxy.resume()
    draining.other.expect("basic.consume-ok", consumer_tag="new")
    if "exclusive" in kind:
        wait_until(lambda: consumers_of(site, jobs) == 0, what="bellhop's cancel")


@pytest.mark.parametrize("nowait", [False, True])
def test_a_missing_queue_still_closes_the_channel(site, draining, nowait):
    draining.other.send("basic.consume", queue=site.name("absent"), nowait=nowait)
    draining.other.expect_close(404)


def test_the_empty_name_still_means_the_last_declared_queue(site, draining):
    jobs, channel = site.queue(), draining.other
    own = channel.declare(site.name("own"), durable=True)
    site.put(jobs, b"job")
    site.put(own, b"old", b"older")
    channel.call("basic.consume", queue=jobs)
    assert channel.call("queue.purge", queue="").message_count == 2
    assert site.count(jobs) == 1


def test_the_empty_name_means_nothing_without_a_declaration(site, draining):
    jobs = site.queue()
    site.put(jobs, b"job")
    draining.other.call("basic.consume", queue=jobs)
    draining.other.send("queue.purge", queue="")
    draining.other.expect_close(404)
    assert site.count(jobs) == 1
