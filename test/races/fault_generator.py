"""Makes a program that meets faults from a seed. Its steps are those of generator.py, and the faults."""

import random

from generator import HUGE, SIZES, THRESHOLD, Writer

KINDS = ("publisher+faults", "worker+faults", "publisher+faults", "http+faults", "worker+faults")


def generate(kind, seed):
    writer = FaultWriter(kind, random.Random(f"{kind} {seed}"))
    setup = {"quorum": writer.chance(0.4), "spool": writer.chance(0.4), "bucket": writer.chance(0.4),
             "encrypts": writer.chance(0.25)}
    while len(writer.steps) < 60:
        writer.write_some()
    if kind == "worker+faults" and writer.chance(0.3):
        writer.add_calls()
    return {"kind": kind, "seed": seed, **setup, "steps": writer.steps}


class FaultWriter(Writer):
    def __init__(self, kind, dice):
        super().__init__("client" if kind == "publisher+faults" else "worker", dice)
        if kind == "publisher+faults":
            self.queues, self.confirming = ("one", "two"), [slot for slot in self.slots if self.chance(0.4)]
            self.weights = {self.publish_in_its_mode: 16, self.publisher_other: 10, self.fail_behind_an_upload: 3,
                            self.lose_the_size_trial: 0.5}
        elif kind == "http+faults":
            self.weights = {self.publish: 8, self.take_and_settle: 12, self.http_other: 6, self.fail_a_run: 1}
        else:
            self.weights |= {self.fail_a_run: 1, self.consume_during_a_drain: 0.3}
        # Most programs lack some kind of fault, so that it cannot excuse what another one does.
        self.faults = dice.sample((self.break_broker, self.fail_store, self.end_sidecar), dice.choice((1, 1, 2, 2, 3)))
        self.weights[self.fault] = 4
        self.sidecar_ends = 0

    def fault(self):
        self.dice.choice(self.faults)()

    def break_broker(self, frames_max=40):
        how = self.dice.choice(("cut", "cut", "close", "close", "stall"))
        milliseconds = self.dice.randint(20, 300) if how == "stall" or self.chance(0.3) else 0
        self.add("break", how, self.dice.randint(1, frames_max), self.chance(0.5), milliseconds)

    def fail_store(self):
        self.add("fail_store", self.dice.choice(("fails", "fails", "refuses", "stalls writes", "stalls reads")),
                 self.dice.randint(10, 500))

    def end_sidecar(self, how=None):
        """A drain can take seconds, so a program has few."""
        if self.sidecar_ends < 2:
            self.sidecar_ends += 1
            self.add("end", how or self.dice.choice(("drain", "drain", "kill")))

    # Publishers.

    def select_mode(self):
        if self.slot in self.confirming:
            self.add("select", "confirm")

    def publish_in_its_mode(self):
        self.select_mode()
        self.publish()

    def publisher_other(self):
        self.add(*self.dice.choice([("commit",), ("close",), ("leave", self.chance(0.6)), ("reload",),
                                    *[("pause", self.dice.randint(1, 60))] * 4]))

    def fail_behind_an_upload(self):
        """Random faults seldom meet publishes that wait for a store, or the connections that bellhop opens for them."""
        self.select_mode()
        self.add("commit")
        self.add("fail_store", self.dice.choice(("stalls writes", "stalls writes", "fails", "refuses")),
                 self.dice.randint(100, 600))
        behind = [self.dice.choice(SIZES) for _ in range(self.dice.choice((2, 5, 10, 50)))]
        self.add("publish", self.queue, [self.dice.choice((THRESHOLD, THRESHOLD, HUGE)), *behind], False)
        if self.break_broker in self.faults:
            if self.chance(0.1):
                self.add("rotate")
            self.add("pause", self.dice.randint(0, 80))
            self.break_broker(frames_max=self.dice.choice((1, 20)))
            if self.chance(0.5):
                self.break_broker(frames_max=80)
        self.fault()
        self.add("pause", self.dice.randint(0, 200))

    def lose_the_size_trial(self):
        """Before a body goes through the broker as a last resort, bellhop asks the broker whether it fits."""
        self.select_mode()
        self.add("commit")
        self.add("fail_store", self.dice.choice(("fails", "refuses")), 800)
        self.add("cut_trials", self.dice.randint(1, 2))
        self.add("publish", self.queue, [HUGE, *[40] * 10], False)
        self.add("commit")

    # Workers.

    def consume_during_a_drain(self):
        """A delivery that is not settled keeps the drain going, and a stall delays the consume-ok."""
        self.consume()
        self.publish()
        self.add("commit")
        self.add("read")
        self.end_sidecar("drain")
        self.add("pause", 30)
        self.slot = self.dice.choice(self.slots)
        for _ in range(2):
            self.add("break", "stall", 1, True, 150)
            self.consume(1)
            self.add("cancel", 1, False)

    def take_and_settle(self):
        self.add("get", self.queue, False)
        if self.chance(0.7):
            self.settle()

    def http_other(self):
        self.add(*self.dice.choice([("leave", True), ("reload",), *[("pause", self.dice.randint(1, 60))] * 3]))

    def fail_a_run(self):
        """Random steps seldom take one run far enough for an undo."""
        done, failing = self.dice.choice((("ack", "reply"), ("publish", "timed")))
        self.add("publish", done, [self.dice.choice(SIZES[-4:])], True)
        for queue, outcome in (done, "ack"), (failing, "fail"), (f"{done}.undo", "ack"):
            self.add("seek", queue)
            if self.chance(0.3):
                self.fault()
            self.add("settle", outcome, "newest", 0)
