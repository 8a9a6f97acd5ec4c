"""The broker answers a forbidden publish by closing its channel. `status` names the exchange and the permission."""

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.rabbitmq import free_port, wait_until
from support.retries import publish

COUNTER = "bellhop_forbidden_publishes_total", ""


@pytest.fixture
def user(site, name):
    """May write only to the default exchange, to amq.topic and to the internal exchange amq.rabbitmq.trace."""
    user = name("user")
    site.node.add_user(user, "secret", write="^amq[.](default|topic|rabbitmq[.]trace)$", vhost=site.vhost)
    site.node.eval(f'ok = rabbit_auth_backend_internal:set_topic_permissions(<<"{user}">>, <<"{site.vhost}">>, '
                   '<<"amq.topic">>, <<"^allowed$">>, <<".*">>, <<"test">>).')
    yield user
    site.node.delete_user(user)


@pytest.fixture
def start(bellhop, site, user):
    def run(config=(), **options):
        return bellhop({"broker": {"url": site.node.url, "username": user, "password": "secret"}, **dict(config)},
                       **options)
    return run


def is_refused(site, daemon, exchange, key="key"):
    with pytest.raises(amqp.ChannelClosed, match="ACCESS_REFUSED"):
        publish(site.channel(daemon.socket), exchange, key)


def test_status_names_each_exchange_and_what_is_missing(site, start, user):
    port = free_port()
    daemon = start({"admin": {"tcp": f"127.0.0.1:{port}"}})
    for exchange in "amq.direct", "amq.direct", "amq.rabbitmq.trace":
        is_refused(site, daemon, exchange)
    is_refused(site, daemon, "amq.topic", "access to exchange 'other'")
    admin = Admin(daemon.admin_socket)
    status = admin.status()
    assert [(each["exchange"], each["cause"], each["count"]) for each in status["forbidden_publishes"]] == [
        ("amq.direct", "write", 2), ("amq.rabbitmq.trace", "internal", 1), ("amq.topic", "topic", 1)]
    assert [each["kind"] for each in status["problems"]] == ["forbidden"] * 3
    assert admin.metrics()[COUNTER] == 4 and admin.get("/readyz").status == 200
    text = run_cli("status", "--socket", daemon.admin_socket).stdout
    assert f"exchange 'amq.direct' in vhost {site.vhost}" in text and "write permission" in text and user in text
    assert user not in Admin(("127.0.0.1", port)).get("/status").body


def test_allowed_publishes_and_other_refusals_are_no_problem(site, start):
    daemon, queue = start(), site.queue()
    channel = site.channel(daemon.socket)
    assert publish(channel, "", queue) == publish(channel, "amq.topic", "allowed") == "ack"
    with pytest.raises(amqp.ChannelClosed, match="access to exchange 'amq.direct'"):
        channel.call("exchange.bind", destination="amq.direct", source="amq.topic")
    admin = Admin(daemon.admin_socket)
    assert admin.status()["problems"] == [] and admin.metrics()[COUNTER] == 0


def test_the_problem_ends_after_the_refusals(site, start):
    daemon = start(env=short_waits(forbidden=200))
    is_refused(site, daemon, "amq.direct")
    admin = Admin(daemon.admin_socket)
    wait_until(lambda: admin.status()["problems"] == [], what="a status without problems")
    assert admin.metrics()[COUNTER] == 1
