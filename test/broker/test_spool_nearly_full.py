"""Whom a nearly full spool blocks."""

import pytest

from support.backlog import command, message, write_spool


@pytest.fixture
def it(spooling, tmp_path):
    write_spool(tmp_path / "spool", [message("q", bytes(970_000), set_aside="refused")])
    return spooling({"spool": {"max_bytes": "1MiB"}})


def test_with_a_broker_only_publishers_on_a_spooling_route_are_blocked(it):
    worker, up = it.publisher(), it.publisher()
    worker.channel.call("basic.consume", queue=it.queue)
    up.channel.publish("", it.queue, b"job")
    up.client.wait_for("connection.blocked")
    job = worker.client.expect("basic.deliver")
    worker.channel.publish("", it.plain, b"result")
    worker.client.expect("basic.ack")
    worker.channel.ack(job.delivery_tag)
    worker.client.expect_nothing()
    command(it.daemon, "drop", "--set-aside")
    up.client.wait_for("connection.unblocked")


def test_during_an_outage_every_connection_is_blocked_before_it_publishes(it):
    old = it.publisher()
    old.client.expect_nothing()
    it.broker_leaves()
    new = it.publisher()
    for each in (old, new):
        each.client.expect("connection.blocked")
    it.broker_returns()
    for each in (old, new):
        each.client.expect("connection.unblocked")
