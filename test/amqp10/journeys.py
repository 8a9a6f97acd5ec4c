"""Takes a message along a pipeline, or around a plain queue, and compares it with a twin that went straight to the
broker. A *way* is a list of moves, such as ["1.0 retry", "HTTP reject", "replay", "0-9-1 reply large"].

    course = Course(site, bellhop, "ack")
    assert course.travel(letter(V1, subject="s"), ["0-9-1 ack"]) == {}
"""

from common import take
from letters import OTHER, V0, V1, fields_of
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S
from workers import WORKERS, Clients

STEPS = {"ack": {"advance": "ack"}, "none": {"advance": "ack", "payload": "none"}, "reply": {"advance": "reply"},
         "publish": {"advance": "publish"}}
RESULTS = {"small": b"result", "large": b"result " * 20_000}
# bellhop may give these to a message that has none.
FILLED_IN = ("message_id", "timestamp", "creation_time", "to")


class Course:
    """A pipeline of these STEPS and a last one, or without any a plain queue. Each allows one retry. With `declare`
    the queues are bellhop's quorum queues; otherwise they are classic, and the broker dead-letters a reject."""

    def __init__(self, site, bellhop, *steps, declare=False, delay="10ms", name="line", route=None, **options):
        self.site, self.steps, self.name = site, steps, site.name(name)
        names = [f"s{number}" for number in range(len(steps) + 1)]
        self.queues, self.twins = [f"{self.name}.{each}" for each in names], site.queue(word="twins")
        for queue in () if declare else self.queues:
            site.direct.declare(f"{queue}.dlq", durable=True)
            site.direct.declare(queue, durable=True, arguments={"x-dead-letter-exchange": "",
                                                                "x-dead-letter-routing-key": f"{queue}.dlq"})
        self.config = {"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                       "http": {"enabled": True, "publish": ["#", ""], "consume": ["#"]}}
        if steps:
            keys = [{"name": each, **STEPS[step]} for each, step in zip(names, [*steps, "ack"])]
            self.config["pipelines"] = {self.name: {"advance": "publish",
                                                    "steps": keys, "retry": [delay], "declare": declare}}
            self.config["routes"] = [{"name": "all", "match": {"exchange": "orders"}, "slip": {"pipeline": self.name},
                                      **(route or {})}]
        else:
            self.config["queues"] = [{"match": self.queues[0], "retry": [delay]}]
        self.daemon = bellhop(self.config, **options)
        self.clients, self.direct = Clients(site, self.daemon), Clients(site)
        for queue in self.queues:
            site.wait_count(queue, 0)

    def start(self, sent, has_sidecar=True):
        self.position, self.expected, self.was_rejected, self.has_result = 0, sent, False, False
        clients = self.clients if has_sidecar else self.direct
        sent.for_any_reader().send(clients, "orders" if self.steps else "", self.queues[0])

    def worker(self, kind, position=0):
        return WORKERS[kind](self.clients, self.queues[position])

    def move(self, move):
        clients, queue = self.clients, self.queues[self.position]
        if move == "replay":
            failed = wait_until(lambda: next(filter(self.site.count, (f"{queue}.dlq", f"{queue}.parked")), None),
                                TIMEOUT_S, "a dead letter")
            clients.cli("replay", failed)
            return
        kind, verb, *size = move.split()
        result = [RESULTS[each] for each in size]
        getattr(WORKERS[kind](clients, queue), verb)(*result)
        self.position += verb not in ("retry", "reject")
        self.was_rejected |= verb == "reject"
        if result:
            self.expected, self.has_result = self.expected.with_result(*result), True

    def travel(self, sent, way, has_sidecar=True):
        self.start(sent, has_sidecar)
        for move in way:
            self.move(move)
        return self.finish()

    def finish(self):
        """Takes the message. Returns {"protocol field": "the twin's -> its own"} for each field that differs."""
        queue = self.queues[-1]
        got = {V0: self.clients.look(V0, queue)}
        for protocol in (V0, V1):
            self.direct.look(protocol, queue)  # bellhop's copy closes no consumer without a sidecar either
        got[V1] = take(self.clients.session, queue)
        return {**self.differences(V0, got[V0]), **self.differences(V1, got[V1])}

    def differences(self, protocol, delivery):
        unknown = self.expected.fatal if protocol == OTHER[self.expected.protocol] else ()
        self.expected.without(*unknown).send(self.direct, "", self.twins)
        twin = take(self.direct.session, self.twins) if protocol == V1 else self.direct.channel.get_wait(self.twins)
        wanted, got = fields_of(twin), fields_of(delivery)
        free = {*unknown, *(name for name in FILLED_IN if name not in wanted)}
        if not wanted.get("durable") and wanted.get("delivery_mode") != 2:
            free |= {"durable", "delivery_mode"}
        if self.has_result:  # whether a new body gets the old footer is up to the worker's protocol
            free |= set(self.expected.fields.get("footer", ()))
        if protocol == V0:  # RabbitMQ refuses a 0-9-1 copy with these as texts
            free |= {"CC", "BCC"} - {name.removeprefix("header:") for name in got}
        if self.was_rejected:  # RabbitMQ takes the time to live from a dead letter
            free |= {"ttl", "expiration"} - got.keys()
        return {f"{protocol} {name:.40}": f"{wanted.get(name)!r:.70} -> {got.get(name)!r:.70}"
                for name in sorted({*wanted, *got})
                if wanted.get(name) != got.get(name) and name.split(":")[-1] not in free}

    def random_way(self, chance, protocol):
        def by_anyone(*verbs):
            return [verb if verb == "replay" else f"{chance.choice((V1, V1, *WORKERS))} {verb}" for verb in verbs]

        failures = (["retry"], ["retry", "retry", "replay"], ["reject", "replay"], ["retry", "reject", "replay"])
        if not self.steps:
            # RabbitMQ would convert the message for a first worker of the other protocol, before bellhop sees it.
            rest = chance.choice(([], ["retry", "replay"], ["reject", "replay"]))
            return [f"{protocol} retry", *by_anyone(*rest, *(chance.choice(failures) if rest else ()))]
        way = []
        for step in self.steps:
            way += by_anyone(*chance.choice(([], [], [], *failures)))
            if step == "publish" and chance.random() < 0.4:
                way.append(f"{chance.choice((V1, V0))} forward")
            else:
                way += by_anyone("ack" if step in ("ack", "none") else f"{step} {chance.choice(list(RESULTS))}")
        return way


def report(differences):
    return "".join(f"\n  {field}: {change}" for field, change in differences.items())
