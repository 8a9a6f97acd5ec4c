"""Holds the results of the last release's tests against test/releases/corrected."""

import re
from typing import NamedTuple
from xml.etree import ElementTree

CORRECTED = "test/releases/corrected"
REASONS = "the wrong result that it expected, `wording: what was reworded` or `addition: what is new`"


class Result(NamedTuple):
    case: str  # as in broker/test_x.py::test_name[parameters]
    outcome: str  # passed, failed or skipped
    text: str = ""


def results_in(report, path):
    """From pytest's JUnit report on the file `path`. An error in a fixture or an import is a failure."""
    for case in ElementTree.parse(report).iter("testcase"):
        details = case.findall("failure") + case.findall("error")
        outcome = "failed" if details else "skipped" if case.findall("skipped") else "passed"
        text = "\n".join(each.text or "" for each in details + case.findall("skipped") + case.findall("system-out"))
        yield Result(f"{path}::{case.get('name')}", outcome, text)


def without_parameters(case):
    return case.partition("[")[0]


def read_corrected(text, tests):
    """The names that the file lists. Raises ValueError for one that lacks a reason or is none of `tests`."""
    names = []
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if line and not line.startswith("#"):
            name, *reason = re.split(r"\s{2,}", line)
            if not re.sub(r"^(wording|addition)\b:?", "", "".join(reason)):
                raise ValueError(f"{CORRECTED}:{number}: no reason. Write the test's name, two spaces, and {REASONS}.")
            if without_parameters(name) not in tests:
                raise ValueError(f"{CORRECTED}:{number}: the last release has no end-to-end test {name}, allowed: a "
                                 "name like broker/test_x.py::test_name")
            names.append(name)
    return names


def problems(results, corrected):
    failed = [each for each in results if each.outcome == "failed"]
    for each in failed:
        if not {each.case, without_parameters(each.case)} & set(corrected):
            yield (f"{each.text}\nBroken promise: {each.case} fails. Fix the program, or list the test in "
                   f"{CORRECTED} with {REASONS}.")
    tried = {without_parameters(each.case) for each in results if each.outcome != "skipped"}
    needed = {name for each in failed for name in (each.case, without_parameters(each.case))}
    for name in corrected:
        if without_parameters(name) in tried and name not in needed:
            yield f"Stale entry: {name} does not fail. Remove it from {CORRECTED}."
