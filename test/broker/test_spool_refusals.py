"""Good spooled messages do not suffer when the broker refuses another message, or a channel."""

import pytest

from support.backlog import bodies, config_for, message, numbered, state, wait_for, write_spool
from support.proxy import Proxy
from support.rabbitmq import wait_until

AUTH = "ok = rabbit_auth_backend_internal"


@pytest.fixture
def direct(broker, name):
    """name() is a queue, bound with that key to amq.topic."""
    channel = broker.channel()
    channel.call("queue.bind", queue=channel.declare(name(), durable=True), exchange="amq.topic", routing_key=name())
    return channel


@pytest.fixture
def login(rabbit, name):
    rabbit.add_user(name("user"), "secret")
    yield {"username": name("user"), "password": "secret"}
    rabbit.delete_user(name("user"))


def good_ones(key, count):
    """The broker confirms a persistent message only after a flush, so a refusal behind it comes first."""
    return [message(key, body, exchange="amq.topic", delivery_mode=2) for body in numbered(count)]


@pytest.mark.parametrize("fault", [{"user_id": "somebody else"}, {"expiration": "soon"}], ids=lambda fault: [*fault][0])
def test_a_message_with_a_bad_property_repeats_no_neighbour(bellhop, tmp_path, direct, name, fault):
    write_spool(tmp_path / "spool", [*good_ones(name(), 25), message(name(), b"bad", exchange="amq.topic", **fault)])
    wait_for(bellhop(config_for(tmp_path / "spool")), waiting=0, set_aside=1)
    assert bodies(direct, name()) == numbered(25)


def test_a_message_for_a_forbidden_routing_key_repeats_no_neighbour(bellhop, tmp_path, rabbit, login, direct, name):
    rabbit.eval(f'{AUTH}:set_topic_permissions(<<"{name("user")}">>, <<"/">>, <<"amq.topic">>, <<"^q">>, <<"">>, '
                '<<"test">>).')
    # Only the first refusal can show that the key is forbidden. The second message is beyond that one's window.
    bad = message("forbidden", b"bad", exchange="amq.topic")
    write_spool(tmp_path / "spool", [bad, *good_ones(name(), 600), bad])
    daemon = bellhop(config_for(tmp_path / "spool", broker=login, limits={"drain_timeout": "1s"}))
    wait_for(daemon, waiting=2, forwarded=600)
    assert bodies(direct, name()) == numbered(600)


def test_a_limit_of_channels_sets_no_message_aside(bellhop, tmp_path, rabbit, login, direct, name):
    user = f'<<"{name("user")}">>'
    rabbit.eval(f'{AUTH}:set_user_limits({user}, #{{<<"max-channels">> => 1}}, <<"test">>).')
    write_spool(tmp_path / "spool", [message(name(), body, exchange="amq.topic") for body in numbered(2)])
    with Proxy(rabbit.upstream) as proxy:
        daemon = bellhop(config_for(tmp_path / "spool", broker={"url": proxy.url, **login}))
        # Three closed connections would convict a message. bellhop has other connections than the forwarder's.
        wait_until(lambda: proxy.accepted >= 8 or state(daemon)["set_aside"], 60, "eight connections")
        assert "number of channels opened" in daemon.log
        rabbit.eval(f'{AUTH}:clear_user_limits({user}, <<"max-channels">>, <<"test">>).')
        wait_for(daemon, waiting=0)
    assert bodies(direct, name()) == numbered(2)
