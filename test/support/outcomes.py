"""Reads the reports of test/run. A run leaves RUN/ctest.log, RUN/ctest.xml and RUN/pytest/ENTRY.xml.

    outcomes.py slowest RUN        the ten slowest CTest entries of that run
    outcomes.py failed RUN         its failed cases, each with the beginning of its message
    outcomes.py passed FOLDER      the CTest entries that have passed in a run below that folder
    outcomes.py skipped FOLDER     the cases that those runs have skipped and never passed, in the form of find_tests.py
    outcomes.py check FOLDER...    fails if there are any, unless the pattern BELLHOP_TEST_MAY_SKIP matches the reason
"""

import collections
import os
import pathlib
import re
import shutil
import sys
from typing import NamedTuple
from xml.etree import ElementTree

# The parameter that a fixture has in place of the servers that are missing.
PLACEHOLDER = re.compile(r"[\[-]none[\]-]")
FROM_CONDA_FORGE = re.compile("needs (MinIO|otel-tui)")
# CTest writes its XML only at its end, so an interrupted run has nothing but these lines.
PASSED = re.compile(r"^ *\d+/\d+ Test +#\d+: (\S+) \.* +Passed ", re.M)


class Skip(NamedTuple):
    entry: str
    name: str  # with its parameters, unless any will do
    reason: str


def slowest(run):
    entries = ElementTree.parse(run / "ctest.xml").iter("testcase")
    return sorted(((float(each.get("time")), each.get("name")) for each in entries), reverse=True)[:10]


def failures(run):
    for report in sorted(run.rglob("*.xml")):
        for case in ElementTree.parse(report).iter("testcase"):
            for failure in (*case.findall("failure"), *case.findall("error")):
                yield f"{report.stem} {case.get('name')}: {' '.join(failure.get('message', '').split())[:300]}"


def passed_entries(folder):
    return sorted({entry for log in folder.rglob("ctest.log") for entry in PASSED.findall(log.read_text("latin-1"))})


def never_run(*folders):
    """A case has run if it has passed in any entry of its file, such as the one without TLS."""
    ran, skips = set(), {}
    for run in sorted(run for folder in folders for run in folder.rglob("pytest")):
        # The label newer cannot run with the host's broker, so a file's other entry takes its skipped cases.
        for report in sorted(run.rglob("*.xml"), key=lambda each: (each.parent.name == "newer", each)):
            entry = str(report.relative_to(run).with_suffix(""))
            for case in ElementTree.parse(report).iter("testcase"):
                module, name, skipped = case.get("classname"), case.get("name"), case.find("skipped")
                function = name.partition("[")[0]
                if case.find("failure") is not None or case.find("error") is not None:
                    continue
                if skipped is None or skipped.get("type") == "pytest.xfail":
                    ran |= {(module, name), (module, function)}
                    continue
                reason = skipped.get("message")
                if PLACEHOLDER.search(name) and FROM_CONDA_FORGE.match(reason):
                    name = function
                skips.setdefault((module, name), Skip(entry, name, reason))
    return [skip for case, skip in skips.items() if case not in ran]


def main(command, folder, *more_folders):
    if command == "slowest":
        for time_s, entry in slowest(folder):
            print(f"{time_s:6.0f} s  {entry}")
    elif command == "failed":
        print(*failures(folder), sep="\n")
    elif command == "passed":
        print(*passed_entries(folder), sep="\n")
    elif command == "skipped":
        names = collections.defaultdict(list)
        for skip in never_run(folder):
            names[skip.entry].append(skip.name)
        for entry in names:
            print(entry.partition("/")[0], entry, ",".join(names[entry]), sep="\t")
    else:
        errors, may_skip = [], os.environ.get("BELLHOP_TEST_MAY_SKIP")
        for skip in never_run(folder, *more_folders):
            if FROM_CONDA_FORGE.match(skip.reason) and not shutil.which("micromamba"):
                print(f"Not run, because micromamba is missing: {skip.entry} {skip.name}")
            elif may_skip and re.search(may_skip, skip.reason):
                print(f"Not run on this host: {skip.entry} {skip.name}: {skip.reason}")
            else:
                errors.append(f"Skipped in every run: {skip.entry} {skip.name}: {skip.reason}")
        sys.exit("\n".join(errors) or 0)


if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[1] not in ("slowest", "failed", "passed", "skipped", "check"):
        sys.exit(__doc__)
    main(sys.argv[1], *map(pathlib.Path, sys.argv[2:]))
