"""The agent of EKS Pod Identity begins a refusal with `[request id]`, which is no JSON."""

import json

import pytest

from support.aws import AwsServices
from support.bellhop import run_cli

REASON = "(ResourceNotFoundException): The token has no service account role association, fault: client"


@pytest.mark.parametrize("body, is_shown", [
    (f"[6f1c2a9e-0b7d-4c55-9d1e-3a8b7c6d5e4f]: {REASON}\n", True),
    (f"[]: {REASON}", True),
    (f'["{REASON}"]', False),
    (f'[1, {{"secret": ["{REASON}"], "cut', False),
    (f'[[1], "{REASON}"]', False),
], ids=["request id", "no request id", "array", "cut array", "nested array"])
def test_plain_text_is_shown_and_json_is_not(tmp_path, body, is_shown):
    store = {"type": "s3", "endpoint": "http://127.0.0.1:1", "bucket": "claims", "retention": "30d"}
    file = tmp_path / "bellhop.yaml"
    file.write_text(json.dumps({"broker": {"url": "amqp://127.0.0.1:1"}, "stores": {"archive": store}}))
    with AwsServices() as aws:
        aws.rule = lambda request: (400, {}, body.encode())
        done = run_cli("check", "--stores", file, env=aws.environment("container"), timeout=120)
    assert done.returncode == 1 and "credentials: 400" in done.stdout, done
    assert (REASON in done.stdout) == is_shown, done
