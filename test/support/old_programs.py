"""The programs of earlier releases, built from git's history unless a variable names them."""

import os
import subprocess

from .bellhop import ROOT


def program_of(release, variable):
    program = os.environ.get(variable) or subprocess.run(
        [ROOT / "test/upgrade/build_release", release], stdout=subprocess.PIPE, text=True,
        check=True).stdout.strip()
    assert release in subprocess.run([program, "--version"], capture_output=True, text=True, check=True).stdout
    return program
