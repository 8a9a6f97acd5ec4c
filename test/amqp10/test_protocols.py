"""A message means the same whether AMQP 1.0, AMQP 0-9-1 or HTTP wrote it or reads it."""

import json
import types

import pytest

from common import DURABLE, LARGE, MIB, RICH, assert_same_properties, at, send, take
from support import http, slips
from support.amqp10 import Message, message, section
from support.claims import body_of
from support.plain_steps import reply
from support.retries import publish

PROTOCOLS = ("1.0", "0-9-1", "HTTP")


@pytest.fixture
def sidecar(site, begin, bellhop):
    """A daemon with a client of each protocol."""
    def start(**config):
        daemon = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                          "http": {"enabled": True, "publish": ["#", ""], "consume": ["#"]}, **config})
        return types.SimpleNamespace(daemon=daemon, session=begin(daemon), channel=site.channel(daemon.socket),
                                     door=http.Door(daemon.socket))
    return start


def write(clients, protocol, queue, body):
    if protocol == "1.0":
        send(clients.session, at(queue), message(body, header=DURABLE, message_id="m1", correlation_id="c1",
                                                 content_type="image/tiff", application={"tenant": "acme"}))
    elif protocol == "0-9-1":
        assert publish(clients.channel, "", queue, body, message_id="m1", correlation_id="c1",
                       content_type="image/tiff", headers={"tenant": "acme"}) == "ack"
    else:
        headers = {"Amqp-Message-Id": "m1", "Amqp-Correlation-Id": "c1", "Content-Type": "image/tiff",
                   "Amqp-Headers": '{"tenant":"acme"}'}
        assert clients.door.post(f"/v1/queues/{queue}", body, headers, timeout=120).status == 204


def take_by_http(door, queue):
    answer = door.post(f"/v1/queues/{queue}/receive?wait=60s", timeout=120)
    assert door.post(f"/v1/leases/{answer.headers['bellhop-lease']}/ack").status == 204
    return answer


def read(clients, protocol, queue):
    """The body, and all that write() says of it."""
    if protocol == "1.0":
        got = take(clients.session, queue)
        fields = got.properties
        return got.body, (fields.message_id, fields.correlation_id, fields.content_type, got.application,
                          got.header.durable)
    if protocol == "0-9-1":
        got = clients.channel.get_wait(queue)
        fields = got.properties
        return got.body, (fields["message_id"], fields["correlation_id"], fields["content_type"], got.headers,
                          fields["delivery_mode"] == 2)
    got = take_by_http(clients.door, queue)
    fields = got.headers
    return got.body, (fields["amqp-message-id"], fields["amqp-correlation-id"], fields["content-type"],
                      json.loads(fields["amqp-headers"]), fields["amqp-delivery-mode"] == "2")


@pytest.mark.parametrize("size", [100, 20 * MIB], ids=["small", "20 MiB"])
def test_each_protocol_reads_each_other(site, sidecar, size):
    queue, clients, body = site.queue(), sidecar(), body_of(size)
    for writer in PROTOCOLS:
        for reader in PROTOCOLS:
            if writer != reader or writer == "1.0":
                write(clients, writer, queue, body)
                got, facts = read(clients, reader, queue)
                is_same = got == body
                assert is_same and facts == ("m1", "c1", "image/tiff", {"tenant": "acme"}, True), (writer, reader)


def test_a_stored_value_reaches_0_9_1_as_the_broker_would_convert_it(site, begin, sidecar):
    queue, clients = site.queue(), sidecar()
    sent = message(sections=section("amqp-value", {"scan": LARGE}), message_id="m1")
    send(begin(), at(queue), sent)
    expected = site.direct.get_wait(queue)
    send(clients.session, at(queue), sent)
    got = clients.channel.get_wait(queue)
    assert (got.body, got.properties["type"]) == (expected.body, "amqp-1.0")

    assert publish(clients.channel, "", queue, got.body, type="amqp-1.0") == "ack"
    assert take(clients.session, queue).value == {"scan": LARGE}


def test_a_pipeline_whose_steps_speak_all_three(site, sidecar):
    line = slips.Line(site.direct, site.name("line"), "check", "render", "stamp", "sign", "mail")
    steps = [{"name": step, "advance": advance}
             for step, advance in zip(line.steps, ("ack", "reply", "ack", "reply", "ack"))]
    clients = sidecar(pipelines={line.name: {"advance": "publish", "steps": steps}},
                      routes=[{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}])
    session, channel = clients.session, clients.channel
    # RabbitMQ 4.3 closes the connection of a 0-9-1 consumer at an application property that is a UUID.
    application = {name: value for name, value in RICH["application"].items() if name != "z"}
    sent = Message(message(LARGE, **{**RICH, "message_id": "m1", "application": application}))
    send(session, "/exchanges/orders/new", sent.raw)

    checked = take(session, line.queue("check"))
    assert_same_properties(checked, sent)

    channel.call("basic.consume", queue=line.queue("render"))
    delivery = channel.deliver()
    reply(channel, delivery, delivery.body + b", rendered")
    channel.ack(delivery.delivery_tag)

    assert take_by_http(clients.door, line.queue("stamp")).body == LARGE + b", rendered"

    delivery = session.receiver(at(line.queue("sign")), credit=1).receive()
    send(session, delivery.properties.reply_to, message(delivery.body + b", signed"))
    delivery.accept()

    mailed = take(session, line.queue("mail"))
    assert (mailed.body, mailed.properties.message_id) == (LARGE + b", rendered, signed", "m1")
    assert (mailed.annotations[slips.RUN], mailed.annotations[slips.POSITION]) == (checked.annotations[slips.RUN], 4)
    session.connection.close()
    channel.close()
    assert [site.count(line.queue(step)) for step in line.steps] == [0] * 5
