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


def read_entries(text, tests):
    """Yields (name, its shorter waits or None, the error that it may show or None). Raises ValueError for one that
    lacks a reason or is none of `tests`."""
    for number, line in enumerate(map(str.strip, text.splitlines()), 1):
        if line and not line.startswith("#"):
            name, *reason = re.split(r"\s{2,}", line)
            reason, waits, error = " ".join(reason), None, None
            if reason.startswith("wait:"):
                found = re.fullmatch(r"wait: (\w+=\d+(?:,\w+=\d+)*) \S.*", reason)
                if not found or name != without_parameters(name):
                    raise ValueError(f"{CORRECTED}:{number}: write the test's name without [parameters], two spaces, "
                                     "and `wait: NAME=MILLISECONDS why the test needs that`.")
                waits = found[1]
            elif reason.startswith("timing:"):
                found = re.fullmatch(r"timing: ([A-Z]\w+) \S.*", reason)
                if not found:
                    raise ValueError(f"{CORRECTED}:{number}: write `timing: ERROR the wrong result that it expected`.")
                error = found[1]
            elif not re.sub(r"^(wording|addition)\b:?", "", reason):
                raise ValueError(f"{CORRECTED}:{number}: no reason. Write the test's name, two spaces, and {REASONS}.")
            if without_parameters(name) not in tests:
                raise ValueError(f"{CORRECTED}:{number}: the last release has no end-to-end test {name}, allowed: a "
                                 "name like broker/test_x.py::test_name")
            yield name, waits, error


def read_corrected(text, tests):
    """The names of the tests that must fail."""
    return [name for name, waits, error in read_entries(text, tests) if not waits and not error]


def read_waits(text, tests):
    """{test: its value of BELLHOP_TEST_WAITS}. Such an entry excuses no failure."""
    return {name: waits for name, waits, _ in read_entries(text, tests) if waits}


def read_errors(text, tests):
    """{test: the one exception by which it may fail}. Its timing decides whether it does."""
    return {name: error for name, _, error in read_entries(text, tests) if error}


def shows_only(result, error):
    """pytest ends each failure's traceback with a line `FILE:LINE: EXCEPTION`."""
    return set(re.findall(r"^\S+:\d+: (\w+)$", result.text, re.MULTILINE)) == {error}


def problems(results, corrected, errors=None):
    failed = [each for each in results
              if each.outcome == "failed" and not shows_only(each, (errors or {}).get(each.case))]
    for each in failed:
        if not {each.case, without_parameters(each.case)} & set(corrected):
            yield (f"{each.text}\nBroken promise: {each.case} fails. Fix the program, or list the test in "
                   f"{CORRECTED} with {REASONS}.")
    tried = {without_parameters(each.case) for each in results if each.outcome != "skipped"}
    needed = {name for each in failed for name in (each.case, without_parameters(each.case))}
    for name in corrected:
        if without_parameters(name) in tried and name not in needed:
            yield f"Stale entry: {name} does not fail. Remove it from {CORRECTED}."
