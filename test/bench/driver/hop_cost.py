"""H1: bellhop's instructions and allocations for a delivery of 1 KiB, its ack and its hop by `advance: ack`."""

import os
import re
from collections import Counter

from .advance import KIB, Steps, acknowledge
from .instructions import SETTING, SHOWN, by_function
from .report import line, verdict
from .runs import confirming
from .services import Bellhop

FEW, MANY = 1000, 4000
FILE = """pipelines: { counted: { steps: [{ name: one, advance: ack }, two] } }
routes: [{ name: counted, match: { exchange: start-counted }, slip: { pipeline: counted } }]
"""


def count(bench, starter, direct, hops):
    """Instructions by function, and calls of malloc, of a bellhop that does nothing but make so many hops."""
    steps, profile = Steps(direct, "counted", "classic"), os.path.join(bench.folder, f"callgrind-hops-{hops}")
    steps.fill(starter.unix.removeprefix("unix:"), "start-counted", hops, KIB)
    callgrind = ["valgrind", "--tool=callgrind", "--compress-strings=no", f"--callgrind-out-file={profile}"]
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", f"hops-{hops}", FILE, callgrind, True)
    steps.rate(bellhop.unix.removeprefix("unix:"), hops, lambda channel: acknowledge(channel, hops, KIB))
    bellhop.stop()
    steps.delete()
    with open(profile, errors="replace") as file:
        return by_function(profile), sum(map(int, re.findall(r"^cfn=malloc\ncalls=(\d+)", file.read(), re.M)))


def h1(bench):
    if not bench.bellhop_binary:
        return
    direct = confirming(f"127.0.0.1:{bench.broker.port}")
    starter = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "starter", FILE, logs_in=True)
    (few, few_calls), (many, many_calls) = (count(bench, starter, direct, hops) for hops in (FEW, MANY))
    starter.stop()
    direct.client.close()
    each = Counter({name: (many[name] - few[name]) / (MANY - FEW) for name in many})
    for what, total, at_most in (("allocations", round((many_calls - few_calls) / (MANY - FEW)), 7),
                                 ("instructions", round(sum(each.values())), 29500)):
        line("H1", SETTING, f"{what} a hop", f"{total:,}", verdict(total <= at_most, f"<= {at_most:,}"))
    for name, instructions in each.most_common(SHOWN):
        line("H1", SETTING, f"  {name[:60]}", f"{instructions:.0f}")
