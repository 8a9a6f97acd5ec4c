"""How MassTransit, NServiceBus, dramatiq and taskiq treat an exception. Arguments: which, a URL and the queue.

Like each worker in this folder, it prints a line for each try, and an order fails as often as its `fails` says.
"""

import asyncio
import collections
import copy
import json
import sys

import aio_pika
import pika

which, url, queue = sys.argv[1:]
tries = collections.Counter()


def fails(order):
    tries[order["name"]] += 1
    print(order["name"], flush=True)
    return tries[order["name"]] <= order["fails"]


def connect():
    channel = pika.BlockingConnection(pika.URLParameters(url)).channel()
    channel.confirm_delivery()
    return channel


def serve(handle):
    channel = connect()
    for method, properties, body in channel.consume(queue):
        handle(channel, properties, body)
        channel.basic_ack(method.delivery_tag)


def with_headers(properties, headers):
    changed = copy.copy(properties)
    changed.headers = {**properties.headers, **headers}
    return changed


def masstransit(channel, properties, body):
    envelope = json.loads(body)
    if not fails(envelope["message"]):
        return
    if envelope["message"]["fatal"]:
        channel.basic_publish(f"{queue}_error", "", body,
                              with_headers(properties, {"MT-Reason": "fault", "MT-Fault-Message": "the bank is away"}))
    else:  # a redelivery is serialized anew
        channel.basic_publish(f"{queue}_delay", "", json.dumps({**envelope, "headers": {"MT-Redelivery-Count": 1}}),
                              pika.BasicProperties(message_id=properties.message_id, headers={"x-delay": 5000}))


def nservicebus(channel, properties, body):
    order = json.loads(body)
    if not fails(order):
        channel.basic_publish("audit", "", body, with_headers(properties, {"NServiceBus.ProcessingEndpoint": queue}))
    elif order["fatal"]:
        channel.basic_publish("error", "", body,
                              with_headers(properties, {"NServiceBus.ExceptionInfo.Message": "the bank is away"}))
    else:
        channel.basic_publish("nsb.v2.delay-level-03", "0." * 24 + f"1.0.1.0.{queue}", body,
                              with_headers(properties, {"NServiceBus.Retries": "1"}))


def dramatiq(_channel, _properties, body):
    message = json.loads(body)
    if fails(message["args"][0]):
        message.update(queue_name=f"{queue}.DQ", options={"retries": 1, "traceback": "the bank is away", "eta": 1})
        sender = connect()
        sender.basic_publish("", f"{queue}.DQ", json.dumps(message), pika.BasicProperties(delivery_mode=2))
        sender.connection.close()


async def taskiq():
    reader, writer = [await (await aio_pika.connect_robust(url)).channel() for _ in range(2)]
    exchange = await writer.get_exchange("taskiq")
    async with (await reader.get_queue(queue)).iterator() as deliveries:
        async for delivery in deliveries:
            task = json.loads(delivery.body)
            if fails(task["args"][0]):
                task["labels"]["_retries"] = 1
                headers = {"task_id": task["task_id"], "task_name": task["task_name"], **task["labels"]}
                await exchange.publish(aio_pika.Message(json.dumps(task).encode(), headers=headers), task["task_name"])
            await delivery.ack()


if which == "taskiq":
    asyncio.run(taskiq())
else:
    serve({"masstransit": masstransit, "nservicebus": nservicebus, "dramatiq": dramatiq}[which])
