"""While another login's resend waits for its write test, its connection is read on, and its input is held."""

import pytest

from support import slips
from support.proxy import Proxy
from support.rabbitmq import wait_until


class Shop:
    """`holder` has the jobs `got`. `other` has another login and no confirms, and its broker does not answer."""

    def __init__(self, site, line, wire, count):
        self.site, self.line, self.wire = site, line, wire
        line.start(*(b"job %d" % number for number in range(count)))
        self.holder = line.worker()
        self.got = [self.holder.deliver() for _ in range(count)]
        self.delayed = site.queue()
        line.channel.call("queue.bind", queue=self.delayed, exchange="amq.direct", routing_key=self.delayed)
        user = site.name("other")
        site.node.add_user(user, "word", vhost=site.vhost)
        self.other = site.channel(line.daemon.socket, username=user, password="word").client.channel()
        self.others_pair = wire.pairs[-1]
        wire.stall_new()  # the test asks on a second connection

    def resend_all(self):
        accepted = self.wire.accepted
        for got in self.got:
            self.other.publish("amq.direct", self.delayed, got.body, headers=got.headers,
                               message_id=got.properties["message_id"])
        self.other.client.channel()  # so bellhop has read them
        wait_until(lambda: self.wire.accepted > accepted, what="the test's connection")

    def acknowledge_all(self):
        for got in self.got:
            self.holder.ack(got.delivery_tag)
        self.holder.expect_nothing(0.1)  # longer than an ack waits for a resend that has not begun

    def assert_ends_with(self, **counts):
        self.other.client.abort()
        self.holder.close()
        queues = {"a": self.line.queue("a"), "b": self.line.queue("b"), "delayed": self.delayed}
        assert {name: self.site.count(queue) for name, queue in queues.items()} == counts


@pytest.fixture
def shop(rabbit, site, fleet):
    with Proxy(rabbit.upstream) as wire:
        line = fleet({"own_retries": {"exchanges": ["amq.direct"]}}, {},
                     config={"broker": {"url": wire.url}, "http": {"enabled": False}})
        yield lambda count: Shop(site, line, wire, count)


def test_no_failed_job_advances_behind_the_test(shop, site):
    it = shop(2)
    it.resend_all()
    it.acknowledge_all()
    it.wire.resume()
    site.wait_count(it.delayed, 2)
    it.assert_ends_with(a=0, b=0, delayed=2)


def test_the_resend_of_a_requeued_job_is_dropped(shop, site):
    it = shop(1)
    it.resend_all()
    it.holder.close()
    it.holder = it.line.channel.client.channel()
    it.holder.call("basic.consume", queue=it.line.queue("a"))
    again = it.holder.deliver()
    it.wire.resume()
    it.line.daemon.wait_log("its input has failed or was requeued meanwhile")
    it.holder.ack(again.delivery_tag)
    it.line.wait("b")
    it.assert_ends_with(a=0, b=1, delayed=0)


def test_a_job_runs_again_if_the_sender_loses_its_broker(shop, site):
    it, events = shop(1), site.queue(word="events")
    it.resend_all()
    it.acknowledge_all()
    it.other.publish("", events, b"behind the resend")
    it.others_pair.close()
    it.other.client.expect_close(320)
    it.wire.resume()
    site.wait_count(events, 1)
    again = it.holder.deliver()
    assert again.headers[slips.RUN] == it.got[0].headers[slips.RUN]
    it.holder.ack(again.delivery_tag)
    it.line.wait("b")
    it.assert_ends_with(a=0, b=1, delayed=0)
