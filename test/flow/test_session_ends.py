"""Each way that a session ends: what the two peers get, the reason in the log, and the reason in the metrics."""

import re

import pytest

from support import amqp
from support.admin import Admin
from support.rabbitmq import wait_until

FORCED = "CONNECTION_FORCED - by an operator"


def assert_ended(daemon, logged, counted, session=1):
    daemon.wait_log(f"session closed session={session} .*reason=.?{re.escape(logged)}")
    key = ("bellhop_sessions_closed_total", f"door=unix,reason={counted}")
    wait_until(lambda: Admin(daemon.admin_socket).metrics().get(key) == 1, what=f"a session's end as '{counted}'")


def answer_goodbye(leg):
    leg.expect("connection.close", 0, reply_code=200, reply_text="Goodbye")
    leg.send(0, "connection.close-ok")


@pytest.fixture
def here(stage):
    return stage()


@pytest.mark.parametrize("broker", ["answers", "vanishes"])
def test_the_clients_close_is_answered_when_the_broker_has_ended(here, broker):
    here.client.send(0, "connection.close", reply_code=200)
    here.leg.expect("connection.close", 0, reply_text="Goodbye")
    here.client.expect_nothing(0.05)
    if broker == "answers":
        here.leg.send(0, "connection.close-ok")
    else:
        here.leg.abort()
    here.client.expect("connection.close-ok", 0)
    here.client.expect_closed()
    here.client.abort()
    assert_ended(here.daemon, "closed by the client", "closed by the client")


def test_a_client_that_closes_without_waiting_loses_no_publish(here):
    publish = b"".join(here.client.publish_frames(1, "", "q", b"last"))
    here.client.send_raw(publish + amqp.method_frame(0, "connection.close", reply_code=200))
    here.client.abort()
    assert here.leg.published(1).body == b"last"
    answer_goodbye(here.leg)
    assert_ended(here.daemon, "closed by the client", "closed by the client")


def test_a_lost_client_is_closed_politely_at_the_broker(here):
    here.client.abort()
    answer_goodbye(here.leg)
    assert_ended(here.daemon, "client: the peer closed the connection", "client lost")


@pytest.mark.parametrize("client", ["answers", "vanishes", "closes too"])
def test_the_brokers_close_is_relayed(here, client):
    here.leg.send(0, "connection.close", reply_code=320, reply_text=FORCED)
    here.leg.expect("connection.close-ok", 0)
    here.client.expect("connection.close", 0, reply_code=320, reply_text=FORCED)
    if client == "closes too":
        here.client.send(0, "connection.close", reply_code=200)
        here.client.expect("connection.close-ok", 0)
    if client == "vanishes":
        here.client.abort()
    else:
        here.client.send(0, "connection.close-ok")
        here.client.expect_closed()
    assert_ended(here.daemon, f"closed by the broker: {FORCED}", "closed by the broker")


def test_the_brokers_close_overrides_the_clients(here):
    here.client.send(0, "connection.close", reply_code=200)
    here.leg.expect("connection.close", 0)
    here.leg.send(0, "connection.close", reply_code=320, reply_text=FORCED)
    assert here.client.expect_close(320).reply_text == FORCED
    assert_ended(here.daemon, f"closed by the broker: {FORCED}", "closed by the broker")


def test_a_lost_broker_is_told_as_320(here):
    here.leg.abort()
    here.client.expect_close(320)
    assert_ended(here.daemon, "CONNECTION_FORCED - the broker connection was lost", "broker lost")


def test_a_close_ok_that_answers_nothing_is_a_lost_broker(here):
    here.leg.send(0, "connection.close-ok")
    here.client.expect_close(320)
    assert_ended(here.daemon, "CONNECTION_FORCED - the broker connection was lost", "broker lost")


def test_a_broker_that_sends_no_frame_is_told_as_541(here):
    here.leg.send_raw(b"\x09 this is no frame")
    here.client.expect_close(541)
    here.leg.expect_closed()
    assert_ended(here.daemon, "INTERNAL_ERROR - the broker broke the protocol", "internal error")


def test_a_clients_protocol_error_closes_both_legs(here):
    here.client.send(0, "connection.open", virtual_host="/")
    close = here.client.expect_close(504)
    assert (close.class_id, close.method_id) == (10, 40)
    answer_goodbye(here.leg)
    assert_ended(here.daemon, "CHANNEL_ERROR - unexpected method", "protocol error")


def test_another_protocol_is_refused(here):
    with amqp.Client(here.daemon.socket) as other:
        other.send_raw(b"AMQP\x01\x01\x08\x00")
        assert other.read_exactly(8) == amqp.PROTOCOL_HEADER
        other.expect_closed()
    assert_ended(here.daemon, "another protocol than AMQP 0-9-1", "refused", session=2)


def test_a_return_behind_the_close_is_logged(here):
    here.client.abort()
    here.leg.expect("connection.close", 0)
    here.leg.send_return(1, "x", "nowhere", b"late")
    here.leg.send(0, "connection.close-ok")
    here.daemon.wait_log("its publisher is gone.* routing_key=nowhere")
    assert_ended(here.daemon, "client: the peer closed the connection", "client lost")
