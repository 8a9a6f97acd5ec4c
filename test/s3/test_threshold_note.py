"""`check` and `doctor` point out a bucket for which the file writes no threshold."""

import json

import pytest

from support.bellhop import run_cli
from support.s3_proxy import Answer, S3Proxy

NOTE = "from the default threshold of 64KiB"
BUCKET = {"type": "s3", "endpoint": "http://127.0.0.1:1", "bucket": "claims", "retention": "30d", "access_key": "a",
          "secret_key": "s"}
MEMORY = {"type": "memory"}
OFF = {"enabled": False}


def route(claim_check, **match):
    return [{"name": "r", "claim_check": claim_check, **({"match": match} if match else {})}]


@pytest.fixture
def command(tmp_path):
    def run(words, sections):
        config = {"broker": {"url": "amqp://127.0.0.1:1"}, "listen": [{"unix": str(tmp_path / "s")}],
                  "stores": {"a": BUCKET}, **sections}
        (tmp_path / "bellhop.yaml").write_text(json.dumps(config))
        (tmp_path / "bellhop.yaml").chmod(0o600)
        return run_cli(*words.split(), "-c", tmp_path / "bellhop.yaml", timeout=120)
    return run


@pytest.mark.parametrize("sections, notes", [
    ({}, 1),
    ({"stores": {"a": {"type": "gcs", "endpoint": "http://127.0.0.1:1", "bucket": "claims", "retention": "30d"}}}, 1),
    ({"claim_check": {"threshold": "64KiB"}, "routes": route({})}, 0),
    ({"claim_check": OFF}, 0),
    ({"stores": {"a": MEMORY}}, 0),
    ({"stores": {"a": BUCKET, "b": MEMORY}, "claim_check": {"store": "b"}}, 0),
    ({"claim_check": OFF, "routes": route({"enabled": True}, exchange="x")}, 1),
    ({"claim_check": OFF, "routes": route({"enabled": True, "threshold": "1MiB"}, exchange="x")}, 0),
    ({"routes": route({"threshold": "1MiB"}, exchange="x")}, 1),
    ({"routes": route({"threshold": "1MiB"})}, 0),
], ids=["s3", "gcs", "written", "off", "no bucket", "only read", "a route without", "a route with",
        "beside a route with", "a route for all"])
def test_check_has_a_note_that_passes_strict(command, sections, notes):
    done = command("check --strict", sections)
    assert (done.returncode, done.stdout.count(NOTE)) == (0, notes), done


@pytest.mark.parametrize("claim_check, results", [({}, ["warn"]), ({"threshold": "1MiB"}, [])])
def test_doctor_warns(command, claim_check, results):
    with S3Proxy("127.0.0.1:1") as proxy:
        proxy.rule = lambda request: Answer(403, "AccessDenied")
        done = command("doctor --json", {"stores": {"a": {**BUCKET, "endpoint": proxy.endpoint}},
                                         "claim_check": claim_check})
    assert [each["result"] for each in map(json.loads, done.stdout.splitlines()) if NOTE in each["text"]] == results
