"""The form of the documents, and what their examples say when they are tried."""

import os
import re
import subprocess

import pytest

from support.bellhop import binary
from support.documents import ROOT, blocks, documents, shown, text_of

LINE_CHARACTERS_MAX = 120
MANUAL_WORDS_MAX = 87_000


@pytest.mark.parametrize("path", documents(), ids=shown)
def test_lines_are_short_enough_to_read(path):
    """A table's row cannot be wrapped, so it may be longer."""
    assert not [f"{shown(path)}:{number}: {len(line)} characters" for number, line in enumerate(text_of(path).splitlines(), 1)
                if len(line) > LINE_CHARACTERS_MAX and not line.lstrip().startswith("|")]


def test_the_manual_is_short_enough_to_finish():
    pages = [ROOT / "README.md", *(path for path in (ROOT / "docs").rglob("*.md") if path.parent.name != "internals")]
    words = sum(len(text_of(path).split()) for path in pages)
    assert words <= MANUAL_WORDS_MAX, 'see CONTRIBUTING.md, "What goes into the manual"'


def test_the_first_tutorial_is_short():
    assert len(text_of(ROOT / "docs/getting-started.md").split()) <= 500


def configurations():
    """The YAML examples that are whole files."""
    return [pytest.param(path, text, id=f"{shown(path)}-{number}") for path in documents()
            for number, text in enumerate(blocks(path, "yaml")) if "broker:" in text]


@pytest.mark.parametrize("page, text", configurations())
def test_an_example_of_a_configuration_is_good(page, text, tmp_path):
    for block in blocks(page, "yaml"):  # the files that it may include
        if named := re.match(r"# (\w+\.yaml)\n", block):
            (tmp_path / named[1]).write_text(block)
    text = text.replace("/etc/bellhop/age-key", "age-key")
    if "${file:age-key" in text:  # the page has its reader make this pair
        (tmp_path / "age-key.pub").write_bytes(subprocess.check_output([binary(), "keygen", tmp_path / "age-key"]))
    file = tmp_path / "bellhop.yaml"
    file.write_text(text)
    result = subprocess.run([binary(), "check", file], capture_output=True, text=True, cwd=tmp_path,
                            env={**os.environ, "PASSWORD": "secret", "APP_PASSWORD": "another"})
    assert (result.returncode, result.stderr) == (0, "")


def test_there_are_examples():
    assert len(configurations()) >= 2
