"""A reload names a file that was replaced outside its mount.

These tests need the right to mount, which a container lacks, so they are not part of plain test/run.
"""

import contextlib

import pytest

from support.admin import Admin
from support.bellhop import Bellhop
from support.disks import needs_root
from support.rabbitmq import wait_until
from support.reloading import generation, reload

pytestmark = needs_root


@pytest.fixture
def mounted_alone(tmp_path):
    """A daemon to which one file of its folder is mounted from `outside`, as `docker run -v FILE:FILE` does."""
    with contextlib.ExitStack() as stack:
        def start(name, watch=False):
            inside, outside = tmp_path / name, tmp_path / "outside"
            (tmp_path / "shared.yaml").write_text("queues: [{ match: mail, retry: [1s] }]\n")
            mount = ["unshare", "--mount", "--propagation", "private", "sh", "-c",
                     'mount -nB "$0" "$1" && shift && exec "$@"', str(outside), str(inside)]
            daemon = stack.enter_context(Bellhop(
                {"broker": {"url": "amqp://127.0.0.1:1"}, "include": ["shared.yaml"], "admin": {"watch": watch}},
                folder=tmp_path, wrapper=mount, start=False))
            outside.write_text(inside.read_text())
            daemon.start()
            return daemon, outside
        yield start


def replace(file, text):
    file.with_suffix(".new").write_text(text)
    file.with_suffix(".new").rename(file)


@pytest.mark.parametrize("name", ["bellhop.yaml", "shared.yaml"])
def test_a_file_that_was_replaced_outside_its_mount_is_named(mounted_alone, name):
    daemon, outside = mounted_alone(name)
    text = outside.read_text()
    outside.write_text(text + "\n")
    code, said = reload(daemon)
    assert code == 0 and "outside its mount" not in said
    replace(outside, text)
    code, said = reload(daemon)
    assert code == 0 and f"{name}: has been replaced or deleted outside its mount" in said
    assert generation(daemon) == 3


def test_a_wrong_file_that_was_corrected_outside_its_mount_is_named(mounted_alone):
    daemon, outside = mounted_alone("bellhop.yaml")
    text = outside.read_text()
    outside.write_text("brokr: {}\n")
    replace(outside, text)
    code, said = reload(daemon)
    assert code == 2 and "brokr" in said and "outside its mount" in said


def test_watched_a_file_that_was_replaced_outside_its_mount_is_logged_once(mounted_alone):
    daemon, outside = mounted_alone("bellhop.yaml", watch=True)
    admin = Admin(daemon.admin_socket)
    replace(outside, outside.read_text())
    for _ in range(2):
        looks = admin.status()["config"]["looks"]
        (daemon.folder / "shared.yaml").touch()
        wait_until(lambda: admin.status()["config"]["looks"] > looks, 20, "the next look")
    daemon.assert_logged("outside its mount")
    assert generation(daemon) == 1
