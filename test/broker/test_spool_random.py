"""Clients act at random on several channels while the way to the broker fails at random.

The seed fixes each thread's choices, not their timing. BELLHOP_TEST_SEED and BELLHOP_TEST_FAULTS make another or a longer run."""

import collections
import os
import random
import threading
import time
import uuid
from concurrent.futures import ThreadPoolExecutor

from support import amqp
from support.publishing import CLAIM, KIB, key_of
from support.spool import MARK

SEED = os.environ.get("BELLHOP_TEST_SEED", "1")
FAULTS = int(os.environ.get("BELLHOP_TEST_FAULTS", "12"))
SIZES = [0, 2, 100, 100, 100, 100, 100, 9 * KIB, 9 * KIB, 40 * KIB]  # the last goes to the store

Sent = collections.namedtuple("Sent", "queue life index")


class Life:
    """A channel from its open to its close."""

    def __init__(self, number):
        self.number, self.name = number, uuid.uuid4().hex
        self.confirm, self.last_tag, self.sent = False, 0, []
        self.unsettled = {}  # by tag
        self.replies = collections.deque()  # those that are awaited
        self.rest = b""  # of a half-sent publish
        self.close_codes = set()  # those that the client has given cause for
        self.is_closing = self.has_failed = False


class Visit:
    """One connection. It checks each answer, and adds to `owed` what has to reach the broker."""

    def __init__(self, it, dice, owed):
        self.it, self.dice, self.owed, self.lives = it, dice, owed, {}
        self.client = amqp.connect(it.daemon.socket, frame_max=8192)

    def run(self):
        try:
            self.play()
        except amqp.SocketClosed:
            # A publisher without confirms has its socket closed right behind the connection.close, so a write can fail.
            while True:
                self.hear(self.client.next_event(), answers=False)

    def play(self):
        for _ in range(self.dice.randrange(150)):
            self.step(self.dice.randint(1, 3))
        if self.dice.random() < 0.3:
            return  # the client vanishes
        for life in self.lives.values():
            self.finish_publish(life)
        self.client.send(0, "connection.close", reply_code=200)
        while (event := self.client.next_event()).name != "connection.close-ok":
            self.hear(event, answers=False)
        for life in self.lives.values():
            self.closed_in_order(life)

    def step(self, number):
        self.listen(lambda: number in self.lives and self.lives[number].is_closing)
        life, roll = self.lives.get(number), self.dice.random()
        if life is None:
            life = self.lives[number] = Life(number)
            self.ask(life, "channel.open")
            if roll < 0.7:
                self.select_confirms(life)
            return
        self.finish_publish(life)
        if roll < 0.65:
            self.publish(life, self.it.queue)
        elif roll < 0.70:
            self.publish(life, self.it.plain)
        elif roll < 0.73:
            self.publish(life, "spooled.nowhere")
        elif roll < 0.74:
            life.close_codes.add(404)
            self.publish(life, "nowhere", exchange="no-such-exchange")
        elif roll < 0.75:
            life.close_codes.add(403)  # bellhop's own refusal
            self.ask(life, "exchange.delete", exchange="bellhop.next")
        elif roll < 0.76:
            self.select_confirms(life)
        elif roll < 0.77:
            self.ask(life, "basic.qos", prefetch_count=5)
        elif roll < 0.79:
            self.ask(life, "queue.declare", queue=self.it.queue, durable=True)
        elif roll < 0.82:
            life.is_closing = True
            self.client.send(number, "channel.close", reply_code=200)
        else:
            self.listen(lambda: not life.has_failed and (life.unsettled or life.replies))
            time.sleep(0.005)  # paces the client: a fast machine must not fill the spool

    def ask(self, life, method, **arguments):
        life.replies.append(method + "-ok")
        self.client.send(life.number, method, **arguments)

    def select_confirms(self, life):
        life.confirm = True
        self.ask(life, "confirm.select")

    def publish(self, life, queue, exchange=""):
        sent, size = Sent(queue, life.name, len(life.sent)), self.dice.choice(SIZES)
        life.sent.append(sent)
        if life.confirm:
            life.last_tag += 1
            life.unsettled[life.last_tag] = sent
        elif not queue.startswith("spooled."):
            life.close_codes.add(541)
        frames = self.client.publish_frames(life.number, exchange, queue, bytes([sent.index]) * size, mandatory=self.dice.random() < 0.5,
                                            headers={"life": life.name, "index": sent.index, "size": size})
        now = self.dice.randrange(len(frames)) if self.dice.random() < 0.2 else len(frames)
        life.rest = b"".join(frames[now:])
        self.client.send_raw(b"".join(frames[:now]))

    def finish_publish(self, life):
        rest, life.rest = life.rest, b""
        self.client.send_raw(rest)

    def listen(self, waits):
        while waits():
            self.hear(self.client.next_event())

    def hear(self, event, answers=True):
        if event.name == "connection.close":
            raise amqp.ConnectionClosed(event)
        life = self.lives[event.channel]
        assert not life.has_failed or event.name == "channel.close-ok", event
        if event.name in ("basic.ack", "basic.nack"):
            self.settle(life, event)
        elif event.name == "basic.return":
            assert event.routing_key == "spooled.nowhere"
        elif event.name == "channel.close":
            assert event.reply_code in life.close_codes, event
            life.has_failed = True
            if not life.is_closing:
                if answers:
                    self.finish_publish(life)
                    self.client.send(life.number, "channel.close-ok")
                del self.lives[life.number]
        elif event.name == "channel.close-ok":
            assert life.is_closing
            if life.has_failed and answers:  # last: RabbitMQ may drop its own close-ok once it has the client's
                self.client.send(life.number, "channel.close-ok")
            self.closed_in_order(self.lives.pop(life.number))
        else:
            assert event.name == life.replies.popleft()

    def settle(self, life, event):
        assert event.delivery_tag in life.unsettled, event
        for tag in [each for each in life.unsettled if each <= event.delivery_tag] if event.multiple else [event.delivery_tag]:
            sent = life.unsettled.pop(tag)
            if event.name == "basic.nack":
                assert sent.queue != self.it.queue, f"a publish that the spool could take: {event}"
            elif sent.queue != "spooled.nowhere":
                self.owed.add(sent)

    def closed_in_order(self, life):
        if not life.has_failed and not life.close_codes:
            self.owed.update(each for each in life.sent if each.queue == self.it.queue)


def visit_until(over, it, dice):
    owed = set()
    while not over.is_set():
        try:
            visit = Visit(it, dice, owed)
        except amqp.SocketClosed:
            continue  # the broker was lost in the handshake
        with visit.client:
            try:
                visit.run()
            except amqp.ConnectionClosed as closed:
                assert closed.code == 320
    return owed


def disturb(proxy, dice):
    for _ in range(FAULTS):
        time.sleep(dice.uniform(0, 0.8))
        if dice.random() < 0.5:
            proxy.stall(dice.choice(["up", "down"]))
            time.sleep(dice.uniform(0, 0.05))
        proxy.refuse()
        dice.choice([proxy.cut, proxy.reset])()
        proxy.resume()
        time.sleep(dice.choice([0, 0, 0.1, 1.2]))
        proxy.accept()


def test_nothing_confirmed_is_lost_and_each_channel_keeps_its_order(spooling):
    it = spooling({"claim_check": {"store": "claims", "threshold": "32KiB"}})
    it.publisher().channel.declare(it.queue, durable=True)
    it.daemon.reconfigure(broker={"connect_timeout": "1s"})
    over = threading.Event()
    with ThreadPoolExecutor(4) as pool:
        clients = [pool.submit(visit_until, over, it, random.Random(f"{SEED} {each}")) for each in range(4)]
        try:
            disturb(it.proxy, random.Random(SEED))
        finally:
            over.set()
        owed = set().union(*(each.result() for each in clients))

    for queue in (it.queue, it.plain):
        it.direct.call("basic.consume", queue=queue, no_ack=True)
    seen, unmarked, latest = set(), set(), {}
    while owed:
        message = it.direct.deliver(timeout=30)
        sent = Sent(message.routing_key, message.headers["life"], message.headers["index"])
        body = it.daemon.object(key_of(message)) if message.body.startswith(CLAIM) else message.body
        assert body == bytes([sent.index]) * message.headers["size"]
        if MARK not in message.headers:
            assert sent not in unmarked, "only the spool may repeat a message"
            unmarked.add(sent)
        if sent not in seen and (sent.queue == it.queue or sent in owed):  # a nacked one may come late
            assert sent.index > latest.get(sent[:2], -1), f"{sent} was overtaken"
            latest[sent[:2]] = sent.index
        seen.add(sent)
        owed.discard(sent)
    print(f"{len(seen)} messages, {len(seen - unmarked)} of them only through the spool")
    assert seen - unmarked
