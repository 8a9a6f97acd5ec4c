"""aio-pika with its defaults, which include confirms. ../default_services.py describes the program."""

import asyncio
import os
import pathlib
import sys

import aio_pika

url, results, *jobs = sys.argv[1:]


async def publish(output, body):
    """Repeats a publish that is nacked, as a large one is while the store is down."""
    while True:
        try:
            return await output.default_exchange.publish(aio_pika.Message(body), results)
        except aio_pika.exceptions.DeliveryError:
            await asyncio.sleep(0.5)


# Not connect_robust: Debian 12's can hang if the broker is killed under the handler, also without bellhop.
async def work(output):
    connection = await aio_pika.connect(url)
    connection.close_callbacks.add(lambda *_: os._exit(1))
    queue = await (await connection.channel()).declare_queue(jobs[0], durable=True)
    async for job in queue.iterator():
        print(job.body[:8].decode(), flush=True)
        input()
        try:
            await publish(output, job.body)
        finally:
            await job.ack()


async def main():
    connection = await aio_pika.connect(url)
    output = await connection.channel()
    if jobs:
        return await work(output)
    while line := await asyncio.to_thread(sys.stdin.readline):
        await publish(output, pathlib.Path(line.strip()).read_bytes())
        print("sent", flush=True)


asyncio.new_event_loop().run_until_complete(main())
