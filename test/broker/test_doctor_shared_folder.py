"""`doctor` in a store's folder that a sidecar of another user writes to."""

import json
import os
import shutil
import subprocess
import uuid

import pytest

from support.bellhop import binary
from support.disks import needs_root

OURS, THEIRS, COMMON = 60001, 60002, 60003


@needs_root
@pytest.mark.parametrize("keys, marker_gid, payload_gid, warning", [
    ({}, THEIRS, THEIRS, "cannot read 1 of 1"), ({"group": str(COMMON)}, THEIRS, THEIRS, "cannot read 1 of 1"),
    ({}, THEIRS, None, "its marker"), ({}, THEIRS, COMMON, "its marker"),
    ({"group": str(COMMON)}, THEIRS, COMMON, None), ({}, OURS, OURS, None), ({"mode": "0644"}, THEIRS, None, None)])
def test_it_warns_unless_both_can_read(bellhop, rabbit, keys, marker_gid, payload_gid, warning):
    daemon = bellhop(json.dumps({"broker": {"url": f"amqp://guest:guest@{rabbit.address}"},
                                 "listen": [{"unix": "{dir}/bellhop.sock"}],
                                 "stores": {"claims": {"type": "filesystem", "path": "{dir}/claims", **keys}}}),
                     start=False)
    daemon.store_path.mkdir()
    for each in daemon.folder, daemon.store_path, daemon.config_path:
        os.chown(each, OURS, OURS)
    daemon.start()
    marker, payload = daemon.store_path / ".bellhop-store", daemon.store_path / str(uuid.uuid4())
    daemon.sigterm()
    daemon.wait()
    os.chown(marker, THEIRS, marker_gid)
    if payload_gid:
        payload.touch()
        payload.chmod(0o640)
        os.chown(payload, THEIRS, payload_gid)
    program = shutil.copy(binary(), daemon.folder)  # the build may be in a folder that is root's alone
    done = subprocess.run([program, "doctor", "--json", "-c", daemon.config_path], capture_output=True, text=True,
                          user=OURS, group=OURS, extra_groups=[COMMON], env={**os.environ, "TMPDIR": daemon.folder})
    assert done.returncode == 0, done
    assert [warning in line for line in done.stdout.splitlines() if "chgrp" in line] == [True] * bool(warning)
