"""Which linter checks which file, and how it is called."""

import pathlib
import re

FOLDERS = (".ci", ".github", "config", "daemon", "deploy", "docs", "proto", "test")
ROOT = pathlib.Path(__file__).resolve().parents[2]
TIDY = ROOT / "test/tidy/run"
# Debian 12's own ESLint is too old to parse `?.` or a top-level await.
ESLINT = ["node", ROOT / "build/eslint/node_modules/eslint/bin/eslint.js", "--max-warnings=0",
          "--config", ROOT / "test/lint/eslint.config.cjs"]
CPPCHECK = ["cppcheck", "--quiet", "--error-exitcode=1", "--language=c", "--library=posix,gnu", "--inline-suppr",
            "--enable=warning,performance,portability"]
BY_SUFFIX = {".py": "python", ".sh": "shell", ".bash": "shell", ".cpp": "c++", ".h": "c++", ".c": "c",
             ".js": "javascript", ".mjs": "javascript", ".cjs": "javascript"}


def language(path):
    """By the suffix or the first line: a value of BY_SUFFIX, or None."""
    if path.suffix == ".h" and path.with_suffix(".c").exists():
        return "c"
    if path.suffix in BY_SUFFIX:
        return BY_SUFFIX[path.suffix]
    with open(path, "rb") as file:
        interpreter = re.match(rb"#!.*\b(python3|sh|bash)\b", file.readline(200))
    return interpreter and ("python" if interpreter[1] == b"python3" else "shell")


def checked_files(root):
    """{path from the root: language} of what the linters are for, exempt or not."""
    paths = [*root.iterdir(), *(path for folder in FOLDERS for path in (root / folder).rglob("*"))]
    found = {str(path.relative_to(root)): language(path) for path in sorted(paths)
             if path.is_file() and not {"node_modules", "corpus"} & set(path.relative_to(root).parts)}
    return {name: kind for name, kind in found.items() if kind and (kind != "c++" or name.startswith("test/"))}


def commands(root, exempt, build=None):
    """(linter, number of files, command) for each run that has something to check; to be run in `root`."""
    new = {name: kind for name, kind in checked_files(root).items() if name not in exempt}
    python, shell, cpp, c, javascript = ([name for name in new if new[name] == kind]
                                         for kind in ("python", "shell", "c++", "c", "javascript"))
    runs = [("flake8", ["/usr/bin/python3", "-m", "flake8", "--max-line-length=120"], python),
            ("shellcheck", ["shellcheck", "--external-sources"], shell),
            ("eslint", ESLINT, javascript),
            ("cppcheck", CPPCHECK, c),
            ("clang-tidy", [TIDY, "--by-folder", *(["--build", build] if build else [])], cpp)]
    # One at a time: mypy takes scripts without a suffix, and files of one name, for the same module.
    mypy = ["/usr/bin/python3", "-m", "mypy", "--disallow-untyped-defs", "--disallow-incomplete-defs",
            "--follow-imports=silent", "--ignore-missing-imports", "--no-error-summary", "--cache-dir=build/mypy"]
    runs += [("mypy", mypy, [name]) for name in python if not name.startswith("test/")]
    return [(linter, len(files), [*command, *files]) for linter, command, files in runs if files]
