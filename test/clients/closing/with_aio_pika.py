"""aio-pika closes its connection in a backlog. Cell in ../close_trial.py describes the program."""

import asyncio
import sys
import time

import aio_pika

url, queue, acks, work_s = sys.argv[1:]


async def main():
    connection, inbox = await aio_pika.connect(url), asyncio.Queue()
    channel = await connection.channel()
    await (await channel.get_queue(queue, ensure=False)).consume(inbox.put, no_ack=acks == "no_ack")
    message = await inbox.get()
    print("job", message.message_id, len(message.body), flush=True)
    input()
    await asyncio.sleep(float(work_s))
    if acks == "ack":
        await message.ack()
    began = time.monotonic()
    await connection.close()
    print("closed", time.monotonic() - began)


asyncio.run(main())
