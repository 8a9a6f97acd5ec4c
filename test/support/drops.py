"""Reads the number of dropped publishes from bellhop's log."""

import re


def dropped_in(log):
    """The first line about a reason stands for one publish, and a later line has their number."""
    lines = re.findall(r"^\S+ warn publish dropped .*", log, re.MULTILINE)
    return sum(int(times[1]) if (times := re.search(r" times=(\d+)", line)) else 1 for line in lines)
