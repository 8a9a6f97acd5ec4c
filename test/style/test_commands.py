"""The commands that run the tests: together they cover every label, and a failed build shows its cause."""

import json
import os
import re
import shutil
import subprocess

import pytest

from support.build_log import excerpt
from support.documents import ROOT
from support.labels import labels_by_entry


def run(*arguments):
    return subprocess.run([ROOT / "test" / "run", *arguments], capture_output=True, text=True)


# It notes its arguments, and how many earlier runs its folder of reports has.
RUN = """#!/bin/bash
echo call "$@"
echo stories "${BELLHOP_TEST_STORIES:-}" "${BELLHOP_TEST_TOLERATED:-0}"
if [[ $* =~ --reports\\ ([^ ]+) ]]; then
  mkdir -p "${BASH_REMATCH[1]}" && echo earlier "$(ls "${BASH_REMATCH[1]}" | grep -c run)"
  touch "${BASH_REMATCH[1]}/run$$"
fi
if [[ " $* " == *" $INTERRUPTED "* ]]; then kill -KILL $PPID; fi
[[ " $* " != *" $FAILING "* ]]
"""


@pytest.fixture
def ci(tmp_path):
    """Runs a script of .ci/ with RUN as its test/run. Returns the process, with `calls`, `stages` and `earlier`."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "test/stories").mkdir(parents=True)
    for name, text in ("run", RUN), ("stories/compare", '#!/bin/sh\n[ "$FAILING" != compare ]\n'):
        (tmp_path / "test" / name).write_text(text)
        (tmp_path / "test" / name).chmod(0o755)

    def script(name, *arguments, failing="nothing", interrupted="nothing"):
        done = subprocess.run([tmp_path / ".ci" / name, *arguments], capture_output=True, text=True,
                              env={**os.environ, "FAILING": failing, "INTERRUPTED": interrupted})
        calls = re.findall(r"^call(.*?)(?: --reports \S+/(\w+))?$", done.stdout, re.M)
        done.calls, done.stages = [call.split() for call, _ in calls], [stage for _, stage in calls]
        done.earlier = [int(count) for count in re.findall(r"^earlier (\d+)$", done.stdout, re.M)]
        return done
    return script


def entries_of(call, entries):
    """The CTest entries that test/run takes with these arguments."""
    excepted = {word for before, word in zip(call, call[1:]) if before == "--except"}
    labels = set(call or ["quick"])
    if "full" in labels:
        labels.update(re.findall(r"^(\w+) +full ", (ROOT / "test" / "labels").read_text(), re.M))
    return {name for name, own in entries.items() if own & labels and not own & excepted}


STAGES = ["static", "quick", "full", "asan", "skipped"]


def test_ci_has_the_static_checks_then_the_command_of_the_readme_and_at_last_what_was_skipped(ci):
    done = ci("run")
    assert (done.returncode, done.stages) == (0, STAGES) and "CI passed" in done.stdout
    assert (done.calls[0], done.calls[1], done.calls[-1][0]) == (["lint", "tidy"], [], "--skipped")


def test_a_failed_stage_does_not_hide_the_later_ones(ci, tmp_path):
    done = ci("run", failing="lint tidy")
    assert (done.returncode, done.stages) == (1, STAGES) and "CI passed" not in done.stdout
    for stage in STAGES:
        result = (tmp_path / "build/ci" / stage / "result").read_text()
        assert re.fullmatch(r"failed \d+\n" if stage == "static" else r"passed \d+\n", result)


@pytest.mark.parametrize("accident, stages, earlier", [
    ({"failing": "lint tidy"}, ["static", "skipped"], [1, 1]),
    ({"interrupted": "full"}, ["full", "asan", "skipped"], [1, 0, 0])])
def test_a_resumed_run_repeats_what_failed_or_did_not_run(ci, accident, stages, earlier):
    ci("run", **accident)
    done = ci("run", "--resume")
    assert (done.returncode, done.stages, done.earlier) == (0, stages, earlier)
    assert "CI passed" not in done.stdout and "changed" not in done.stdout


def test_a_resumed_run_fails_while_its_stage_does(ci):
    ci("run", failing="core")
    assert ci("run", "--resume", failing="core").returncode == 1


def test_a_resumed_run_names_the_sources_that_have_changed(ci, tmp_path):
    for name in ("edited", "deleted", "same"):
        (tmp_path / f"{name}.cpp").write_text("1")
    ci("run", failing="lint tidy")
    (tmp_path / "deleted.cpp").unlink()
    for name in ("edited", "new"):
        (tmp_path / f"{name}.cpp").write_text("2")
    for _ in range(2):
        said = ci("run", "--resume").stdout
        assert "sources have changed" in said
        assert set(re.findall(r"\w+\.cpp", said)) == {"deleted.cpp", "edited.cpp", "new.cpp"}


def test_a_plain_run_starts_afresh(ci):
    ci("run", failing="lint tidy")
    done = ci("run")
    assert (done.stages, done.earlier) == (STAGES, [0] * len(STAGES))


def test_each_stage_runs_alone_and_that_is_no_pass_of_ci(ci):
    for stage, call in zip(STAGES, ci("run").calls):
        done = ci("run", stage)
        assert (done.returncode, done.calls, done.earlier) == (0, [call], [0]) and "CI passed" not in done.stdout


@pytest.mark.parametrize("arguments, says", [("statik", "unknown stage statik, allowed: static quick"),
                                             ("--resume", "no run to resume")])
def test_ci_refuses_what_it_cannot_do(ci, arguments, says):
    done = ci("run", arguments)
    assert (done.returncode, done.calls) == (2, []) and says in done.stderr


def test_the_check_before_a_commit_takes_the_test_files_that_changed(ci, tmp_path):
    def git(*words):
        subprocess.run(["git", "-c", "user.name=a", "-c", "user.email=a@localhost", *words], cwd=tmp_path, check=True)

    (tmp_path / "test/s3").mkdir()
    for name in ("test_edited", "test_deleted", "test_same", "helper"):
        (tmp_path / f"test/s3/{name}.py").write_text(name)
    git("init")
    git("add", ".")
    git("commit", "-m", "first")
    git("rm", "test/s3/test_deleted.py")
    for name in ("test_edited", "test_new", "helper"):
        (tmp_path / f"test/s3/{name}.py").write_text("other")
    (tmp_path / "test/pods").mkdir()
    (tmp_path / "test/pods/test_slow.py").touch()
    done = ci("check", failing="tidy")
    assert "Not run: sudo test/run -k test/pods/test_slow.py" in done.stdout
    assert done.calls[0][:2] == ["lint", "tidy"] and done.returncode == 1
    assert done.calls[1:] == [[], ["-k", "test/s3/test_edited.py"], ["-k", "test/s3/test_new.py"]]
    git("add", "test")
    git("commit", "-m", "second")
    assert (ci("check").calls, ci("check", "HEAD~").calls) == (done.calls[:2], done.calls)
    assert ci("check", "nowhere").returncode == 2


def test_every_entry_runs_in_some_stage_and_the_suite_meets_both_brokers(ci, tmp_path):
    entries = labels_by_entry(tmp_path)
    daily, weekly = ci("run").calls, ci("weekly").calls

    def run_by(calls):
        return set().union(*(entries_of(call, entries) for call in calls))

    assert run_by(daily + weekly) == set(entries)
    suite = entries_of(["flow", "broker", "s3", "fault", "clients", "deploy", "releases"], entries)
    variants = entries_of(["variants"], entries)
    assert {re.sub("/.*/", "/", entry) for entry in variants} <= suite - variants <= run_by(daily)
    assert suite - entries_of(["quick_only", "variants"], entries) <= run_by(call for call in daily if "4.3" in call)
    assert suite <= run_by(call for call in daily + weekly if "4.3" in call)
    assert suite <= run_by(call for call in weekly if "--rabbitmq" not in call)
    assert all(run("--packages", *call).returncode == 0 for call in daily[:-1] + weekly)


def test_the_weekly_jobs_have_what_ci_has_no_time_for(ci, tmp_path):
    entries = labels_by_entry(tmp_path)
    in_cpp = {name for name in entries if name.startswith("unit_")}
    stories = {name for name in in_cpp if "stories" in name.split("/")}
    [sanitized] = ci("run", "asan").calls
    assert stories and entries_of(sanitized, entries) & in_cpp == stories
    for job in "asan", "tsan":
        [call] = ci("weekly", job).calls
        assert f"--{job}" in call and entries_of(call, entries) >= in_cpp | entries_of(sanitized, entries)
    daily = set().union(*(entries_of(call, entries) for call in ci("run").calls))
    for job, names in ("full", {"corpus"}), ("fuzz", {"fuzz"}), ("long", {"long/incidents", "long/short/bad_link"}):
        [call] = ci("weekly", job).calls
        assert names <= entries_of(call, entries) - daily


def test_the_weekly_run_goes_on_after_a_failure_and_names_it(ci):
    passed, failed = ci("weekly"), ci("weekly", failing="arm64")
    assert (passed.returncode, failed.returncode, failed.stderr) == (0, 1, "Failed: arm64\n")
    assert failed.calls == passed.calls


def test_stories_that_differ_between_the_compilers_fail_their_job(ci):
    done = ci("weekly", "same_stories", failing="compare")
    assert (done.returncode, done.stderr) == (1, "Failed: same_stories\n")
    assert ["--asan" in call for call in done.calls] == [False, True]


def test_the_weekly_jobs_together_are_the_weekly_run(ci):
    jobs = json.loads(ci("weekly", "--list").stdout)
    assert [call for job in jobs for call in ci("weekly", job).calls] == ci("weekly").calls
    refused = ci("weekly", "fuzz", "ful")
    assert (refused.returncode, refused.calls) == (2, []) and "unknown job ful" in refused.stderr


def test_only_new_stories_may_fail_and_each_week_has_its_own(ci, tmp_path, monkeypatch):
    def stories(job, day):
        (tmp_path / "date").write_text(f"#!/bin/sh\necho {day * 24 * 3600}\n")
        (tmp_path / "date").chmod(0o755)
        return re.findall(r"^stories (\S+) (\d+)$", ci("weekly", job).stdout, re.M)

    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    assert stories("old_stories", 0) == [("1-20000", "0"), ("10000001-10004000", "0")]
    ranges = (ROOT / "test/unit/daemon/proxy/stories/ranges.h").read_text()
    percent_max = max(map(int, re.findall(r"Range\{\w+, (\d+),", ranges)))
    end = 20_000
    for week in (0, 1, 2, 99):
        [(wanted, tolerated)] = stories("new_stories", 7 * (3000 + week))
        count, skipped = map(int, wanted.split("+"))
        assert skipped >= end and 0 < int(tolerated) <= count / 10_000
        end = skipped + count * percent_max // 100
    assert end <= 10_000_000


def test_only_the_full_set_installs_the_linters():
    plain, full = (set(run("--packages", *labels).stdout.split()) for labels in ([], ["full"]))
    assert "rabbitmq-server" in plain and plain < full
    assert {"clang-format-22", "clang-tidy-22"} <= full - plain


@pytest.mark.parametrize("arguments, package", [
    ("s3", "python3-yaml"), ("fault", "python3-yaml"), ("broker", "python3-jsonschema"), ("extended", "chromium"),
    ("-k broker/selectors", "chromium")])
def test_a_part_of_the_suite_installs_its_packages_itself(arguments, package):
    assert package in run("--packages", *arguments.split()).stdout.split()


@pytest.mark.parametrize("arguments, says", [
    (["--except"], "takes a label"), (["--except", "quik"], "unknown label quik"), (["ful"], "allowed: full all quick"),
    (["-k", "journey", "--except", "quick"], "-k takes no labels"), (["--skipped", ".", "s3"], "takes no labels"),
    (["--skipped"], "takes a folder"), (["--skipped", ROOT / "docs"], "has no reports"),
    (["--reports"], "takes a folder")])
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
