"""The manual's site: its strict build, its links, its likeness to what GitHub shows, and its search in a browser."""

import functools
import html.parser
import http.server
import json
import os
import re
import shutil
import subprocess
import sys
import threading
import urllib.parse

import pytest
from markdown_it import MarkdownIt

from support.browser import Browser
from support.documents import ROOT, blocks, text_of

DOCS = ROOT / "docs"
KEYS = ROOT / "docs/configuration.md"
OUTER_PAGES = {ROOT / "README.md": "overview.html", ROOT / "CHANGELOG.md": "changelog.html"}
SOURCE_URL = "https://source.invalid/blob/v1"


def build(checkout, folder):
    return subprocess.run([sys.executable, "-B", "-m", "mkdocs", "build", "--strict", "--site-dir", folder],
                          cwd=checkout, env={**os.environ, "BELLHOP_SOURCE_URL": SOURCE_URL},
                          capture_output=True, text=True)


class Page(html.parser.HTMLParser):
    """A page's anchors and links, what it loads, and its article's words, each with the blocks that it stands in."""

    BLOCKS = {"ul", "ol", "li", "pre", "table", "h1", "h2", "h3", "h4", "strong", "em"}

    def __init__(self, text):
        super().__init__()
        self.anchors, self.links, self.loads, self.words, self.open = [], [], [], [], []
        self.in_article = False
        # The highlighter cuts code into spans, and each heading gets a link to itself.
        self.feed(re.sub(r'</?span[^>]*>|<a class="headerlink".*?</a>', "", text))

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        self.anchors += filter(None, [attributes.get("id")])
        target = attributes.get("href") or attributes.get("src")
        if target:
            (self.links if tag == "a" else self.loads).append(target)
        self.in_article |= tag == "article"
        if tag in self.BLOCKS:
            self.open.append(tag)

    def handle_endtag(self, tag):
        self.in_article &= tag != "article"
        if tag in self.BLOCKS:
            self.open.pop()

    def handle_data(self, data):
        if self.in_article:
            self.words += [("/".join(self.open), word) for word in data.split()]


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("site")
    done = build(ROOT, folder)
    assert done.returncode == 0, done.stderr
    return folder


@pytest.fixture(scope="module")
def pages(site):
    """{the Markdown file: its page}"""
    return {source: Page(text_of(html_file(site, source))) for source in [*sorted(DOCS.rglob("*.md")), *OUTER_PAGES]}


def html_file(site, source):
    if source in OUTER_PAGES:
        return site / OUTER_PAGES[source]
    return site / source.relative_to(DOCS).with_name("index.html" if source.stem == "README" else f"{source.stem}.html")


def test_every_link_leads_to_an_anchor_of_the_site_or_a_file_of_the_repository(site, pages):
    anchors = {html_file(site, source): page.anchors for source, page in pages.items()}
    broken, to_repository = [], 0
    for source, page in pages.items():
        for link in page.links:
            path, fragment = urllib.parse.urldefrag(link)
            if link.startswith(SOURCE_URL):
                to_repository += 1
                found = (ROOT / path.removeprefix(f"{SOURCE_URL}/")).exists()
            else:
                here = html_file(site, source)
                target = (here.parent / path).resolve() if path else here
                found = re.match(r"\w+:", link) or (fragment in anchors[target] if fragment else target.exists())
            broken += [] if found else [f"{source.name}: {link}"]
    assert not broken and to_repository > 20


def test_the_guarantees_and_the_changelog_are_pages_of_the_site(pages):
    assert "guarantees" in pages[ROOT / "README.md"].anchors
    assert set(OUTER_PAGES.values()) <= set(pages[ROOT / "docs/concepts.md"].links), "the navigation has them"
    in_repository = tuple(f"{SOURCE_URL}/{source.name}" for source in OUTER_PAGES)
    assert not [link for page in pages.values() for link in page.links if link.startswith(in_repository)]


def test_the_first_page_has_the_readmes_trial():
    """clients/test_tutorials.py runs the README's commands."""
    [trial] = blocks(DOCS / "README.md", "sh")
    assert trial in blocks(ROOT / "README.md", "sh")


def test_the_internals_are_in_neither_the_navigation_nor_the_search(site, pages):
    assert not [link for link in pages[ROOT / "docs/concepts.md"].links if "internals/" in link]
    locations = [entry["location"] for entry in json.loads(text_of(site / "search/search_index.json"))["docs"]]
    assert "concepts.html" in locations and not [each for each in locations if each.startswith("internals/")]


def test_no_page_loads_anything_from_another_host(pages):
    assert not [target for page in pages.values() for target in page.loads if re.match(r"\w+:|//", target)]


def test_each_word_stands_in_the_same_list_table_or_code_block_as_on_github(pages):
    """markdown-it follows CommonMark, as GitHub does. MkDocs has other rules, which the hooks make up for."""
    github = MarkdownIt("commonmark").enable("table")
    for source, page in pages.items():
        assert page.words == Page(f"<article>{github.render(text_of(source))}</article>").words, source.name


def test_each_configuration_key_has_an_anchor_of_its_own(pages):
    page = pages[KEYS]
    generated = text_of(KEYS).split("<!--")[1]
    listed = re.findall(r'^- (?:<a id="(\S+)"></a>)?`(\S+)`', generated, re.M)
    assert len(listed) > 150
    assert not [key for anchor, key in listed if page.anchors.count(anchor or key) != 1]


@pytest.mark.parametrize("name, text, complaint", [("unlisted", "# Page\n", "has no row in the manual's index"),
                                                   ("configuration", "[a](../gone.txt)\n", "which does not exist"),
                                                   ("configuration", "[a](gone.png)\n", "not found")])
def test_the_build_fails_for_a_page_that_is_not_in_the_index_or_has_a_broken_link(tmp_path, name, text, complaint):
    shutil.copy(ROOT / "mkdocs.yml", tmp_path)
    shutil.copytree(ROOT / "deploy/site", tmp_path / "deploy/site")
    docs = tmp_path / "docs"
    docs.mkdir()
    listed = tmp_path / "docs/configuration.md"
    listed.write_text("# Page\n")
    rows = [f"| [Page]({listed.name}) |\n"]
    for source in OUTER_PAGES:
        (tmp_path / source.name).write_text("# Page\n")
        rows.append(f"| [Page](../{source.name}) |\n")
    (docs / "README.md").write_text("# Index\n\n## Start\n\n| page |\n|---|\n" + "".join(rows))
    listed.with_stem(name).write_text(text)
    done = build(tmp_path, tmp_path / "site")
    assert done.returncode != 0 and complaint in done.stderr and "Aborted with 1 warnings" in done.stdout


@pytest.fixture
def url(site):
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=site)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_address[1]}/"
        server.shutdown()


def test_the_search_finds_a_key_an_error_and_a_topic(url, tmp_path):
    with Browser(tmp_path) as browser:
        browser.open(url)
        browser.wait("document.querySelector('.md-search-result__meta')?.textContent.includes('Type to start')")
        for query, anchor in (("inequivalent arg", "messages-about-the-broker"),
                              ("lifecycle rule", "lifecycle-rules"), ("drain_rate", "spool.drain_rate"),
                              ("claim_check.threshold", "claim_check.threshold")):
            browser.each(".md-search__input", "(each.focus(), each.select())")
            browser.call("Input.insertText", text=query)
            browser.call("Input.dispatchKeyEvent", type="keyUp", key=query[-1])
            result = f"document.querySelector('.md-search-result__link[href$=\"#{anchor}\"]')"
            browser.wait(f"{result} !== null")
        browser.value(f"{result}.click()")
        browser.wait(f"document.querySelector('article :target')?.id === '{anchor}'")
        assert not browser.errors
