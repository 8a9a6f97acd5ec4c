"""A pika RPC server that appends a word. Each request fails once. Arguments: a URL, a queue and the word."""

import sys

import pika

url, queue, word = sys.argv[1:]
seen = set()


def serve(channel, method, properties, body):
    if properties.correlation_id not in seen:
        seen.add(properties.correlation_id)
        channel.basic_nack(method.delivery_tag)
        return
    channel.basic_publish("", properties.reply_to, body + word.encode(),
                          pika.BasicProperties(correlation_id=properties.correlation_id))
    channel.basic_ack(method.delivery_tag)


channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
channel.basic_qos(prefetch_count=1)
channel.basic_consume(queue, serve)
channel.start_consuming()
