"""Releases that know no checksums work on a spool that has some. After the upgrade, only damage is set aside."""

from support.always import LARGE, Always
from support.backlog import command, config_for, wait_for
from support.checksums import flip, ids, sql, stop
from support.fallback import lose
from support.old_programs import program_of


def set_aside(spool, *numbers):
    for number in numbers:
        sql(spool, "UPDATE log SET is_set_aside = 1, reason = '312 NO_ROUTE' WHERE id = ?", number)


def upgrade(it):
    it.daemon.program = None
    it.broker_returns(wait=False)
    it.daemon.start()


def test_0_12_retries_uploads_and_appends(spooling, tmp_path):
    release = program_of("7f1ffbaa", "BELLHOP_TEST_7F1FFBAA_BIN")
    it = Always(spooling, tmp_path)
    it.broker_leaves()
    bring_back = lose(it.store)
    it.send(it.events, b"retried", b"damaged", b"dropped", b"untouched")
    it.send(it.files, LARGE, b"behind", LARGE[1:])
    it.up.client.close()
    stop(it.daemon)
    set_aside(it.path, 1, 2, 7)
    flip(it.path, 2, "body")

    it.daemon.program = release
    bring_back()
    it.restart()
    wait_for(it.daemon, waiting=4, waiting_for_upload=0)
    bring_back = lose(it.store)
    command(it.daemon, "drop", 3)
    command(it.daemon, "retry")
    it.send(it.events, b"appended")
    it.up.client.close()
    stop(it.daemon)
    assert len(ids(it.path, "checksum")) == 4 and set(ids(it.path, "checksum")) < set(ids(it.path, "message"))

    bring_back()
    upgrade(it)
    it.expect(it.events, b"untouched", b"retried", b"appended")
    it.expect(it.files, LARGE, b"behind", LARGE[1:])
    wait_for(it.daemon, waiting=0, set_aside=1, damaged_messages=1)


def test_0_11_forwards_retries_and_erases(spooling, bellhop, tmp_path):
    release = program_of("15909c5a", "BELLHOP_TEST_15909C5A_BIN")
    it = Always(spooling, tmp_path)
    it.broker_leaves()
    it.send(it.events, b"retried", b"damaged", b"forwarded")
    it.up.client.close()
    stop(it.daemon)
    set_aside(it.path, 1, 2)
    flip(it.path, 2, "body")

    old = bellhop(config_for(it.path), program=release)
    it.expect(it.events, b"forwarded")
    wait_for(old, waiting=0, set_aside=2)
    stop(old)
    old = bellhop(config_for(it.path, {"url": it.proxy.url}), program=release)
    command(old, "retry")
    stop(old)
    assert ids(it.path, "checksum") == ids(it.path, "message") == [4, 5]

    upgrade(it)
    it.expect(it.events, b"retried")
    wait_for(it.daemon, waiting=0, set_aside=1, damaged_messages=1)
