"""Writes a measured table into test/clients/README.md."""

import os
import pathlib
import re

from support import bellhop, rabbitmq

PAGE = bellhop.ROOT / "test/clients/README.md"


def ticks():
    """The processors' idle time and whole time."""
    times = [int(each) for each in pathlib.Path("/proc/stat").read_text().split()[1:9]]
    return times[3] + times[4], sum(times)


class Block:
    """Make it before the measurement, since it reports the machine's load from then on."""

    def __init__(self):
        self.began = ticks()

    def write(self, name, text):
        idle, whole = (now - then for now, then in zip(ticks(), self.began))
        setting = "Measured with {} and RabbitMQ {}.{}, on one machine whose {} processors were {:.0f} % busy.".format(
            bellhop.version_text().splitlines()[0], *rabbitmq.version(), os.cpu_count(), 100 - 100 * idle / whole)
        block = "\n\n".join([f"<!--{name}-->", text, setting, "<!--end-->"])
        PAGE.write_text(re.sub(f"<!--{name}-->.*?<!--end-->", block, PAGE.read_text("utf-8"), flags=re.DOTALL), "utf-8")
