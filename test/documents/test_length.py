"""The manual stays short. What is rare goes to docs/internals/, which has no limit."""

import re

from support.documents import ROOT, text_of

MANUAL_WORDS_MAX, GUIDE_WORDS_MAX = 34_000, 1_500
PAGES = sorted((ROOT / "docs").glob("*.md"))


def words(path):
    """As `wc -w` counts them."""
    return len(text_of(path).split())


def pages_in(text):
    return {ROOT / name for name in re.findall(r"\]\((docs/[\w-]+\.md)\)", text)}


def test_the_whole_manual_is_within_its_limit():
    assert sum(map(words, PAGES)) <= MANUAL_WORDS_MAX


def test_no_guide_but_pipelines_is_long():
    """A guide is any page that the README's table does not list under Reference."""
    reference = pages_in(text_of(ROOT / "README.md").split("| **Reference** |")[1])
    guides = set(PAGES) - reference - {ROOT / "docs/pipelines.md"}
    assert reference and ROOT / "docs/retries.md" in guides
    assert {path.name: words(path) for path in guides if words(path) > GUIDE_WORDS_MAX} == {}
