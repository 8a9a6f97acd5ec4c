"""The commands that run the tests: together they cover every label, and a failed build shows its cause."""

import json
import re
import shutil
import subprocess

import pytest

from support.build_log import excerpt
from support.documents import ROOT
from support.labels import labels_by_entry


def run(*arguments):
    return subprocess.run([ROOT / "test" / "run", *arguments], capture_output=True, text=True)


@pytest.fixture
def ci(tmp_path):
    """Runs a script of .ci/ with a test/run that only notes its arguments. Returns the process, with `calls`."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "test").mkdir()

    def script(name, *arguments, failing="nothing"):
        (tmp_path / "test" / "run").write_text(f'#!/bin/sh\necho call "$@"\n[ "$*" != {failing} ]\n')
        (tmp_path / "test" / "run").chmod(0o755)
        done = subprocess.run([tmp_path / ".ci" / name, *arguments], capture_output=True, text=True)
        done.calls = [line.split()[1:] for line in done.stdout.splitlines() if line.startswith("call")]
        return done
    return script


def entries_of(call, entries):
    """The CTest entries that test/run takes with these arguments."""
    excepted = {word for before, word in zip(call, call[1:]) if before == "--except"}
    labels = set(call or ["quick"])
    if "full" in labels:
        labels.update(re.findall(r"^(\w+) +full ", (ROOT / "test" / "labels").read_text(), re.M))
    return {name for name, own in entries.items() if own & labels and not own & excepted}


def test_ci_begins_with_the_command_of_the_readme_and_ends_with_what_was_skipped(ci):
    calls = ci("run").calls
    assert (calls[0], calls[-1]) == ([], ["--skipped"])


def test_every_entry_runs_in_some_stage_and_the_suite_meets_both_brokers(ci, tmp_path):
    entries = labels_by_entry(tmp_path)
    daily, weekly = ci("run").calls, ci("weekly").calls

    def run_by(calls):
        return set().union(*(entries_of(call, entries) for call in calls))

    assert run_by(daily + weekly) == set(entries)
    suite = entries_of(["flow", "broker", "s3", "fault", "clients", "deploy", "releases"], entries)
    assert suite <= run_by(daily)
    assert suite - entries_of(["quick_only"], entries) <= run_by(call for call in daily if "4.3" in call)
    assert suite <= run_by(call for call in daily + weekly if "4.3" in call)
    assert suite <= run_by(call for call in weekly if "--rabbitmq" not in call)
    assert all(run("--packages", *call).returncode == 0 for call in daily[:-1] + weekly)


def test_the_weekly_run_goes_on_after_a_failure_and_names_it(ci):
    passed, failed = ci("weekly"), ci("weekly", failing="arm64")
    assert (passed.returncode, failed.returncode, failed.stderr) == (0, 1, "Failed: arm64\n")
    assert failed.calls == passed.calls


def test_the_weekly_jobs_together_are_the_weekly_run(ci):
    jobs = json.loads(ci("weekly", "--list").stdout)
    assert [call for job in jobs for call in ci("weekly", job).calls] == ci("weekly").calls
    refused = ci("weekly", "fuzz", "ful")
    assert (refused.returncode, refused.calls) == (2, []) and "unknown job ful" in refused.stderr


def test_only_the_full_set_installs_the_linters_of_debian_12():
    plain, full = (set(run("--packages", *labels).stdout.split()) for labels in ([], ["full"]))
    assert "rabbitmq-server" in plain and plain < full
    assert {"clang-format-14", "clang-tidy-14"} <= full - plain


@pytest.mark.parametrize("arguments, package", [
    ("s3", "python3-yaml"), ("fault", "python3-yaml"), ("broker", "python3-jsonschema"), ("extended", "chromium"),
    ("-k broker/selectors", "chromium")])
def test_a_part_of_the_suite_installs_its_packages_itself(arguments, package):
    assert package in run("--packages", *arguments.split()).stdout.split()


@pytest.mark.parametrize("arguments, says", [
    (["--except"], "takes a label"), (["--except", "quik"], "unknown label quik"), (["ful"], "allowed: full all quick"),
    (["-k", "journey", "--except", "quick"], "-k takes no labels"), (["--skipped", "s3"], "takes no labels")])
def test_wrong_arguments_are_refused(arguments, says):
    done = run(*arguments)
    assert done.returncode == 2 and says in done.stderr


@pytest.mark.parametrize("notes", [0, 58, 59, 5000])
@pytest.mark.parametrize("error", ["a.cpp:3:1: error: no uint8_t", "a.cpp:1:9: fatal error: b.h: No such file",
                                   "a.cpp:7: undefined reference to `f()'", "CMake Error at CMakeLists.txt:15"])
def test_a_failed_build_shows_its_first_error_and_its_end(error, notes):
    log = ["c++ -Werror -c error.cpp"] * 500 + [error] + ["b.h:1:1: note: candidate"] * notes + ["c.cpp:1:1: error: x"]
    shown = excerpt("\n".join(log)).splitlines()
    assert shown.count(error) == 1 and shown[-1] == log[-1] and len(shown) < 100
