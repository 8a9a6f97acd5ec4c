"""The recipe of docs/install.md, "A program outside the container", with podman in the place of docker.

The engine has a network of its own, which stands for the reader's computer. Its only way out leads to the broker.
"""

import contextlib
import os
import subprocess
import sys

import pytest

from support import amqp
from support.built_image import NAME
from support.container import Container, Engine
from support.documents import ROOT, blocks
from support.publishing import declare, key_of
from support.rabbitmq import wait_until

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root may run containers here")

HOST = "10.88.0.1"  # the computer's address on podman's default network
PASSWORD = "s3cr:t/$word"
PROGRAM = """
import os, sys, pika
address, password, queue = sys.argv[1:]
login = pika.PlainCredentials("orders", password)
channel = pika.BlockingConnection(pika.ConnectionParameters(address, 5673, credentials=login)).channel()
channel.confirm_delivery()
body = os.urandom(20 << 20)
for _ in range(2):
    channel.basic_publish("", queue, body, mandatory=True)
assert channel.basic_get(queue, auto_ack=True)[2] == body
channel.connection.close()
"""


@contextlib.contextmanager
def way_to(rabbit, engine):
    """Port 5672 in the engine's network leads to the broker, through a Unix socket."""
    path = engine.folder / "broker.sock"
    network = [word for word in engine.inside if word not in ("--mount", "--pid")]
    relays = [subprocess.Popen(["setpriv", "--pdeathsig=KILL", *command]) for command in (
        ["socat", f"UNIX-LISTEN:{path},fork", f"TCP:{rabbit.address}"],
        [*network, "socat", "TCP-LISTEN:5672,fork", f"UNIX-CONNECT:{path}"])]
    try:
        yield
    finally:
        for relay in relays:
            relay.kill()
            relay.wait()


def test_a_program_on_the_host_needs_loopback_and_the_password(archive, own_rabbit, tmp_path):
    config, = (each for each in blocks(ROOT / "docs/install.md", "yaml") if "5673" in each)
    script, = (each for each in blocks(ROOT / "docs/install.md", "sh") if "5673" in each)
    own_rabbit.add_user("orders", PASSWORD)
    direct = amqp.connect(own_rabbit.address)
    channel = declare(direct, "orders", durable=True)
    (tmp_path / "config").mkdir()
    (tmp_path / "config/bellhop.yaml").write_text(config)
    (tmp_path / "bellhop.env").write_text(f"PASSWORD={PASSWORD}\n")

    with Engine(own_network=True) as engine, way_to(own_rabbit, engine):
        engine.podman("load", "--input", archive)
        engine.podman("tag", NAME, "bellhop")
        docker = f'docker() {{ podman "$1" --add-host=rabbitmq.internal:{HOST} "${{@:2}}"; }}'
        engine.run(["bash", "-euc", f"cd {tmp_path}; {docker}\n{script}"])
        container = Container(engine, "bellhop")
        wait_until(lambda: container.exec("/usr/bin/bellhop", "health", "--ready").returncode == 0, 60, "readiness")

        def program(address, password):
            return engine.run([sys.executable, "-c", PROGRAM, address, password, "orders"], check=False)

        done = program("127.0.0.1", PASSWORD)
        assert done.returncode == 0, done.stderr
        assert (engine.volume("bellhop-claims") / key_of(channel.get_wait("orders"))).stat().st_size == 20 << 20
        assert "ACCESS_REFUSED" in program("127.0.0.1", "another").stderr
        assert "AMQPConnectionError" in program(HOST, PASSWORD).stderr
        assert container.stop() == 0
    direct.close()
