"""RPC clients call several RPC servers as one. The programs, in rpc/, know nothing of bellhop."""

import asyncio
import contextlib
import os
import subprocess

import aio_pika
import pytest
from aio_pika.patterns import JsonRPC
from programs import HERE, NODE_MODULES
from supervisor import Supervisor

from support.claims import body_of
from support.rabbitmq import TIME_FACTOR
from support.retries import TIMEOUT_S
from support.runs import path_of

PATH = [("start", "a", 1), ("hop", "a", 1), ("retry", "b", 1), ("hop", "b", 2), ("end", "c", 1)]


def command(file):
    return ["node" if file.endswith(".js") else "/usr/bin/python3", HERE / "rpc" / file]


@pytest.mark.parametrize("caller", ["caller.py", "caller.js"], ids=["pika", "amqplib"])
def test_a_client_calls_three_servers_as_one(answering, caller):
    line = answering({}, {"retry": ["50ms"]}, {}, track=True, config={"claim_check": {"replies": True}})
    callers_url = line.url(line.sidecar())
    with contextlib.ExitStack() as servers:
        for step, server in zip("abc", ["server.js", "server.py", "server.js"]):
            servers.enter_context(Supervisor(*command(server), line.url(), line.queue(step), step))
        for request in body_of(1000), body_of(30_000_000):
            for way in "queue", "direct":
                answer = subprocess.check_output([*command(caller), callers_url, way], input=request,
                                                 env={**os.environ, "NODE_PATH": str(NODE_MODULES)},
                                                 timeout=TIMEOUT_S * TIME_FACTOR)
                assert (answer.startswith(request), answer[len(request):]) == (True, b"abc"), way
        line.wait_written(16)
        assert [path_of(line.history(run, len(PATH))) for run in line.runs()] == [PATH] * 4


def test_aio_pikas_rpc_returns_a_result_and_raises_a_failure(answering, site):
    queues = [site.direct.declare(site.name(word), durable=True, arguments={"x-dead-letter-exchange": "rpc.dlx"})
              for word in ("double", "invert")]
    line = answering(*({"queue": queue, "error_reply": {"type": "error"}} for queue in queues), declare=True, retry=[],
                     route={"match": {"exchange": "", "routing_key": "both"}})
    line.daemon.wait_log("pipelines declared", timeout=120)

    async def talk():
        async with await aio_pika.connect(line.url()) as servers, await aio_pika.connect(line.url()) as callers:
            server, caller = [await JsonRPC.create(await each.channel(), exclusive=True) for each in (servers, callers)]
            await server.register(queues[0], lambda x: {"x": 2 * x}, durable=True)
            await server.register(queues[1], lambda x: 1 / x, durable=True)
            assert await caller.call("both", {"x": 2}, expiration=600) == 0.25
            with pytest.raises(ValueError):  # an empty body is no JSON
                await caller.call("both", {"x": 0})

    asyncio.run(asyncio.wait_for(talk(), TIMEOUT_S * TIME_FACTOR))
