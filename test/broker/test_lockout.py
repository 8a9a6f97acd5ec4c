"""New connections fail while an old one lives."""

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.certificates import Authority
from support.rabbitmq import free_port, wait_until
from support.tls_front import TlsFront

QUICK = short_waits(broker_watch=200)
REFUSALS = (amqp.ConnectionClosed, amqp.SocketClosed)


def is_locked_out(daemon):
    return Admin(daemon.admin_socket).metrics()["bellhop_broker_locked_out", ""] == 1


def assert_shows_until_mended(daemon, cause, mend):
    admin = Admin(daemon.admin_socket)
    [problem] = wait_until(lambda: admin.status()["problems"], what="the problem")
    assert problem["kind"] == "locked out" and cause in problem["details"][0] and is_locked_out(daemon)
    done = run_cli("status", "--socket", daemon.admin_socket)
    assert done.returncode == 0 and done.stdout.startswith("LOCKED OUT")
    assert admin.get("/readyz").status == 200 and admin.metrics()["bellhop_broker_up", ""] == 1
    mend()
    wait_until(lambda: not is_locked_out(daemon), what="bellhop's own next attempt")
    assert admin.status()["problems"] == []


@pytest.mark.parametrize("client", [{}, {"client_properties": {}}], ids=["told", "cut off"])
def test_a_changed_password_shows(bellhop, site, rabbit, client):
    def set_password(word):
        rabbit.eval(f'ok = rabbit_auth_backend_internal:change_password(<<"{user}">>, <<"{word}">>, <<"test">>).')
    user = site.name("app")
    rabbit.add_user(user, "first", vhost=site.vhost)
    daemon = bellhop({"broker": {"username": user, "password": "first"}}, env=QUICK)
    site.channel(daemon.socket)
    set_password("second")
    with pytest.raises(REFUSALS):
        site.channel(daemon.socket, **client)
    assert_shows_until_mended(daemon, user, lambda: set_password("first"))


def test_an_expired_certificate_shows(bellhop, site, rabbit, tmp_path):
    authority = Authority(tmp_path)
    valid, expired = authority.issue("broker"), authority.issue("broker", days=(-9, -1))
    with TlsFront(rabbit.address, valid) as front:
        daemon = bellhop({"broker": {"url": f"amqps://{front.address}", "tls": {"ca": authority.ca}}}, env=QUICK)
        site.channel(daemon.socket)
        front.context.load_cert_chain(expired.cert, expired.key)
        impatient = amqp.Client(daemon.socket)
        impatient.send_header()
        daemon.wait_log("no broker reached yet")
        impatient.abort()
        assert_shows_until_mended(daemon, "expired", lambda: front.context.load_cert_chain(valid.cert, valid.key))


@pytest.mark.parametrize("own, mistake", [({}, {"password": "wrong"}),
                                          ({"username": "guest", "password": "guest"}, {"vhost": "none"})])
def test_a_dead_node_and_a_clients_mistake_are_no_lockout(bellhop, site, rabbit, own, mistake):
    daemon = bellhop({"broker": {"url": [f"amqp://127.0.0.1:{free_port()}", rabbit.url], **own}}, env=QUICK)
    site.channel(daemon.socket)
    with pytest.raises(REFUSALS):
        amqp.connect(daemon.socket, **mistake)
    assert not is_locked_out(daemon) and Admin(daemon.admin_socket).status()["problems"] == []
