"""Random AMQP 1.0 clients, as README.md here describes them: fixed seeds in CI, and new ones each week."""

import contextlib
import os
import random

import pytest

from amqp10_trials import ClientTrials, client_programs
from support import rabbitmq
from trials import report

FIRST_SEED = 0


def test_random_amqp10_clients_fare_as_directly(rabbit):
    if rabbitmq.version() < (4, 3):
        pytest.skip("needs the delivery counts of RabbitMQ 4.3, which test/run amqp10 installs")
    count = int(os.environ.get("BELLHOP_TEST_NEW_PROGRAMS", 0))
    first_seed = int(os.environ.get("BELLHOP_TEST_SEED") or (random.randrange(1 << 40) if count else FIRST_SEED))
    with ClientTrials(rabbit.address, patience_s=120) as trials:
        with contextlib.closing(trials.failures(client_programs(first_seed, count or 20))) as failures:
            failure = next(failures, None)
        if failure:
            pytest.fail(report(trials.shrink(failure, 240)), pytrace=False)
        assert {"a retry", "a poll during a stop", "a publisher during a stop"} <= set(trials.reached())
