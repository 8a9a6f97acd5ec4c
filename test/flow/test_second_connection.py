"""Parks and copies travel on a second connection, which logs in as the session did."""

import types

import pytest

from support import amqp
from support.bellhop import Bellhop
from support.claims import MISSING, claim
from support.scripted_broker import ScriptedBroker, background

NAMED = {"connection_name": "billing"}


def consume(here):
    here.client.send(1, "basic.consume", queue="q", consumer_tag="c")
    here.leg.answer("basic.consume", 1, consumer_tag="c")
    return here


def cause_park(here, tag=1):
    here.leg.deliver(1, "c", tag, claim(MISSING))


def take_park(leg):
    """Opens bellhop's own channel on this connection; the first publish there."""
    private = leg.answer("channel.open").channel
    leg.answer("confirm.select", private)
    park = leg.published(private)
    assert (park.routing_key, park.body) == ("q.parked", claim(MISSING))
    return park


def confirm_park(here, leg, tag=1):
    leg.send(take_park(leg).channel, "basic.ack", delivery_tag=1)
    here.leg.expect("basic.ack", 1, delivery_tag=tag)


@pytest.mark.parametrize("mechanism", ["PLAIN", "AMQPLAIN"])
def test_it_has_the_sessions_login_and_limits_and_ends_with_it(stage, mechanism):
    here = consume(stage(mechanism=mechanism, username="app", password="word", vhost="shop", client_properties=NAMED))
    cause_park(here)
    second = here.fake.accept()
    assert (second.login.mechanism, second.login.response) == (mechanism, here.leg.login.response)
    assert (second.tuned.args, second.opened.virtual_host) == (here.leg.tuned.args, "shop")
    name = second.login.client_properties["connection_name"]
    assert name.startswith("bellhop retries and parks, session ") and name.endswith(" (billing)")
    confirm_park(here, second)
    here.client.send(0, "connection.close", reply_code=200)
    second.wait_for("connection.close", 0)
    here.leg.answer("connection.close", 0)
    here.client.wait_for("connection.close-ok", 0)
    here.client.abort()
    second.expect_closed()


def test_it_goes_to_the_sessions_node(stage):
    with ScriptedBroker() as other:
        fake = ScriptedBroker()
        here = consume(stage({"broker": {"url": [fake.url, other.url]}}, fake=fake))
        # Another session is turned away, and from then on new sessions prefer the other node.
        connecting = background(amqp.connect, here.daemon.socket)
        fake.accept(handshake=False).abort()
        other.accept()
        connecting.result(30 * amqp.TIME_FACTOR).abort()
        cause_park(here)
        confirm_park(here, fake.accept())


def test_it_gets_the_clients_new_secret(stage):
    here = consume(stage(username="app", password="first"))

    def update(secret):
        here.client.send(0, "connection.update-secret", new_secret=secret, reason="renewed")
        here.leg.answer("connection.update-secret", 0)
        here.client.wait_for("connection.update-secret-ok", 0)

    update(b"second")
    cause_park(here)
    second = here.fake.accept(handshake=False)
    update(b"third")
    second.handshake()
    assert second.login.response == b"\0app\0second"
    assert second.answer("connection.update-secret", 0).new_secret == b"third"
    confirm_park(here, second)
    update(b"fourth")
    assert second.answer("connection.update-secret", 0).new_secret == b"fourth"


def test_it_gets_bellhops_own_new_secret():
    login = {"username": "app", "password": "old"}
    with ScriptedBroker() as fake, Bellhop({"broker": {"url": fake.url, **login}}) as daemon:
        own = fake.accept()  # the login that bellhop tries at start
        own.serve_channel(1)
        own.answer("connection.close", 0)
        client, leg = fake.connect(daemon.socket, channels=[1])
        here = consume(types.SimpleNamespace(client=client, leg=leg))
        cause_park(here)
        second = fake.accept()
        assert second.login.response == b"\0app\0old"
        confirm_park(here, second)
        reloading = background(daemon.reconfigure, broker={"password": "new"})
        fake.accept(handshake=False).abort()
        reloading.result(30 * amqp.TIME_FACTOR)
        assert second.wait_for("connection.update-secret", 0).new_secret == b"new"
        client.abort()
        fake.close()


def test_a_login_with_a_challenge_is_not_repeated(stage):
    here = stage()
    here.client = amqp.Client(here.daemon.socket)
    here.client.send_header()
    here.leg = here.fake.accept(handshake=False)
    here.leg.send_start()
    here.client.start()
    here.client.start_ok()
    here.leg.wait_for("connection.start-ok", 0)
    here.leg.send(0, "connection.secure", challenge=b"your code?")
    here.client.wait_for("connection.secure", 0)
    here.client.send(0, "connection.secure-ok", response=b"1234")
    here.leg.wait_for("connection.secure-ok", 0)
    here.leg.send(0, "connection.tune", **here.fake.tune_values)
    here.client.tune()
    here.client.tune_ok()
    here.client.send(0, "connection.open", virtual_host="/")
    here.leg.send_open_ok()
    here.client.send(1, "channel.open")
    here.leg.serve_channel(1)
    cause_park(consume(here))
    confirm_park(here, here.leg)
    here.daemon.wait_log("no second connection.*took a challenge")
    here.client.abort()


def test_a_refused_login_is_logged_once_and_parks_take_the_first_connection(stage):
    here = consume(stage())
    cause_park(here)
    second = here.fake.accept(handshake=False)
    second.send_start()
    second.wait_for("connection.start-ok", 0)
    second.send(0, "connection.close", reply_code=403, reply_text="ACCESS_REFUSED - no")
    second.wait_for("connection.close-ok", 0)
    confirm_park(here, here.leg)
    cause_park(here, 2)
    assert here.leg.published().routing_key == "q.parked"
    here.daemon.wait_log("no second connection.*ACCESS_REFUSED")
    here.daemon.assert_logged("no second connection")


@pytest.mark.parametrize("how", ["reset", "garbage", "silence"])
def test_a_park_is_sent_again_when_it_is_lost(stage, how):
    here = consume(stage(fake=ScriptedBroker(heartbeat=2 if how == "silence" else 60)))
    cause_park(here)
    second = here.fake.accept()
    take_park(second)
    if how == "reset":
        second.reset()
    elif how == "garbage":
        second.send_raw(b"\xff" * 16)
    third = background(here.fake.accept)
    while not third.done():
        here.leg.send_heartbeat()
        here.leg.expect_nothing(0.05)
    confirm_park(here, third.result())
    here.daemon.wait_log("the connection for retries and parks was lost")
