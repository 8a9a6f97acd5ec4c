"""Qpid Proton for Python, under the commands of ../libraries.py."""

import collections
import sys
import uuid

from proton import Delivery, Described, Endpoint, Link, Message, symbol, ulong
from proton.utils import BlockingConnection, LinkDetached

LETTERS = "0123456789abcdefghijklmnopqrstuvwxyz_"


def text_of(size):
    return (LETTERS * (size // len(LETTERS) + 1))[:size]


def compose(kind, size, to):
    text = text_of(size)
    body = {"data": text.encode(), "binary": text.encode(), "string": text, "sequence": [text], "list": [text],
            "map": {"text": text}}[kind]
    return Message(body, inferred=kind in ("data", "sequence"), address=to, durable=True, id=uuid.UUID(int=7),
                   correlation_id=ulong(8), subject="scan", properties={"pages": 3, "key": uuid.UUID(int=9)},
                   annotations={symbol("x-opt-shop"): "one"})


def describe(message):
    body = message.body
    if isinstance(body, (bytes, memoryview)):
        kind, text = "data" if message.inferred else "binary", bytes(body).decode()
    elif isinstance(body, list):
        kind, text = "sequence" if message.inferred else "list", body[0]
    elif isinstance(body, dict):
        kind, text = "map", body["text"]
    else:
        kind, text = "string", body
    attempt = int((message.annotations or {}).get("x-acemq-attempt", 1))
    message.body = None
    state = "intact" if text == text_of(len(text)) else "damaged"
    return f"{kind} {len(text)} {state} {attempt} {message.reply_to or '-'} {message!r}"


class Commands:
    def __init__(self, address, vhost):
        self.connection = BlockingConnection(f"amqp://guest:guest@{address}", timeout=600, allowed_mechs="PLAIN",
                                             virtual_host=f"vhost:{vhost}")
        self.session = self.connection.conn.session()
        self.session.open()
        self.links, self.unsettled = {}, collections.defaultdict(collections.deque)

    def attach(self, name, link, terminus, address, mode):
        self.links[name], terminus.address = link, address
        link.snd_settle_mode = Link.SND_SETTLED if mode == "settled" else Link.SND_UNSETTLED
        link.open()
        try:
            self.connection.wait(lambda: link.credit if link.is_sender else link.remote_source.address)
        except LinkDetached as error:
            return f"refused {error.condition}"
        return "attached"

    def sender(self, name, address, mode):
        link = self.session.sender(name)
        return self.attach(name, link, link.target, address, mode)

    def receiver(self, name, address, mode, offset):
        link = self.session.receiver(name)
        if offset:
            key = symbol("rabbitmq:stream-offset-spec")
            link.source.filter.put_dict({key: Described(key, ulong(int(offset)))})
        return self.attach(name, link, link.source, address, mode)

    def send(self, name, kind, size, to):
        link = self.links[name]
        self.unsettled[name].append(link.send(compose(kind, int(size), to)))
        if link.snd_settle_mode == Link.SND_SETTLED:
            self.connection.wait(lambda: not link.queued)
        return "sent"

    def outcome(self, name):
        delivery = self.unsettled[name].popleft()
        self.connection.wait(lambda: delivery.settled)
        delivery.settle()
        return str(delivery.remote_state).lower()

    def credit(self, name, count):
        self.links[name].flow(int(count))
        return "ok"

    def drain(self, name, count):
        link = self.links[name]
        link.drain(int(count))
        self.connection.wait(lambda: not link.draining())
        return "drained"

    def next_message(self, name):
        link, message = self.links[name], Message()
        self.connection.wait(lambda: link.current and not link.current.partial)
        self.unsettled[name].append(link.current)
        message.decode(link.recv(link.current.pending))
        link.advance()
        return message

    def receive(self, name):
        return describe(self.next_message(name))

    def settle(self, name, outcome):
        delivery = self.unsettled[name].popleft()
        delivery.update(getattr(Delivery, outcome.upper()))
        delivery.settle()
        return "ok"

    def manage(self, method, path):
        if "requests" not in self.links:
            self.links.update(requests=self.session.sender("management"), answers=self.session.receiver("management"))
            for link in (self.links["requests"], self.links["answers"]):
                link.source.address = link.target.address = "/management"
                link.snd_settle_mode, link.properties = Link.SND_SETTLED, {symbol("paired"): True}
                link.open()
            self.connection.wait(lambda: self.links["answers"].state & Endpoint.REMOTE_ACTIVE)
        self.credit("answers", 1)
        self.flush()  # the credit must be there before the request
        self.links["requests"].send(Message({"durable": True}, id="1", address=path, subject=method, reply_to="$me"))
        return self.next_message("answers").subject

    def flush(self):
        self.connection.wait(lambda: self.connection.conn.transport.pending() <= 0)

    def close(self):
        self.connection.close()
        return "closed"


def main():
    commands = Commands(*sys.argv[1:])
    print("open", flush=True)
    for line in sys.stdin:
        command, *words = (None if word == "-" else word for word in line.split())
        answer = getattr(commands, command)(*words)
        if command != "close":
            commands.flush()
        print(answer, flush=True)


main()
