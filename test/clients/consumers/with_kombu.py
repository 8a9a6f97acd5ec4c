"""kombu with its defaults. Listener and Caller in ../default_services.py describe the program."""

import contextlib
import os
import pathlib
import sys
import time

import kombu

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "python_kombu"))
import unix_transport  # noqa: E402, F401

mode, address, results, jobs = sys.argv[1:]
blocks = True


def connect():
    if address.startswith("/"):
        return kombu.Connection("amqpunix://guest:guest@//", transport_options={"host": address})
    return kombu.Connection(address)


def call(job):
    print(bytes(job.body[:8]).decode(), flush=True)
    input()
    calls.Producer().publish(bytes(job.body), results, type="call", reply_to=replies.name)
    with contextlib.suppress(TimeoutError):
        calls.drain_events(timeout=10)
    job.ack()


def pass_on(reply):
    reply.ack()
    calls.Producer().publish(bytes(reply.body), results)


def listen(job):
    global blocks
    print(bytes(job.body[:8]).decode(), flush=True)
    blocks = blocks and not input()
    time.sleep(0.002)
    if mode == "report":
        notes.publish(bytes(job.body[:8]), "progress", exchange="amq.topic")


connection, inbox = connect(), []  # A publish may read deliveries, so a handler in the callback would recurse.
if mode == "call":
    calls, replies = connect(), kombu.Queue(f"{jobs}.{os.getpid()}", expires=60)
    calls.Consumer([replies], on_message=pass_on).consume()
    connection.Consumer([kombu.Queue(jobs)], on_message=inbox.append).consume()
else:
    notes = connection.Producer()
    connection.Consumer([kombu.Queue(jobs)], on_message=inbox.append, no_ack=True).consume()
while True:
    connection.drain_events()
    while inbox:
        (call if mode == "call" else listen)(inbox.pop(0))
