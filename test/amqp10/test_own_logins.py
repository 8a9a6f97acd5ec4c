"""bellhop logs in for its AMQP 1.0 clients: with its certificate over TLS, or with a token that a reload renews."""

import contextlib

import pytest

from common import LARGE, at, send, take
from support import amqp10
from support.amqp10 import Ended, message
from support.certificates import shared_authority
from support.oauth import oauth_node, reload_with, token
from support.rabbitmq import wait_until
from support.retries import Site

USER = "service-by-certificate"
EXTERNAL = "auth_mechanisms.1 = PLAIN\nauth_mechanisms.2 = EXTERNAL\nssl_cert_login_from = common_name"


@pytest.fixture(scope="module")
def node():
    with oauth_node(["rabbitmq_auth_mechanism_ssl"], EXTERNAL, tls=True) as started:
        started.add_user(USER, None)
        yield started


@pytest.fixture
def site(node, name, bellhop):
    made = Site(node, "/", name)
    yield made
    made.close()


def test_a_certificate_logs_in_over_tls(site, connect, bellhop):
    own, queue = shared_authority().issue(USER), site.queue()
    daemon = bellhop({"broker": {"url": f"amqps://{site.node.tls_address}",
                                 "tls": {"ca": shared_authority().ca, "cert": own.cert, "key": own.key}}})
    session = connect(daemon, username="whoever", password="whatever").session()
    send(session, at(queue), message(LARGE, user_id=USER.encode()))  # the broker checks it
    assert take(session, queue).body == LARGE


def test_an_open_connection_gets_a_renewed_token(site, connect, bellhop):
    """The new token may write and the old one may not, so nothing has to wait for an expiry."""
    queue = site.queue()
    daemon = bellhop({"broker": {"url": site.node.url, "username": "app", "password": token("read")}})
    connection = connect(daemon)

    def may_write():
        try:
            send(connection.session(), at(queue), message(b"hello"))
        except Ended as ended:
            assert ended.condition == "amqp:unauthorized-access"
            return False
        return True

    assert not may_write()
    reload_with(daemon, password=token("read", "write"))
    wait_until(may_write, what="the new token at the broker")
    assert site.count(queue) == 1


@pytest.mark.parametrize("is_own", [False, True], ids=["the client's login", "bellhop's"])
def test_a_clients_token_renews_only_its_own_login(site, connect, bellhop, is_own):
    login = {"username": "app", "password": token("read")}
    connection = connect(bellhop({"broker": {"url": site.node.url, **(login if is_own else {})}}), **login)
    ask = connection.session().management()
    assert ask("PUT", "/auth/tokens", token("read", "write").encode()).properties.subject == "204"
    with pytest.raises(Ended, match="unauthorized") if is_own else contextlib.nullcontext():
        send(connection.session(), at(site.queue()), message(b"hello"))


def test_the_brokers_default_virtual_host_does_not_bypass_the_list(site, bellhop):
    site.node.add_vhost("other")
    site.node.set_permissions("guest", vhost="other")
    site.node.eval('application:set_env(rabbit, default_vhost, <<"other">>).')
    for keys, vhost in (({"vhosts": ["/"]}, "/"), ({}, "other")):
        site.clients.append(amqp10.connect(bellhop({"broker": {"url": site.node.url, **keys}}).socket))
        ask = site.clients[-1].session().management()
        assert ask("PUT", at(site.name("mine")), {"exclusive": True}).value["vhost"] == vhost
