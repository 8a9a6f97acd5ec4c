"""The linters find what they are for in new files alone, and the list of exempt files follows moves and cannot grow."""

import subprocess

import pytest
from exemptions import Exemptions
from linters import commands

from support.bellhop import binary

WRONG = {
    "flake8": ("test/test_new.py", "import os\n"),
    "mypy": ("deploy/tool", '#!/usr/bin/python3\ndef size(text):\n    return len(text)\n'),
    "shellcheck": ("deploy/script", "#!/bin/sh\nrm $1\n"),
    "eslint": ("test/clients/worker.js", "chanel.ack();\n"),
    "cppcheck": ("deploy/tool.c", "int last(void) {\n  int pair[2] = {0};\n  return pair[2];\n}\n"),
    "clang-tidy": ("test/unit/new_test.cpp", "int* nothing() {\n  return 0;\n}\n"),
}


def write(root, name, text):
    (root / name).parent.mkdir(parents=True, exist_ok=True)
    (root / name).write_text(text)


def complaints(root, exempt=()):
    """{linter: what it says}"""
    build = binary().removesuffix("/daemon/bellhop")
    done = {linter: subprocess.run(command, cwd=root, capture_output=True, text=True)
            for linter, _, command in commands(root, exempt, build)}
    return {linter: each.stdout + each.stderr for linter, each in done.items() if each.returncode}


@pytest.mark.parametrize("linter", WRONG)
def test_a_linter_complains_of_a_new_file_and_not_of_an_exempt_one(tmp_path, linter):
    name, text = WRONG[linter]
    write(tmp_path, name, text)
    said = complaints(tmp_path)
    assert list(said) == [linter] and name in said[linter]
    assert complaints(tmp_path, exempt={name}) == {}


def test_clang_tidy_runs_again_only_after_a_file_that_it_read_has_changed(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    write(tmp_path, "test/unit/new_test.cpp", '#include "result.h"\nResult nothing() {\n  return 0;\n}\n')
    write(tmp_path, "test/unit/result.h", "using Result = int;\n")
    exempt = {"test/unit/result.h"}
    assert complaints(tmp_path, exempt) == {}
    [entry] = (tmp_path / "cache/bellhop/tidy").iterdir()
    entry.write_text("as it was remembered")
    assert "as it was remembered" in complaints(tmp_path, exempt)["clang-tidy"]
    write(tmp_path, "test/unit/result.h", "using Result = int*;\n")
    assert "modernize-use-nullptr" in complaints(tmp_path, exempt)["clang-tidy"]


def test_eslint_knows_both_kinds_of_node_module(tmp_path):
    script = "console.log(require('node:os')?.EOL ?? __dirname);\n"
    write(tmp_path, "test/script.js", script)
    write(tmp_path, "test/module.mjs", "import os from 'node:os';\nawait fetch(process.argv[2] + os.EOL);\n")
    assert complaints(tmp_path) == {}
    write(tmp_path, "test/module.mjs", script)
    assert "no-undef" in complaints(tmp_path)["eslint"]


def test_the_header_of_a_c_file_is_not_taken_for_cpp(tmp_path):
    write(tmp_path, "test/tool.h", "typedef int count;\ncount next(void);\n")
    write(tmp_path, "test/tool.c", '#include "tool.h"\ncount next(void) { return 1; }\n')
    assert complaints(tmp_path) == {}


def test_tests_need_no_annotations(tmp_path):
    write(tmp_path, "test/tool", WRONG["mypy"][1])
    assert [linter for linter, _, _ in commands(tmp_path, ())] == ["flake8"]


@pytest.fixture
def repository(tmp_path):
    """a.py and b.py are exempt."""
    def git(*words):
        subprocess.run(["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *words], cwd=tmp_path,
                       check=True, capture_output=True)

    def commit(**files):
        for name, text in files.items():
            write(tmp_path, name, text)
        git("add", "-A")
        git("commit", "-m", "a change")

    git("init")
    commit(**{"a.py": "first = 1\n", "b.py": "second = 2\n"})
    git("tag", "release")
    commit(exempt="# old files\na.py\nb.py\n")
    exemptions = Exemptions(tmp_path, "exempt", "release")
    assert exemptions.problems() == []
    return exemptions, git, commit


def test_the_list_follows_moves_and_deletions(repository):
    exemptions, git, commit = repository
    git("mv", "a.py", "moved.py")
    commit()
    commit(**{"moved.py": "rewritten = True\n"})
    git("mv", "moved.py", "again.py")
    git("rm", "b.py")
    assert len(exemptions.problems()) == 2
    exemptions.update()
    assert (exemptions.listed(), exemptions.problems()) == ({"again.py"}, [])
    commit()
    assert exemptions.problems() == []


def test_a_new_file_cannot_be_listed(repository):
    exemptions, _, commit = repository
    commit(**{"c.py": "third = 3\n", "exempt": "a.py\nc.py\n"})
    assert exemptions.problems() == ["exempt: c.py may not be listed: the list only shrinks"]


def test_a_file_that_left_the_list_cannot_come_back(repository):
    exemptions, _, commit = repository
    commit(exempt="a.py\n")
    commit(exempt="a.py\nb.py\n")
    assert exemptions.problems() == ["exempt: b.py may not be listed: the list only shrinks"]
