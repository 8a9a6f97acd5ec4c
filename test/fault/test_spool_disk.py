"""A spool on a disk that is full, fails or turns read-only, and a bellhop killed in a commit: nothing confirmed is lost."""

import contextlib
import errno
import itertools
import os
import subprocess

import pytest

from support import publishing
from support.backlog import assert_calm, bodies, command, config_for, listed, wait_for
from support.bellhop import run_cli
from support.disks import Mount, needs_root
from support.rabbitmq import wait_until
from support.spool_host import ALWAYS, KILL, Host


class Numbers:
    """Takes the broker away, and publishes numbered bodies one at a time."""

    def __init__(self, it):
        self.it, self.channel = it, it.publisher().channel
        self.count, self.confirmed = 0, []
        it.broker_leaves()
        assert self.publish()

    def send(self, size=100):
        self.count += 1
        body = (b"%d" % self.count).ljust(size)
        self.channel.publish("", self.it.queue, body)
        return body

    def publish(self, size=100):
        body = self.send(size)
        is_confirmed = self.channel.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"
        if is_confirmed:
            self.confirmed.append(body)
        return is_confirmed

    def forwarded(self):
        self.it.broker_returns(wait=False)
        wait_for(self.it.daemon, waiting=0, set_aside=0, damaged_files=0)
        return bodies(self.it.direct, self.it.queue)


def wait_room(it, has_room):
    wait_until(lambda: ("[+] spool" in it.admin.get("/readyz?verbose").body) == has_room, what=f"a spool with room: {has_room}")


def other_routes_work(it):
    return publishing.sent_through(it.daemon, it.direct, it.plain, b"other").body == b"other"


@pytest.fixture
def host(tmp_path):
    return Host(tmp_path)


@pytest.fixture
def ext4(tmp_path):
    if not os.path.exists("/dev/loop-control"):
        pytest.skip("this host has no loop devices")
    image = tmp_path / "disk"
    subprocess.run(["/sbin/mkfs.ext4", "-q", "-m", "0", str(image), "32M"], check=True, capture_output=True)
    with Mount(tmp_path / "spool", "-o", "loop,errors=remount-ro", str(image)) as mount:
        yield mount.folder
    image.unlink()


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO], ids=errno.errorcode.get)
def test_an_error_at_each_write_and_flush_of_a_commit(spooling, host, error):
    it = spooling(env=host.env)
    numbers = Numbers(it)
    for step in itertools.count():
        host.fail(error, after=step)
        is_confirmed = numbers.publish()
        host.mend()
        if not host.knobs.hits:
            break
        assert not is_confirmed
        assert numbers.publish()
    assert step >= 5 and (error == errno.ENOSPC or len(list(it.path.glob("*.db"))) > 1)
    assert numbers.forwarded() == numbers.confirmed
    wait_until(lambda: len(list(it.path.glob("*.db"))) == 1, what="the end of the emptied files")


def test_a_file_whose_write_failed_is_written_no_more_and_a_restart_reads_all_files(spooling, host):
    it = spooling(env=host.env)
    numbers = Numbers(it)
    host.fail(errno.EIO)
    assert not numbers.publish()
    failed = {file: file.read_bytes() for file in it.path.glob("messages-1.*")}
    assert numbers.publish()
    it.daemon.sigterm()
    it.daemon.wait()
    assert failed and failed == {file: file.read_bytes() for file in failed}
    it.daemon.start()
    assert numbers.forwarded() == numbers.confirmed


def test_what_is_set_aside_moves_out_of_a_failed_file(spooling, host):
    it = spooling(env=host.env)
    numbers = Numbers(it)
    host.fail(errno.EIO)
    assert not numbers.publish()
    host.pass_time(8 * 86400)
    wait_for(it.daemon, waiting=0, set_aside=1)
    wait_until(lambda: not (it.path / "messages-1.db").exists())
    command(it.daemon, "retry")
    assert numbers.forwarded() == numbers.confirmed


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO, errno.EROFS], ids=errno.errorcode.get)
def test_a_disk_that_takes_nothing_is_still_forwarded_and_tried_again(spooling, host, error):
    it = spooling(env=host.env)
    numbers = Numbers(it)
    host.fail(error, times=ALWAYS)
    assert not numbers.publish() and not numbers.publish()
    assert numbers.forwarded() == numbers.confirmed
    assert other_routes_work(it)
    assert_calm(it.daemon)
    assert it.admin.get("/readyz").status == 503 and it.admin.metrics()["bellhop_spool_failing", ""] == 1
    host.mend()
    wait_room(it, True)
    it.daemon.sigterm()
    it.daemon.wait()
    assert listed(it.daemon) == []


def test_sigkill_at_each_write_and_flush_of_a_commit(spooling, host):
    it = spooling(env=host.env)
    numbers = Numbers(it)
    for step in range(7):  # three pages with a header each, and the flush
        host.fail(KILL, after=step)
        numbers.send()
        assert it.daemon.wait() == -9
        host.mend()
        it.daemon.start()
        numbers.channel = it.publisher().channel
        assert numbers.publish()
    assert [body for body in numbers.forwarded() if body in numbers.confirmed] == numbers.confirmed


@needs_root
def test_a_spool_that_fills_its_disk_empties_itself_and_gives_the_room_back(ext4, spooling):
    it = spooling()
    numbers = Numbers(it)
    while numbers.publish(50_000):
        pass
    assert len(numbers.confirmed) > 100
    wait_room(it, False)
    it.daemon.restart()
    assert numbers.forwarded() == numbers.confirmed
    wait_room(it, True)
    wait_until(lambda: (ext4 / "messages-1.db").stat().st_size < 2 << 20, what="a small file")


@needs_root
def test_a_disk_that_somebody_else_fills_to_the_last_block(ext4, spooling):
    it = spooling()
    numbers = Numbers(it)
    assert all(numbers.publish(20_000) for _ in range(20))
    it.daemon.sigterm()
    it.daemon.wait()
    with (ext4 / "other").open("wb", buffering=0) as file:
        for size in (1 << 20, 1024, 1024):
            with contextlib.suppress(OSError):
                while True:
                    file.write(bytes(size))
            os.fsync(file.fileno())
    it.daemon.start()
    numbers.channel = it.publisher().channel
    assert not numbers.publish()
    assert numbers.forwarded() == numbers.confirmed
    assert other_routes_work(it)
    wait_room(it, False)
    (ext4 / "other").unlink()
    wait_room(it, True)


@needs_root
def test_bellhop_does_not_start_on_a_read_only_path(bellhop, tmp_path):
    with Mount(tmp_path / "spool", "-t", "tmpfs", "-o", "ro", "tmpfs") as mount:
        done = run_cli("run", "--config", bellhop(config_for(mount.folder), start=False).config_path)
    assert done.returncode == 1 and "cannot write there: Read-only file system" in done.stderr
