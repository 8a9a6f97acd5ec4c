"""A queue's leases send their results on one channel, which the broker closes for a result that it refuses."""

import concurrent.futures
import functools
import threading

import pytest

from support import rabbitmq
from support.bellhop import short_waits
from support.http_shop import HttpShop
from support.publishing import KIB, count
from support.rabbitmq import wait_until

BROKER_MAX_BYTES = 16 * KIB
WORKERS, ROUNDS = 8, 6
DIRECT_REPLIES = "amq.rabbitmq.reply-to"


@pytest.fixture(scope="module")
def own_rabbit():
    node = rabbitmq.Node.start(config=f"max_message_size = {BROKER_MAX_BYTES}")
    yield node
    node.stop()


@pytest.mark.parametrize("refused", [(bytes(BROKER_MAX_BYTES + 1),), (b"bad", {"Amqp-Reply-To": DIRECT_REPLIES})],
                         ids=["size", "reply_to"])
def test_a_refused_result_repeats_no_other(own_rabbit, door, broker, name, refused):
    shop = HttpShop(functools.partial(door, env=short_waits(sparing=60_000)), broker, name(), ["a", "b"])
    together = threading.Barrier(WORKERS)

    def work(message, result):
        together.wait()
        status = shop.ask(message, "next", *result).status
        if status != 204:
            shop.settle(message, "reject")
        return status

    results = [(b"result",)] * (WORKERS - 1) + [refused]
    with concurrent.futures.ThreadPoolExecutor(WORKERS) as workers:
        for _ in range(ROUNDS):
            for _ in results:
                shop.start(headers={"Amqp-Delivery-Mode": "2"})  # a confirm then waits for the disk
            messages = [shop.receive("a") for _ in results]
            assert list(workers.map(work, messages, results)) == [204] * (WORKERS - 1) + [502]
    shop.daemon.stop()
    assert [count(shop.direct, shop.queue(step)) for step in "ab"] == [0, ROUNDS * (WORKERS - 1)]


def test_an_unconfirmed_result_holds_up_no_park(own_rabbit, door, broker, name):
    shop = HttpShop(door, broker, name(), ["a", "b"])
    for _ in range(2):
        shop.start()
    first, second = shop.receive("a"), shop.receive("a")
    queue = f'rabbit_misc:r(<<"/">>, queue, <<"{shop.queue("b")}">>)'
    process = f"amqqueue:get_pid(element(2, rabbit_amqqueue:lookup({queue})))"
    has_result = f'binary:match(term_to_binary(process_info({process}, messages)), <<"result">>) /= nomatch.'
    own_rabbit.eval(f"sys:suspend({process}).")
    with concurrent.futures.ThreadPoolExecutor() as worker:
        try:
            result = worker.submit(shop.ask, first, "next", b"result")
            wait_until(lambda: own_rabbit.eval(has_result) == "true", what="the result")
            assert shop.ask(second, "park", second.body).status == 204
            assert not result.done()
        finally:
            own_rabbit.eval(f"sys:resume({process}).")
        assert result.result().status == 204
