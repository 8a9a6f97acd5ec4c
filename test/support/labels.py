"""The labels of test/run."""

import json
import pathlib
import subprocess

from .bellhop import binary
from .documents import ROOT


def known_labels():
    """As its answer to an unknown one lists them, without the sets `full` and `all`."""
    said = subprocess.run([ROOT / "test" / "run", "--except", "?"], capture_output=True, text=True).stderr
    return said.split("allowed:")[1].split()


def labels_by_entry(scratch):
    """{CTest entry: its labels} of the build under test. `scratch` is a folder for CTest's files."""
    build = pathlib.Path(binary()).resolve().parents[1]
    (scratch / "CTestTestfile.cmake").write_text(f'subdirs("{build}")\n')  # the build's own logs are in use
    listed = json.loads(subprocess.check_output(["ctest", "--show-only=json-v1"], cwd=scratch))["tests"]
    return {entry["name"]: {label for each in entry["properties"] if each["name"] == "LABELS"
                            for label in each["value"]} for entry in listed}
