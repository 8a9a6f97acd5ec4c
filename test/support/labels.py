"""The labels of test/run."""

import subprocess

from .documents import ROOT


def known_labels():
    """As its answer to an unknown one lists them, without the sets `full` and `all`."""
    said = subprocess.run([ROOT / "test" / "run", "--except", "?"], capture_output=True, text=True).stderr
    return said.split("allowed:")[1].split()
