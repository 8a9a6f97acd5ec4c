"""A sidecar that may only read a directory cannot keep the payloads of failed messages there, and says so."""

import json

import pytest

from support.bellhop import run_cli
from support.disks import Mount, needs_root
from support.fleet import directory, status_of
from support.rabbitmq import wait_until


def warnings_of(daemon):
    """The subjects of the problems in `status`, and the number of such findings of `doctor`."""
    wait_until(lambda: "disk" in status_of(daemon)["stores"][0], what="a reading of the disk")
    listed = [each["subject"] for each in status_of(daemon)["problems"]
              if (each["kind"], each["severity"]) == ("read-only", "warning")]
    findings = map(json.loads, run_cli("doctor", "--json", "-c", daemon.config_path, timeout=90).stdout.splitlines())
    return listed, sum(each["result"] != "ok" and "is read-only" in each["text"] for each in findings)


@needs_root
@pytest.mark.parametrize("options, keys, claim_check, warns", [
    ("ro", {"retention": "30d"}, {"enabled": False}, True),
    ("ro", {}, {"enabled": False}, True),
    ("ro", {"retention": "30d"}, {}, True),
    ("ro", {"retention": "30d"}, {"enabled": False, "failed_store": "failed"}, False),
    ("rw", {"retention": "30d"}, {"enabled": False}, False),
], ids=["a consumer", "only its writers have a retention", "it also publishes", "a failed store", "writable"])
def test_status_and_doctor_warn_before_a_message_fails(bellhop, tmp_path, options, keys, claim_check, warns):
    shared = tmp_path / "shared"
    shared.mkdir()
    (shared / ".bellhop-store").touch()
    with Mount(tmp_path / "claims", "-o", f"bind,{options}", str(shared)) as mount:
        stores = {"claims": directory(mount.folder, **keys), "failed": directory(tmp_path / "failed", retention="90d")}
        daemon = bellhop({"stores": stores, "claim_check": {"store": "claims", **claim_check}})
        assert warnings_of(daemon) == ((["store 'claims'"], 1) if warns else ([], 0))
        assert ("READ-ONLY" in run_cli("status", "-c", daemon.config_path).stdout) == warns
