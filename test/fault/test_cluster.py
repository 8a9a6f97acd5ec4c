"""Pipelines on three nodes of RabbitMQ 4.3. BELLHOP_TEST_FULL_SIZE=1 makes the soak 2,000 runs."""

import os

import pytest
from run_site import PATIENCE_S, Node, Site, soak

from support import amqp, rabbitmq, slips
from support.cluster import Cluster
from support.retries import publish

RUNS = 2000 if os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1" else 300
FAULTS = {Site.restart_nodes: 1, Site.kill_node: 1, Site.raise_alarm: 1, Site.kill_sidecar: 2, Site.restart_workers: 1}


@pytest.fixture(scope="module")
def own_rabbit():
    if os.geteuid() != 0 or rabbitmq.version() < (4, 3):
        pytest.skip("a cluster needs root, and the RabbitMQ 4.3 that test/run long then installs")
    with Cluster(kind=Node) as cluster:
        yield cluster


def test_rejected_messages_outlast_the_absence_of_their_dlq(own_rabbit, bellhop):
    pipelines = {"plain": {}, "retried": {"retry": ["1s"]}}
    bodies = [b"%d" % number for number in range(5)]
    home, other, _ = own_rabbit.nodes
    config = {"pipelines": {name: {"advance": "publish",
                                   "declare": True, "steps": ["a", "b"], **keys} for name, keys in pipelines.items()},
              "routes": [{"name": name, "match": {"exchange": "orders", "routing_key": name},
                          "slip": {"pipeline": name}} for name in pipelines]}

    def sidecar_at(node):
        daemon = bellhop({**config, "broker": {"url": node.url, "username": "guest", "password": "guest"}})
        daemon.wait_log("pipelines declared", timeout=PATIENCE_S)
        return daemon

    sidecar_at(home).stop()
    assert {own_rabbit.home_of(f"{name}.a.dlq") for name in pipelines} == {home}
    with amqp.connect(sidecar_at(other).socket, PATIENCE_S) as worker:
        channel = slips.confirming(worker)
        for name in pipelines:
            assert [publish(channel, "orders", name, body) for body in bodies] == ["ack"] * len(bodies)
        home.shutdown()
        try:
            for name in pipelines:
                channel.call("basic.consume", queue=f"{name}.a", consumer_tag=name)
                for _ in bodies:
                    channel.send("basic.reject", delivery_tag=channel.deliver(consumer_tag=name).delivery_tag,
                                 requeue=False)
        finally:
            home.launch()

        dead = {name: {} for name in pipelines}
        with amqp.connect(home.address, PATIENCE_S) as direct:
            reader = direct.channel()

            def are_all_dead_letters():
                channel.call("basic.qos")  # reads what has arrived
                while worker.inbox:  # an input that was held for too long comes again
                    channel.send("basic.reject", delivery_tag=channel.expect("basic.deliver").delivery_tag,
                                 requeue=False)
                for name, letters in dead.items():
                    if letter := reader.get(f"{name}.a.dlq", no_ack=True):
                        letters[letter.body] = letter.headers["x-death"][0]
                return all(sorted(letters) == bodies for letters in dead.values())

            rabbitmq.wait_until(are_all_dead_letters, PATIENCE_S, "every rejected message in its .dlq", pause_s=0.1)
    for name, letters in dead.items():
        assert {(death["queue"], death["reason"], death["count"]) for death in letters.values()} == \
            {(f"{name}.a", "rejected", 1)}


def test_every_confirmed_run_ends_where_its_workers_sent_it_on_a_cluster(
        own_rabbit, bellhop, tmp_path, record_property):
    record_property("cluster", soak(own_rabbit.nodes, bellhop, tmp_path / "claims", RUNS, FAULTS))
