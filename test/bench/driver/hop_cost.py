"""H1: bellhop's instructions and allocations for a delivery of 1 KiB, its ack and its hop by `advance: ack`."""

import os
import re
from collections import Counter

from .advance import KIB, Steps, acknowledge
from .instructions import SETTING, by_function, compare, judge, show_functions
from .report import line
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


def count_hop(bench):
    """Instructions by function, and allocations, of one hop."""
    direct = confirming(f"127.0.0.1:{bench.broker.port}")
    starter = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "starter", FILE, logs_in=True)
    (few, few_calls), (many, many_calls) = (count(bench, starter, direct, hops) for hops in (FEW, MANY))
    starter.stop()
    direct.client.close()
    each = Counter({name: (many[name] - few[name]) / (MANY - FEW) for name in many})
    return each, round((many_calls - few_calls) / (MANY - FEW))


def h1(bench, others=()):
    """`others`: programs to compare with."""
    if not bench.bellhop_binary:
        return
    each, allocations = count_hop(bench)
    total = round(sum(each.values()))
    line("H1", SETTING, "allocations a hop", f"{allocations:,}", judge(bench, allocations, 7))
    line("H1", SETTING, "instructions a hop", f"{total:,}", judge(bench, total, 29500))
    show_functions("H1", SETTING, each)
    compare(bench, "H1", SETTING, "instructions a hop", total, others, lambda other: count_hop(other)[0])
