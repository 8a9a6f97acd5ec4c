"""The manual's setting for retries that fall due while their queue is down, as it is just after a broker's crash."""

import re

import pytest

from support.bellhop import ROOT
from support.rabbitmq import Node, wait_until
from support.retries import ATTEMPT, TIMEOUT_S, rule, verdict, wait_queue
from support.runs import fresh_site

DELAY = "5s"


class AdvisedNode(Node):
    def env(self):
        [advice] = re.findall(r"```erlang\n(.*?)```", (ROOT / "docs/retries.md").read_text(), re.S)
        path = self.folder / "advanced.config"
        path.write_text(advice)
        return {**super().env(), "RABBITMQ_ADVANCED_CONFIG_FILE": str(self._inside(path))}


@pytest.fixture(scope="module")
def own_rabbit():
    node = AdvisedNode.start()
    yield node
    node.stop()


def with_server(site, queue, expression):
    """Evaluates Erlang in which Server is the quorum queue's process."""
    return site.node.eval(f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"{site.vhost}">>, queue, '
                          f'<<"{queue}">>)), Server = amqqueue:get_pid(Q), {expression}.')


def test_a_retry_that_missed_its_queue_does_not_wait_for_minutes(own_rabbit, bellhop, name):
    with fresh_site(own_rabbit, name) as site:
        queue = site.queue("quorum")
        site.put(queue, b"job")
        daemon = bellhop(rule(queue, DELAY))
        worker = site.worker(daemon, queue)
        assert verdict(worker, "bellhop.retry", worker.deliver()) == "ack"
        worker.client.close()
        with_server(site, queue, "ok = ra:stop_server(quorum_queues, Server)")
        site.wait_count(wait_queue(queue, DELAY), 0)
        with_server(site, queue, "ok = ra:restart_server(quorum_queues, Server)")
        wait_until(lambda: site.count(queue), TIMEOUT_S, "the retry", pause_s=0.5)
        assert site.channel(daemon.socket).get_wait(queue).headers[ATTEMPT] == 2
