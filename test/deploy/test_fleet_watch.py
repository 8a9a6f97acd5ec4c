"""The CronJob, timer and alerts of `bellhop fleet`. test/broker/test_management.py runs their commands."""

import json
import re
import subprocess

import pytest
import yaml

from manifests import KUBERNETES, OLDEST, against_schemas, rendered, wrong_fields
from support.bellhop import binary
from support.documents import ROOT


def test_the_cron_job_is_valid_and_mounts_what_the_example_has():
    job = yaml.safe_load((KUBERNETES / "fleet/cronjob.yaml").read_text())
    assert not any(wrong_fields([job], OLDEST) + against_schemas([job]))
    there = {(each["kind"].lower(), each["metadata"]["name"]) for each in rendered("example")}
    for volume in job["spec"]["jobTemplate"]["spec"]["template"]["spec"]["volumes"]:
        [kind] = set(volume) - {"name"}
        assert (kind.lower(), next(iter(volume[kind].values()))) in there


def test_its_image_is_not_older_than_the_sidecars():
    def version(name):
        return [int(each) for each in re.search(r"image: bellhop:(.*)", (KUBERNETES / name).read_text())[1].split(".")]
    assert version("fleet/cronjob.yaml") >= version("component/sidecar.yaml")


def test_systemd_accepts_the_units(tmp_path):
    units = [tmp_path / f"bellhop-fleet.{kind}" for kind in ("service", "timer")]
    for unit in units:
        unit.write_text((ROOT / "deploy/systemd" / unit.name).read_text().replace("/usr/bin/bellhop", str(binary())))
    done = subprocess.run(["systemd-analyze", "--man=no", "verify", *units], capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


CREATED = 'kube_cronjob_created{cronjob="bellhop-fleet"}'
SUCCEEDED = 'kube_cronjob_status_last_successful_time{cronjob="bellhop-fleet"}'
FAILED = 'node_systemd_unit_state{name="bellhop-fleet.service", state="failed"}'


@pytest.mark.parametrize("series, fires", [
    ({CREATED: "0x60"}, True), ({CREATED: "0x60", SUCCEEDED: "0x45 2700x15"}, True),
    ({CREATED: "0x60", SUCCEEDED: "0x30 1800x30"}, False),
    ({FAILED: "1x14 0 1x14 0x30"}, True), ({FAILED: "1x15 0x45"}, False)])
def test_an_alert_needs_two_failed_runs(series, fires, tmp_path):
    (tmp_path / "test.yaml").write_text(json.dumps({
        "rule_files": [str(ROOT / "deploy/prometheus/fleet.yaml")],
        "tests": [{"interval": "1m", "input_series": [{"series": key, "values": each} for key, each in series.items()],
                   "promql_expr_test": [{"expr": 'count(count_over_time(ALERTS{alertstate="firing"}[1h]))',
                                         "eval_time": "1h", "exp_samples": [{"labels": "{}", "value": 1}] * fires}]}]}))
    subprocess.run(["promtool", "test", "rules", tmp_path / "test.yaml"], check=True)
