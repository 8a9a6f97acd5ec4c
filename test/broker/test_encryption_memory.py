"""Payloads of up to 16 MiB are unpacked once, into 32 MiB that all sessions share. What finds no room there is unpacked
twice."""

import uuid

import pytest

from support import amqp
from support.bellhop import short_waits
from support.claims import Consumer, Side, body_of, claim, put_object
from support.packing import MARKS, Key, headers_of, object_name, pack, settings
from support.publishing import KIB, MIB
from support.rabbitmq import wait_until

PAYLOAD = body_of(10 * MIB)  # three fit


class Setting:
    def __init__(self, bellhop, broker, name, folder):
        self.key, self.store = Key.make(folder), folder / "store"
        self.store.mkdir()
        store = {"type": "filesystem", "path": str(self.store), "fsync": False, **settings(self.key)}
        self.daemon = bellhop({"stores": {"claims": store}}, env=short_waits(housekeeping=1000))
        self.side = Side(broker, name())

    def put(self, payload, marks="~age"):
        """Stores it, and returns its claim's headers."""
        claim_key, stored = f"{uuid.uuid4()}{marks}", pack(payload, marks, self.key)
        put_object(self.store, stored, object_name(claim_key))
        return headers_of(claim_key, len(payload), stored)

    def path(self, headers):
        return self.store / object_name(headers["bellhop-claim-key"])

    def send(self, *claims):
        for headers in claims:
            self.side.send(claim(headers["bellhop-claim-key"]), headers=headers)

    def begin_delivery(self, headers):
        """A client that has read up to the body."""
        self.send(headers)
        self.side.wait_count(1)
        client = amqp.connect(self.daemon.socket)
        client.channel().send("basic.get", queue=self.side.queue, no_ack=True)
        while client.read_frame(timeout=60).type != amqp.FRAME_HEADER:
            pass
        return client


def has_rest(client):
    body = bytearray()
    while len(body) < len(PAYLOAD):
        body += client.read_frame(timeout=60).payload
    return body == PAYLOAD


@pytest.fixture
def here(bellhop, broker, name, tmp_path):
    setting = Setting(bellhop, broker, name, tmp_path)
    yield setting
    for queue in (setting.side.queue, setting.side.parked):
        setting.side.channel.call("queue.delete", queue=queue)


@pytest.mark.parametrize("marks", MARKS)
def test_a_delivery_that_has_begun_no_longer_needs_its_object(here, marks):
    headers = here.put(PAYLOAD, marks)
    client = here.begin_delivery(headers)
    here.path(headers).write_bytes(b"")
    assert has_rest(client)


def test_more_than_fits_comes_in_order_and_a_swapped_object_is_parked(here):
    """The other object is authentic too, so only the checksum tells."""
    payloads = [body_of(size * MIB + 1, size) for size in (15, 9, 12, 2, 14)]
    claims = [here.put(payload) for payload in payloads]
    swapped = here.put(payloads[3])
    here.path(swapped).write_bytes(pack(payloads[3][::-1], "~age", here.key))
    here.send(*claims[:3], swapped, *claims[3:])
    consumer = Consumer(here.daemon, here.side.queue, no_ack=True)
    assert [payloads.index(consumer.deliver(timeout=60).body) for _ in payloads] == [0, 1, 2, 3, 4]
    assert "XXH3-128" in here.side.take().headers["x-acemq-error"]


def test_clients_that_do_not_read_take_bounded_memory_and_keep_nobody_waiting(here):
    headers, damaged = here.put(PAYLOAD), here.put(PAYLOAD)
    here.path(damaged).write_bytes(here.path(damaged).read_bytes()[:-1])
    before = here.daemon.memory_kib()
    clients = [here.begin_delivery(headers) for _ in range(10)]
    here.daemon.assert_memory_below(80 * KIB, "VmHWM", beyond=before)  # all ten would take 100 MiB
    here.send(damaged, headers)
    consumer = Consumer(here.daemon, here.side.queue, no_ack=True)
    is_equal = consumer.deliver(timeout=60).body == PAYLOAD
    assert is_equal and "chunk 160 fails authentication" in here.side.take().headers["x-acemq-error"]
    assert all(has_rest(client) for client in clients)


def test_the_memory_is_given_back_when_it_is_idle(here):
    headers = here.put(PAYLOAD)
    clients = [here.begin_delivery(headers) for _ in range(3)]
    busy = here.daemon.memory_kib("RssAnon")
    for client in clients:
        client.abort()
    wait_until(lambda: here.daemon.memory_kib("RssAnon") < busy - 20 * KIB, 60, "less resident memory")
