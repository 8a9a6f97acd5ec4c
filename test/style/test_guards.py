"""The harness' own guards: no process may ask a metadata address, and no skip with RabbitMQ 4 goes unseen."""

import os
import re
import subprocess
import sys

import pytest

from support.documents import ROOT


@pytest.mark.parametrize("env, disabled", [
    (None, "true"),
    ({}, "true"),
    ({"AWS_EC2_METADATA_DISABLED": "false"}, "true"),
    ({"AWS_EC2_METADATA_DISABLED": "false", "AWS_EC2_METADATA_SERVICE_ENDPOINT": "http://127.0.0.1:1/"}, "false"),
])
def test_a_process_may_ask_only_a_metadata_server_on_loopback(env, disabled):
    assert subprocess.check_output(["/usr/bin/printenv", "AWS_EC2_METADATA_DISABLED"], env=env, text=True) == \
        f"{disabled}\n"


def seen_by_a_process(name, env):
    return subprocess.run(["/usr/bin/printenv", name], env=env, text=True, capture_output=True).stdout.strip()


@pytest.mark.parametrize("name", ["AZURE_AUTHORITY_HOST", "AZURE_POD_IDENTITY_AUTHORITY_HOST", "GCE_METADATA_HOST"])
def test_another_clouds_default_address_is_replaced_by_one_on_loopback(name):
    for env in (None, {}, {name: ""}, {name: "https://login.invalid"}):
        assert re.fullmatch(r"(http://)?127\.0\.0\.1:\d+", seen_by_a_process(name, env))
    assert seen_by_a_process(name, {name: "127.0.0.1:1"}) == "127.0.0.1:1"


@pytest.mark.parametrize("env, name, seen", [
    ({"IDENTITY_ENDPOINT": "http://identity.invalid/"}, "IDENTITY_ENDPOINT", r"http://127\.0\.0\.1:\d+"),
    ({"AWS_WEB_IDENTITY_TOKEN_FILE": "token"}, "AWS_ENDPOINT_URL_STS", r"http://127\.0\.0\.1:\d+"),
    ({"AWS_CONTAINER_CREDENTIALS_RELATIVE_URI": "/v2"}, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", ""),
])
def test_a_variable_that_leads_to_a_clouds_service_is_defused(env, name, seen):
    assert re.fullmatch(seen, seen_by_a_process(name, env))


@pytest.mark.parametrize("text, is_seen", [('{"token_uri": "http://127.0.0.1:1/token"}', True), ("{}", False),
                                           ('{"token_uri": "https://login.invalid/token"}', False)])
def test_a_key_file_is_seen_only_if_it_leads_to_loopback(tmp_path, text, is_seen):
    file = tmp_path / ".config/gcloud/application_default_credentials.json"
    file.parent.mkdir(parents=True)
    file.write_text(text)
    for env, name in [({"HOME": str(tmp_path)}, "CLOUDSDK_CONFIG"),
                      ({"CLOUDSDK_CONFIG": str(file.parent)}, "CLOUDSDK_CONFIG"),
                      ({"GOOGLE_APPLICATION_CREDENTIALS": str(file)}, "GOOGLE_APPLICATION_CREDENTIALS")]:
        assert seen_by_a_process(name, env) == (env.get(name, "") if is_seen else "/nonexistent")


def test_the_users_own_gcloud_folder_is_hidden():
    for env in (None, {}, {"HOME": os.path.expanduser("~")}):
        assert seen_by_a_process("CLOUDSDK_CONFIG", env) == "/nonexistent"


SKIPS = """
import os, pathlib, pytest
from support import rabbitmq, skips
rabbitmq.version = lambda: (4, 3)
os.geteuid = lambda: USER
skips.EXPECTED = pathlib.Path("expected")

@pytest.mark.parametrize("reason", ["known", "another"])
def test_listed(reason):
    pytest.skip(reason)

def test_other():
    pytest.skip("known")
"""


def run_skipping_tests(tmp_path, user):
    (tmp_path / "test_x.py").write_text(SKIPS.replace("USER", str(user)))
    (tmp_path / "expected").write_text("4.3  test_x.py::test_listed  known\n4.0  test_x.py::test_other  known\n")
    env = {**os.environ, "PYTHONPATH": str(ROOT / "test"), "BELLHOP_TEST_SKIPS": str(tmp_path / "skips")}
    done = subprocess.run([sys.executable, "-B", "-m", "pytest", "-p", "support.skips"], cwd=tmp_path, env=env,
                          capture_output=True, text=True)
    return done.stdout


def test_another_user_than_root_may_skip_any_test(tmp_path):
    assert "3 skipped" in run_skipping_tests(tmp_path, user=1000)


def test_with_rabbitmq_4_only_a_listed_skip_is_no_failure(tmp_path):
    assert "2 failed, 1 skipped" in run_skipping_tests(tmp_path, user=0)
    assert (tmp_path / "skips").read_text() == "test_x.py::test_listed[known]: known\n"
