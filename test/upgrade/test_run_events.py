"""The last release reads today's run events, and today's `erase` does not take its events for proof."""

import json
import subprocess

from support.claims import body_of
from support.old_programs import last_program
from support.runs import Tracked, path_of


def test_both_releases_read_the_same_history(site, bellhop):
    line = Tracked(site, bellhop, "pick", "ship")
    line.start(body_of(2_000_000))
    run = line.hop("pick", body_of(2_000_001))
    line.hop("ship")
    history = line.history(run, 3)
    read = subprocess.check_output([last_program(), "runs", run, "--json", "--config", line.daemon.config_path])
    assert (path_of(json.loads(read)), json.loads(read)["state"]) == (path_of(history), "finished")
    assert [line.cli("erase", run, "--yes").returncode for _ in range(2)] == [0, 0]

    stores = {"claims": {"type": "filesystem", "path": str(line.daemon.store_path)}}
    old = site.channel(bellhop({**line.config, "stores": stores}, program=last_program()).socket)
    line.start(body_of(2_000_000))
    run = line.hop("pick", channel=old)
    line.hop("ship")
    line.history(run, 3)
    assert [line.cli("erase", run, "--yes").returncode for _ in range(2)] == [0, 1]
