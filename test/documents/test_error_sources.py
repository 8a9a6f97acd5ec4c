"""An error in a substituted value names the variable or file, and shows nothing of its content."""

import pytest

from support.bellhop import run_cli

BROKER = "broker: { url: 'amqp://h' }\n"
LINK = {"RABBITMQ_PORT": "tcp://10.96.0.7:5672"}


@pytest.fixture
def error(tmp_path):
    def run(text, env):
        (tmp_path / "bellhop.yaml").write_text(text)
        done = run_cli("check", tmp_path / "bellhop.yaml", env=env)
        assert done.returncode == 2 and "hush" not in done.stderr, done
        return done.stderr
    return run


@pytest.mark.parametrize("text", [
    "broker: { url: 'amqp://h:${RABBITMQ_PORT}' }",
    "broker: { url: 'amqp://app:${WORD}@h:${RABBITMQ_PORT:-5672}/shop' }",
    BROKER + "admin: { tcp: '0.0.0.0:${RABBITMQ_PORT}' }"])
def test_the_port_that_kubernetes_sets_is_explained(error, text):
    said = error(text, {**LINK, "WORD": "hush"})
    assert "RABBITMQ_PORT is a tcp:// address" in said and "${RABBITMQ_SERVICE_PORT}" in said


@pytest.mark.parametrize("text, value", [
    ("broker: { url: '${IT}' }", '"amqp://app:hush@h"'),
    ("broker: { url: 'amqp://h?heartbeat=${IT}' }", "often"),
    ("broker: { url: 'amqp://app@h', password: '${IT}' }", ""),
    ("broker: { url: 'amqps://h', tls: { ca: '${IT}' } }", "/nowhere/ca.pem"),
    (BROKER + "service: ${IT}", "a\nb"),
    (BROKER + "stores: { a: { type: s3, bucket: abc, endpoint: '${IT}' } }", "ftp://h"),
    (BROKER + "limits: { sessions: '${IT}' }", "hush")])
def test_the_variable_is_named_once(error, text, value):
    said = error(text, {"IT": value})
    assert said.count("${IT}") == 1 and "Kubernetes" not in said


def test_a_file_is_named(error, tmp_path):
    (tmp_path / "url").write_text("hush")
    assert "the value comes from file '/" in error(f"broker: {{ url: '${{file:{tmp_path}/url}}' }}", {})


@pytest.mark.parametrize("url", ["amqp://h:${NOT_SET:-x}", "amqp://${NOT_SET}:${RABBITMQ_PORT}"])
def test_a_variable_that_is_not_at_fault_is_not_named(error, url):
    said = error(f"broker: {{ url: '{url}' }}", LINK)
    assert "comes from" not in said and "RABBITMQ_PORT" not in said
