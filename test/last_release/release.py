"""A copy of the last release's sources, whose tests run as its own CMake files say, but with another program."""

import contextlib
import json
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
from typing import NamedTuple

from verdict import Result, results_in

CLIENT_TARGETS = {"clients": "client_programs", "amqp10": "amqp10_programs", "fault": "c_librabbitmq_large_body"}
INSTALLED = ("node", "s3rver", "azurite", "kubernetes", "rabbitmq-4.3")  # by test/run, in build/


def output_of(*command, **options):
    done = subprocess.run(command, capture_output=True, **options)
    if done.returncode != 0:
        sys.exit(f"{' '.join(map(str, command))} failed:\n{(done.stdout + done.stderr).decode()[-4000:]}")
    return done.stdout


def cmake_call(function, *arguments):
    texts = (";".join(each) if isinstance(each, list) else each for each in arguments)
    return f"{function}({' '.join(f'[==[{text}]==]' for text in texts)})\n"


class Entry(NamedTuple):
    """A CTest entry that runs pytest. `command` lacks the file, whose `path` is relative to test/."""
    name: str
    command: list
    path: pathlib.Path
    properties: dict


def divide(entries, tests, corrected, waits):
    """Yields (Entry, pytest's flags, tests) for each run of pytest. A corrected test often fails by a timeout, so it
    runs beside the rest of its file, and only up to its first failure. Shorter waits apply to their own test alone."""
    for entry in entries:
        own = [test for test in tests if test.startswith(f"{entry.path}::")]
        apart = [test for test in own if test in corrected or test in waits]
        for test in apart:
            shorter = [f"BELLHOP_TEST_WAITS={waits[test]}"] if test in waits else []
            properties = {**entry.properties, "ENVIRONMENT": [*entry.properties["ENVIRONMENT"], *shorter]}
            yield (entry._replace(name=f"{entry.name}/{test.partition('::')[2]}", properties=properties),
                   ["-x"] if test in corrected else [], [test])
        if rest := [test for test in own if test not in apart]:
            yield entry, [], rest


class Release:
    def __init__(self, root, folder):
        """Unpacks into `folder` the release whose fixtures the checkout `root` has recorded last."""
        self.commit = max(root.glob("test/releases/*/recorded.json"),
                          key=lambda path: json.loads(path.read_text())["unix_time"]).parent.name
        self.folder, self.tests, self.build = folder, folder / "test", folder / "build/dev"
        self.rabbitmq_4 = (root / "build/rabbitmq-4.3").resolve()
        git = ["git", "-c", "safe.directory=*", "-C", root]
        if subprocess.run([*git, "cat-file", "-e", f"{self.commit}^{{commit}}"], capture_output=True).returncode != 0:
            sys.exit(f"git does not know the last release, {self.commit}, in {root}. Use a clone with the whole "
                     "history (git fetch --unshallow).")
        shutil.rmtree(folder, ignore_errors=True)
        self.build.mkdir(parents=True)
        output_of("tar", "-x", "-C", folder, input=output_of(*git, "archive", self.commit))
        for name in INSTALLED:
            (folder / "build" / name).symlink_to(root / "build" / name)

    def configure(self):
        """Returns its Entries."""
        output_of("cmake", "--preset", "dev", cwd=self.folder,
                  env={**os.environ, "BELLHOP_TEST_RABBITMQ_ROOT": self.rabbitmq_4})  # which has go-amqp
        listed = json.loads(output_of("ctest", "--show-only=json-v1", cwd=self.build))["tests"]
        return [Entry(each["name"], each["command"][:-1], pathlib.Path(each["command"][-1]).relative_to(self.tests),
                      {item["name"]: item["value"] for item in each["properties"]})
                for each in listed if "pytest" in each.get("command", ())]

    @contextlib.contextmanager
    def broker(self, root):
        """Starts the node that tests share, and yields the environment in which they find it."""
        env = {**os.environ, "BELLHOP_TEST_RABBITMQ_ROOT": str(root or "")}
        with tempfile.TemporaryDirectory(prefix="bellhop-test-", dir=root and root / "tmp") as folder:
            # The node ends when its standard input does.
            with subprocess.Popen([sys.executable, "-B", self.tests / "support/rabbitmq.py", folder, "--tls"],
                                  stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=env) as node:
                address = node.stdout.readline().strip() or sys.exit("RabbitMQ did not start")
                yield {**env, "BELLHOP_TEST_AMQP": address, "BELLHOP_TEST_AMQP_DIR": folder}

    def run(self, entries, tests, program, corrected, waits, rabbitmq_root=None):
        """Runs those of `tests` that the entries have, and returns their Results."""
        work = [(entry, [*flags, *(self.tests / test for test in own)])
                for entry, flags, own in divide(entries, tests, corrected, waits)]
        if not work:
            return []
        jobs = os.environ.get("JOBS", "2")
        for target in {CLIENT_TARGETS.get(entry.path.parts[0]) for entry, _ in work} - {None}:
            output_of("cmake", "--build", self.build, "-j", jobs, "--target", target)
        folder = pathlib.Path(tempfile.mkdtemp(prefix="results-", dir=self.build.parent))
        with open(folder / "CTestTestfile.cmake", "w") as file:
            for entry, own in work:
                environment = [*entry.properties["ENVIRONMENT"], f"BELLHOP_BIN={program}"]
                name = f"{self.commit}/{entry.name}"  # so that no log takes it for today's entry
                file.write(cmake_call("add_test", name, *entry.command, f"--junitxml={folder / entry.name}.xml",
                                      "-o", "junit_logging=system-out", *own))
                for item in {**entry.properties, "ENVIRONMENT": environment}.items():
                    file.write(cmake_call("set_tests_properties", name, "PROPERTIES", *item))
        with self.broker(rabbitmq_root) as env:
            subprocess.run(["ctest", "-j", os.environ.get("TEST_JOBS", str(3 * int(jobs)))], cwd=folder, env=env)
        results = []
        for entry, _ in work:
            report = folder / f"{entry.name}.xml"
            found = list(results_in(report, entry.path)) if report.exists() else []
            results += found or [Result(entry.name, "failed", f"No result; see {folder}/Testing/Temporary.")]
        return results
