"""Four publishers in two libraries send 50,000 numbered messages. Twenty times the broker is killed, and every second time bellhop too.
With `spool.when: always`, the store is also away whenever the broker is.
Seeded: BELLHOP_TEST_SEED repeats the sizes and the places of the kills."""

import collections
import os
import random
import subprocess
import threading
import time

import pytest

from programs import HERE, NODE_MODULES
from support import amqp
from support.admin import Admin
from support.fallback import lose
from support.publishing import KIB, publisher
from support.rabbitmq import free_port, wait_until
from support.spool import MARK

ROUNDS, EACH_ROUND, WINDOW = 20, 625, 100


class Publisher:
    """Feeds a program of numbered/. After bellhop's death it starts the program again, and repeats what has no confirm."""

    def __init__(self, name, command, queue, dice):
        self.name, self.command, self.queue, self.life = name, command, queue, 0
        self.sizes = [dice.randrange(300 * KIB + 1) if dice.random() < 0.02 else dice.choice([0, 1, 100, 2000])
                      for _ in range(ROUNDS * EACH_ROUND)]
        self.confirmed, self.nacked, self.allowed = set(), [], 0
        self.lock = threading.Lock()

    def start(self):
        self.life += 1
        self.unsent = collections.deque(number for number in range(len(self.sizes)) if number not in self.confirmed)
        self.under_way, self.is_ready = 0, False
        self.process = subprocess.Popen([*self.command, self.queue, self.name, str(self.life)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        env={**os.environ, "NODE_PATH": str(NODE_MODULES)})
        self.listener = threading.Thread(target=self.listen, daemon=True)
        self.listener.start()

    def listen(self):
        for line in self.process.stdout:
            word, number = line.split()
            self.is_ready = True
            if word == b"ack":
                self.confirmed.add(int(number))
            elif word == b"nack":
                self.nacked.append(int(number))
            self.feed(answered=word != b"ready")

    def feed(self, more=0, answered=False):
        with self.lock:
            self.allowed += more
            self.under_way -= answered
            while self.unsent and self.unsent[0] < self.allowed and self.under_way < WINDOW:
                number = self.unsent.popleft()
                self.under_way += 1
                try:
                    os.write(self.process.stdin.fileno(), b"%d %d\n" % (number, self.sizes[number]))
                except BrokenPipeError:
                    return

    def end(self):
        self.process.kill()
        self.listener.join()
        self.process.communicate()
        self.nacked.clear()  # amqplib calls a publish failed when its connection ends


def body_of(number, size):
    word = b"%d," % number
    return (word * (size // len(word) + 1))[:size]


@pytest.mark.parametrize("when", ["outage", "always"])
def test_nothing_that_was_confirmed_is_lost_or_out_of_order(bellhop, own_rabbit, tmp_path, request, when):
    seed = os.environ.get("BELLHOP_TEST_SEED") or str(time.time_ns())
    print("BELLHOP_TEST_SEED =", seed)
    dice = random.Random(seed)
    queue = f"numbered.{when}"  # the cases share their broker, and each leaves its last deliveries in the queue
    daemon = bellhop({"broker": {"username": "guest", "password": "guest"}, "spool": {"path": str(tmp_path / "spool"), "when": when},
                      "listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}", "users": {"guest": "guest"}}],
                      "routes": [{"name": "all", "match": {"exchange": ""}, "durability": "spool"}]})
    with amqp.connect(own_rabbit.address) as direct:
        direct.channel().declare(queue, durable=True, arguments={"x-queue-type": "quorum"})
    own_rabbit.restart()  # so that the queue is in the broker's files
    commands = {"amqplib": ["node", HERE / "numbered/publisher.js", daemon.socket], "bunny": ["ruby", HERE / "numbered/publisher.rb", daemon.tcp]}
    publishers = {f"{library} {n}": Publisher(f"{library} {n}", command, queue, dice) for library, command in commands.items() for n in (1, 2)}
    everybody = publishers.values()

    def wait_for(confirms):
        def has_them():
            for each in everybody:
                assert each.process.poll() is None and not each.nacked, f"{each.name} lost its connection, or got a nack"
            return all(each.is_ready for each in everybody) and sum(len(each.confirmed) for each in everybody) >= confirms
        wait_until(has_them, 120, f"{confirms} confirms")

    def publish(more):
        """Returns at a random point, while the rest is under way."""
        for each in everybody:
            each.feed(more)
        wait_for(sum(each.allowed - dice.randrange(more // 2, more) for each in everybody))

    def kill_bellhop():
        daemon.kill()
        daemon.start()
        for each in everybody:
            each.end()
            each.start()
        wait_for(0)

    def forwarded():
        """Publishes go straight to the broker again."""
        status = Admin(daemon.admin_socket)
        return status.metrics()["bellhop_spool_messages", ""] == 0 and all(each["at_broker"] for each in status.status()["sessions"])

    for each in everybody:
        each.start()
        request.addfinalizer(each.end)
    wait_for(0)
    for number in range(ROUNDS):
        publish(250)
        own_rabbit.kill()
        bring_back = lose(daemon.store_path) if when == "always" else lambda: None
        publish(200)
        if number % 4 == 1:
            kill_bellhop()
        own_rabbit.launch()
        bring_back()
        publish(EACH_ROUND - 450)
        if number % 4 == 3:
            kill_bellhop()
        if dice.random() < 0.6:  # else the next kill may meet the forwarder at work
            wait_until(forwarded, 120)
    wait_for(4 * ROUNDS * EACH_ROUND)
    wait_until(forwarded, 120)

    reader = publisher(daemon).channel
    reader.publish("", queue, b"", headers={"publisher": "the end"})
    reader.call("basic.qos", prefetch_count=500)
    reader.call("basic.consume", queue=queue)
    firsts, ids, unmarked, marked = {name: {} for name in publishers}, {}, collections.Counter(), 0
    changed = []
    while (message := reader.deliver(timeout=60)).headers["publisher"] != "the end":
        if message.delivery_tag % 100 == 0:
            reader.ack(message.delivery_tag, multiple=True)
        name, number, _ = publish_of = tuple(message.headers[key] for key in ("publisher", "number", "life"))
        if message.body != body_of(number, publishers[name].sizes[number]):
            changed.append((publish_of, len(message.body), message.body[:20], message.properties))
            continue
        assert ids.setdefault(publish_of, message.properties["message_id"]) == message.properties["message_id"], publish_of
        firsts[name][number] = True
        marked += MARK in message.headers
        unmarked[publish_of] += MARK not in message.headers
    reader.client.close()
    print(f"{message.delivery_tag - 1} deliveries of {len(ids)} publishes, {marked} of them from the spool")
    lost = [(name, each) for name, numbers in firsts.items() for each in range(ROUNDS * EACH_ROUND) if each not in numbers]
    # Together these tell whether a changed message has the wrong body or the wrong header.
    assert not changed and not lost, f"changed: {changed[:20]}, lost: {lost[:20]}"
    for name, numbers in firsts.items():
        assert not [(at, number) for at, number in enumerate(numbers) if at != number][:5], f"{name}: out of order"
    assert max(unmarked.values()) == (1 if when == "outage" else 0) and marked > 10_000
    assert list((tmp_path / "spool").glob("local-payloads/*")) == []
