"""For tests whose own process has to keep a deadline, such as that of a heartbeat, on a machine that may stall."""

import contextlib
import functools
import itertools
import threading
import time

from .amqp import AmqpError
from .rabbitmq import wait_until

TRIES_MAX = 3


@contextlib.contextmanager
def _regularly(action, pause_s):
    over = threading.Event()

    def run():
        while not over.wait(pause_s):
            action()

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        over.set()
        thread.join()


def beating(client):
    """For `with`: a thread sends the client's heartbeats. The test must send no frame in pieces meanwhile."""
    def beat():
        with contextlib.suppress(AmqpError):  # the test meets the end of the connection itself
            client.send_heartbeat()
    return _regularly(beat, 0.1)


def health_answer(ask):
    """`ask` runs `bellhop health`, which gives up after a second: the first run that did not."""
    def answered():
        done = ask()
        return None if "within 1 s: bellhop is stuck" in done.stderr else done
    return wait_until(answered, what="an answer to bellhop health")


@contextlib.contextmanager
def _watched(name, seconds, ask, stalls):
    """Adds to `stalls` if two answers of `ask` were that far apart."""
    times = [time.monotonic()]

    def note_answer():
        ask()
        times.append(time.monotonic())
    try:
        with _regularly(note_answer, 0.1):
            yield
    finally:
        longest = max(b - a for a, b in itertools.pairwise([*times, time.monotonic()]))
        if longest >= seconds:
            stalls.append(f"{name} stood still for {longest:.1f} s")


def repeated_after_stall(seconds, broker_s=None):
    """Repeats a failed test only if this process was seen to stand still for that long, so that bellhop was right to
    give up on it. With `broker_s`, the same holds for the broker of the fixture `site`. Any other failure counts at
    once."""
    def decorate(test):
        @functools.wraps(test)
        def run(**fixtures):
            probes = [("the test", seconds, lambda: None)]
            if broker_s:
                channel = fixtures["site"].channel(fixtures["site"].node.address)
                probes.append(("the broker", broker_s, lambda: channel.call("basic.qos")))
            for attempt in range(1, TRIES_MAX + 1):
                stalls = []
                try:
                    with contextlib.ExitStack() as stack:
                        for probe in probes:
                            stack.enter_context(_watched(*probe, stalls))
                        return test(**fixtures)
                except (AssertionError, AmqpError, OSError):
                    if not stalls or attempt == TRIES_MAX:
                        raise
                    print(f"{stalls[0]}, so the test is repeated")
        return run
    return decorate
