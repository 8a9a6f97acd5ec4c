"""A slip's start that waits in the spool, and a first queue that comes late or never."""

import json

import pytest

from support.backlog import config_for, listed, message, wait_for, write_spool
from support.bellhop import short_waits
from support.spool_host import Host

REFUSED = "broker does not take a spooled message.*NO_ROUTE"


def slip(steps):
    return {"x-acemq-route": steps, "x-acemq-route-position": 0, "x-acemq-route-id": "run"}


def itinerary(queue):
    return {"acemq-routing-slip": json.dumps({"steps": [{"exchange": "", "routingKey": queue}]})}


def test_a_start_waits_for_its_queue(spooling, name):
    pipeline = name("p")
    it = spooling({"pipelines": {pipeline: {"advance": "publish", "steps": ["a", "b"]}},
                   "routes": [{"name": "r", "slip": {"pipeline": pipeline}, "durability": "spool"}]})
    it.direct.call("exchange.declare", exchange=pipeline, type="direct")
    up = it.publisher().channel
    it.broker_leaves()
    up.publish("orders", "", b"x")
    up.expect("basic.ack")
    it.broker_returns()
    it.daemon.wait_log(REFUSED)
    queue = it.direct.declare(pipeline + ".a", durable=True)
    it.direct.call("queue.bind", queue=queue, exchange=pipeline, routing_key="a")
    assert it.take(1, queue)[0].body == b"x"


@pytest.mark.parametrize("comes", [True, False])
def test_starts_that_an_older_version_spooled_without_mandatory(bellhop, broker, name, tmp_path, comes):
    host, direct, queue = Host(tmp_path), broker.channel(), name("p") + ".a"
    write_spool(tmp_path / "spool", [
        message(name("step"), b"by exchange", exchange="amq.direct", headers=slip(name("step") + ",b")),
        message(queue, b"by queue", headers=slip("a,b")),
        message(queue, b"by itinerary", headers=itinerary(queue)),
        message(name("event"), b"only carries a slip", exchange="amq.direct", headers=slip("a,b"))])
    daemon = bellhop(config_for(tmp_path / "spool"), env={**host.env, **short_waits(stray=200)})
    daemon.wait_log(REFUSED)
    wait_for(daemon, waiting=3, forwarded=1)
    if comes:
        direct.call("queue.bind", queue=direct.declare(queue, durable=True), exchange="amq.direct",
                    routing_key=name("step"))
        assert {direct.get_wait(queue).body for _ in range(3)} == {b"by exchange", b"by queue", b"by itinerary"}
    else:
        host.pass_time(301)
        wait_for(daemon, waiting=0, set_aside=3)
        assert all("NO_ROUTE" in each["reason"] for each in listed(daemon))
