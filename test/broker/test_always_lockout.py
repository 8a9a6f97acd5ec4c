"""With `spool.when: always`, clients connect as in an outage while the broker refuses bellhop's login."""

import pytest

from support import amqp, amqp10, publishing
from support.admin import Admin
from support.backlog import config_for, wait_for
from support.bellhop import short_waits
from support.rabbitmq import free_port, version, wait_until


@pytest.fixture
def lock_out(bellhop, rabbit, name, tmp_path):
    """Gives a daemon that has seen the refusal, and has no session, and a function that ends the refusal."""
    user = name("site")

    def set_password(word):
        rabbit.eval(f'ok = rabbit_auth_backend_internal:change_password(<<"{user}">>, <<"{word}">>, <<"test">>).')

    def start(when):
        listen = [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}", "users": {"app": "right"}}]
        config = config_for(tmp_path / "spool", {"username": user, "password": "first"}, {"when": when},
                            listen=listen, routes=[{"name": "all", "durability": "spool"}])
        daemon = bellhop(config, env=short_waits(broker_watch=200, login_pause=500))
        amqp.connect(daemon.socket).close()
        set_password("second")
        with pytest.raises(amqp.ConnectionClosed):
            amqp.connect(daemon.socket)
        return daemon, lambda: set_password("first")

    rabbit.add_user(user, "first")
    yield start
    rabbit.delete_user(user)


def test_new_clients_connect_and_status_names_the_lockout(lock_out, broker, name):
    queue = name()
    publishing.declare(broker, queue, durable=True)
    daemon, mend = lock_out("always")
    with pytest.raises(amqp.ConnectionClosed, match="not among this TCP listener's own"):
        amqp.connect(daemon.tcp, username="app", password="wrong")
    for client in amqp.connect(daemon.tcp, username="app", password="right"), amqp.connect(daemon.socket):
        channel = client.channel()
        channel.call("confirm.select")
        channel.publish("", queue, b"event")
        channel.expect("basic.ack")
    wait_for(daemon, waiting=2)

    admin = Admin(daemon.admin_socket)
    wait_until(lambda: admin.status()["broker"]["state"] == "refuses bellhop's login", what="bellhop's own attempt")
    [problem] = [each for each in admin.status()["problems"] if each["kind"] == "locked out"]
    assert "consumers wait" in problem["details"][-1]

    consumer = amqp.connect(daemon.socket).channel()
    consumer.send("basic.consume", queue=queue, no_ack=True)
    mend()
    consumer.expect("basic.consume-ok")
    assert [consumer.deliver().body for _ in range(2)] == [b"event"] * 2
    wait_until(lambda: admin.status()["problems"] == [], what="a status without problems")


def test_without_always_each_new_client_is_refused(lock_out):
    daemon, _ = lock_out("outage")
    with pytest.raises(amqp.ConnectionClosed, match="ACCESS_REFUSED"):
        amqp.connect(daemon.socket)


def lockout_of(daemon):
    admin = Admin(daemon.admin_socket)
    [problem] = wait_until(lambda: [each for each in admin.status()["problems"] if each["kind"] == "locked out"],
                           what="the lockout")
    return problem["severity"], problem["details"][-1]


@pytest.mark.skipif(version() < (4, 0), reason="AMQP 1.0 needs RabbitMQ 4")
def test_a_refused_client_of_amqp_10_makes_the_lockout_an_error(lock_out):
    daemon, _ = lock_out("always")
    assert lockout_of(daemon)[0] == "warning"
    with pytest.raises(amqp10.Ended):
        amqp10.connect(daemon.socket, "/")
    severity, detail = lockout_of(daemon)
    assert severity == "error" and "AMQP 1.0" in detail


def test_the_lockout_is_an_error_if_bellhop_has_never_logged_in(bellhop, rabbit, tmp_path):
    daemon = bellhop(config_for(tmp_path / "spool", {"username": "nobody"}, {"when": "always"},
                                routes=[{"name": "all", "durability": "spool"}]))
    for _ in range(2):
        with pytest.raises(amqp.ConnectionClosed, match="ACCESS_REFUSED"):
            amqp.connect(daemon.socket)
    severity, detail = lockout_of(daemon)
    assert severity == "error" and "all clients" in detail
