"""The worker of test_worker_lives.py. pika has no recovery."""

import contextlib
import pathlib
import sys
import time

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "deploy"))
import pika_unix  # noqa: E402

path, *queues = sys.argv[1:]


def handle(channel, method, properties, body):
    print(body.decode(), flush=True)
    act, tag = input(), method.delivery_tag
    if act == "ack":
        channel.basic_ack(tag)
    elif act == "nack":
        channel.basic_nack(tag)
    elif act == "reject":
        channel.basic_reject(tag, requeue=False)
    elif act == "reply":
        channel.basic_publish("", properties.reply_to, body + b"+")
        channel.basic_ack(tag)
    else:
        properties.headers["bellhop-ack"] = tag
        channel.basic_publish(act, "", body + b"+", properties)


while True:
    with contextlib.suppress(pika.exceptions.AMQPConnectionError, OSError):
        channel = pika_unix.connect(path).channel()
        channel.confirm_delivery()
        channel.basic_qos(prefetch_count=10)
        for queue in queues:
            channel.basic_consume(queue, handle)
        channel.start_consuming()
    time.sleep(0.1)
