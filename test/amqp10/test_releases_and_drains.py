"""Which releases count as attempts, and drains while a delivery is held. The frames are those of Qpid JMS."""

import contextlib
import random

import pytest

from common import DURABLE, LARGE, QUIET_S, at, chosen_seed, send, take
from support import slips
from support.amqp import TIME_FACTOR
from support.amqp10 import message
from support.claims import MISSING, claim
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, LONG, rule, wait_queue


@contextlib.contextmanager
def store_away(daemon):
    marker = daemon.store_path / ".bellhop-store"
    moved = {each: each.rename(each.with_name(f".away{each.name}"))
             for each in [marker, *daemon.store_path.rglob("[!.]*")] if each.is_file()}
    yield
    for each in reversed(moved):
        moved[each].rename(each)


@pytest.fixture
def prefetch(site, begin, bellhop):
    """A queue with retries, and a worker that has used all its credit for five deliveries."""
    queue = site.queue()
    site.put(queue, *[b"job"] * 5)
    worker = begin(bellhop(rule(queue, LONG))).receiver(at(queue), credit=5)
    return queue, worker, [worker.receive() for _ in range(5)]


@pytest.mark.parametrize("ending", ["detach", "end", "close", "none"])
def test_a_prefetch_that_is_released_long_before_the_stop_costs_no_attempt(site, prefetch, ending):
    queue, worker, (in_hand, *unseen) = prefetch
    session = worker.session
    session.settle(unseen[0], unseen[-1], "released")
    session.connection.listen(QUIET_S)
    if ending != "none":
        with session.connection.corked():
            in_hand.accept()
            getattr({"detach": worker, "end": session}.get(ending, session.connection), ending)()
    site.wait_count(queue, 4)


@pytest.mark.parametrize("then", ["credit", "holds a later one", "accepts the later ones", "accepts the earlier ones"])
def test_a_concurrent_workers_release_counts(site, prefetch, then):
    queue, worker, deliveries = prefetch
    accepted = {"accepts the later ones": deliveries[2:], "accepts the earlier ones": deliveries[:4]}
    with worker.session.connection.corked():
        deliveries[1 if "later" in then else 4].settle("released")
        if then == "credit":
            worker.credit(1)
        for each in accepted.get(then, []):
            each.accept()
    site.wait_count(wait_queue(queue, LONG), 1)


def test_a_polling_workers_release_counts(site, begin, bellhop):
    queue = site.queue()
    site.put(queue, b"job")
    worker = begin(bellhop(rule(queue, "50ms"))).receiver(at(queue))
    for attempt in (1, 2):
        delivery, = wait_until(lambda: worker.drain(1), what="a delivery")
        assert delivery.annotations[ATTEMPT] == attempt
        delivery.settle("released")
    site.wait_count(f"{queue}.dlq", 1)


@pytest.mark.parametrize("kind, settled", [("classic", False), ("quorum", False), ("classic", True)])
def test_a_drain_is_answered_while_a_claim_is_held(site, begin, bellhop, kind, settled):
    queue, dice = site.queue(kind), random.Random(chosen_seed())
    daemon = bellhop({"claim_check": {"already_framed": "pass"}})
    session = begin(daemon)
    receiver = session.receiver(at(queue), settled=settled)
    for credit in (2, 6, 20):
        bodies = [LARGE] + [dice.choice([b"%d" % each, LARGE, claim(MISSING)]) for each in range(8)] + [b"last"]
        send(session, at(queue), message(b"first"), *map(message, bodies))
        with store_away(daemon):
            assert [each.body for each in receiver.drain(credit)] == [b"first"]
            assert [receiver.drain(1) for _ in range(5)] == [[]] * 5
        session.connection.listen(QUIET_S)  # the strict peer refuses a delivery without credit
        receiver.credit(1)
        got, expected = [receiver.receive()], [body for body in bodies if body != claim(MISSING)]
        wait_until(lambda: got.extend(receiver.drain(dice.choice([1, 2, 5]))) or len(got) == len(expected))
        assert [each.body for each in got] == expected
        assert all(each.header.first_acquirer for each in got)


class UnansweredPause(Exception):
    pass


def pause(receiver):
    """As RabbitMQ's Java client does it. The echo tells the client that no delivery is on its way any more."""
    flows = receiver.flows
    receiver.limit = receiver.delivery_count
    receiver.credit(0, echo=True)
    receiver.session.connection.listen(2 * TIME_FACTOR)
    assert not (receiver.ended or receiver.session.ended or receiver.session.connection.ended)
    if receiver.flows == flows:
        raise UnansweredPause


@pytest.mark.xfail(strict=True, raises=UnansweredPause, reason="an echo waits behind the link's held deliveries")
@pytest.mark.parametrize("when", ["during the outage", "after a drain and the outage"])
def test_a_pause_does_not_wait_for_a_held_claim(site, begin, bellhop, when):
    queue, daemon = site.queue(), bellhop()
    session = begin(daemon)
    send(session, at(queue), message(LARGE), message(b"behind"))
    with store_away(daemon):
        receiver = session.receiver(at(queue), credit=5)
        daemon.wait_log("delivery held")
        if when == "during the outage":
            pause(receiver)
        else:
            assert receiver.drain() == []
    if when != "during the outage":
        pause(receiver)
    session.connection.listen(QUIET_S)  # the strict peer refuses a delivery without credit
    receiver.credit(2)
    assert [receiver.receive().body for _ in range(2)] == [LARGE, b"behind"]


def test_a_stop_gives_a_held_claim_back(site, begin, bellhop):
    queue, daemon = site.queue(), bellhop()
    session = begin(daemon)
    send(session, at(queue), message(LARGE), message(b"behind"))
    with store_away(daemon):
        assert session.receiver(at(queue), credit=1000).drain() == []
        session.end()
        site.wait_count(queue, 2)


def test_a_flow_says_that_the_consumer_is_active(site, begin, bellhop):
    queue = site.queue("quorum", **{"x-single-active-consumer": True})
    receiver, flows = begin(bellhop()).receiver(at(queue), wait=False), []
    receiver.on_flow = flows.append
    receiver.credit(1, echo=True)
    receiver.wait(lambda: {"rabbitmq:active": True} in [each.properties for each in flows], "the property")


def test_a_hop_to_a_queue_that_is_down_is_sent_again(site, begin, bellhop):
    line = slips.Line(site.direct, site.name("line"), "a", "b")
    site.direct.call("queue.delete", queue=line.queue("b"))
    site.direct.declare(line.queue("b"), durable=True, arguments={"x-queue-type": "classic"})
    site.direct.call("queue.bind", queue=line.queue("b"), exchange=line.name, routing_key="b")
    session = begin(bellhop({"pipelines": {line.name: {"steps": ["a", "b"], "advance": "ack"}},
                             "routes": [{"name": "all", "slip": {"pipeline": line.name}}]}))
    send(session, "/exchanges/orders/new", message(b"order", header=DURABLE))

    def with_process(code):
        name = f'rabbit_misc:r(<<"{site.vhost}">>, queue, <<"{line.queue("b")}">>)'
        return site.node.eval(f"{{ok, Q}} = rabbit_amqqueue:lookup({name}), P = amqqueue:get_pid(Q), {code}.")

    with_process("sys:suspend(P)")
    session.receiver(at(line.queue("a")), credit=1).receive().accept()
    deliveries = "length([M || {'$gen_cast', M} <- element(2, process_info(P, messages)), element(1, M) == deliver])"
    wait_until(lambda: with_process(deliveries) == "1", what="the hop at its queue")
    with_process("exit(P, kill)")
    site.wait_count(line.queue("b"), 1)
    assert take(session, line.queue("b")).body == b"order"
