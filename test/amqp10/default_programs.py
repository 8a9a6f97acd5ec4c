"""Starts the programs of programs/*_defaults.*, which leave their libraries' settings alone."""

import contextlib
import os
import subprocess

from libraries import NODE_MODULES, SOURCES

COMMANDS = {"proton": ["/usr/bin/python3", "-B", SOURCES / "proton_defaults.py"],
            "rhea": ["node", SOURCES / "rhea_defaults.js"]}


@contextlib.contextmanager
def running(command, *arguments):
    with subprocess.Popen([*command, *map(str, arguments)], stdout=subprocess.PIPE,
                          env={**os.environ, "NODE_PATH": NODE_MODULES}) as process:
        try:
            yield process
        finally:
            process.kill()
