"""pika with its defaults. ../default_services.py describes the program."""

import pathlib
import sys

import pika

url, results, *jobs = sys.argv[1:]


def connect():
    return pika.BlockingConnection(pika.URLParameters(url)).channel()


output = connect()
if jobs:
    channel = connect()
    for method, _, body in channel.consume(jobs[0]):
        print(body[:8].decode(), flush=True)
        input()
        try:
            output.basic_publish("", results, body)
        finally:
            channel.basic_ack(method.delivery_tag)
else:
    for line in sys.stdin:
        output.basic_publish("", results, pathlib.Path(line.strip()).read_bytes())
        print("sent", flush=True)
