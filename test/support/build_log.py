"""What a test shows of a long command that failed."""

import subprocess
import tempfile

from .documents import ROOT


def excerpt(output):
    """The compiler's first error, if there is one, and the last lines."""
    with tempfile.NamedTemporaryFile("w") as log:
        print(output, end="", file=log, flush=True)
        script = '. "$0" && log_excerpt "$1"'
        return subprocess.check_output(["bash", "-c", script, ROOT / "deploy" / "setup.sh", log.name], text=True)
