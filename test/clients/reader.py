"""Follows a page of the manual in an empty folder, as its reader would."""

import contextlib
import os
import pathlib
import re
import shlex
import subprocess
import sys

from programs import NODE_MODULES

from support import s3
from support.bellhop import binary
from support.documents import ROOT, blocks, text_of
from support.rabbitmq import TIME_FACTOR, free_port, wait_until

SAVED_FILE = re.compile(r"Save [^`]*`(\S+)`.*?^```\w+\n(.*?)^```", re.M | re.S)
INSTALLED = {"amqplib": NODE_MODULES, "@20minutes/s3rver": s3.MODULES}


def shows(transcript, printed):
    """Whether a page's transcript is what was printed. In a transcript, ... stands for any text."""
    pattern = ".*".join(map(re.escape, transcript.split("...")))
    return re.fullmatch(pattern, printed, re.S) is not None


class Reader:
    """Saves the page's files at once. It replaces only the broker's address, the ports and `npm install`."""

    def __init__(self, page, folder, broker_address):
        self.page, self.folder, self.terminals = ROOT / page, folder, 0
        self.text = text_of(self.page)
        self.broker_address = broker_address
        self.ports = {port: str(free_port()) for port in set(re.findall(r"127\.0\.0\.1:(\d+)", self.text))}
        for name, text in SAVED_FILE.findall(self.text):
            (folder / name).write_text(self._with_own_addresses(text))
        (folder / "bin").mkdir()
        (folder / "bin/bellhop").symlink_to(binary())
        # Debian's pika belongs to the interpreter that runs the tests.
        path = os.pathsep.join([str(folder / "bin"), str(pathlib.Path(sys.executable).parent), os.environ["PATH"]])
        self.shell = {"cwd": folder, "env": {**os.environ, "PATH": path}}

    def blocks(self, language):
        return blocks(self.page, language)

    def transcripts(self):
        """(commands, output) of each console block."""
        return [("".join(re.findall(r"^\$ (.*\n)", block, re.M)), re.sub(r"^\$ .*\n", "", block, flags=re.M))
                for block in self.blocks("console")]

    def types(self, *scripts):
        """Runs the scripts in one shell, and returns their output. Every command must succeed."""
        script = re.sub(r"^npm install (.*)", self._link_packages, self._with_own_addresses("\n".join(scripts)),
                        flags=re.M)
        done = subprocess.run(["sh", "-ec", script], capture_output=True, text=True, timeout=180 * TIME_FACTOR,
                              **self.shell)
        print(done.stdout, done.stderr)
        assert done.returncode == 0, script
        return done.stdout

    def repeats(self, transcript):
        commands, output = transcript
        printed = self.types(commands)
        assert shows(output, printed), f"the page has\n{output}\nbut {commands} printed\n{printed}"

    @contextlib.contextmanager
    def leaves_running(self, script, until):
        """Runs the script's last line in a terminal of its own, and yields that terminal's log once it has `until`."""
        *before, last = script.strip().splitlines()
        self.types(*before)
        self.terminals += 1
        log = self.folder / f"terminal-{self.terminals}.log"
        command = "\n".join([*(line for line in before if line.startswith("export ")), f"exec {last}"])
        with log.open("w") as out, subprocess.Popen(["sh", "-c", command], stdout=out, stderr=out,
                                                    **self.shell) as child:
            try:
                wait_until(lambda: until in log.read_text() or child.poll() is not None, 120, until)
                assert child.poll() is None, f"{last} has ended"
                yield log
            finally:
                child.kill()
                print(log.read_text())

    def _with_own_addresses(self, text):
        text = re.sub(r"\b\d{4}\b", lambda number: self.ports.get(number[0], number[0]), text)
        return text.replace("@localhost", f"@{self.broker_address}")

    @staticmethod
    def _link_packages(command):
        """Links the packages that test/run has installed."""
        names = [re.sub(r"(?<=\w)@.*", "", word) for word in command[1].split()]
        return "\n".join(f"mkdir -p node_modules/{os.path.dirname(name)}\n"
                         f"ln -s {shlex.quote(str(INSTALLED[name] / name))} node_modules/{name}" for name in names)
