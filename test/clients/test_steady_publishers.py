"""Without confirms, pika, amqplib and Celery lose about as much through bellhop as directly. README.md has the method.

BELLHOP_TEST_BEFORE_BIN names an earlier program, which runs beside them and is only counted.
"""

import os
import random

import default_trial
import pytest
from steady_trial import Trial

from support import rabbitmq
from support.bellhop import binary
from support.cluster import Cluster

ROUNDS = 6
RATES = (200, 20)
RESTART = "ok = rabbit:stop(), ok = rabbit:start()."
DRAIN, REVIVE = "ok = rabbit_maintenance:drain().", "ok = rabbit_maintenance:revive()."
PROGRAMS = {"direct": None, "through": binary()}
if before := os.environ.get("BELLHOP_TEST_BEFORE_BIN"):
    PROGRAMS["before"] = before

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or rabbitmq.version() < (4, 3),
                                reason="a cluster needs root, and the RabbitMQ 4.3 that test/run long then installs")


def play_round(trial, node, expression):
    """Each round meets the uploads at another point."""
    trial.flow(random.uniform(1.5, 2))
    trial.interrupt(node, expression)


def judge(event, trial, record_property):
    trial.collect()
    direct = {each.row: each.counts() for each in trial.publishers if each.way == "direct"}
    worse = []
    for each in trial.publishers:
        own, other = each.counts(), direct[each.row]
        print(f"{event}, {each}: {own}")
        record_property("row", (event, each.rate, each.library, each.way, own))
        if each.way == "through" and (own.lost > 1.5 * other.lost + 3 or own.repeated > other.repeated
                                      or own.disordered > other.disordered):
            worse.append(each)
    assert not worse, f"{worse} fared worse\n{default_trial.Trial.logs(worse)}"


def test_drains_of_a_clusters_nodes(tmp_path, record_property):
    """The publishers know two nodes, so each drain sends all of them to the other one."""
    with Cluster() as cluster, Trial(cluster.nodes[0], tmp_path, PROGRAMS) as trial:
        _, serving, spare = cluster.nodes
        spare.eval(DRAIN)
        for rate in RATES:
            trial.start(rate, [serving, spare])
        for _ in range(ROUNDS):
            trial.rest()
            spare.eval(REVIVE)
            play_round(trial, serving, DRAIN)
            serving, spare = spare, serving
        judge("six drains", trial, record_property)


def test_restarts_of_the_broker(own_rabbit, tmp_path, record_property):
    with Trial(own_rabbit, tmp_path, PROGRAMS) as trial:
        for rate in RATES:
            trial.start(rate, [own_rabbit])
        for _ in range(ROUNDS):
            trial.rest()
            play_round(trial, own_rabbit, RESTART)
        judge("six restarts", trial, record_property)


@pytest.mark.parametrize("event", ["outage", "outage, restart"])
def test_two_minutes_without_the_bucket(event, own_rabbit, tmp_path, record_property):
    with Trial(own_rabbit, tmp_path, PROGRAMS) as trial:
        bucket = trial.start(5, [own_rabbit])
        trial.rest()
        bucket.behaviour.fail_every = 1
        trial.flow(20)
        if "restart" in event:
            trial.interrupt(own_rabbit, RESTART)
        trial.flow(100)
        bucket.behaviour.fail_every = 0
        judge(event, trial, record_property)
