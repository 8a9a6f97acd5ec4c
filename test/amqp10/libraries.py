"""The programs in programs/, one for each client library. Each takes `host:port` and a virtual host, prints `open`,
and then answers every line of its input with one line. `-` stands for no value.

    sender LINK ADDRESS settled|unsettled             attached, or: refused CONDITION
    receiver LINK ADDRESS settled|unsettled OFFSET    the same; it has no credit yet
    send LINK KIND SIZE TO                            sent; the body has a text of that size
    outcome LINK                                      that of its oldest message
    credit LINK COUNT                                 ok
    drain LINK COUNT                                  drained, once this credit is used up
    receive LINK                                      KIND SIZE intact|damaged ATTEMPT REPLY_TO, and all else it has
    settle LINK accepted|released|rejected|modified   ok; for its oldest unsettled delivery
    manage METHOD PATH                                the status that /management answers
    close                                             closed
"""

import os
import pathlib
import select
import subprocess
import types

from support.bellhop import ROOT
from support.rabbitmq import TIME_FACTOR
from support.retries import TIMEOUT_S

SOURCES = pathlib.Path(__file__).parent / "programs"
BUILT = pathlib.Path(os.environ.get("BELLHOP_TEST_CLIENTS_DIR", ROOT / "build/dev/test/amqp10"))
NODE_MODULES = os.environ.get("BELLHOP_TEST_NODE_MODULES", str(ROOT / "build/node/node_modules"))
KINDS = ("data", "sequence", "binary", "string", "list", "map", "null")

# Each library's command, and what the library cannot do.
PROGRAMS = {
    "proton-python": (["/usr/bin/python3", "-B", SOURCES / "proton_python.py"], ("null",)),
    "proton-cpp": ([BUILT / "proton_cpp_client"], ("null",)),
    "rhea": (["node", SOURCES / "rhea.js"], ()),
    "go-amqp": ([BUILT / "go_amqp10_client"], ("drain", "null", "refusals")),  # version 1.0
}
if jars := os.environ.get("BELLHOP_QPID_JMS"):
    PROGRAMS["qpid-jms"] = (["java", "-cp", f"{jars}/*" if os.path.isdir(jars) else jars, SOURCES / "QpidJms.java"],
                            ("binary", "list", "drain", "settled", "offset", "manage", "credit"))


def able_to(*features):
    return [name for name, (_, lacks) in PROGRAMS.items() if not set(features) & set(lacks)]


class Library:
    """A running program. `transcript` has its commands and answers."""

    def __init__(self, name, address, vhost):
        self.name, self.transcript = name, []
        self.process = subprocess.Popen([*PROGRAMS[name][0], address, vhost], stdin=subprocess.PIPE, bufsize=0,
                                        stdout=subprocess.PIPE, env={**os.environ, "NODE_PATH": NODE_MODULES})
        try:
            assert self._answer("its start") == "open"
        except AssertionError:
            self.abort()
            raise

    def __call__(self, *words):
        command = " ".join("-" if word is None else str(word) for word in words)
        self.process.stdin.write(command.encode() + b"\n")
        answer = self._answer(command)
        self.transcript.append(f"{command} -> {answer}")
        return answer

    def sender(self, link, address, mode="unsettled"):
        assert self("sender", link, address, mode) == "attached"

    def receiver(self, link, address, credit=0, mode="unsettled", offset=None):
        assert self("receiver", link, address, mode, offset) == "attached"
        if credit:
            self("credit", link, credit)

    def send(self, link, size, kind="data", to=None):
        self("send", link, kind, size, to)
        return self("outcome", link)

    def receive(self, link, outcome="accepted"):
        kind, size, state, attempt, reply_to, _ = self("receive", link).split(" ", 5)
        assert state == "intact"
        if outcome:
            self("settle", link, outcome)
        return types.SimpleNamespace(kind=kind, size=int(size), attempt=int(attempt), reply_to=reply_to)

    def close(self):
        assert self("close") == "closed"
        self.process.stdin.close()
        assert self.process.wait(TIMEOUT_S * TIME_FACTOR) == 0

    def abort(self):
        self.process.kill()
        self.process.wait()
        self.process.stdin.close()
        self.process.stdout.close()

    def _answer(self, command):
        is_ready = select.select([self.process.stdout], [], [], TIMEOUT_S * TIME_FACTOR)[0]
        line = self.process.stdout.readline() if is_ready else b""
        assert line, f"{self.name} did not answer {command!r} after {self.transcript[-5:]}"
        return line.decode().rstrip("\n")
