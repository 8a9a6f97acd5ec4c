"""Only the tests that the list of corrections names may fail, and the list stays true."""

import subprocess
import sys

import pytest
from release import Release
from verdict import problems, read_corrected, results_in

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


def test_a_clone_without_the_newest_release_is_told_what_to_fetch(tmp_path):
    subprocess.run(["git", "init", "-q", tmp_path], check=True)
    for commit, time in ("aaaaaaaa", 1), ("bbbbbbbb", 3), ("cccccccc", 2):
        (tmp_path / "test/releases" / commit).mkdir(parents=True)
        (tmp_path / "test/releases" / commit / "recorded.json").write_text(f'{{"unix_time": {time}}}')
    with pytest.raises(SystemExit, match="bbbbbbbb.*git fetch --unshallow"):
        Release(tmp_path, tmp_path / "build")
