"""Runs a block of the manual's commands, with this build as `bellhop` and a test's node behind `rabbitmqctl`."""

import os
import pathlib
import shlex
import subprocess
import tempfile

from .bellhop import binary
from .rabbitmq import CHROOT, ROOT, SCRIPTS

DEFINITIONS = "/tmp/definitions.json"


def run_commands(block, node, cwd, timeout):
    """A CompletedProcess. The file DEFINITIONS moves to a private folder, which a node in a root sees too."""
    with tempfile.TemporaryDirectory(dir=node.folder) as name:
        folder = pathlib.Path(name)
        for program, command in (("bellhop", [os.path.abspath(binary())]),
                                 ("rabbitmqctl", [*CHROOT, str(SCRIPTS / "rabbitmqctl")])):
            (folder / program).write_text(f'#!/bin/sh\nexec {shlex.join(command)} "$@"\n')
            (folder / program).chmod(0o755)
        file = folder / "definitions.json"
        block = block.replace(f"> {DEFINITIONS}", f"> {file}").replace(DEFINITIONS, f"/{file.relative_to(ROOT)}")
        env = node.env()
        return subprocess.run(["bash", "-eo", "pipefail", "-c", block], env={**env, "PATH": f"{folder}:{env['PATH']}"},
                              cwd=cwd, capture_output=True, text=True, timeout=timeout)
