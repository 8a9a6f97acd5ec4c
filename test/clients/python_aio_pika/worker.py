"""The worker of test_worker_lives.py, on a robust connection."""

import asyncio
import sys

import aio_pika

path, *queues = sys.argv[1:]


class UnixLoop(asyncio.SelectorEventLoop):
    async def create_connection(self, factory, host=None, port=None, **_):
        return await self.create_unix_connection(factory, path)


async def handle(message):
    print(message.body.decode(), flush=True)
    act, result = input(), message.body + b"+"
    # After a recovery, deliveries can come before the robust channel is usable. Their own channel is.
    if act in ("ack", "nack", "reject"):
        await getattr(message, act)()
    elif act == "reply":
        await message.channel.basic_publish(result, routing_key=message.reply_to)
        await message.ack()
    else:
        hop = aio_pika.Message(result, headers={**message.headers, "bellhop-ack": message.delivery_tag})
        await message.channel.basic_publish(result, exchange=act, properties=hop.properties)


async def main():
    connection = await aio_pika.connect_robust("amqp://guest:guest@localhost/?reconnect_interval=0.1")
    channel = await connection.channel()
    await channel.set_qos(prefetch_count=10)
    # The channel restores only the queues that are still referenced.
    declared = [await channel.declare_queue(queue, durable=True) for queue in queues]
    for queue in declared:
        await queue.consume(handle)
    await asyncio.Future()


UnixLoop().run_until_complete(main())
