"""A consumer that acknowledges ten messages, prints each one's body and attempt, and stops as its library suggests.

Arguments: a Unix socket, a queue, a prefetch, and a key of CONSUMERS. These libraries hand prefetched messages back by
themselves, or may do so; the others leave that to the broker.
"""

import asyncio
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path += [str(HERE.parents[2] / "deploy"), str(HERE.parent / "python_kombu")]

path, queue, prefetch, library = sys.argv[1:]
taken = []


def take(body, headers):
    """Returns whether that was the last one."""
    taken.append(body)
    print(int(body), headers["x-acemq-attempt"])
    return len(taken) == 10


def with_pika():
    """Rejects with requeue, then cancels."""
    import pika_unix
    with pika_unix.connect(path) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=int(prefetch))
        for method, properties, body in channel.consume(queue):
            channel.basic_ack(method.delivery_tag)
            if take(body, properties.headers):
                break
        channel.basic_qos(prefetch_count=int(prefetch))  # during a round trip it reads what was prefetched
        channel.cancel()


def with_aio_pika():
    """Cancels, then nacks with multiple and requeue."""
    import aio_pika

    class UnixLoop(asyncio.SelectorEventLoop):
        async def create_connection(self, factory, host=None, port=None, **_):
            return await self.create_unix_connection(factory, path)

    async def consume():
        async with await aio_pika.connect("amqp://guest:guest@localhost/") as connection:
            channel = await connection.channel()
            await channel.set_qos(prefetch_count=int(prefetch))
            async with (await channel.get_queue(queue)).iterator() as messages:
                async for message in messages:
                    await message.ack()
                    if take(message.body, message.headers):
                        break

    UnixLoop().run_until_complete(consume())


def with_kombu():
    """Cancels, and rejects with requeue what it dispatches after that."""
    import kombu
    import unix_transport  # noqa: F401
    with kombu.Connection("amqpunix://guest:guest@//", transport_options={"host": path}) as connection:
        with connection.SimpleQueue(kombu.Queue(queue, no_declare=True)) as messages:
            messages.consumer.qos(prefetch_count=int(prefetch))
            while True:
                message = messages.get()
                message.ack()
                if take(message.body, message.headers):
                    break


CONSUMERS = {"pika": with_pika, "aio-pika": with_aio_pika, "kombu": with_kombu}
CONSUMERS[library]()
