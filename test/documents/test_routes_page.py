"""The commands of docs/routes.md print what the page shows."""

import re

import pytest

from support.bellhop import run_cli
from support.documents import ROOT, blocks

PAGE = ROOT / "docs/routes.md"


@pytest.mark.parametrize("shown", blocks(PAGE, "console"), ids=lambda block: block.split("\n")[0])
def test_a_command_prints_what_the_page_shows(shown, tmp_path, monkeypatch):
    config, tests = blocks(PAGE, "yaml")
    for name, text in {"bellhop": config, "new": config.replace("reserve", "book"), "tests": tests}.items():
        (tmp_path / f"{name}.yaml").write_text(text)
    monkeypatch.chdir(tmp_path)
    monkeypatch.delenv("PASSWORD", raising=False)
    command, output = shown.split("\n", 1)
    done = run_cli(*command.split()[2:])
    done.stdout = re.sub(r"^(topology +adds ).*\n( .*\n)*", "\\1…\n", done.stdout, flags=re.M)
    assert done.returncode == 0 and done.stdout.count("\n") == output.count("\n"), done
    assert done.stdout.startswith(output.removesuffix("…\n"))
