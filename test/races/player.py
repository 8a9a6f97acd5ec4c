"""What all players share: the steps that need no protocol, the waits, and the messages' bodies."""

import itertools
import time

from arena import CLAIM
from support.amqp import TIME_FACTOR


class Fault(Exception):
    """What a program has found. A shrunk program must find the same `kind`."""

    def __init__(self, kind, detail):
        super().__init__(f"{kind}: {detail}")
        self.kind = kind


def require(condition, kind, detail):
    if not condition:
        raise Fault(kind, detail)


def body_of(message_id, author=""):
    """An id ends with its body's size. Some bodies begin like a claim."""
    _, number, size = message_id.split("-")
    word = (CLAIM if int(number) % 7 == 0 else b"") + f"{author}{number};".encode()
    return (word * (int(size) // len(word) + 1))[:int(size)]


class Player:
    """Plays one program. A subclass has pump(seconds), holds(slot), finish(), abort(), and do_VERB for each verb."""

    def __init__(self, arena, address, program, patience_s):
        self.arena, self.address, self.program, self.patience_s = arena, address, program, patience_s * TIME_FACTOR
        self.prefix, self.numbers = arena.begin(program), itertools.count(1)
        self.trace = []

    def play(self):
        try:
            self.take_steps(self.program["steps"])
            return self.finish()
        finally:
            self.abort()

    def take_steps(self, steps):
        for verb, slot, *arguments in steps:
            self.trace.append((verb, slot, *arguments))
            getattr(self, f"do_{verb}")(slot, *arguments)

    def new_id(self, size):
        return f"{self.prefix}{next(self.numbers)}-{size}"

    def wait_at_most(self, seconds, condition):
        deadline = time.monotonic() + seconds
        while not (value := condition()) and time.monotonic() < deadline:
            self.pump(min(0.05, seconds / 10))
        return value

    def wait(self, condition, what):
        require(value := self.wait_at_most(self.patience_s, condition), "unanswered", what)
        return value

    def look_for(self, missing, queues, note):
        """Empties the queues into note(queue, message, payload), until missing() has no more ids."""
        def is_complete():
            for queue, message, payload in self.arena.take_left():
                if message.properties["message_id"].startswith(self.prefix):
                    self.trace.append(("left", queue, message.properties["message_id"]))
                    note(queue, message, payload)
            return not missing()
        self.wait(lambda: not self.arena.has_sessions(), "the end of the sessions")
        with self.arena.emptying(queues):
            require(self.wait_at_most(self.patience_s, is_complete), "lost", sorted(missing()))

    def may_park(self, message):
        return False

    def do_pause(self, _, milliseconds):
        self.wait_at_most(milliseconds / 1000, lambda: False)

    def do_read(self, slot):
        self.pump(0)
        self.wait_at_most(0.06, lambda: self.holds(slot))

    def do_aim(self, _):
        self.arena.relay.aims, self.arena.relay.is_inside_delivery = True, False

    def do_cross(self, slot):
        self.wait_at_most(0.08, lambda: self.arena.relay.is_inside_delivery)
        self.do_pause(slot, 2)

    def do_store(self, _, call, milliseconds):
        self.arena.gate.delay(call, milliseconds) if milliseconds else self.arena.gate.open()

    def do_reload(self, _):
        self.arena.reload()
