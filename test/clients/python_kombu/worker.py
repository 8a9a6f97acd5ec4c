"""The worker of test_worker_lives.py. ConsumerMixin reconnects."""

import sys

import kombu
import unix_transport  # noqa: F401  (the scheme amqpunix)
from kombu.mixins import ConsumerMixin

path, *queues = sys.argv[1:]


def handle(message):
    body = message.body if isinstance(message.body, str) else bytes(message.body).decode()
    print(body, flush=True)
    act, producer = input(), kombu.Producer(message.channel)
    if act == "ack":
        message.ack()
    elif act in ("nack", "reject"):
        message.reject(requeue=act == "nack")
    elif act == "reply":
        producer.publish(body + "+", message.properties["reply_to"])
        message.ack()
    else:
        producer.publish(body + "+", exchange=act, headers={**message.headers, "bellhop-ack": message.delivery_tag})


class Worker(ConsumerMixin):
    connection = kombu.Connection("amqpunix://guest:guest@//", connect_timeout=20,
                                  transport_options={"host": path, "confirm_publish": True})

    def get_consumers(self, consumer, channel):
        return [consumer([kombu.Queue(queue) for queue in queues], on_message=handle, prefetch_count=10)]


Worker().run()
