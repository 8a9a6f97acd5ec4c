"""An alarm fills the broker's socket, and then that connection ends. Each publish arrives or is counted as dropped."""

import select

import pytest

from support import amqp
from support.admin import Admin
from support.certificates import shared_authority
from support.drains import SHORT_DRAIN
from support.drops import dropped_in
from support.holding_relay import HoldingRelay
from support.rabbitmq import TIME_FACTOR, wait_until
from support.retries import Site
from support.tls_front import TlsFront

BODY = bytes(20_000)
PATIENCE_S = 60


class OpenFront(TlsFront):
    """It keeps bellhop's close_notify from the broker, which would discard what it has not handled yet."""

    def _ended(self, direction, sink):
        pass


@pytest.fixture
def front(own_rabbit):
    with OpenFront(own_rabbit.address, shared_authority().issue("broker")) as made:
        yield made


@pytest.fixture
def site(own_rabbit, bellhop, name):
    made = Site(own_rabbit, "/", name)
    yield made
    own_rabbit.unblock()
    made.close()


def config_for(way, address, folder):
    config = {"broker": {"url": f"amqp://{address}"}, "claim_check": {"enabled": False}, **SHORT_DRAIN}
    if way == "tls":
        config["broker"] = {"url": f"amqps://{address}", "tls": {"ca": shared_authority().ca}}
    if way == "spool":
        config["broker"] |= {"username": "guest", "password": "guest"}
        config["spool"] = {"path": str(folder / "spool")}
        config["routes"] = [{"name": "kept", "match": {"exchange": "amq.direct"}, "durability": "spool"}]
    return config


def publish_until_unread(channel, queue):
    """Returns their number. A writable Unix socket takes a whole publish. With a spool, every fourth one spools."""
    channel.publish("", queue, BODY, message_id="0")
    channel.client.wait_for("connection.blocked", 0)
    count = 1
    while select.select([], [channel.client.sock], [], 0.5 * TIME_FACTOR)[1]:
        channel.publish("amq.direct" if count % 4 == 1 else "", queue, BODY, message_id=str(count))
        count += 1
    return count


def take_at_least(channel, queue, count):
    """Returns the message ids. The spool may repeat a publish."""
    ids = set()

    def has_enough():
        while message := channel.get(queue, no_ack=True):
            ids.add(message.properties["message_id"])
        return len(ids) >= count
    wait_until(has_enough, PATIENCE_S, f"{count} messages")
    return ids


@pytest.mark.parametrize("way, end", [("plain", "drain"), ("plain", "loss"), ("tls", "loss"), ("spool", "loss")])
def test_each_publish_behind_a_full_socket_arrives_or_is_counted(site, front, bellhop, tmp_path, way, end):
    queue, direct = site.queue(), site.channel(site.node.address)
    direct.call("queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)
    with HoldingRelay(front.address if way == "tls" else site.node.address) as relay:
        daemon = bellhop(config_for(way, relay.address, tmp_path))
        admin = Admin(daemon.admin_socket)
        channel = amqp.connect(daemon.socket, frame_max=4096).channel()
        site.node.block()
        sent = publish_until_unread(channel, queue)
        passage = max(relay.passages, key=lambda each: each.passed_bytes)
        if end == "drain":
            passage.is_muted = True
            daemon.sigterm()
            assert daemon.wait() == 0
        else:
            passage.cut()
            channel.client.wait_for("connection.close", 0)
        site.node.unblock()
        assert passage.has_ended.wait(PATIENCE_S * TIME_FACTOR)
        if end == "loss":
            wait_until(lambda: not admin.status()["sessions"], PATIENCE_S, "the session's end")
            wait_until(lambda: not admin.metrics().get(("bellhop_spool_messages", "")), PATIENCE_S, "an empty spool")
            counted = admin.metrics()["bellhop_publishes_dropped_total", ""]
            daemon.sigterm()
            daemon.wait()
            assert dropped_in(daemon.log) == counted
        channel.client.abort()
        counted = dropped_in(daemon.log)
        assert len(take_at_least(direct, queue, sent - counted)) + counted == sent
