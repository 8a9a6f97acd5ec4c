"""Only the tests that the list of corrections names may fail, and the list stays true."""

import pathlib
import subprocess
import sys

import pytest
from release import Entry, Release, divide
from verdict import Result, problems, read_corrected, read_errors, read_waits, results_in

SOURCE = """
import pytest
@pytest.fixture
def crashing():
    yield
    raise OSError
def test_good(): pass
def test_skipped(): pytest.skip()
def test_crash(crashing): pass
@pytest.mark.parametrize("word", ["all right", "wrong"])
def test_word(word): assert word != "wrong"
"""


@pytest.fixture(scope="module")
def results(tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    (folder / "test_a.py").write_text(SOURCE)
    subprocess.run([sys.executable, "-m", "pytest", "--junitxml=report.xml"], cwd=folder)
    return list(results_in(folder / "report.xml", "a"))


@pytest.mark.parametrize("listed, expected", [
    ([], ["Broken promise: a::test_crash ", "Broken promise: a::test_word[wrong] "]),
    (["crash", "word"], []),
    (["crash", "word[wrong]", "skipped"], []),
    (["crash", "word", "good"], ["Stale entry: a::test_good "]),
    (["crash", "word", "word[unknown]"], ["Stale entry: a::test_word[unknown] "]),
    (["crash", "word[all right]"], ["Broken promise: a::test_word[wrong] ", "Stale entry: a::test_word[all right] "])])
def test_the_failures_must_be_those_of_the_list(results, listed, expected):
    text = "# a comment\n\n" + "".join(f"a::test_{name}  it expected a loss\n" for name in listed)
    corrected = read_corrected(text, [f"a::test_{name}" for name in ("good", "skipped", "crash", "word")])
    for problem, words in zip(problems(results, corrected), expected, strict=True):
        assert words in problem


@pytest.mark.parametrize("line, says", [("a::test_good  ", ":2: no reason"), ("a::test_god  a loss", ":2: .*test_god")])
def test_an_entry_needs_a_reason_and_a_test(line, says):
    with pytest.raises(ValueError, match=says):
        read_corrected(f"# a comment\n{line}", ["a::test_good"])


@pytest.mark.parametrize("kind", ["wording", "addition"])
def test_a_wording_or_an_addition_must_say_what_changed(kind):
    assert read_corrected(f"a::test_good  {kind}: a line of status", ["a::test_good"]) == ["a::test_good"]
    with pytest.raises(ValueError, match="no reason"):
        read_corrected(f"a::test_good  {kind}:", ["a::test_good"])


def test_a_shorter_wait_excuses_no_failure(results):
    tests = ["a::test_good", "a::test_crash", "a::test_word"]
    text = ("a::test_good  wait: stray=200,close=5 they last as long as its deadline\n"
            "a::test_crash  wait: stray=200  likewise\na::test_word  it expected a loss\n")
    assert read_waits(text, tests) == {"a::test_good": "stray=200,close=5", "a::test_crash": "stray=200"}
    [problem] = problems(results, read_corrected(text, tests))
    assert "Broken promise: a::test_crash " in problem


@pytest.mark.parametrize("line, says", [
    ("a::test_good  wait: stray=200", "why the test needs"), ("a::test_good  wait: it is too long", "NAME=MILLI"),
    ("a::test_good  wait: stray=2s too long", "NAME=MILLI"), ("a::test_good[1]  wait: stray=2 too long", "parameters"),
    ("a::test_god  wait: stray=200 too long", "no end-to-end test")])
def test_a_shorter_wait_needs_a_test_a_value_and_a_reason(line, says):
    with pytest.raises(ValueError, match=f":1: .*{says}"):
        read_waits(line, ["a::test_good"])


@pytest.mark.parametrize("outcome, errors, count", [
    ("passed", [], 0), ("failed", ["SocketClosed"], 0), ("failed", ["AssertionError"], 1),
    ("failed", ["SocketClosed", "AssertionError"], 1), ("failed", [], 1)])
def test_a_matter_of_timing_excuses_only_its_exception(outcome, errors, count):
    text, tests = "a::test_race  timing: SocketClosed it expected a loss", ["a::test_race"]
    result = Result("a::test_race", outcome, "\n".join(f"support/amqp.py:7: {each}" for each in errors))
    assert len(list(problems([result], read_corrected(text, tests), read_errors(text, tests)))) == count


def test_only_the_listed_test_gets_its_shorter_wait():
    entry = Entry("broker/a", [], pathlib.Path("a"), {"ENVIRONMENT": ["A=1"]})
    work = divide([entry], ["a::slow", "a::wrong", "a::one", "a::two", "b::other"], ["a::wrong"], {"a::slow": "x=2"})
    assert [(each.name, each.properties["ENVIRONMENT"], flags, tests) for each, flags, tests in work] == [
        ("broker/a/slow", ["A=1", "BELLHOP_TEST_WAITS=x=2"], [], ["a::slow"]),
        ("broker/a/wrong", ["A=1"], ["-x"], ["a::wrong"]),
        ("broker/a", ["A=1"], [], ["a::one", "a::two"])]


def test_a_clone_without_the_newest_release_is_told_what_to_fetch(tmp_path):
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    for commit, time in ("aaaaaaaa", 1), ("bbbbbbbb", 3), ("cccccccc", 2):
        (tmp_path / "test/releases" / commit).mkdir(parents=True)
        (tmp_path / "test/releases" / commit / "recorded.json").write_text(f'{{"unix_time": {time}}}')
    with pytest.raises(SystemExit, match="bbbbbbbb.*git fetch --unshallow"):
        Release(tmp_path, tmp_path / "build")
