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


def repeated_after_stall(seconds):
    """Repeats a failed test only if this process was seen to stand still for that long, so that bellhop was right to
    give up on it. Any other failure counts at once."""
    def decorate(test):
        @functools.wraps(test)
        def run(**fixtures):
            for attempt in range(1, TRIES_MAX + 1):
                times = [time.monotonic()]
                try:
                    with _regularly(lambda: times.append(time.monotonic()), 0.1):
                        return test(**fixtures)
                except (AssertionError, AmqpError, OSError):
                    longest = max(b - a for a, b in itertools.pairwise([*times, time.monotonic()]))
                    if longest < seconds or attempt == TRIES_MAX:
                        raise
                    print(f"the test stood still for {longest:.1f} s and is repeated")
        return run
    return decorate
