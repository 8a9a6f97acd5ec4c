"""Makes a program from a seed.

A program is plain data: its kind, its set-up, and a list of steps. A step is a verb, a slot (a channel's place in the
program) and arguments. Its player skips a step that would be unlawful just then, so every part of a program is a
program too, which shrinking relies on.
"""

import random

KINDS = ("client", "worker", "worker10")
CONNECTIONS, CHANNELS = 2, 2
THRESHOLD, FRAME_MAX = 20000, 8192
SIZES = (0, 2, 40, 40, 40, 300, 300, FRAME_MAX - 8, 9000, THRESHOLD - 1, THRESHOLD, THRESHOLD, 30000)
HUGE = 300_000
# The queues that each kind of program reads. `auto` is read with no_ack, and `plain` has `retry` but is no step.
CLIENT_QUEUES = ("one", "two", "auto")
WORKER_QUEUES = ("ack", "reply", "publish", "timed", "blind", "ack.undo", "publish.undo", "plain")
JOB_QUEUES = tuple(f"jobs{slot}" for slot in range(CONNECTIONS * CHANNELS))  # each has only its slot as a reader
OUTCOMES = ("ack",) * 8 + ("requeue", "hand back", "reject", "retry", "fail")


def generate(kind, seed):
    writer = Writer(kind, random.Random(f"{kind} {seed}"))
    setup = {"quorum": writer.chance(0.4), "spool": kind != "worker10" and writer.chance(0.2)}
    while len(writer.steps) < 70:
        writer.write_some()
    if kind != "worker10" and seed % 5 in (0, 3):
        writer.add_calls()
    if setup["spool"] and seed % 7 > 1:
        writer.begin_with_outage()
    return {"kind": kind, "seed": seed, **setup, "steps": writer.steps}


class Writer:
    def __init__(self, kind, dice):
        self.dice, self.steps, self.is_client = dice, [], kind == "client"
        # With few queues and slots, more things meet.
        self.queues = CLIENT_QUEUES if self.is_client else dice.sample(WORKER_QUEUES * 2 + ("ack", "reply"), 4)
        self.slots = dice.sample(range(CONNECTIONS * CHANNELS), dice.randint(1, 4))
        self.slot = self.queue = None
        # Most programs lack some kind of crossing, so that one fault does not hide the others.
        crossings = dice.sample((self.end_among_deliveries, self.recover_inside_a_delivery, self.reuse_a_tag),
                                dice.randint(1, 3))
        self.weights = {self.publish: 6, self.consume: 4, self.settle: 8, self.other: 10,
                        **dict.fromkeys(crossings, 6 / len(crossings))}

    def chance(self, share):
        return self.dice.random() < share

    def add(self, verb, *arguments):
        self.steps.append([verb, self.slot, *arguments])

    def write_some(self):
        self.slot, self.queue = self.dice.choice(self.slots), self.dice.choice(self.queues)
        self.dice.choices(list(self.weights), list(self.weights.values()))[0]()

    def publish(self):
        sizes = [HUGE if self.chance(0.02) else self.dice.choice(SIZES) for _ in range(self.dice.randint(1, 4))]
        self.add("publish", "nowhere" if self.is_client and self.chance(0.2) else self.queue, sizes, self.chance(0.5))

    def consume(self, tag=None):
        """The tag 0 is left to the broker."""
        self.add("consume", self.queue, tag or self.dice.randrange(3), self.chance(0.3))

    def settle(self):
        if self.chance(0.6):
            self.add("read")
        self.add("settle", self.dice.choice(OUTCOMES), self.dice.choice(("oldest", "newest", "each", "multiple")),
                 self.dice.randrange(4))

    def other(self):
        dice = self.dice
        steps = [("get", self.queue, self.chance(0.3)), ("get", self.queue, False), ("qos", dice.choice((0, 1, 3, 20))),
                 ("cancel", dice.randrange(3), self.chance(0.5)), ("recover",), ("select", "confirm"), ("select", "tx"),
                 ("commit",), ("commit",), ("rollback",), ("close",), ("leave", self.chance(0.6)), ("reload",),
                 ("store", dice.choice(("fsync", "pread")), dice.randint(0, 40)), ("pause", dice.randint(1, 20))]
        self.add(*dice.choice(steps + [("pause", 400)] * 3 * (self.queue == "timed")))

    def add_calls(self):
        """Adds calls with direct reply-to, and jobs that must get through, most of them around a channel's error."""
        steps, self.steps = self.steps, []
        for before, step in zip([[None], *steps], steps):
            self.slot = step[1]
            if step[0] == "error" and self.chance(0.7):
                self.add("job")
            self.steps.append(step)
            if self.chance(0.8 if before[0] == "error" else 0.05):
                self.add("call", self.chance(0.7))
                if self.chance(0.7):
                    self.add("job")

    def begin_with_outage(self):
        """The step has the steps before and during the outage, and the `mandatory` flags of a neighbour's unroutable
        messages. No publish is under way when the outage begins, because the spool may repeat such a publish."""
        steps, dice = self.steps, self.dice
        before = [[verb, slot, argument] for slot in self.slots
                  for verb, argument in (("qos", 20), ("select", "confirm")) if self.chance(0.5)]
        self.steps = during = []
        for _ in range(dice.randint(3, 10)):
            self.slot = dice.choice(self.slots)
            sizes = [dice.choice(SIZES) for _ in range(dice.randint(1, 4))]
            self.add(*dice.choice([("publish", dice.choice(self.queues), sizes, self.chance(0.5))] * 8 + [
                ("select", "confirm"), ("qos", 3), ("close",), ("leave", self.chance(0.5))]))
        self.steps = [["outage", None, before, during, [self.chance(0.6) for _ in range(dice.randint(0, 3))]], *steps]

    # Random steps seldom cross a delivery, so these three aim at one.

    def end_among_deliveries(self):
        self.consume()
        self.publish()
        if self.chance(0.7):
            self.settle()
        self.add("publish", self.queue, [self.dice.choice(SIZES[:9]) for _ in range(3)], False)
        ending = self.dice.choice(("exchange", "exchange", "exchange", "queue", "tag", "refused", "crossing", None))
        self.add("error", ending) if ending else self.add("close")
        self.add("restore") if self.chance(0.5) else self.consume()
        self.settle()
        self.settle()

    def recover_inside_a_delivery(self):
        self.consume()
        self.add("aim")
        self.publish()
        self.add("cross")
        self.add("recover")
        self.settle()
        self.add("read")
        self.add("settle", "ack", "multiple", 0)

    def reuse_a_tag(self):
        tag = self.dice.randint(1, 2)
        self.consume(tag)
        self.add("aim")
        self.publish()
        self.add("cross")
        self.add("cancel", tag, self.chance(0.8))
        self.queue = self.dice.choice(self.queues)
        self.consume(tag)
        self.settle()
