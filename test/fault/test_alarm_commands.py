"""During a broker alarm, an operator can still make room."""

import contextlib

from support.looks import Letters, ids
from support.retries import Site


def test_discard_empties_a_quorum_queue(own_rabbit, name, tmp_path):
    own_rabbit.add_vhost("full")
    own_rabbit.set_permissions("guest", vhost="full")
    with contextlib.closing(Site(own_rabbit, "full", name)) as site:
        queue = Letters(site, tmp_path)
        queue.put(ids(6))
        queue.poison(ids(3, 6), 1)
        own_rabbit.block()
        try:
            assert queue.json("discard", "--all", "--yes")["discarded"] == 9
        finally:
            own_rabbit.unblock()
        assert queue.count() == 0
