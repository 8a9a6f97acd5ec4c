"""A worker sends a nacked hop again. The same body makes up for it, whatever the store did."""

import pytest

from support import slips
from support.claims import Marker, body_of
from support.packing import Key
from support.plain_steps import Steps

LARGE = body_of(200_000)


@pytest.mark.parametrize("is_same", [True, False])
@pytest.mark.parametrize("cause", ["store away", "full queue"])
def test_the_step_runs_again_only_after_another_body(site, bellhop, tmp_path, cause, is_same):
    key, store = Key.make(tmp_path), tmp_path / "store"
    store.mkdir()
    line = Steps(site, bellhop, {}, {}, retry=["50ms"], config={"stores": {"claims": {
        "type": "filesystem", "path": str(store),
        "encrypt": {"recipients": [key.recipient], "identities": [key.identity]}}}})
    line.daemon.store_path = store
    line.put(b"order")
    if cause == "store away":
        marker = Marker(line.daemon)
        marker.remove()
    mend = marker.restore if cause == "store away" else line.obstruct("b", "full")
    worker = line.worker(confirms=True)
    got = worker.deliver()
    slips.hop(worker, got, LARGE, ack=False)
    worker.expect("basic.nack")
    mend()
    slips.hop(worker, got, LARGE if is_same else LARGE[::-1], ack=False)
    worker.expect("basic.ack")
    worker.ack(got.delivery_tag)
    if is_same:
        worker.expect_nothing(1.5)
        line.assert_left(worker, b=1)
    else:
        assert worker.deliver().body == b"order"
