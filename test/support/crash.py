"""Aborts a released program, and reads its core file with the commands of CONTRIBUTING.md, "Read a crash"."""

import os
import re
import signal
import subprocess

from .documents import ROOT, blocks

CONFIG = '{listen: [{unix: "%s"}], broker: {url: "amqp://user:secret@127.0.0.1:1"}}'


def abort(command, socket, core):
    """Lets `command run` start, and aborts it. gdb writes the core, since the host may send the kernel's anywhere."""
    env = {"PATH": os.environ["PATH"], "AWS_EC2_METADATA_DISABLED": "true", "BELLHOP_CONFIG_YAML": CONFIG % socket}
    with subprocess.Popen([*command, "run"], env=env, stderr=subprocess.PIPE, text=True) as daemon:
        try:
            assert any("listening" in line for line in daemon.stderr)
            # As abort() does, this signals one thread. After kill(), any of them could take the signal.
            send = f"python import ctypes; ctypes.CDLL(None).tgkill({daemon.pid}, {daemon.pid}, {signal.SIGABRT:d})"
            subprocess.run(["gdb", "-batch", "-p", str(daemon.pid), "-ex", send, "-ex", "continue",
                            "-ex", f"gcore {core}"], stdin=subprocess.DEVNULL, check=True, timeout=120)
        finally:
            daemon.kill()


def documented_command(kind):
    [commands] = [block for block in blocks(ROOT / "CONTRIBUTING.md", "sh") if "gdb -batch" in block]
    return re.search(rf"^# The {kind}\b.*\n(.*)", commands, re.M)[1]


def assert_lines_resolve(command, folder, symbols=""):
    """The backtrace must lead through the daemon's files to the very line of main() that runs the command."""
    said = subprocess.run(["sh", "-c", command], cwd=folder, env={**os.environ, "symbols": str(symbols)}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=300).stdout
    assert "signal SIGABRT" in said, said
    frames = re.findall(r"^#\d+ .* at (?:\S*/)?(daemon/\S+):(\d+)$", said, re.M)
    assert len({file for file, _ in frames}) > 1, said
    file, line = frames[-1]
    assert file == "daemon/main.cpp", said
    assert "commands.run(" in (ROOT / file).read_text().splitlines()[int(line) - 1], said
