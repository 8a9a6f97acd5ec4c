"""Makes a program of AMQP 1.0 clients from a seed. It has the form of generator.py, and a slot is a session."""

import random

from generator import CHANNELS, CONNECTIONS, SIZES, THRESHOLD

# `retried` has `retry`, `serve` is the step of a pipeline that answers, and `feed` is read by pre-settled links.
JOB_QUEUES = ("plain", "retried")
READ_QUEUES = (*JOB_QUEUES, "serve", "feed", "results")
REFUSING_TARGETS = ("nowhere", "missing", "full")
LARGE_SIZES = (THRESHOLD, 30_000, 150_000)
# What the workers do with a job's deliveries, in turn. The last word stays. A `result` is sent before the accept.
SCRIPTS = (["accepted"],) * 4 + (["result"],) * 3 + (["rejected"], ["released", "accepted"], ["failed", "result"],
                                                     ["failed", "released", "accepted"], ["released", "rejected"])
STOPS = ("pause", "pause", "drain", "release", "detach")


def generate(seed, has_faults):
    kind = "clients10+faults" if has_faults else "clients10"
    writer = Writer(random.Random(f"{kind} {seed}"), has_faults)
    setup = {"quorum": writer.chance(0.5), "bucket": has_faults and writer.chance(0.25),
             "encrypts": has_faults and writer.chance(0.15), "spool": False,
             "window": writer.dice.choice((2, 10, 2000, 2000))}
    while len(writer.steps) < 30:
        writer.write_some()
    return {"kind": kind, "seed": seed, **setup, "steps": writer.steps}


class Writer:
    def __init__(self, dice, has_faults):
        self.dice, self.steps, self.slot = dice, [], 0
        self.slots = dice.sample(range(CONNECTIONS * CHANNELS), dice.choice((1, 2, 2, 3)))
        self.links = []  # slot and name of each receiver so far
        self.weights = {self.send: 8, self.consume: 4, self.use_link: 9, self.work: 3, self.stop_gracefully: 2,
                        self.poll: 2, self.call: 1, self.interleave: 0.7, self.send_in_vain: 1, self.leave: 2}
        if not has_faults:
            self.weights[self.slow_store] = 2
            return
        # Most programs lack some kind of fault, so that it cannot excuse what another one does.
        faults = dice.sample(((self.fail_store, self.work_without_store, self.crash_in_upload),
                              (self.stop_sidecar, self.poll_during_stop, self.drain_at_stop, self.stream_through_stop),
                              (self.cut_broker, self.cut_broker, self.kill_sidecar)), dice.choice((1, 1, 2, 3)))
        self.faults = [fault for group in faults for fault in group]
        self.weights[self.fault] = 5
        self.send()
        self.fault()

    def chance(self, share):
        return self.dice.random() < share

    def add(self, verb, *arguments):
        self.steps.append([verb, self.slot, *arguments])

    def write_some(self):
        self.slot = self.dice.choice(self.slots)
        self.dice.choices(list(self.weights), list(self.weights.values()))[0]()

    def size(self):
        return self.dice.choice(LARGE_SIZES if self.chance(0.15) else SIZES)

    def jobs(self, count, script=None):
        """Each has its size, its script, and the size of its result."""
        return [[self.size(), script or self.dice.choice(SCRIPTS), self.size()] for _ in range(count)]

    # Publishers.

    def send(self):
        word = self.dice.choice((*JOB_QUEUES, *JOB_QUEUES, "feed"))
        self.add("send", word, self.dice.choice(("awaits", "ignores", "settled")), self.chance(0.3),
                 self.jobs(self.dice.randint(1, 3), ["accepted"] if word == "feed" else None))

    def fill(self, word, count, script=None):
        self.add("send", word, "awaits", False, self.jobs(count, script))

    def send_in_vain(self):
        self.add("send", self.dice.choice(REFUSING_TARGETS), "awaits", True, self.jobs(1))

    def call(self):
        self.fill("serve", 1, self.dice.choice((["result"], ["result"], ["failed", "result"])))
        self.consume("serve")

    def interleave(self):
        self.add("interleave", self.dice.randint(65, 100) if self.chance(0.08) else self.dice.randint(2, 5),
                 self.size())

    # Consumers.

    def consume(self, word=None, habit=None, credit=None):
        """A worker that `holds` its deliveries settles them only in a step. The others do so at once."""
        self.links.append((self.slot, name := f"r{len(self.links)}"))
        self.add("consume", name, word or self.dice.choice((*JOB_QUEUES, *READ_QUEUES)),
                 habit or self.dice.choice(("holds", "holds", "awaits", "ignores")),
                 self.dice.choice((0, 1, 2, 5, 50)) if credit is None else credit)
        return name

    def hold(self, word, count):
        self.fill(word, count)
        name = self.consume(word, "holds", count + self.dice.choice((0, 0, 3)))
        self.add("read", name, count)
        return name

    def use_link(self):
        if self.links:
            self.slot, name = self.dice.choice(self.links[-4:])
            verb, *arguments = self.dice.choice((
                ("credit", self.dice.randint(1, 5)), ("credit", 1), ("drain", self.dice.randint(0, 4)), ("suspend",),
                ("read", 1), ("settle", "oldest"), ("settle", "newest"), ("settle", "all"),
                ("stop", self.dice.choice(STOPS))))
            self.add(verb, name, *arguments)

    def work(self):
        """Some workers pause before a failure, and then go on."""
        name = self.hold(self.dice.choice(JOB_QUEUES), self.dice.randint(1, 3))
        if pauses := self.chance(0.3):
            self.add("suspend", name)
        self.add("settle", name, "all")
        if pauses:
            self.add("credit", name, 3)

    def stop_gracefully(self):
        self.add("stop", self.hold(self.dice.choice(("retried", *JOB_QUEUES)), self.dice.randint(2, 4)),
                 self.dice.choice(STOPS))

    def poll(self, word=None):
        self.add("poll", word or self.dice.choice(READ_QUEUES), self.dice.randint(1, 3),
                 self.dice.choice(("link", "session", "connection")))

    def leave(self):
        self.add(*self.dice.choice((("end",), ("close",), ("crash",), ("attach_in_vain",),
                                    ("pause", self.dice.randint(1, 30)))))

    def slow_store(self):
        self.add("store", self.dice.choice(("fsync", "pread")), self.dice.choice((0, 5, 20, 40)))

    # Faults.

    def fault(self):
        self.dice.choice(self.faults)()

    def fail_store(self, how=None):
        self.add("fail_store", how or self.dice.choice(("fails", "fails", "refuses", "stalls writes", "stalls reads")),
                 self.dice.randint(30, 400))

    def work_without_store(self):
        word = self.dice.choice(JOB_QUEUES)
        self.add("send", word, "awaits", False, [[40, ["result"], self.dice.choice(LARGE_SIZES)]] * 2)
        self.fail_store(self.dice.choice(("fails", "refuses")))
        self.consume(word, self.dice.choice(("ignores", "ignores", "awaits")), 5)
        self.add("pause", 50)

    def crash_in_upload(self):
        self.hold(self.dice.choice(("plain", *JOB_QUEUES)), 1)
        self.fail_store("stalls writes")
        self.add("send", "plain", "ignores", False, [[THRESHOLD, ["accepted"], 0]])
        self.add("pause", 10)
        self.add("crash")

    def stop_sidecar(self):
        """A delivery in hand makes the drain last, so that other steps meet it."""
        if self.chance(0.7):
            self.hold(self.dice.choice(JOB_QUEUES), 1)
        self.add("sigterm")
        for _ in range(self.dice.randint(0, 4)):
            self.dice.choice((self.send, self.consume, self.use_link, self.use_link, self.poll))()
        self.add("restart")

    def poll_during_stop(self):
        self.hold("retried", 1)
        self.add("sigterm")
        self.fill("plain", 2)
        for _ in range(self.dice.randint(2, 4)):
            self.poll("plain")
        self.add("restart")

    def drain_at_stop(self):
        """The link's credit is in use when the stop begins, or its drain is under way."""
        self.hold("retried", 1)
        self.fill("plain", self.dice.randint(1, 3))
        if self.chance(0.3):
            self.fail_store("stalls reads")
        name = self.consume("plain", "holds")
        if self.chance(0.5):
            self.add("drain", name, self.dice.randint(1, 3), "at a stop")
        self.add("sigterm")
        self.add(*self.dice.choice((("drain", name, 0), ("drain", name, 2), ("stop", name, self.dice.choice(STOPS)))))
        self.add("restart")

    def stream_through_stop(self):
        self.add("stream", self.dice.choice(("ignores", "ignores", "settled")))

    def cut_broker(self):
        self.add("cut")

    def kill_sidecar(self):
        self.add("kill")
