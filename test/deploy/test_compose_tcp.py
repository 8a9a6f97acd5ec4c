"""The manual's recipe for a client in Compose that takes only a host and a port."""

import pika
import pytest
import yaml

from support.documents import ROOT, blocks
from support.rabbitmq import free_port
from test_compose import COMPOSE, as_docker_compose_reads_it

OWN_ADDRESS = "127.0.0.2"  # stands for the address of the sidecar's container


def block_with(words):
    found, = (each for each in blocks(ROOT / "docs/install.md", "yaml") if words in each)
    return found


def test_the_service_reaches_its_sidecar_again_after_a_restart(bellhop, name, tmp_path):
    stack = yaml.safe_load(COMPOSE.read_text())
    for service, keys in yaml.safe_load(block_with("AMQP_HOST"))["services"].items():
        stack["services"][service]["environment"] |= keys.pop("environment")
        assert keys == {}, "a shared network namespace would end with its owner"
    (tmp_path / "compose.yaml").write_text(yaml.safe_dump(stack))
    services = as_docker_compose_reads_it(tmp_path / "compose.yaml")["services"]
    client, port = services["orders"]["environment"], free_port()
    listen = block_with('orders: "${ORDERS').replace(f"0.0.0.0:{client['AMQP_PORT']}", f"{OWN_ADDRESS}:{port}")
    listeners = [each for each in yaml.safe_load(listen)["listen"] if "tcp" in each]
    assert [each["tcp"] for each in listeners] == [f"{OWN_ADDRESS}:{port}"]
    daemon = bellhop({"listen": listeners, "broker": {"username": "guest", "password": "guest"},
                      "admin": {"socket": str(tmp_path / "admin.sock")}},
                     env=services[client["AMQP_HOST"]]["environment"])

    def connect(password):
        login = pika.PlainCredentials(client["AMQP_USER"], password)
        return pika.BlockingConnection(pika.ConnectionParameters(OWN_ADDRESS, port, credentials=login,
                                                                 stack_timeout=120, socket_timeout=120))

    with pytest.raises(pika.exceptions.ProbableAuthenticationError):
        connect("wrong")
    with connect(client["AMQP_PASSWORD"]) as connection:
        channel = connection.channel()
        channel.queue_declare(name(), durable=True)
        channel.confirm_delivery()
        channel.basic_publish("", name(), bytes(100_000))
    daemon.sigterm()
    daemon.wait()
    daemon.start()
    with connect(client["AMQP_PASSWORD"]) as connection:
        channel = connection.channel()
        assert channel.basic_get(name(), auto_ack=True)[2] == bytes(100_000)
        channel.queue_delete(name())
