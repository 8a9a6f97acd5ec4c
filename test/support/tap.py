"""A pytest plugin with the fixture `tap`: tap(daemon, "--json") starts `bellhop tap`."""

import json
import subprocess
import threading

import pytest

from .bellhop import binary
from .rabbitmq import TIME_FACTOR, wait_until


class Tap:
    """A running `bellhop tap`, once bellhop has it."""

    def __init__(self, daemon, *options):
        before = daemon.log.count("tap begins")
        self.process = subprocess.Popen([binary(), "tap", "--socket", daemon.admin_socket, *options],
                                        stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        wait_until(lambda: daemon.log.count("tap begins") > before, what="the tap's begin")

    def line(self):
        """Empty if none comes in time."""
        deadline = threading.Timer(60 * TIME_FACTOR, self.process.kill)
        deadline.start()
        try:
            return self.process.stdout.readline()
        finally:
            deadline.cancel()

    def lines(self, count):
        return [json.loads(self.line()) for _ in range(count)]

    def end(self):
        """(exit code, the rest of its output, its errors)."""
        out, err = self.process.communicate(timeout=20 * TIME_FACTOR)
        return self.process.returncode, out, err


@pytest.fixture
def tap():
    running = []

    def start(daemon, *options):
        running.append(Tap(daemon, *options))
        return running[-1]

    yield start
    for each in running:
        each.process.kill()
        each.process.communicate()
