"""What a library raises at its first connect while bellhop has no broker."""

import importlib.metadata
import os
import subprocess

import pytest
from default_services import LIBRARIES, PYTHON
from programs import HERE, NODE_MODULES

from support.bellhop import Bellhop
from support.documents import ROOT, text_of
from support.rabbitmq import TIME_FACTOR, free_port

AIO_PIKA_RESET, AIO_PIKA_CLOSED = (
    ("ConnectionResetError", "AMQPFrameError") if importlib.metadata.version("aio-pika").startswith("8.")
    else ("AMQPConnectionError", "AMQPConnectionError"))


def without_broker(connect_timeout):
    return Bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                    "broker": {"url": f"amqp://127.0.0.1:{free_port()}", "connect_timeout": connect_timeout},
                    "limits": {"handshake_timeout": "90s"}})


def assert_raises_as_documented(command, error):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=120 * TIME_FACTOR,
                          env={**os.environ, "NODE_PATH": str(NODE_MODULES)})
    assert done.returncode != 0 and error in done.stdout + done.stderr
    assert f"`{error}`" in text_of(ROOT / "docs/clients.md")


@pytest.mark.parametrize("library, error", [
    ("python-aio-pika", AIO_PIKA_RESET), ("ruby-bunny", "Errno::ECONNRESET"), ("node-amqplib", "ECONNRESET"),
    ("python-pika", "IncompatibleProtocolError"), ("java-amqp-client", "IOException")])
def test_a_first_connect_over_tcp_is_reset(library, error):
    with without_broker("200ms") as daemon:
        assert_raises_as_documented([*LIBRARIES[library], f"amqp://guest:guest@{daemon.tcp}", "results"], error)


@pytest.mark.parametrize("library, error", [
    ("php-amqplib", "AMQPTimeoutException"), ("java-amqp-client", "TimeoutException")])
def test_an_impatient_library_gives_up_before_bellhop(library, error):
    with without_broker("60s") as daemon:
        assert_raises_as_documented([*LIBRARIES[library], f"amqp://guest:guest@{daemon.tcp}", "results"], error)


@pytest.mark.parametrize("program, error", [
    ([*PYTHON, HERE / "python_aio_pika/worker.py"], AIO_PIKA_CLOSED),
    (["ruby", HERE / "ruby_bunny/worker.rb"], "AMQ::Protocol::EmptyResponseError")], ids=["aio-pika", "bunny"])
def test_a_first_connect_over_the_unix_socket_is_closed(program, error):
    with without_broker("200ms") as daemon:
        assert_raises_as_documented([*program, daemon.socket], error)
