"""An ordinary pika program with bodies of 100 kB. It takes the arguments of main() as JSON, and prints its seconds.

With `by_hand` it does the claim check itself: by "boto3", or by "bare" unsigned requests.
"""

import http.client
import json
import os
import ssl
import sys
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

import pika

BODY, THREADS, PREFETCH, PACE_PER_S = os.urandom(100_000), 16, 250, 50
PERSISTENT = pika.BasicProperties(delivery_mode=2)


class Inline:
    def __init__(self, *_):
        pass

    def pack(self, body):
        return body

    unpack = pack

    def pause(self, seconds):
        time.sleep(seconds)


class Boto3(Inline):
    def __init__(self, port, authority):
        import boto3.session
        self.s3 = boto3.client("s3", "us-east-1", endpoint_url=f"https://127.0.0.1:{port}", verify=authority,
                               aws_access_key_id="bench", aws_secret_access_key="bench",
                               config=boto3.session.Config(max_pool_connections=THREADS))

    def pack(self, body):
        key = uuid.uuid4().hex
        self.s3.put_object(Bucket="bench", Key=key, Body=body)
        return key

    def unpack(self, key):
        return self.s3.get_object(Bucket="bench", Key=key.decode())["Body"].read()


class Bare(Inline):
    def __init__(self, port, authority):
        self.http = http.client.HTTPSConnection("127.0.0.1", port, context=ssl.create_default_context(cafile=authority))

    def pack(self, body):
        path = f"/bench/{uuid.uuid4()}"
        self.http.request("PUT", path, body)
        self.http.getresponse().read()
        return path

    def unpack(self, path):
        self.http.request("GET", path.decode())
        return self.http.getresponse().read()

    def pause(self, seconds):
        self.http.close()
        time.sleep(seconds)


def connect(port):
    return pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", port, heartbeat=0)).channel()


def seconds_of(action):
    began = time.monotonic()
    action()
    return time.monotonic() - began


class Program:
    def __init__(self, port, claims, count):
        self.port, self.claims, self.count = port, claims, count
        self.channel, self.queue = connect(port), f"bench-{uuid.uuid4()}"
        self.channel.queue_declare(self.queue, durable=True)

    def publish(self, body):
        self.channel.basic_publish("", self.queue, body, PERSISTENT)

    def check(self, message):
        if self.claims.unpack(message) != BODY:
            raise RuntimeError("another body has arrived")

    def deliveries(self, channel):
        channel.basic_qos(prefetch_count=PREFETCH)
        for _, (method, _, message) in zip(range(self.count), channel.consume(self.queue)):
            yield message
            channel.basic_ack(method.delivery_tag)

    def single(self, pause_s=0):
        """Of each confirmed publish, and then of each basic.get."""
        def after_pause(action):
            if pause_s:
                self.claims.pause(pause_s)
            return seconds_of(action)

        self.channel.confirm_delivery()
        actions = {"publish": lambda: self.publish(self.claims.pack(BODY)),
                   "fetch": lambda: self.check(self.channel.basic_get(self.queue, auto_ack=True)[2])}
        return {name: [after_pause(action) for _ in range(self.count)] for name, action in actions.items()}

    def await_queued(self):
        while self.channel.queue_declare(self.queue, passive=True).method.message_count < self.count:
            time.sleep(0.001)

    def confirmed(self):
        """Of each confirmed publish."""
        self.channel.confirm_delivery()
        seconds = [seconds_of(lambda: self.publish(BODY)) for _ in range(self.count)]
        self.await_queued()
        return seconds

    def upload(self, each=map):
        """A message's share of publishing all without confirms."""
        def publish():
            for message in each(self.claims.pack, [BODY] * self.count):
                self.publish(message)
            self.await_queued()

        return seconds_of(publish) / self.count

    def burst(self):
        """A message's share of publishing all without confirms, and then of consuming all."""
        with ThreadPoolExecutor(THREADS) as pool:
            each = pool.map if isinstance(self.claims, Boto3) else map
            return {"publish": [self.upload(each)],
                    "fetch": [seconds_of(lambda: list(each(self.check, self.deliveries(self.channel)))) / self.count]}

    def paced(self):
        """Of each message, from when it was due until its delivery."""
        def arrival(message):
            self.check(message)
            return time.monotonic()

        with ThreadPoolExecutor(1) as pool:
            arrivals = pool.submit(list, map(arrival, self.deliveries(connect(self.port))))
            dues = [time.monotonic() + number / PACE_PER_S for number in range(self.count)]
            for due in dues:
                time.sleep(max(0, due - time.monotonic()))
                self.publish(BODY)
            return [arrived - due for arrived, due in zip(arrivals.result(), dues)]


def main(work, port, count, by_hand, bucket, **options):
    program = Program(port, {None: Inline, "boto3": Boto3, "bare": Bare}[by_hand](*bucket), count)
    print(json.dumps(getattr(program, work)(**options)))
    program.channel.queue_delete(program.queue)
    program.channel.connection.close()


if __name__ == "__main__":
    main(**json.loads(sys.argv[1]))
