"""An RPC server of aio-pika, which answers an exception with a reply of the type "error"."""

import asyncio

import aio_pika
from aio_pika.patterns import JsonRPC
from bank import attempt, queue, url


async def charge(**order):
    attempt(order)
    return order


async def main():
    connection = await aio_pika.connect_robust(url)
    rpc = await JsonRPC.create(await connection.channel(), exclusive=True)
    await rpc.register(queue, charge, durable=True)
    await asyncio.Future()


asyncio.run(main())
