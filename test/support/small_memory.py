"""A pytest plugin with the fixture `small`: daemons in a container of 256 MiB."""

import os
import pathlib
import uuid

import pytest

from . import amqp
from .bellhop import Bellhop
from .rabbitmq import TIME_FACTOR, wait_until

LIMIT = 256 << 20
V1, V2 = pathlib.Path("/sys/fs/cgroup/memory"), pathlib.Path("/sys/fs/cgroup")


class Group:
    """A control group of the kernel with that much memory, and no swap."""

    def __init__(self):
        self.is_v2 = (V2 / "cgroup.controllers").exists()
        self.path = (V2 if self.is_v2 else V1) / f"bellhop-test-{uuid.uuid4().hex[:8]}"
        try:
            self.path.mkdir()
            self._limit("memory.max" if self.is_v2 else "memory.limit_in_bytes", LIMIT)
        except OSError as error:
            if self.path.exists():
                self.path.rmdir()
            pytest.skip(f"no control group with a limit of memory can be made here: {error}")
        for name, value in (("memory.swap.max", 0), ("memory.memsw.limit_in_bytes", LIMIT)):
            if (self.path / name).exists():
                self._limit(name, value)
        # Run as: sh -c '... move yourself, become the daemon' sh bellhop ...
        self.wrapper = ["sh", "-c", f"echo $$ >{self.path}/cgroup.procs && exec \"$@\"", "sh"]

    def _limit(self, name, value):
        (self.path / name).write_text(str(value))

    def kills(self):
        text = (self.path / ("memory.events" if self.is_v2 else "memory.oom_control")).read_text()
        return int(dict(line.split() for line in text.splitlines())["oom_kill"])

    def remove(self):
        wait_until(lambda: not (self.path / "cgroup.procs").read_text(), 10, "the end of the group's processes")
        self.path.rmdir()


@pytest.fixture
def small(rabbit):
    """A factory: daemon = small({...}), which lives in 256 MiB, and is looked at in the end."""
    if os.geteuid() != 0:
        pytest.skip("only root makes control groups")
    if TIME_FACTOR != 1:
        pytest.skip("a sanitizer's own memory says nothing of the daemon's")
    group = Group()
    daemons = []

    def run(config=None, **options):
        daemons.append(Bellhop({"broker": {"url": rabbit.url}, **(config or {})}, wrapper=group.wrapper, **options))
        return daemons[-1]

    run.wrapper = group.wrapper  # for a command that is to share that memory
    try:
        yield run
        for daemon in daemons:
            assert group.kills() == 0 and daemon.process.poll() is None
            channel = amqp.connect(daemon.socket).channel()
            channel.call("confirm.select")
            channel.publish("", "nowhere", b"still there")
            channel.confirms(1)
    finally:
        for daemon in daemons:
            daemon.stop(check=False)
        group.remove()
