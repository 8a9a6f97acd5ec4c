"""kombu closes its connection in a backlog. Cell in ../close_trial.py describes the program.

py-amqp goes on calling the handler until it has read the close-ok.
"""

import sys
import time

import kombu

url, queue, acks, work_s, *idle_queue = sys.argv[1:]
is_first = True


def handle(message):
    global is_first
    print("job", message.properties["message_id"], len(message.body), flush=True)
    if is_first:
        is_first = False
        input()
    time.sleep(float(work_s))
    if acks == "ack":
        message.ack()


def consume(name, **options):
    kombu.Consumer(connection.channel(), [kombu.Queue(name)], auto_declare=False, on_message=handle,
                   **options).consume()


with kombu.Connection(url) as connection:
    if idle_queue:
        consume(*idle_queue, no_ack=True)
    consume(queue, no_ack=acks == "no_ack", prefetch_count=1 if idle_queue else None)
    connection.drain_events()
    if idle_queue:
        input()
    began = time.monotonic()
print("closed", time.monotonic() - began)
