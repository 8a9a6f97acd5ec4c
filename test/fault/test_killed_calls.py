"""Calls to a pipeline with `result: reply`, while the sidecars of its caller and its servers are killed at random."""

import concurrent.futures
import os
import random
import threading
import time

import pika
from pika.adapters.utils.connection_workflow import AMQPConnectorException

from support.calls import FAILED_STEP
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S

CALLS, KILLS, OPEN_CALLS_MAX = 1000, 20, 40


def request_of(number):
    return b"%04d" % number * (30_000 if number % 20 == 0 else 10)


def failing_step(number):
    return "abc"[number % 3] if number % 7 == 0 else None


class Clients:
    """pika's, each in a thread. The reply queue is durable, so it outlives the caller's connections."""

    def __init__(self, line):
        self.line, self.reply_to = line, line.site.queue(word="answers")
        self.sent, self.allowed, self.answered, self.done = 0, 0, set(), threading.Event()

    def keep_consuming(self, daemon, queue, handle, meanwhile=None):
        while not self.done.is_set():
            try:
                with pika.BlockingConnection(pika.URLParameters(self.line.url(daemon))) as connection:
                    channel = connection.channel()
                    if meanwhile:
                        channel.confirm_delivery()
                    channel.basic_qos(prefetch_count=10)
                    channel.basic_consume(queue, handle)
                    while not self.done.is_set():
                        if meanwhile:
                            meanwhile(channel)
                        connection.process_data_events(0.1)
            except (pika.exceptions.AMQPConnectionError, AMQPConnectorException):
                self.done.wait(0.05)

    def call(self, channel):
        """A call that was confirmed is never sent again."""
        while self.sent < min(self.allowed, len(self.answered) + OPEN_CALLS_MAX):
            channel.basic_publish("orders", "new", request_of(self.sent),
                                  pika.BasicProperties(reply_to=self.reply_to, correlation_id=str(self.sent)))
            self.sent += 1

    def check(self, channel, method, properties, body):
        number = int(properties.correlation_id)
        assert (properties.headers or {}).get(FAILED_STEP) == failing_step(number), (number, properties)
        assert body == (b"" if failing_step(number) else request_of(number) + b"abc"), number
        self.answered.add(number)
        channel.basic_ack(method.delivery_tag)

    @staticmethod
    def serve(channel, method, properties, body):
        if failing_step(int(body[:4])) == method.routing_key:
            channel.basic_reject(method.delivery_tag, requeue=False)
            return
        channel.basic_publish("", properties.reply_to, body + method.routing_key.encode())
        channel.basic_ack(method.delivery_tag)


def test_each_call_gets_its_own_answer(answering):
    seed = os.environ.get("BELLHOP_TEST_SEED") or str(time.time_ns())
    print("BELLHOP_TEST_SEED =", seed)
    chance = random.Random(seed)
    line = answering({}, {"undo": True}, {})
    clients, sidecars = Clients(line), [line.daemon, *(line.sidecar(step) for step in "abc")]
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        threads = [pool.submit(clients.keep_consuming, line.daemon, clients.reply_to, clients.check, clients.call)]
        threads += [pool.submit(clients.keep_consuming, daemon, line.queue(step), clients.serve)
                    for daemon, step in zip(sidecars[1:], "abc")]

        def wait_answered(count):
            clients.allowed = min(CALLS, count + OPEN_CALLS_MAX)
            wait_until(lambda: [each.result() for each in threads if each.done()] or len(clients.answered) >= count,
                       TIMEOUT_S, f"{count} answers", pause_s=0.005)

        try:
            for count in sorted(chance.sample(range(CALLS), KILLS)):
                wait_answered(count)
                victim = chance.choice(sidecars)
                victim.kill()
                victim.start()
            wait_answered(CALLS)
        finally:
            clients.done.set()
            print("unanswered:", sorted(set(range(clients.sent)) - clients.answered))
    for thread in threads:
        thread.result()
