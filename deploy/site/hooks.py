"""MkDocs hooks that turn the manual, which is written for GitHub, into a site. mkdocs.yml names this file.

A warning fails the strict build.
"""

import json
import logging
import os
import pathlib
import re
from typing import Any

from mkdocs.structure.files import File

LOG = logging.getLogger("mkdocs.hooks")
INDEX = "README.md"
KEYS = "docs/configuration.md"
# How the paths begin that the navigation and the search leave out: those of the contributors' pages.
UNLISTED = "internals/"
# The files outside docs/ that are pages of the site too: {the path from docs/: the page's name}.
OUTER_PAGES = {f"../{file}": page for file, page in (("README.md", "overview"), ("CHANGELOG.md", "changelog"))}
LIST_MARKER = re.compile(r" *(?:[-*]|\d+\.) +")
LINK_DEFINITION = re.compile(r"^(\[`[^]]+`\]): (\S+)$", re.M)
RELATIVE_LINK = re.compile(r"\]\((?!\w+:)([^)\s#]+)(#[^)\s]*)?\)")
KEY_ANCHOR = re.compile(r'<a id="([\w.]+)"></a>(`[^`]+`)')
KEY_ITEM = re.compile(r'^- <a id="([\w.]+)"></a>(.*(?:\n  .*)*)', re.M)


def site_path(path: str) -> str:
    """Where the site has the file with this path from docs/. The result begins with ../ if the site lacks the file."""
    return f"{OUTER_PAGES[path]}.md" if path in OUTER_PAGES else path


def navigation(index: str) -> list[dict[str, Any]]:
    """A section for each heading of the index, with the pages that begin the rows of its table."""
    sections: list[dict[str, Any]] = [{"Index": INDEX}]
    for section in index.split("\n## ")[1:]:
        rows = re.findall(r"^\| \[([^]]+)\]\(([^)]+)\)", section, re.M)
        sections.append({section.partition("\n")[0]: [{title: site_path(page)} for title, page in rows]})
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


def with_site_links(markdown: str, page: File, docs: pathlib.Path, source_url: str) -> str:
    """Points each link at the site's copy of its file, or at the repository if the site does not have that file."""
    folder = pathlib.Path(page.abs_src_path or docs / page.src_uri).parent  # a generated page has no file

    def rewritten(link: re.Match[str]) -> str:
        target = pathlib.Path(os.path.normpath(folder / link[1]))
        path, fragment = site_path(os.path.relpath(target, docs)), link[2] or ""
        if not path.startswith("../"):
            return f"]({os.path.relpath(docs / path, (docs / page.src_uri).parent)}{fragment})"
        if not target.exists():
            LOG.warning("%s links to %s, which does not exist", page.src_uri, link[1])
        return f"]({source_url or docs.parent.as_uri()}/{os.path.relpath(target, docs.parent)}{fragment})"

    return RELATIVE_LINK.sub(rewritten, markdown)


def key_entries(configuration: str) -> list[dict[str, str]]:
    """An entry of the search for each key. The search takes a path for one word, so the title has the name too."""
    return [{"location": f"configuration.html#{path}", "title": f"{path.rpartition('.')[2]} ({path})",
             "text": " ".join(re.sub(r"[`\\]|<a id=.*?</a>", "", text).split())}
            for path, text in KEY_ITEM.findall(configuration)]


def on_config(config: Any) -> None:
    config["nav"] = navigation((pathlib.Path(config["docs_dir"]) / INDEX).read_text(encoding="utf-8"))


def on_files(files: Any, config: Any) -> None:
    for path in OUTER_PAGES:
        file = File(site_path(path), config["docs_dir"], config["site_dir"], config["use_directory_urls"])
        file.abs_src_path = os.path.normpath(os.path.join(config["docs_dir"], path))
        files.append(file)


def on_nav(nav: Any, files: Any, **_: Any) -> None:
    listed = {page.file.src_uri for page in nav.pages}
    for file in files.documentation_pages():
        if file.src_uri not in listed and not file.src_uri.startswith(UNLISTED):
            LOG.warning("%s has no row in the manual's index, docs/%s", file.src_uri, INDEX)


def on_page_markdown(markdown: str, page: Any, config: Any, **_: Any) -> str:
    markdown = with_inline_links(markdown)
    markdown = with_site_links(markdown, page.file, pathlib.Path(config["docs_dir"]), config["extra"]["source_url"])
    # A configuration key links to its own anchor, so that a reader can copy the address.
    return with_wide_lists(KEY_ANCHOR.sub(r'<a id="\1"></a>[\2](#\1)', markdown))


def on_post_build(config: Any) -> None:
    file = pathlib.Path(config["site_dir"]) / "search/search_index.json"
    index = json.loads(file.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"] if not entry["location"].startswith(UNLISTED)]
    index["docs"] += key_entries((pathlib.Path(config["docs_dir"]).parent / KEYS).read_text(encoding="utf-8"))
    file.write_text(json.dumps(index), encoding="utf-8")
