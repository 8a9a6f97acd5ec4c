"""Addresses, configurations and messages that several tests of AMQP 1.0 use."""

import os
import time
import uuid

from support import rabbitmq
from support.amqp10 import Symbol, Timestamp, UByte, ULong, data, section
from support.claims import body_of

KIB, MIB = 1 << 10, 1 << 20
LARGE = body_of(200 * KIB)  # above the threshold
FULL_SIZE = os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1"
DURABLE = {"durable": True}
QUIET_S = 0.3  # how long a test listens for what must not come

# A 0-9-1 header has no place, or no type, for most of these.
RICH = {"header": {"durable": True, "priority": 7}, "message_id": uuid.UUID(int=7), "correlation_id": ULong(1 << 40),
        "subject": "Zürich", "reply_to": "/exchanges/amq.topic/answers", "content_type": "image/tiff",
        "creation_time": 1767225600123, "group_id": "g", "group_sequence": 3, "reply_to_group_id": "r",
        "annotations": {"x-opt-kind": Symbol("scan"), "x-opt-list": [1, "two"]},
        "application": {"z": uuid.UUID(int=9), "a": UByte(200), "at": Timestamp(1767225600123), "bytes": b"\xff",
                        "symbol": Symbol("s"), "null": None, "real": 0.5, "yes": True}}


def at(queue):
    return f"/queues/{queue}"


def with_tcp(config=None, **listener):
    """Most libraries open no Unix sockets."""
    return {"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{rabbitmq.free_port()}", **listener}],
            **(config or {})}


def bodies_of(payload):
    """Each kind of body that can carry the payload, encoded."""
    half = len(payload) // 2
    return {"data": data(payload),
            "two data": data(payload[:half]) + data(payload[half:]),
            "binary value": section("amqp-value", payload),
            "string value": section("amqp-value", payload.hex()),
            "map value": section("amqp-value", {"scan": payload, "pages": [1, 2]}),
            "sequences": section("amqp-sequence", [payload, 1]) + section("amqp-sequence", ["end"])}


def send(session, address, *messages):
    sender = session.sender(address)
    for transfer in [sender.send(each) for each in messages]:
        assert transfer.outcome() == "accepted", transfer.state
    sender.detach()


def take(session, queue):
    """Accepts the queue's next message."""
    receiver = session.receiver(at(queue), credit=1)
    delivery = receiver.receive()
    delivery.accept()
    receiver.detach()
    return delivery


def assert_same_properties(delivery, sent):
    """With their types. bellhop may have added application properties and annotations."""
    def typed(pairs):
        return {key: (type(value), value) for key, value in pairs.items() if key in sent.headers or key in fields}

    fields = sent.properties.fields
    assert typed(delivery.properties.fields) == typed(fields)
    assert typed(delivery.application) == typed(sent.application)
    assert typed(delivery.annotations) == typed(sent.annotations)


def chosen_seed(default=None):
    seed = os.environ.get("BELLHOP_TEST_SEED") or default or str(time.time_ns())
    print("BELLHOP_TEST_SEED =", seed)
    return seed
