"""kombu with its defaults. ../default_services.py describes the program."""

import pathlib
import sys

import kombu

url, results, *jobs = sys.argv[1:]
output = kombu.Connection(url).Producer()


def handle(job):
    body = bytes(job.body)
    print(body[:8].decode(), flush=True)
    input()
    try:
        output.publish(body, results)
    finally:
        job.ack()


if jobs:
    connection = kombu.Connection(url)
    connection.Consumer([kombu.Queue(jobs[0])], on_message=handle).consume()
    while True:
        connection.drain_events()
for line in sys.stdin:
    output.publish(pathlib.Path(line.strip()).read_bytes(), results)
    print("sent", flush=True)
