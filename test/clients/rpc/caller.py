"""A pika RPC client that sends its input and prints the answer. Arguments: a URL, and "queue" or "direct"."""

import sys
import uuid

import pika

url, way = sys.argv[1:]
call = str(uuid.uuid4())


def answered(channel, method, properties, body):
    if properties.correlation_id == call:
        sys.stdout.buffer.write(body)
        channel.stop_consuming()


with pika.BlockingConnection(pika.URLParameters(url)) as connection:
    channel = connection.channel()
    answers = "amq.rabbitmq.reply-to" if way == "direct" else channel.queue_declare("", exclusive=True).method.queue
    channel.basic_consume(answers, answered, auto_ack=True)
    channel.basic_publish("orders", "new", sys.stdin.buffer.read(),
                          pika.BasicProperties(reply_to=answers, correlation_id=call))
    channel.start_consuming()
