"""A policy that federates every exchange, and the advised policies that keep it from bellhop's."""

import re
import shlex

import pytest

from support.bellhop import run_cli
from support.rabbitmq import Node, wait_until
from support.retries import TIMEOUT_S, Site, nack, publish
from support.stuck_shop import broker_of


@pytest.fixture(scope="module")
def own_rabbit():
    node = Node.start(plugins=["rabbitmq_federation"])
    yield node
    node.stop()


def test_the_advised_policies_keep_retries_and_hops_at_home(own_rabbit, bellhop, name):
    for vhost in ("near", "far"):
        own_rabbit.add_vhost(vhost)
        own_rabbit.set_permissions("guest", vhost=vhost)
    near, far = sites = [Site(own_rabbit, vhost, name) for vhost in ("near", "far")]
    steps = [{"name": "pick", "retry": ["100ms"]}, "ship"]
    daemons = [bellhop({"broker": broker_of(site),
                        "pipelines": {"shop": {"steps": steps, "declare": True, "advance": "ack"}},
                        "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": "shop"}}]})
               for site in sites]
    for site, daemon in zip(sites, daemons):
        daemon.wait_log("pipelines declared", TIMEOUT_S)
        site.direct.call("exchange.declare", exchange="news", type="fanout")
    advice = run_cli("check", "--broker", "--config", daemons[1].config_path, timeout=TIMEOUT_S).stdout
    for command in re.findall("rabbitmqctl (set_policy .*--apply-to exchanges .*)", advice):
        own_rabbit.ctl(*shlex.split(command))
    news = far.queue()
    far.direct.call("queue.bind", queue=news, exchange="news")
    own_rabbit.ctl("set_parameter", "-p", "far", "federation-upstream", "near", '{"uri":"amqp:///near"}')
    own_rabbit.ctl("set_policy", "-p", "far", "--apply-to", "exchanges", "all", ".*", '{"federation-upstream":"near"}')
    policies = dict(own_rabbit.rows("list_exchanges", "-p", "far", "name", "policy"))
    federated = {each for each, policy in policies.items() if policy == "all"}
    assert {each for each in federated if each and not each.startswith("amq.")} == {"news"}
    wait_until(lambda: publish(near.direct, "news", "") and far.count(news), TIMEOUT_S, "federation to work")

    picker = near.worker(daemons[0], "shop.pick")
    assert publish(picker, "orders", "", b"order") == "ack"
    nack(picker, picker.deliver())
    picker.ack(picker.deliver().delivery_tag)
    near.wait_count("shop.ship", 1)
    assert (far.count("shop.pick"), far.count("shop.ship")) == (0, 0)
    for site in sites:
        site.close()
