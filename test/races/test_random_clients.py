"""Random AMQP 1.0 clients, as README.md here describes them: fixed seeds in CI, and new ones each week."""

import contextlib
import os
import random
import warnings

import pytest

from amqp10_trials import ClientTrials, client_programs
from pausing_relay import PausingRelay
from support import amqp10, rabbitmq
from trials import report

FIXED_SEEDS = (*range(20), 25, 27, 33, 94, 139, 153)  # with those that README.md lists for an earlier release


@pytest.fixture(autouse=True, scope="module")
def needs_rabbitmq_4_3():
    if rabbitmq.version() < (4, 3):
        pytest.skip("needs the delivery counts of RabbitMQ 4.3, which test/run amqp10 installs")


def test_random_amqp10_clients_fare_as_directly(rabbit):
    count, seed = int(os.environ.get("BELLHOP_TEST_NEW_PROGRAMS", 0)), os.environ.get("BELLHOP_TEST_SEED")
    if count or seed:
        chosen = client_programs(int(seed or random.randrange(1 << 40)), count or 1)
    else:
        chosen = [client_programs(each, 1)[0] for each in FIXED_SEEDS]
    with ClientTrials(rabbit.address, patience_s=120) as trials:
        with contextlib.closing(trials.failures(chosen)) as failures:
            failure = next(failures, None)
        if failure:
            pytest.fail(report(trials.shrink(failure, 240)), pytrace=False)
        if known := dict(trials.known_faults()):
            assert count or seed, f"a fixed seed has met a known fault, which ended its checks: {known}"
            warnings.warn(f"programs that a known fault has ended before their checks: {known}", stacklevel=1)
        assert seed or {"a retry", "a poll during a stop", "a publisher during a stop"} <= set(trials.reached())


def test_a_drain_ends_although_it_crosses_the_attach_of_a_presettled_receiver(site, bellhop):
    """The smallest input for what seed 5273 meets in a few runs of a hundred."""
    with contextlib.closing(PausingRelay(site.node.address, pause_share=0)) as relay:
        daemon = bellhop({"broker": {"url": f"amqp://{relay.address}"}, "limits": {"drain_timeout": "20m"}})
        connection = amqp10.connect(daemon.socket, site.vhost)
        site.clients.append(connection)
        session, queue = connection.session(), site.queue()
        with relay.stopped:
            session.receiver(f"/queues/{queue}", settled=True, wait=False)
            rabbitmq.wait_until(lambda: relay.is_waiting, what="the broker's attach")
            daemon.sigterm()
            daemon.wait_log("draining")
            connection.listen(0.5)  # the drain's next tick cancels the receiver
        assert connection.wait_ended().condition == "amqp:connection:forced"
