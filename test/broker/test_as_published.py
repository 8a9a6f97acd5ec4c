"""Where everybody speaks AMQP 0-9-1, a reader without a sidecar gets a run's fields as they were published."""

import decimal

import pytest

from support.amqp import Typed, decode_table, encode_table
from support.retries import nack, publish
from support.runs import Tracked

PRICE = decimal.Decimal("12.50")
HEADERS = {"price": PRICE, "prices": [PRICE], "x-total": {"net": PRICE}, "x-tenant": None, "raw": b"\xff" * 200,
           "x-amqp-1.0-note": "hello", "x-amqp-1.0-properties": "no section"}
REPLY_TO = b"\xfereply"


@pytest.fixture
def line(site, bellhop):
    return Tracked(site, bellhop, "a", "b", advance="ack", retry=["10ms"], track=False)


def look(line, stop):
    """The message as the broker has it. It stays there."""
    message = line.take(stop, line.site.direct)
    nack(line.site.direct, message)
    return message


def assert_as_published(message):
    assert decode_table(message.headers_raw, typed=True).items() >= \
        decode_table(encode_table(HEADERS), typed=True).items()
    assert REPLY_TO in message.header


def test_a_start_a_hop_a_retry_and_a_dead_letter_change_no_field(line, site):
    line.start(headers=HEADERS, reply_to=REPLY_TO)
    assert_as_published(look(line, "a"))
    line.channel.ack(line.take("a").delivery_tag)
    assert_as_published(look(line, "b"))
    nack(line.channel, line.take("b"))
    assert_as_published(look(line, "b"))
    nack(line.channel, line.take("b"))
    site.wait_count(line.queue("b.dlq"), 1)
    assert_as_published(look(line, "b.dlq"))


def test_a_table_of_numbers_still_fits_the_smallest_frame(line):
    items = {f"n{number:03}": Typed("l", number) for number in range(110)}
    assert publish(line.channel, "orders", "new", headers={"items": items}) == "ack"
    assert len(look(line, "a").header) <= 4096 - 8
