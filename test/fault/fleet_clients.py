"""The pipeline of test_fleet.py in its four versions, its orders, and the clients in its pods."""

import random

import run_clients

from support import slips
from support.plain_steps import reply
from support.retries import ATTEMPT

PIPELINE = "fulfilment"
RESERVE, SCREEN = {"name": "reserve", "undo": True}, {"name": "screen", "undo": True}
CHARGE, PACK = {"name": "charge", "advance": "reply"}, {"name": "pack", "advance": "reply"}
DISPATCH = {"name": "dispatch"}
VERSIONS = [[RESERVE, CHARGE, DISPATCH], [RESERVE, SCREEN, CHARGE, DISPATCH], [RESERVE, SCREEN, CHARGE, PACK, DISPATCH],
            [RESERVE, {**SCREEN, "retired": True}, CHARGE, PACK, DISPATCH]]
ROUTES = [tuple(step["name"] for step in steps if not step.get("retired")) for steps in VERSIONS]
UNDO = {"reserve": "reserve.undo", "screen": "screen.undo"}
REPLYING = ("charge", "pack")
THRESHOLD_BYTES = 2048
POISON_EVERY, FIRST_POISON = 200, 10


class Run:
    """An order, and what the clients saw of it."""

    def __init__(self, seed, number):
        dice = random.Random(f"{seed}/{number}")
        self.number = number
        self.kills_at = dice.choice(["charge", "dispatch"]) if number % POISON_EVERY == FIRST_POISON else None
        # The second size becomes a claim only with its first reply. The first poison is never one, so it is undone.
        size = 20 if number == FIRST_POISON else dice.choice([20] * 6 + [THRESHOLD_BYTES - 1, 2 * THRESHOLD_BYTES])
        self.order = dice.randbytes(size).hex()[:size].encode()
        self.id, self.route = None, ()
        self.done = []  # noted before the hop, so a step comes after those that led to it
        self.kept = []  # (queue without the pipeline's name, message)
        self.sidecars = set()
        self.has_lost_attempt = False

    def __repr__(self):
        return f"<run {self.number} {self.id} of {self.route}, kills at {self.kills_at}: {self.done}, {self.kept}>"

    def steps_before(self, step):
        return list(self.route[:self.route.index(step)])

    def path(self):
        """The steps and undo steps that lead to its right end."""
        if not self.kills_at:
            return list(self.route)
        forward = self.steps_before(self.kills_at)
        return forward + [UNDO[step] for step in reversed(forward) if step in UNDO]

    def payload_at(self, stop):
        """A reply adds its step's name. An undo has the input of the step that failed."""
        assert stop in self.route or self.kills_at, f"a healthy run is undone: {self}"
        before = self.steps_before(stop if stop in self.route else self.kills_at)
        return self.order + "".join(step for step in before if step in REPLYING).encode()


class Journal(run_clients.Journal):
    def run_of(self, message):
        run = self.runs[message.headers["number"]]
        if not run.id:
            run.route, run.id = tuple(message.headers[slips.ROUTE].split(",")), message.headers[slips.RUN]
        assert run.id == message.headers[slips.RUN], (run, message)
        return run

    def keep(self, message, queue):
        run = self.run_of(message)
        run.kept.append((queue, message))
        self.open.discard(run.number)


class Publisher(run_clients.Publisher):
    def __init__(self, journal, sidecar, is_wanted):
        super().__init__(journal, sidecar.socket, is_wanted)
        self.sidecar = sidecar

    def run(self):
        super().run()
        self.journal.open.difference_update(self.unconfirmed.values())

    def on_idle(self):
        journal = self.journal
        while self.is_wanted():
            number = len(journal.runs)
            run = journal.runs[number] = Run(journal.seed, number)
            run.sidecars.add(self.sidecar)
            journal.open.add(number)
            self.unconfirmed[next(self.tags)] = number
            self.channel.publish("orders", "", run.order, headers={"number": number})


class Worker(run_clients.Client):
    """Serves a step and its undo, and knows nothing of bellhop. Poison makes it call `on_poison` and end."""

    def __init__(self, journal, sidecar, step, on_poison):
        super().__init__(journal, sidecar.socket)
        self.sidecar, self.step, self.on_poison = sidecar, step, on_poison

    def begin(self, connection):
        self.channel = connection.channel()
        self.channel.call("basic.qos", prefetch_count=5)
        for stop in filter(None, [self.step, UNDO.get(self.step)]):
            self.channel.call("basic.consume", queue=f"{PIPELINE}.{stop}", consumer_tag=stop)

    def on_event(self, event):
        assert event.name == "basic.deliver", event
        run, stop = self.journal.run_of(event), event.consumer_tag
        run.sidecars.add(self.sidecar)
        run.has_lost_attempt |= event.headers.get(ATTEMPT, 1) > 1
        assert event.body == run.payload_at(stop), (event, run)
        if stop == run.kills_at:
            self.journal.crashes += 1
            self.on_poison()
            self.stopping.set()
            return
        run.done.append(stop)
        if stop in REPLYING:
            reply(self.channel, event, event.body + stop.encode())
        self.channel.ack(event.delivery_tag)
        if stop == run.route[-1]:
            self.journal.open.discard(run.number)
