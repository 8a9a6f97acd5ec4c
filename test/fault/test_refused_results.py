"""A queue's leases send their results on one channel, which the broker closes for a result that it refuses."""

import concurrent.futures
import threading

import pytest

from support import rabbitmq
from support.http_shop import HttpShop
from support.publishing import KIB, count

BROKER_MAX_BYTES = 16 * KIB
WORKERS, ROUNDS = 8, 6


@pytest.fixture(scope="module")
def own_rabbit():
    node = rabbitmq.Node.start(config=f"max_message_size = {BROKER_MAX_BYTES}")
    yield node
    node.stop()


def test_an_oversized_result_repeats_no_other(own_rabbit, door, broker, name):
    shop = HttpShop(door, broker, name(), ["a", "b"])
    together = threading.Barrier(WORKERS)

    def work(message, result):
        together.wait()
        status = shop.ask(message, "next", result).status
        if status != 204:
            shop.settle(message, "reject")
        return status

    results = [b"result"] * (WORKERS - 1) + [bytes(BROKER_MAX_BYTES + 1)]
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as workers:
        for _ in range(ROUNDS):
            for _ in results:
                shop.start()
            messages = [shop.receive("a") for _ in results]
            assert list(workers.map(work, messages, results)) == [204] * (WORKERS - 1) + [502]
    shop.daemon.stop()
    assert [count(shop.direct, shop.queue(step)) for step in "ab"] == [0, ROUNDS * (WORKERS - 1)]
