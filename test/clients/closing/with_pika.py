"""pika closes its connection in a backlog. Cell in ../close_trial.py describes the program."""

import sys
import time

import pika

url, queue, acks, work_s = sys.argv[1:]


def handle(channel, method, properties, body):
    global began
    print("job", properties.message_id, len(body), flush=True)
    input()
    time.sleep(float(work_s))
    if acks == "ack":
        channel.basic_ack(method.delivery_tag)
    began = time.monotonic()
    connection.close()


connection = pika.BlockingConnection(pika.URLParameters(url))
consumer = connection.channel()
consumer.basic_consume(queue, handle, auto_ack=acks == "no_ack")
consumer.start_consuming()
print("closed", time.monotonic() - began)
