"""Where a hop or verdict names a run, the run decides which delivery is its input, whatever bellhop-ack says."""

import pytest

from support import slips
from support.amqp import Typed
from support.claims import body_of
from support.plain_steps import Steps, round_trip
from support.retries import ATTEMPT, nack, publish

LARGE = body_of(200_000)


def orders(site, line, count, run=None):
    for number in range(count):
        site.put(line.queue("a"), b"order %d" % number, message_id=f"m{number}",
                 headers=slips.declared("ab", 0, run or f"run-{number}"))


def send(channel, got, tag, body=b"", exchange="bellhop.next", **headers):
    return publish(channel, exchange, "", body, message_id=got.properties["message_id"],
                   headers={**got.headers, "bellhop-ack": Typed("l", tag), **headers})


@pytest.mark.parametrize("run", [None, "one for all"])
@pytest.mark.parametrize("offset", [2, 1000])
def test_a_tag_with_an_offset_sends_on_the_payload_of_the_slip(site, bellhop, offset, run):
    line = Steps(site, bellhop, {"payload": "read"}, {})
    orders(site, line, 5, run)
    worker = line.worker(confirms=True)
    for got in [worker.deliver() for _ in range(5)]:
        assert send(worker, got, got.delivery_tag + offset) == "ack"
        result = line.arrived()
        assert (result.properties["message_id"], result.body) == (got.properties["message_id"], got.body)
    line.assert_left(worker)


@pytest.mark.parametrize("exchange", ["bellhop.next", "bellhop.retry", "bellhop.fail"])
@pytest.mark.parametrize("tag", [1, 7], ids=["another's tag", "no tag"])
def test_a_handler_that_outlived_its_delivery_is_nacked_and_touches_no_other(site, bellhop, exchange, tag):
    line = Steps(site, bellhop, {"payload": "read"}, {}, retry=["1h"])
    orders(site, line, 2)
    stale = site.direct.get_wait(line.queue("a"))
    worker = line.worker(confirms=True)
    worker.deliver()
    assert send(worker, stale, tag, exchange=exchange) == "nack"
    line.assert_left(worker, a=1)


def test_a_handler_that_outlived_its_delivery_settles_no_message_of_another_queue(site, bellhop):
    line, plain = Steps(site, bellhop, {}, {}), site.queue()
    orders(site, line, 1)
    stale = site.direct.get_wait(line.queue("a"))
    worker = line.worker(confirms=True)
    site.put(plain, b"unrelated")
    worker.call("basic.consume", queue=plain, consumer_tag="plain")
    assert send(worker, stale, worker.deliver().delivery_tag, b"result") == "nack"
    line.assert_left(worker)
    site.wait_count(plain, 1)


def test_a_late_hop_takes_the_redelivery_and_the_second_one_is_nacked(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    orders(site, line, 1)
    worker = line.worker(confirms=True)
    got = worker.deliver()
    assert send(worker, got, 9, b"late") == "ack"
    assert send(worker, got, got.delivery_tag, b"again") == "nack"
    nack(worker, got)
    line.assert_left(worker, b=1)


def test_a_verdict_with_an_offset_fails_its_own_run(site, bellhop):
    line = Steps(site, bellhop, {}, {}, retry=["1h"])
    orders(site, line, 2)
    worker = line.worker(confirms=True)
    first, second = worker.deliver(), worker.deliver()
    assert send(worker, first, second.delivery_tag, exchange="bellhop.fail") == "ack"
    assert line.arrived("a.dlq").body == first.body
    line.assert_left(worker, a=1)


def test_a_worker_may_pay_for_a_run_of_its_own_with_its_input(site, bellhop):
    line = Steps(site, bellhop, {}, {}, {})
    orders(site, line, 1)
    worker = line.worker(confirms=True)
    got = worker.deliver()
    assert send(worker, got, got.delivery_tag, b"new", **slips.declared("bc", 0, "another run")) == "ack"
    line.assert_left(worker, c=1)


def template_of(line, worker, place):
    """Spring's template has a channel of its own, without confirms."""
    return worker.client.channel() if place == "channel" else line.channel()


@pytest.mark.parametrize("body", [b"result", LARGE], ids=["small", "claim"])
@pytest.mark.parametrize("names_tag", [False, True])
def test_a_hop_on_another_channel_and_an_ack_are_one_step(site, bellhop, names_tag, body):
    line = Steps(site, bellhop, {}, {})
    orders(site, line, 5)
    worker = line.worker()
    template = template_of(line, worker, "channel")
    for got in [worker.deliver() for _ in range(5)]:
        slips.hop(template, got, body, ack=names_tag)
        worker.ack(got.delivery_tag)
    site.wait_count(line.queue("b"), 5)
    round_trip(template)
    line.assert_left(worker, b=5)


@pytest.mark.parametrize("retry", [["50ms"], []], ids=["retry", "no retry"])
@pytest.mark.parametrize("is_late", [False, True], ids=["ack at once", "ack after the refusal"])
@pytest.mark.parametrize("place, names_tag", [(place, names_tag) for place in ("channel", "connection")
                                              for names_tag in (False, True)])
def test_an_ack_does_not_end_a_run_whose_unconfirmed_hop_is_refused(site, bellhop, place, names_tag, is_late, retry):
    line = Steps(site, bellhop, {}, {}, retry=retry)
    mend = line.obstruct("b", "full")
    orders(site, line, 1)
    worker = line.worker()
    template, got = template_of(line, worker, place), worker.deliver()
    beside = template.client.channel()
    slips.hop(template, got, b"result", ack=names_tag)
    if is_late:
        template.expect_close(541)
    elif place == "connection":
        round_trip(beside)
    worker.ack(got.delivery_tag)
    again = worker.deliver()
    assert (again.body, again.headers.get(ATTEMPT, 1)) == (got.body, 1)
    mend()
    slips.hop(worker, again, b"result")
    line.assert_left(worker, b=1)


def test_a_hop_on_a_channel_that_is_closing_does_not_end_its_run(site, bellhop):
    line = Steps(site, bellhop, {}, {}, retry=["50ms"])
    line.obstruct("b", "full")
    orders(site, line, 2)
    worker = line.worker()
    template, first, second = template_of(line, worker, "channel"), worker.deliver(), worker.deliver()
    slips.hop(template, first, b"result", ack=False)
    template.client.wait_for("channel.close", template.number)
    slips.hop(template, second, b"result", ack=False)
    worker.ack(second.delivery_tag, multiple=True)
    assert {worker.deliver().body for _ in range(2)} == {first.body, second.body}


@pytest.mark.parametrize("names_tag", [False, True])
def test_an_ack_after_a_nack_that_nobody_awaited_does_not_end_the_run(site, bellhop, names_tag):
    line = Steps(site, bellhop, {}, {}, retry=["50ms"])
    line.obstruct("b", "full")
    orders(site, line, 1)
    worker = line.worker()
    template, got = slips.confirming(worker.client), worker.deliver()
    slips.hop(template, got, b"result", ack=names_tag)
    template.expect("basic.nack")
    worker.ack(got.delivery_tag)
    assert worker.deliver().body == got.body


@pytest.mark.parametrize("names_tag", [False, True])
def test_hops_on_a_publishers_connection_arrive_once_whichever_is_read_first(site, bellhop, names_tag):
    line = Steps(site, bellhop, {}, {})
    orders(site, line, 20)
    worker, template = line.worker(), line.channel()
    for got in [worker.deliver() for _ in range(20)]:
        slips.hop(template, got, b"result", ack=names_tag)
        worker.ack(got.delivery_tag)
    site.wait_count(line.queue("b"), 20)
    line.assert_left(worker, b=20)


def test_an_ack_does_not_end_a_run_whose_hop_is_cut_off(site, bellhop):
    line = Steps(site, bellhop, {}, {}, retry=["50ms"])
    orders(site, line, 1)
    worker, template = line.worker(), line.channel()
    got, beside = worker.deliver(), template.client.channel()
    template.client.send_raw(b"".join(template.publish_frames("bellhop.next", "", LARGE, headers=got.headers)[:-1]))
    round_trip(beside)
    worker.ack(got.delivery_tag)
    round_trip(worker)
    template.client.abort()
    assert worker.deliver().body == got.body
