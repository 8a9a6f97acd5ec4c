"""Logins, the open, heartbeats and the ways in which a connection of AMQP 1.0 ends."""

import pytest

from common import LARGE, at, send, take, with_tcp
from support import amqp10
from support.amqp10 import Composite, Ended, Symbol, message
from support.proxy import Proxy
from support.publishing import open_payloads
from support.rabbitmq import wait_until

GUEST = {"broker": {"username": "guest", "password": "guest"}}


def assert_works(site, connection):
    queue, session = site.queue(), connection.session()
    send(session, at(queue), message(b"hello"))
    assert take(session, queue).body == b"hello"
    session.end()
    connection.close()
    assert site.count(queue) == 0


def test_the_brokers_open_passes(connect, bellhop):
    direct, through = connect().remote, connect(bellhop()).remote
    assert through.offered_capabilities == direct.offered_capabilities
    assert direct.properties.items() <= through.properties.items()
    assert through.channel_max == direct.channel_max - 1


@pytest.mark.parametrize("listener", ["socket", "tcp"])
def test_the_broker_checks_a_relayed_login(site, bellhop, listener):
    address = getattr(bellhop(with_tcp()), listener)
    with pytest.raises(Ended) as refused:
        amqp10.connect(address, site.vhost, password="wrong")
    assert (refused.value.how, refused.value.condition) == ("sasl", 1)
    assert_works(site, amqp10.connect(address, site.vhost))


@pytest.mark.parametrize("mechanism", [None, "ANONYMOUS", "PLAIN"])
def test_with_configured_credentials_the_socket_needs_no_login(site, connect, bellhop, mechanism):
    assert_works(site, connect(bellhop(GUEST), mechanism=mechanism, password="anything"))


@pytest.mark.parametrize("login", [{"username": "app", "password": "wrong"}, {}, {"mechanism": "ANONYMOUS"},
                                   {"mechanism": None}], ids=["wrong password", "guest", "anonymous", "no SASL"])
def test_tcp_admits_only_its_users(site, bellhop, login):
    daemon = bellhop(with_tcp(GUEST, users={"app": "secret"}))
    with pytest.raises(Ended):
        amqp10.connect(daemon.tcp, site.vhost, **login)
    assert_works(site, amqp10.connect(daemon.tcp, site.vhost, "app", "secret"))


def test_an_unknown_virtual_host_is_refused_as_by_the_broker(rabbit, bellhop):
    def refusal(address):
        with pytest.raises(Ended) as ended:
            amqp10.connect(address, "missing").session()
        return ended.value.how, ended.value.condition, ended.value.description

    assert refusal(bellhop().socket) == refusal(rabbit.address)


def test_open_begin_and_attach_may_come_at_once(site, bellhop):
    queue, connection = site.queue(), amqp10.Connection(bellhop().socket)
    site.clients.append(connection)
    connection.login()
    connection.open(site.vhost, wait=False)
    sender = connection.session(wait=False).sender(at(queue), wait=False)
    sender.wait(lambda: sender.remote, "the attach")
    assert sender.send(message(b"early")).outcome() == "accepted"


def test_an_idle_client_gets_heartbeats(connect, bellhop):
    connection = connect(bellhop(), idle_time_out=1000)
    connection.wait(lambda: connection.heartbeats >= 2, "two heartbeats")


def test_a_refused_attach_leaves_the_session(site, begin, bellhop):
    def refusals(session):
        for attach in (session.sender, session.receiver):
            with pytest.raises(Ended) as ended:
                attach(at("missing"))
            yield ended.value.how, ended.value.condition, ended.value.description

    session = begin(bellhop())
    assert list(refusals(session)) == list(refusals(begin()))
    send(session, at(site.queue()), message(b"still here"))


def test_handles_and_channels_can_be_used_again(site, connect, bellhop):
    queue, connection = site.queue(), connect(bellhop())
    for number in range(10):
        session = connection.session()
        send(session, at(queue), message(b"%d" % number))
        assert take(session, queue).body == b"%d" % number
        session.end()


@pytest.mark.parametrize("ending", ["detach", "end", "close", "abort"])
def test_unsettled_deliveries_return_to_their_queue(site, begin, bellhop, ending):
    queue, session = site.queue(), begin(bellhop())
    send(session, at(queue), message(b"done"), message(LARGE), message(b"small"))
    receiver = session.receiver(at(queue), credit=3)
    done, _, _ = (receiver.receive() for _ in range(3))
    done.accept()
    send(session, at(site.queue(word="other")), message(b"the accept has been read"))
    getattr({"detach": receiver, "end": session}.get(ending, session.connection), ending)()
    if ending == "detach":  # RabbitMQ may keep them for the session
        session.end()
    site.wait_count(queue, 2)


def test_a_deleted_queue_detaches_its_consumer_as_at_the_broker(site, begin, bellhop):
    queue = site.queue()
    receivers = [begin(where).receiver(at(queue), credit=1) for where in (None, bellhop())]
    site.direct.call("queue.delete", queue=queue)
    assert [each.wait_ended().condition for each in receivers] == ["amqp:resource-deleted"] * 2


def test_a_dynamic_source_takes_replies_of_any_size(site, begin, bellhop):
    session = begin(bellhop())
    receiver = session.receiver(None, credit=2, source=Composite(
        "source", dynamic=True, expiry_policy=Symbol("link-detach"),
        capabilities=[Symbol("temporary-queue"), Symbol("rabbitmq:temporary-queue")]))
    send(session, receiver.remote.source.address, message(b"small"), message(LARGE))
    assert [receiver.receive().body for _ in range(2)] == [b"small", LARGE]


def test_management_passes(site, begin, bellhop):
    def answers(session, queue):
        ask = session.management()
        statuses = [ask("PUT", at(queue), {"exclusive": True}).properties.subject]
        send(session, at(queue), message(b"small"), message(LARGE))
        assert take(session, queue).body == b"small"
        counts = [ask(method, at(queue)).value["message_count"] for method in ("GET", "DELETE")]
        return statuses + [ask("GET", at(queue)).properties.subject], counts

    assert answers(begin(bellhop()), site.name("through")) == answers(begin(), site.name("direct"))


def test_a_lost_broker_closes_the_connection(site, connect, bellhop):
    with Proxy(site.node.address) as proxy:
        connection = connect(bellhop({"broker": {"url": f"amqp://{proxy.address}"}}))
        connection.session().receiver(at(site.queue()), credit=1)
        proxy.reset()
        assert connection.wait_ended().condition == "amqp:connection:forced"


def test_a_shutdown_finishes_the_upload_and_closes(site, begin, bellhop, gate):
    queue, daemon = site.queue(), bellhop(env=gate.env)
    session = begin(daemon)
    gate.close(len(LARGE))
    transfer = session.sender(at(queue)).send(message(LARGE))
    session.wait_sent()
    wait_until(lambda: open_payloads(daemon, len(LARGE)), what="the upload")
    daemon.sigterm()
    gate.open()
    assert transfer.outcome() == "accepted"
    assert session.connection.wait_ended().condition == "amqp:connection:forced"
    session.connection.abort()
    assert daemon.wait() == 0 and site.count(queue) == 1
