"""I: the instructions that bellhop itself takes for a message, counted by callgrind. A count hardly depends on the machine. What starting,
connecting and the log take falls out: two runs of different lengths are compared."""

import dataclasses
import os
import re
import subprocess
from collections import Counter
from functools import partial

from .report import line, verdict
from .services import Bellhop

FEW, MANY = 1000, 11000
SHOWN = 12  # functions
AGAINST_RATIO_MAX = 1.02
SETTING = "unix, batching, classic"
# The flags and the table of a content header, with two strings and a number.
FIELDS = b"\6tenantS\0\0\0\5north" + b"\5orderl" + (7).to_bytes(8, "big") + b"\4shopS\0\0\0\3one"
THREE_HEADERS = b"\x20\0" + len(FIELDS).to_bytes(4, "big") + FIELDS


def count(bench, stamps, messages, work):
    """Instructions by function of a whole run, in which `work(bellhop, messages)` moves so many messages."""
    profile = os.path.join(bench.folder, f"callgrind-{stamps}-{messages}")
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, stamps, f"bellhop-counted-{stamps}-{messages}",
                      wrapper=["valgrind", "--tool=callgrind", f"--callgrind-out-file={profile}"])
    work(bellhop, messages)
    bellhop.stop()
    return by_function(profile)


def count_each(bench, stamps, work):
    """Instructions by function of one message."""
    few, many = (count(bench, stamps, messages, work) for messages in (FEW, MANY))
    return Counter({name: (many[name] - few[name]) / (MANY - FEW) for name in many})


def show_functions(identity, setting, each):
    for name, instructions_each in each.most_common(SHOWN):
        line(identity, setting, f"  {name[:60]}", f"{instructions_each:.0f}")


def by_function(profile):
    # A release has line numbers, and its annotated source lines would be counted once more.
    text = subprocess.run(["callgrind_annotate", "--threshold=100", "--auto=no", profile], capture_output=True,
                          text=True, errors="replace", check=True).stdout
    functions = Counter()
    for row in re.finditer(r"^ *([\d,]+) \( *[\d.]+%\) +\S*?:(.+?)(?: \[\S+\])?$", text, re.M):
        functions[re.sub(r"\(.*", "", row[2].replace("(anonymous namespace)::", ""))] += int(row[1].replace(",", ""))
    return functions


def judge(bench, figure, at_most):
    """The verdict, if there is a target. A figure above it fails the bench."""
    if at_most is None:
        return ""
    bench.failed = bench.failed or figure > at_most
    return verdict(figure <= at_most, f"<= {at_most:,}")


def compare(bench, identity, setting, what, total, others, count_with):
    """Judges `total` against each of the other programs. `count_with(bench)` gives their instructions by function."""
    for program in others:
        theirs = sum(count_with(dataclasses.replace(bench, bellhop_binary=program)).values())
        line(identity, setting, f"{what}, against {os.path.basename(program)}",
             f"{total:,.0f} / {theirs:,.0f} = {total / theirs:.3f}", judge(bench, total / theirs, AGAINST_RATIO_MAX))


def count_publish(stamps, options, bench):
    return count_each(bench, stamps, lambda bellhop, messages: bench.client.publish(
        bellhop.unix, count=messages, window=256, **options))


def instructions(bench, slip, others=()):
    """`slip`: the options of the bench client with which a publish gets a slip. `others`: programs to compare with."""
    if not bench.bellhop_binary:
        return
    # No stamp is kept for a publish with a headers table, so an empty one shows what publishes cost that all differ.
    for stamps, what, at_most, options in (
            ("forward", "forwarded as it is", 1000, {}),
            ("slip", "with slip, id, mode stamped", 2200, slip),
            ("slip", "the same with a headers table", 2200, {**slip, "properties": "200000000000"}),
            ("slip", "the same with three headers", None, {**slip, "properties": THREE_HEADERS.hex()})):
        each = count_publish(stamps, options, bench)
        total = sum(each.values())
        line("I", SETTING, f"instructions a publish and confirm, {what}", f"{total:,.0f}", judge(bench, total, at_most))
        if at_most:
            show_functions("I", SETTING, each)
        compare(bench, "I", SETTING, what, total, others, partial(count_publish, stamps, options))
