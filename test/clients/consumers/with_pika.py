"""pika with its defaults. Listener and Caller in ../default_services.py describe the program."""

import os
import pathlib
import sys
import time

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[3] / "deploy"))
import pika_unix  # noqa: E402

mode, address, results, jobs = sys.argv[1:]


def connect():
    if address.startswith("/"):
        return pika_unix.connect(address).channel()
    return pika.BlockingConnection(pika.URLParameters(address)).channel()


channel = connect()
if mode == "call":
    calls, replies = connect(), f"{jobs}.{os.getpid()}"
    calls.queue_declare(replies, exclusive=True)
    for job, _, body in channel.consume(jobs):
        print(body[:8].decode(), flush=True)
        input()
        calls.basic_publish("", results, body, pika.BasicProperties(type="call", reply_to=replies))
        reply, _, answer = next(calls.consume(replies, inactivity_timeout=10))
        if reply:
            calls.basic_ack(reply.delivery_tag)
            calls.basic_publish("", results, answer)
        channel.basic_ack(job.delivery_tag)
else:
    blocks = True
    for _, _, body in channel.consume(jobs, auto_ack=True):
        print(body[:8].decode(), flush=True)
        blocks = blocks and not input()
        time.sleep(0.002)
        if mode == "report":
            channel.basic_publish("amq.topic", "progress", body[:8])
