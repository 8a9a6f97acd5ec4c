"""A pika worker of a step, which does one job at a time and prints a line for each. SIGINT stops it in order.

Arguments: a Unix socket and a queue. The job "poison" kills it, or with a third argument "raise" throws an exception.
"""

import os
import pathlib
import signal
import sys
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "deploy"))
import pika_unix  # noqa: E402

path, queue, *death = sys.argv[1:]
stopping = threading.Event()
signal.signal(signal.SIGINT, lambda *_: stopping.set())


def work(channel, method, properties, body):
    if body == b"poison":
        if death == ["raise"]:
            raise ValueError("poison")
        os.kill(os.getpid(), signal.SIGKILL)
    if body == b"slow":
        time.sleep(0.02)
    properties.headers["bellhop-ack"] = method.delivery_tag
    channel.basic_publish("bellhop.next", "", body, properties)
    print("done", flush=True)
    if stopping.is_set():
        channel.stop_consuming()


with pika_unix.connect(path) as connection:
    channel = connection.channel()
    channel.basic_qos(prefetch_count=10)
    channel.basic_consume(queue, work)
    channel.start_consuming()
