"""With `spool.when: always`: what publishers get from a spool that has no room."""

import functools

import pytest

from support.always import LARGE, Always
from support.backlog import state, wait_for
from support.claims import body_of
from support.fallback import lose

SMALL_SPOOL = {"max_bytes": "1MiB"}


@pytest.fixture
def always(spooling, tmp_path):
    return functools.partial(Always, spooling, tmp_path)


def test_blocking_ends_when_only_payloads_are_left(always):
    it = always({"spool": SMALL_SPOOL})
    lose(it.store)
    it.broker_leaves()
    it.send(it.files, *[LARGE] * 8)
    it.send(it.events, *[body_of(10_000)] * 14)
    it.up.publish("", it.events, body_of(10_000))
    it.up.client.wait_for("connection.blocked")
    it.broker_returns()
    it.up.client.wait_for("connection.unblocked")
    wait_for(it.daemon, waiting=8)
    assert state(it.daemon)["bytes"] > 0.75 * 2**20
