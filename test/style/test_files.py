"""Style, as far as a machine can tell."""

import shutil
import subprocess

from tree import ROOT, sources


def test_every_file_is_formatted():
    """By clang-format 22: another version breaks lines otherwise."""
    clang_format = shutil.which("clang-format-22")
    assert clang_format, "clang-format-22 is not installed (test/run installs it)"
    files = [str(path) for path in sources("proto", "config", "daemon", "test") if path.suffix != ".c"]
    done = subprocess.run([clang_format, "--dry-run", "-Werror", *files], cwd=ROOT, stderr=subprocess.PIPE, text=True)
    assert done.returncode == 0, f"clang-format-22 -i would change:\n{done.stderr[:4000]}"
