"""Deliveries that belong to a closed channel, or that a recover takes back, in each order that RabbitMQ can send."""

import pytest

from support import amqp


def consume(client, leg, tag="c", **options):
    client.send(1, "basic.consume", queue="q", consumer_tag=tag, **options)
    leg.answer("basic.consume", 1, consumer_tag=tag)
    client.expect("basic.consume-ok", 1)


def frames_of(tag, body=b"old body", split=(2, 3)):
    method = amqp.encode_method("basic.deliver", consumer_tag="c", delivery_tag=tag)
    return amqp.content_frames(1, method, body, split=split)


def close_and_reopen(client, leg, behind_close=b"", before_open_ok=b""):
    leg.send_raw(amqp.method_frame(1, "channel.close", reply_code=404) + behind_close)
    client.wait_for(("channel.close",), 1)
    client.send_raw(amqp.method_frame(1, "channel.close-ok") + amqp.method_frame(1, "channel.open"))
    leg.expect("channel.close-ok", 1)
    leg.send_raw(before_open_ok)
    leg.serve_channel(1)
    client.wait_for("channel.open-ok", 1)


def assert_delivers(client, leg, *tags):
    for tag in tags:
        leg.deliver(1, "c", tag, b"new")
        assert client.expect("basic.deliver", 1, delivery_tag=tag).body == b"new"


@pytest.mark.parametrize("frames_before", range(6))
def test_an_old_delivery_may_straddle_the_reopening(session, frames_before):
    consume(*session)
    frames = frames_of(1)
    close_and_reopen(*session, b"".join(frames[:frames_before]), b"".join(frames[frames_before:]))
    consume(*session)
    assert_delivers(*session, 1, 2)


def test_a_restored_consumer_gets_only_the_tags_that_count_from_1(session):
    client, leg = session
    consume(client, leg)
    assert_delivers(client, leg, 1, 2)
    close_and_reopen(client, leg)
    leg.deliver(1, "c", 3, b"old")
    consume(client, leg)
    leg.deliver(1, "c", 4, b"old")
    assert_delivers(client, leg, 1)
    leg.deliver(1, "c", 5, b"old")
    assert_delivers(client, leg, 2, 3, 4, 5, 6)


def test_old_no_ack_deliveries_pass_whole_and_unbooked(session):
    client, leg = session
    consume(client, leg, no_ack=True)
    frames = frames_of(1)
    close_and_reopen(client, leg, b"".join(frames[:4]), frames[4])
    leg.deliver(1, "c", 2, b"old body")
    assert [client.expect("basic.deliver", 1).body for _ in range(2)] == [b"old body"] * 2
    consume(client, leg)
    assert_delivers(client, leg, 1, 2)


def test_a_close_that_crosses_is_answered_last_and_the_next_open_waits(session):
    client, leg = session
    client.send(1, "channel.close", reply_code=200)
    leg.wait_for(("channel.close",), 1)
    leg.send(1, "channel.close", reply_code=404)
    client.expect_channel_close(1, 404)
    client.send(1, "channel.open")
    leg.expect_nothing(0.1)
    leg.send(1, "channel.close-ok")
    leg.expect("channel.close-ok", 1)
    leg.serve_channel(1)
    assert [client.next_event().name for _ in range(2)] == ["channel.close-ok", "channel.open-ok"]


@pytest.mark.parametrize("method", ["basic.recover", "basic.recover-async"])
@pytest.mark.parametrize("frames_before", range(5))
def test_a_recover_takes_back_a_delivery_that_is_half_read(stage, method, frames_before):
    here = stage()
    client, leg, frames = here.client, here.leg, frames_of(1)
    consume(client, leg)
    leg.send_raw(amqp.method_frame(2, "basic.qos-ok") + b"".join(frames[:frames_before]))
    client.expect("basic.qos-ok", 2)
    client.send(1, method, requeue=True)
    leg.expect("basic.recover", 1)
    leg.send_raw(b"".join(frames[frames_before:]) + amqp.method_frame(1, "basic.recover-ok"))
    if frames_before == 4:  # the client has its beginning
        assert client.expect("basic.deliver", 1).body == b"old body"
    if method == "basic.recover":
        client.expect("basic.recover-ok", 1)
    assert_delivers(client, leg, 2)
    client.send(1, "basic.ack", delivery_tag=2)
    leg.expect("basic.ack", 1)
    here.daemon.sigterm()  # a drain would wait 18 s for a booked delivery
    client.wait_for(("connection.close",), 0, timeout=10)


def test_a_tag_that_cannot_be_booked_ends_only_its_connection(stage):
    here = stage({"queues": [{"match": "q", "timeout": "100ms"}]})
    consume(here.client, here.leg)
    here.leg.send_raw(b"".join(frames_of(5) + frames_of(2)))
    assert here.client.wait_for(("connection.close",), 0).reply_code == 541
    assert [each.delivery_tag for each in here.client.inbox] == [5]


def test_a_closing_channel_hands_over_no_delivery_whose_queue_is_in_doubt(session):
    client, leg = session
    consume(client, leg)
    client.send(1, "basic.cancel", consumer_tag="c", nowait=True)
    client.send(1, "basic.consume", queue="other", consumer_tag="c", nowait=True)
    client.send(1, "channel.close", reply_code=200)
    leg.wait_for(("channel.close",), 1)
    leg.deliver(1, "c", 1, b"of either queue")
    leg.send(1, "channel.close-ok")
    client.expect("channel.close-ok", 1)
