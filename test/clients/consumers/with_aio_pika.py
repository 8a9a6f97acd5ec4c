"""aio-pika with its defaults. Listener and Caller in ../default_services.py describe the program."""

import asyncio
import contextlib
import os
import sys

import aio_pika

mode, address, results, jobs = sys.argv[1:]
is_unix = address.startswith("/")


class UnixLoop(asyncio.SelectorEventLoop):
    async def create_connection(self, factory, *_, **__):
        return await self.create_unix_connection(factory, address)


async def call(channel, inbox):
    replies, answers = await channel.declare_queue(exclusive=True), asyncio.Queue()
    await replies.consume(answers.put)
    while job := await inbox.get():
        print(job.body[:8].decode(), flush=True)
        input()
        await channel.default_exchange.publish(aio_pika.Message(job.body, type="call", reply_to=replies.name), results)
        with contextlib.suppress(TimeoutError):
            reply = await asyncio.wait_for(answers.get(), 10)
            await reply.ack()
            await channel.default_exchange.publish(aio_pika.Message(reply.body), results)
        await job.ack()


async def listen(channel, inbox):
    progress, blocks = await channel.get_exchange("amq.topic", ensure=False), True
    while job := await inbox.get():
        print(job.body[:8].decode(), flush=True)
        blocks = blocks and not input()
        await asyncio.sleep(0.002)
        if mode == "report":
            with contextlib.suppress(Exception):
                await progress.publish(aio_pika.Message(job.body[:8]), "progress", mandatory=False)


async def main():
    connection, inbox = await aio_pika.connect("amqp://localhost" if is_unix else address), asyncio.Queue()
    connection.close_callbacks.add(lambda *_: inbox.put_nowait(None))
    channel = await connection.channel()
    await (await channel.declare_queue(jobs, durable=True)).consume(inbox.put, no_ack=mode != "call")
    await (call if mode == "call" else listen)(channel, inbox)
    os._exit(1)


(UnixLoop() if is_unix else asyncio.new_event_loop()).run_until_complete(main())
