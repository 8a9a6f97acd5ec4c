"""The timed repeats of a refused declaration send that declaration and its bindings, and nothing else."""

import pytest

from support.bellhop import short_waits
from support.fleet import status_of
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, publish
from support.runs import fresh_site


def limit_queues(site, count):
    site.node.eval(f'ok = rabbit_vhost_limit:update_limit(<<"{site.vhost}">>, <<"max-queues">>, {count}, <<"test">>).')


def wait_declared(daemon):
    wait_until(lambda: all(each["kind"] != "not declared" for each in status_of(daemon)["problems"]), 2 * TIMEOUT_S,
               "the end of NOT DECLARED", 0.1)


def wait_repeat(daemon):
    """Waits for two ends of a repeat, because the first repeat may have begun before this call."""
    daemon.wait_log("(?s)pipelines declared.*pipelines declared", 2 * TIMEOUT_S, begin=len(daemon.log))


@pytest.fixture
def refusing(bellhop, rabbit, name):
    """A virtual host whose limit allows the three queues of step a, but none of step b, and a daemon there."""
    with fresh_site(rabbit, name) as site:
        limit_queues(site, 3)
        daemon = bellhop({"broker": {"url": f"{rabbit.url}/{site.vhost}", "username": "guest", "password": "guest"},
                          "pipelines": {"line": {"advance": "publish", "declare": True, "steps": ["a", "b"]}}},
                         env=short_waits(login_pause=200))
        daemon.wait_log("pipelines declared", 2 * TIMEOUT_S)
        assert site.count("line.a") == 0 and site.count("line.b") is None
        yield site, daemon
        daemon.stop()


def test_what_an_operator_has_removed_stays_removed_until_a_reload(refusing):
    site, daemon = refusing
    site.direct.call("queue.delete", queue="line.a.parked")
    site.direct.call("queue.unbind", queue="line.a", exchange="line", routing_key="a")
    wait_repeat(daemon)
    assert site.count("line.a.parked") is None
    assert publish(site.direct, "line", "a") == "ack" and site.count("line.a") == 0

    daemon.reconfigure()
    wait_until(lambda: publish(site.direct, "line", "a") == "ack" and site.count("line.a") > 0, TIMEOUT_S,
               "the binding of line.a", 0.1)


@pytest.mark.parametrize("exists", [False, True], ids=["a new queue", "a queue with other arguments"])
def test_a_queue_that_is_accepted_at_last_gets_its_bindings(refusing, exists):
    site, daemon = refusing
    with daemon.frozen():
        limit_queues(site, 100)
        if exists:
            site.direct.declare("line.b", durable=True, arguments={"x-queue-type": "classic"})
    wait_declared(daemon)
    daemon.wait_log("pipelines declared.* refused=0", TIMEOUT_S)
    for exchange, key in [("line", "b"), ("acemq.retry", "line.b"), ("acemq.dlx", "line.b.dlq")]:
        assert publish(site.direct, exchange, key) == "ack"
    site.wait_count("line.b", 2)
    site.wait_count("line.b.dlq", 1)
