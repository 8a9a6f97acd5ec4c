"""The README's example: a client that has changed only its URL gets large messages, retries and the spool."""

import contextlib
import os

import pika

from support.documents import ROOT, blocks
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until

README = ROOT / "README.md"


def test_the_example_solves_the_three_problems(bellhop, rabbit, module_vhost, tmp_path):
    [config] = blocks(README, "yaml")
    old_url, new_url = "amqp://app:secret@rabbitmq.internal:5672", "amqp://app:secret@127.0.0.1:5673"
    address = f"127.0.0.1:{free_port()}"
    (tmp_path / "claims").mkdir()
    with Proxy(rabbit.address) as network:
        for old, new in ((old_url, f"amqp://guest:guest@{network.address}/{module_vhost}"), ("127.0.0.1:5673", address),
                         ("/mnt/", f"{tmp_path}/"), ("/var/lib/bellhop/", f"{tmp_path}/")):
            assert old in config
            config = config.replace(old, new)
        daemon = bellhop(config)

        @contextlib.contextmanager
        def client(url=new_url.replace("127.0.0.1:5673", address)):
            with pika.BlockingConnection(pika.URLParameters(url)) as connection:
                channel = connection.channel()
                channel.confirm_delivery()
                yield channel

        def delivery(channel):
            return wait_until(lambda: (got := channel.basic_get("invoices"))[0] and got, 60, "a message")

        large = os.urandom(20 << 20)
        with client() as channel:
            channel.exchange_declare("orders", durable=True)
            channel.queue_declare("invoices", durable=True)
            channel.queue_bind("invoices", "orders", "new")
            channel.basic_publish("orders", "new", large)
            channel.basic_nack(delivery(channel)[0].delivery_tag)
            method, properties, body = delivery(channel)
            assert properties.headers["x-acemq-attempt"] == 2 and body == large
            channel.basic_ack(method.delivery_tag)
        assert [path.stat().st_size for path in (tmp_path / "claims").glob("[!.]*")] == [len(large)]

        network.refuse()
        network.cut()
        with client() as channel:
            channel.basic_publish("orders", "new", b"during the outage")
        network.accept()
        with client(f"amqp://guest:guest@{rabbit.address}/{module_vhost}") as channel:
            assert delivery(channel)[2] == b"during the outage"
        daemon.stop()
