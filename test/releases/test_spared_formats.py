"""A sweep still spares what 0.14.0 has marked: a failed payload, a replayed one, and one without a retention."""

import json
import os
import pathlib

from support.bellhop import run_cli
from support.claims import claim
from support.fleet import directory
from support.payloads import DAY_S

AGES_IN_DAYS = json.loads(pathlib.Path(__file__).with_name("spared_payloads.json").read_text())
FAILED, REPLAYED, LASTING = (name for name in AGES_IN_DAYS if not name.startswith("."))


def let_pass(path, days):
    os.utime(path, (path.stat().st_mtime - days * DAY_S,) * 2)


def test_stored_records_and_lasting_keys_are_understood(bellhop, site, tmp_path):
    folder = tmp_path / "claims"
    store = directory(folder, retention="30d")
    (folder / ".bellhop-store").touch()
    for name, days in AGES_IN_DAYS.items():
        (folder / name).write_bytes(b"" if name.startswith(".") else b"recorded")
        let_pass(folder / name, days)
    broker = {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}
    daemon = bellhop({"broker": broker, "stores": {"claims": store}})
    daemon.wait_log("old payloads stay, because their writer had no retention")  # its own sweep has ended

    def command(*words):
        done = run_cli(*words, "--config", daemon.config_path)
        assert done.returncode == 0, done

    def left_after(days):
        for path in folder.iterdir():
            let_pass(path, days)
        command("sweep", "claims")
        return sorted(each.name for each in folder.glob("[!.]*"))

    site.put(site.direct.declare("orders.dlq", durable=True), claim(FAILED))
    assert left_after(29) == [FAILED, REPLAYED, LASTING]
    command("discard", "orders.dlq", "--all", "--yes")
    assert left_after(2) == [LASTING]
