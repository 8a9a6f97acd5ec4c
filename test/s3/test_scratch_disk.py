"""`status` and `doctor` name a full scratch disk, and do not blame the store."""

import pytest

from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.claims import Side, body_of
from support.disks import Mount, needs_root
from support.publishing import publisher
from support.rabbitmq import wait_until

pytestmark = needs_root


@pytest.fixture
def disk(tmp_path):
    with Mount.tmpfs(tmp_path / "scratch", "4m") as mount:
        (mount.folder / "filler").write_bytes(bytes(4 << 20))
        yield mount.folder


@pytest.fixture
def after_three_nacks(bellhop, broker, name, plain_s3rver, disk):
    def start(**waits):
        daemon = bellhop({"stores": {"archive": plain_s3rver.store(probe=False)}},
                         env={"TMPDIR": str(disk), **short_waits(**waits)})
        up, side = publisher(daemon), Side(broker, name())
        for _ in range(3):
            up.channel.publish("", side.queue, body_of(2 << 20))
            up.channel.expect("basic.nack", timeout=60)
        return daemon
    return start


def test_status_and_doctor_name_the_disk(after_three_nacks, disk):
    daemon = after_three_nacks()
    said = run_cli("status", "--config", daemon.config_path).stdout
    assert "SCRATCH DISK" in said and f"{disk}: No space left on device" in " ".join(said.split())
    assert "FAILS" not in said and "NOT READY" not in said

    def doctor():
        done = run_cli("doctor", "--json", "--config", daemon.config_path, env={"TMPDIR": str(disk)})
        return done.returncode, done.stdout
    code, said = doctor()
    assert code == 1 and f"the scratch disk at {disk} (TMPDIR) is full" in said
    (disk / "filler").unlink()
    code, said = doctor()
    assert code == 0 and "has only 4.0 MiB free" in said


def test_status_forgets_an_old_failure(after_three_nacks):
    admin = Admin(after_three_nacks(refusing=200).admin_socket)
    wait_until(lambda: admin.get("/status").json()["scratch_problem"] == "", what="the warning's end")
