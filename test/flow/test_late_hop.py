"""What RabbitMQ 4.3 answers, played by a script so that it is tested beside any installed broker."""

import pytest

from support import slips

STEPS = ["one", "two"]


@pytest.fixture
def worker(stage):
    """A client with channel 1 in confirm mode, and the broker's side of its connection."""
    here = stage({"pipelines": {"line": {"advance": "publish", "steps": STEPS}}}, channels=[1])
    here.client.send(1, "confirm.select")
    here.leg.answer("confirm.select", 1)
    here.client.expect("confirm.select-ok", 1)
    return here.client, here.leg


def open_private(leg):
    number = leg.wait_for("channel.open").channel
    leg.send(number, "channel.open-ok")
    leg.answer("confirm.select", number)
    return number


def refuse(leg, number, code, text):
    leg.send(number, "channel.close", reply_code=code, reply_text=text)
    leg.wait_for("channel.close-ok", number)
    open_private(leg)


def hop(client, position, **headers):
    client.publish(1, "bellhop.next", "", b"result", headers={**slips.declared(STEPS, position), **headers})


@pytest.mark.parametrize("position", [0, 1], ids=["to the next step", "at the end"])
@pytest.mark.parametrize("late", [1, 2], ids=["first consumer", "second consumer"])
def test_only_the_cancelled_consumers_hop_is_refused(worker, late, position):
    client, leg = worker
    for tag in (1, 2):
        client.send(1, "basic.consume", queue=f"queue{tag}", consumer_tag=f"c{tag}")
        leg.answer("basic.consume", 1, consumer_tag=f"c{tag}")
        leg.deliver(1, f"c{tag}", tag, b"input")
    leg.send(1, "basic.cancel", consumer_tag=f"c{late}", nowait=True)
    client.wait_for("basic.cancel", 1)
    hop(client, position, **{"bellhop-ack": late})
    private = open_private(leg)
    if position == 0:
        leg.answer("exchange.declare", private)
    assert leg.answer("queue.declare", private, queue=f"queue{late}").passive
    client.wait_for("basic.nack", 1, delivery_tag=1)
    hop(client, 1, **{"bellhop-ack": 3 - late})
    client.wait_for("basic.ack", 1, delivery_tag=2)
    event = leg.next_event()  # nothing was published
    assert (event.name, event.delivery_tag) == ("basic.ack", 3 - late)


@pytest.mark.parametrize("code, exchange", [(403, ""), (404, ""), (406, "line")])
def test_a_refused_passive_declaration_is_followed_by_a_publish_that_asks(worker, code, exchange):
    client, leg = worker
    hop(client, 0)
    private = open_private(leg)
    leg.wait_for("exchange.declare", private)
    refuse(leg, private, 403, "ACCESS_REFUSED")
    assert not leg.published(private).properties["expiration"].isdigit()
    refuse(leg, private, code, "refused")
    sent = leg.published(private)
    assert (sent.exchange, sent.body) == (exchange, b"result")
