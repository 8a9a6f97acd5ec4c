"""MkDocs hooks that turn the manual, which is written for GitHub, into a site. mkdocs.yml names this file.

A warning fails the strict build.
"""

import json
import logging
import os
import pathlib
import re
from typing import Any

LOG = logging.getLogger("mkdocs.hooks")
INDEX = "README.md"
KEYS = "docs/configuration.md"
# How the paths begin that the navigation and the search leave out: those of the contributors' pages.
UNLISTED = "internals/"
LIST_MARKER = re.compile(r" *(?:[-*]|\d+\.) +")
LINK_DEFINITION = re.compile(r"^(\[`[^]]+`\]): (\S+)$", re.M)
LINK_UPWARDS = re.compile(r"\]\((\.\./[^)\s#]*)(#[^)\s]*)?\)")
KEY_ANCHOR = re.compile(r'<a id="([\w.]+)"></a>(`[^`]+`)')
KEY_ITEM = re.compile(r'^- <a id="([\w.]+)"></a>(.*(?:\n  .*)*)', re.M)


def navigation(index: str) -> list[dict[str, Any]]:
    """A section for each heading of the index, with the pages that begin the rows of its table."""
    sections: list[dict[str, Any]] = [{"Index": INDEX}]
    for section in index.split("\n## ")[1:]:
        rows = re.findall(r"^\| \[([^]]+)\]\(([^)]+)\)", section, re.M)
        sections.append({section.partition("\n")[0]: [{title: page} for title, page in rows]})
    return sections


def with_wide_lists(markdown: str) -> str:
    """Indents the content of list items by four spaces a level, and puts an empty line around a list.

    GitHub takes what is aligned with an item's text as part of that item. Python-Markdown needs four spaces, and does
    not see a list that directly follows a paragraph, or an item that directly follows another's code block.
    """
    lines: list[str] = []
    columns: list[int] = []  # where the text of each open item begins, the outermost first
    in_code = item_has_blocks = False
    for line in markdown.splitlines():
        if not line.strip():
            lines.append(line)
            item_has_blocks = True
            continue
        indent, depth_before = len(line) - len(line.lstrip()), len(columns)
        while not in_code and columns and indent < columns[-1]:
            columns.pop()
        widened = "    " * len(columns) + line[columns[-1] if columns else 0:]
        if line.lstrip().startswith("```"):
            in_code, item_has_blocks = not in_code, True
        elif not in_code and (marker := LIST_MARKER.match(line)):
            if (depth_before == 0 or item_has_blocks) and lines and lines[-1]:
                lines.append("")
            columns.append(marker.end())
            item_has_blocks = False
        lines.append(widened)
    return "\n".join(lines) + "\n"


def with_inline_links(markdown: str) -> str:
    """Writes out each link like [`key`] whose target is defined elsewhere: Python-Markdown finds no label with code."""
    for label, target in LINK_DEFINITION.findall(markdown):
        markdown = re.sub(re.escape(label) + r"(?![(:\[])", f"{label}({target})", markdown)
    return markdown


def with_source_links(markdown: str, page: pathlib.Path, docs: pathlib.Path, source_url: str) -> str:
    """Points the links that leave docs/ at the repository, since the site does not have those files."""
    def rewritten(link: re.Match[str]) -> str:
        target = pathlib.Path(os.path.normpath(page.parent / link[1]))
        if target.is_relative_to(docs):
            return link[0]
        if not target.exists():
            LOG.warning("%s links to %s, which does not exist", page.relative_to(docs), link[1])
        return f"]({source_url or docs.parent.as_uri()}/{os.path.relpath(target, docs.parent)}{link[2] or ''})"

    return LINK_UPWARDS.sub(rewritten, markdown)


def key_entries(configuration: str) -> list[dict[str, str]]:
    """An entry of the search for each key. The search takes a path for one word, so the title has the name too."""
    return [{"location": f"configuration.html#{path}", "title": f"{path.rpartition('.')[2]} ({path})",
             "text": " ".join(re.sub(r"[`\\]", "", text).split())} for path, text in KEY_ITEM.findall(configuration)]


def on_config(config: Any) -> None:
    config["nav"] = navigation((pathlib.Path(config["docs_dir"]) / INDEX).read_text(encoding="utf-8"))


def on_nav(nav: Any, files: Any, **_: Any) -> None:
    listed = {page.file.src_uri for page in nav.pages}
    for file in files.documentation_pages():
        if file.src_uri not in listed and not file.src_uri.startswith(UNLISTED):
            LOG.warning("%s has no row in the manual's index, docs/%s", file.src_uri, INDEX)


def on_page_markdown(markdown: str, page: Any, config: Any, **_: Any) -> str:
    markdown = with_inline_links(markdown)
    markdown = with_source_links(markdown, pathlib.Path(page.file.abs_src_path), pathlib.Path(config["docs_dir"]),
                                 config["extra"]["source_url"])
    # A configuration key links to its own anchor, so that a reader can copy the address.
    return with_wide_lists(KEY_ANCHOR.sub(r'<a id="\1"></a>[\2](#\1)', markdown))


def on_post_build(config: Any) -> None:
    file = pathlib.Path(config["site_dir"]) / "search/search_index.json"
    index = json.loads(file.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"] if not entry["location"].startswith(UNLISTED)]
    index["docs"] += key_entries((pathlib.Path(config["docs_dir"]).parent / KEYS).read_text(encoding="utf-8"))
    file.write_text(json.dumps(index), encoding="utf-8")
