"""RabbitMQ closes the connection for any method on a channel that is committing. So bellhop's own acks wait."""

import pytest

from support.claims import MISSING, claim


@pytest.fixture
def committing(stage):
    """The client's commit is at the broker, and bellhop has since given up on delivery 1."""
    here = stage({"consume": {"undeliverable": "reject"}})
    client, leg = here.client, here.leg
    client.send(1, "tx.select")
    leg.answer("tx.select", 1)
    client.send(1, "basic.consume", queue="q", consumer_tag="c")
    leg.answer("basic.consume", 1, consumer_tag="c")
    client.send(1, "tx.commit")
    leg.expect("tx.commit", 1)
    leg.deliver(1, "c", 1, claim(MISSING))
    leg.deliver(1, "c", 2, b"behind")
    assert client.wait_for("basic.deliver", 1).body == b"behind"
    return client, leg


def nothing_else_went_up(client, leg):
    client.send(2, "basic.qos", prefetch_count=1)
    assert leg.next_event().name == "basic.qos"


def test_bellhops_reject_waits_for_the_clients_commit(committing):
    client, leg = committing
    nothing_else_went_up(client, leg)
    leg.send(1, "tx.commit-ok")
    assert leg.expect("basic.reject", 1).delivery_tag == 1
    leg.expect("tx.commit", 1)
    client.wait_for("tx.commit-ok", 1)


def test_a_recover_meanwhile_makes_the_reject_void(committing):
    client, leg = committing
    client.send(1, "basic.recover", requeue=True)
    leg.expect("basic.recover", 1)
    leg.send(1, "tx.commit-ok")
    client.wait_for("tx.commit-ok", 1)
    nothing_else_went_up(client, leg)
