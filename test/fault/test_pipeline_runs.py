"""The runs of run_site.py, while broker, sidecars and workers are killed and the store goes away.

BELLHOP_TEST_FULL_SIZE=1 makes it 10,000 runs.
"""

import os

import pytest
from run_site import PIPELINE, Node, Site, soak

IS_FULL_SIZE = os.environ.get("BELLHOP_TEST_FULL_SIZE") == "1"
RUNS = 10_000 if IS_FULL_SIZE else 400
FAULTS = ({Site.kill_node: 5, Site.kill_sidecar: 30, Site.kill_store: 6, Site.restart_workers: 10} if IS_FULL_SIZE else
          {Site.kill_node: 1, Site.kill_sidecar: 4, Site.kill_store: 1, Site.restart_workers: 2})


@pytest.fixture(scope="module")
def own_rabbit():
    node = Node.start()
    # As docs/production.md advises: without it a kill loses the dead letters that the broker itself is moving.
    node.eval(f"""ok = rabbit_policy:set(<<"/">>, <<"steps">>, <<"^{PIPELINE}[.][a-z]+([.]undo)?$">>,
        [{{<<"dead-letter-strategy">>, <<"at-least-once">>}}, {{<<"overflow">>, <<"reject-publish">>}}],
        0, <<"queues">>, <<"test">>).""")
    yield node
    node.stop()


def test_every_confirmed_run_ends_where_its_workers_sent_it(own_rabbit, bellhop, tmp_path):
    soak([own_rabbit], bellhop, tmp_path / "claims", RUNS, FAULTS)
