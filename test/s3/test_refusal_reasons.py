"""The reason of a refusal reaches the user whole, printable and without tokens. And an endpoint that names the
bucket."""

import json

import pytest

from support import amqp, slips
from support.aws import METADATA_TOKEN, ROLES, AwsServices
from support.bellhop import run_cli
from support.google import Google
from support.retries import publish
from support.s3_proxy import Answer, S3Proxy

NO_BROKER = {"url": "amqp://127.0.0.1:1"}
NOWHERE = "http://127.0.0.1:1"
BUCKET = {"type": "s3", "endpoint": NOWHERE, "bucket": "claims", "retention": "30d"}
TOKEN = "pod+token/1=="


@pytest.fixture
def said(tmp_path):
    def run(store, *words, env=None, code=1):
        config = {"broker": NO_BROKER, "listen": [{"unix": str(tmp_path / "s")}],
                  "stores": {"archive": store}}
        (tmp_path / "bellhop.yaml").write_text(json.dumps(config))
        (tmp_path / "bellhop.yaml").chmod(0o600)
        done = run_cli(*words, "--config", tmp_path / "bellhop.yaml", env=env, timeout=120)
        assert done.returncode == code, done
        return done.stdout
    return run


@pytest.mark.parametrize("kind", ["container", "web identity", "instance"])
def test_aws_explains_in_plain_text_and_quotes_the_request(said, kind):
    def refuse(request):
        if request.path in ("/v1/credentials", "/", ROLES):
            return 403, {}, f"Not authorized\x1b[2J\x9b\nto assume the role: {request.headers} {request.body}".encode()

    with AwsServices() as aws:
        aws.renew_token(TOKEN)
        aws.rule = refuse
        text = said(BUCKET, "check", "--stores", env=aws.environment(kind))
    assert "403 Not authorized [2J\\x9b to assume the role" in text and "***" in text
    for secret in (TOKEN, "pod%2Btoken", METADATA_TOKEN):
        assert secret not in text


@pytest.mark.parametrize("kind", ["container", "web identity"])
def test_a_shortened_secret_is_not_shown(said, bellhop, kind):
    secret = "hush-0123456789-abcdefghij-tail"
    reason = f"the token {secret[:12]}...{secret[-4:]} has expired"
    with AwsServices() as aws:
        aws.renew_token(secret)
        aws.rule = lambda request: (403, {}, reason.encode())
        doctor = said(BUCKET, "doctor", env=aws.environment(kind))
        daemon = bellhop({"stores": {"archive": {**BUCKET, "timeout": "1s"}}, "claim_check": {"threshold": "1KiB"}},
                         env=aws.environment(kind))
        daemon.wait_log("store is unavailable.*has expired")
        at_start = run_cli("status", "--socket", daemon.admin_socket).stdout
        with amqp.connect(daemon.socket) as client:
            channel = slips.confirming(client)
            for _ in range(2):  # status gives the reason when two uploads in a row have failed
                assert publish(channel, "", "jobs", bytes(2000)) == "nack"
        status = run_cli("status", "--socket", daemon.admin_socket).stdout
    for text in (doctor, daemon.log, at_start, status):
        assert "the token *** has expired" in " ".join(text.split()) and "hush" not in text


def test_doctor_and_the_log_show_the_reason_of_gke(said, bellhop):
    store = {**BUCKET, "type": "gcs"}
    with Google() as google:
        google.answer = (403, b"Unable to generate access token; IAM returned 403 Forbidden\n")
        words = "403 Unable to generate access token; IAM returned 403 Forbidden"
        assert words in said(store, "doctor", env=google.environment)
        daemon = bellhop({"broker": NO_BROKER, "stores": {"archive": store}}, env=google.environment)
        assert words in daemon.wait_log("store is unavailable.*").group(0)


@pytest.mark.parametrize("answer", [(201, b"hush"), (403, b'{"other": "hush"}'), (403, b"<html>hush</html>")])
def test_what_is_no_reason_is_not_shown(said, answer):
    with Google() as google:
        google.answer = answer
        text = said({**BUCKET, "type": "gcs"}, "check", "--stores", env=google.environment)
    assert str(answer[0]) in text and "hush" not in text


def test_the_policy_at_the_end_of_a_long_message_is_shown(said, bellhop):
    policy = "with an explicit deny in a service control policy: arn:aws:organizations::1:policy/o-1/p-2"
    message = f"User: {'u' * 200} is not authorized to perform: s3:PutObject on resource: {'r' * 600} {policy}"
    with S3Proxy("127.0.0.1:1") as proxy:
        proxy.rule = lambda request: Answer(403, "AccessDenied", message)
        store = {**BUCKET, "endpoint": proxy.endpoint, "access_key": "a", "secret_key": "s"}
        assert policy in said(store, "doctor")
        bellhop({"broker": NO_BROKER, "stores": {"archive": store}}).wait_log(policy)


@pytest.mark.parametrize("status", [403, 200])
def test_a_session_token_that_a_gateway_quotes_is_not_shown(said, status):
    token = "hush/+" * 100
    with S3Proxy("127.0.0.1:1") as proxy:
        proxy.rule = lambda request: Answer(
            status, "Refused", f"token={request.headers['x-amz-security-token']} is bad".replace("+", "&#43;"))
        store = {**BUCKET, "endpoint": proxy.endpoint, "access_key": "a", "secret_key": "s", "session_token": token}
        text = said(store, "doctor")
    assert "token=*** is bad" in text and "hush" not in text


def test_a_refresh_token_is_not_shown_with_the_escapes_of_json(said):
    token = "1//hush/0123456789/abcdefghij"
    with Google() as google:
        google.answer = (400, json.dumps({"error": f"{token} is revoked"}).replace("/", "\\/").encode())
        login = google.key_file(type="authorized_user", client_id="me", client_secret="mine", refresh_token=token)
        text = said({**BUCKET, "type": "gcs", "credentials_file": login}, "check", "--stores", env=google.environment)
    assert "400 *** is revoked" in text and "hush" not in text


AZURE = {"type": "azure", "account": "acme", "key": "a2V5", "container": "claims", "retention": "30d"}


def test_a_shared_access_signature_that_a_gateway_quotes_is_not_shown(said):
    with S3Proxy("127.0.0.1:1") as proxy:
        proxy.rule = lambda request: Answer(403, "Refused", f"{request.target} is bad".replace("&", "&amp;"))
        store = {**AZURE, "endpoint": f"{proxy.endpoint}/acme", "sas": "sv=1&sig=hush%2Bhush%3D"}
        del store["key"]
        text = said(store, "check", "--stores")
    assert "sig=*** is bad" in text and "hush" not in text


@pytest.mark.parametrize("store, env, right", [
    ({**BUCKET, "endpoint": "http://claims.localhost:1"}, {}, "http://localhost:1"),
    ({**BUCKET, "endpoint": None}, {"AWS_ENDPOINT_URL": "http://Claims.localhost:1"}, "http://localhost:1"),
    ({**BUCKET, "type": "gcs", "endpoint": "https://claims.localhost:1"}, {}, "https://localhost:1"),
    ({**AZURE, "endpoint": f"{NOWHERE}/acme/claims"}, {}, f"{NOWHERE}/acme"),
    ({**BUCKET, "endpoint": "http://claims-1.localhost:1"}, {}, None),
    ({**BUCKET, "bucket": "127"}, {}, None),
    ({**AZURE, "container": "acme", "endpoint": f"{NOWHERE}/acme"}, {}, None),
], ids=["s3", "environment", "gcs", "azure", "another host", "an address", "an emulator's account"])
def test_check_notes_an_endpoint_that_names_the_bucket(said, store, env, right):
    store = {key: value for key, value in {**store, "prefix": "p/"}.items() if value}
    text = said(store, "check", "--strict", env=env, code=0)
    assert ("land under 'claims/p/'" in text) == ("write the endpoint as" in text) == bool(right)
    assert not right or f"write the endpoint as {right}. " in text


def test_doctor_warns_of_that_endpoint_and_does_not_correct_it(said):
    with S3Proxy("127.0.0.1:1") as proxy:
        proxy.rule = lambda request: Answer(403, "AccessDenied")
        host = f"claims.localhost:{proxy.port}"
        text = said({**BUCKET, "endpoint": f"http://{host}", "access_key": "a", "secret_key": "s"}, "doctor", "--json",
                    env={"no_proxy": "*"})
        request = proxy.requests[0]
    assert [each["result"] for each in map(json.loads, text.splitlines()) if "land under" in each["text"]] == ["warn"]
    assert request.headers["host"] == host and request.target.startswith("/claims/")
