"""A hop without bellhop-ack belongs to its input, whichever channel or connection it comes on."""

import pytest

from support import amqp, slips
from support.bellhop import short_waits
from support.claims import body_of
from support.gate import Gate
from support.plain_steps import Steps, round_trip
from support.retries import ATTEMPT, REASON, nack

PLACES = pytest.mark.parametrize("place", ["same channel", "another channel", "another connection"])
LARGE = body_of(200_000)


def publisher_of(line, worker, place):
    channel = {"same channel": lambda: worker, "another channel": worker.client.channel,
               "another connection": line.channel}[place]()
    channel.call("confirm.select")
    return channel


def hop(channel, delivery, body=b"result", **options):
    slips.hop(channel, delivery, body, ack=False, **options)
    return channel.wait_for(("basic.ack", "basic.nack")).name


def wait_for_timeout(worker):
    with pytest.raises(amqp.ChannelClosed, match="timed out"):
        worker.deliver()


@PLACES
@pytest.mark.parametrize("how", ["full", "missing"])
def test_a_refusal_for_now_costs_no_attempt(site, bellhop, place, how):
    line = Steps(site, bellhop, {}, {}, retry=["50ms"])
    mend = line.obstruct("b", how)
    line.put(b"order")
    worker = line.worker()
    publisher = publisher_of(line, worker, place)
    delivery = worker.deliver()
    for _ in range(3):
        assert hop(publisher, delivery) == "basic.nack"
        nack(worker, delivery)
        delivery = worker.deliver()
        assert delivery.headers[ATTEMPT] == 1
    mend()
    assert hop(publisher, delivery) == "basic.ack"
    worker.ack(delivery.delivery_tag)
    line.assert_left(worker, b=1)


def test_no_input_of_a_large_prefetch_loses_an_attempt(site, bellhop):
    line = Steps(site, bellhop, {}, {}, retry=["50ms"])
    line.obstruct("b", "full")
    for number in range(300):
        site.put(line.queue("a"), b"order", headers=slips.declared("ab", 0, f"run-{number}"))
    worker = line.worker()
    *_, last = [worker.deliver() for _ in range(300)]
    assert hop(publisher_of(line, worker, "another channel"), last) == "basic.nack"
    nack(worker, last)
    assert worker.deliver().headers[ATTEMPT] == 1


def test_a_refusal_does_not_excuse_another_message_with_the_same_run_id(site, bellhop):
    line = Steps(site, lambda config: bellhop(config, env=short_waits(batch=500)), {}, {}, retry=["50ms"])
    line.obstruct("b", "full")
    for name in ("fails", "done"):
        line.put(b"order", message_id=name)
    worker = line.worker()
    _, done = worker.deliver(), worker.deliver()
    assert hop(publisher_of(line, worker, "another connection"), done, message_id="done") == "basic.nack"
    nack(worker, done, multiple=True)
    again = worker.deliver(), worker.deliver()
    assert {each.properties["message_id"]: each.headers[ATTEMPT] for each in again} == {"fails": 2, "done": 1}


def test_a_refusal_for_good_gives_the_attempt_its_reason(site, bellhop):
    line = Steps(site, bellhop, {"payload": "read"}, {}, retry=["50ms"])
    line.put(b"order")
    worker = line.worker()
    delivery = worker.deliver()
    assert hop(publisher_of(line, worker, "another channel"), delivery) == "basic.nack"
    nack(worker, delivery)
    again = worker.deliver().headers
    assert again[ATTEMPT] == 2 and again[REASON].startswith("hop refused: with payload: read")


@PLACES
def test_a_second_hop_that_succeeds_takes_the_place_of_a_reply(site, bellhop, place):
    line = Steps(site, bellhop, {"advance": "reply"}, {})
    mend = line.obstruct("b", "missing")
    line.put(b"order")
    worker = line.worker()
    publisher, delivery = publisher_of(line, worker, place), worker.deliver()
    assert hop(publisher, delivery) == "basic.nack"
    mend()
    assert hop(publisher, delivery) == "basic.ack"
    worker.ack(delivery.delivery_tag)
    line.assert_left(worker, b=1)
    assert not site.count(line.queue("a.dlq"))


@PLACES
@pytest.mark.parametrize("retry", [["50ms"], []], ids=["retry", "no retry"])
def test_a_timeout_after_a_refusal_for_now_costs_no_attempt(site, bellhop, place, retry):
    line = Steps(site, bellhop, {"timeout": "3s"}, {}, retry=retry)
    line.obstruct("b", "full")
    worker = line.worker()
    publisher = publisher_of(line, worker, place)
    site.put(line.queue("a"), b"order", headers=line.slip())
    assert hop(publisher, worker.deliver()) == "basic.nack"
    wait_for_timeout(worker)
    assert not site.count(line.queue("a.dlq"))
    assert line.worker().deliver().headers.get(ATTEMPT, 1) == 1


@PLACES
def test_the_timeout_waits_only_for_the_input_whose_hop_a_store_delays(site, bellhop, tmp_path, place):
    gate = Gate(tmp_path)
    line = Steps(site, lambda config: bellhop(config, env=gate.env), {"timeout": "3s"}, {}, {"timeout": "4s"})
    worker = line.worker()
    publisher, hung = publisher_of(line, worker, place), worker.client.channel()
    hung.call("basic.consume", queue=line.queue("c"))
    gate.close(len(LARGE))
    site.put(line.queue("a"), b"order", headers=line.slip())
    delivery = worker.deliver()
    slips.hop(publisher, delivery, LARGE, ack=False)
    site.put(line.queue("c"), b"hangs", headers=line.slip("c"))
    hung.deliver()
    wait_for_timeout(hung)
    gate.open()
    publisher.wait_for("basic.ack")
    worker.ack(delivery.delivery_tag)
    round_trip(worker)
    line.assert_left(worker, b=1)
    assert not site.count(line.queue("a.dlq"))
