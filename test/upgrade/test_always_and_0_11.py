"""Release 0.11.0 reads the claims of `spool.when: always`. It opens that spool only when no local payload is left."""

import pytest

from support import packing
from support.always import LARGE, Always
from support.backlog import command, config_for, listed, wait_for
from support.claims import Consumer
from support.fallback import lose
from support.old_programs import program_of


@pytest.fixture(scope="module")
def release():
    return program_of("15909c5a", "BELLHOP_TEST_15909C5A_BIN")


def stop(it):
    it.up.client.close()
    it.daemon.sigterm()
    assert it.daemon.wait() == 0


@pytest.mark.parametrize("marks", ["", *packing.MARKS])
def test_it_forwards_and_reads_the_claims_of_uploaded_payloads(spooling, bellhop, tmp_path, release, marks):
    keys = packing.settings(packing.Key.make(tmp_path), marks) if marks else {}
    it = Always(spooling, tmp_path, store=keys)
    it.broker_leaves()
    it.send(it.files, LARGE, b"behind")
    stop(it)
    stores = {"claims": {"type": "filesystem", "path": str(it.store), **keys}}
    old = bellhop(config_for(it.path, stores=stores), program=release)
    assert Consumer(old, it.files, no_ack=True).bodies(2) == [LARGE, b"behind"]
    wait_for(old, waiting=0, set_aside=0)


@pytest.mark.parametrize("end", ["upload", "drop"])
def test_it_refuses_a_spool_while_a_payload_waits(spooling, bellhop, tmp_path, release, end):
    it = Always(spooling, tmp_path)
    bring_back = lose(it.store)
    it.send(it.files, LARGE)
    it.daemon.kill()
    old = bellhop(config_for(it.path), program=release, start=False, expect_exit=1).start(wait=False)
    assert old.wait() == 1 and "is of a newer version of bellhop" in old.log
    assert it.direct.count(it.files) == 0

    if end == "drop":
        command(it.daemon, "drop", listed(it.daemon)[0]["id"])
    else:
        bring_back()
        it.restart()
        it.expect(it.files, LARGE)
        stop(it)
    wait_for(bellhop(config_for(it.path), program=release), waiting=0, set_aside=0)
