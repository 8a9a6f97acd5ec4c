"""`doctor` and `init` tell users what a bucket costs."""

import re

import pytest
import yaml

from support.bellhop import run_cli
from support.s3_proxy import Delay


def test_doctor_prints_the_times_and_the_rates_that_they_allow(bellhop, plain_s3rver, proxy):
    daemon = bellhop({"stores": {"archive": plain_s3rver.store(endpoint=proxy.endpoint, probe=False)}})
    proxy.rule = lambda request: Delay({"PUT": 0.25, "GET": 0.125}.get(request.method, 0))
    said = run_cli("doctor", "--json", "--config", daemon.config_path).stdout
    found = re.search(r"write took (\S+) ms and a read (\S+) ms, which allows (\S+) publishes or (\S+) deliv", said)
    write_ms, read_ms, *rates = map(float, found.groups())
    assert write_ms >= 250 and read_ms >= 125
    assert rates == pytest.approx([1000 / write_ms, 1000 / read_ms], abs=0.1)


@pytest.mark.parametrize("store, threshold", [
    ("s3://claims/a/", "1MiB"), ("gs://claims/a/", "1MiB"), ("az://claims/a/?account=acme", "1MiB"), ("/claims", None)])
def test_init_raises_the_threshold_only_for_a_bucket(store, threshold):
    done = run_cli("init", "--config", "-", "--store", store)
    assert done.returncode == 0, done.stderr
    claim_check = yaml.safe_load(done.stdout)["claim_check"]
    assert (claim_check.get("threshold"), claim_check["inline_fallback"]) == (threshold, "8MiB")
