"""A disk can run out of inodes long before it runs out of bytes."""

import json

from support.admin import Admin
from support.bellhop import run_cli
from support.claims import put_object
from support.disks import Mount, needs_root
from support.fleet import directory
from support.rabbitmq import wait_until


@needs_root
def test_scarce_inodes_count_as_used_room(bellhop, tmp_path):
    (tmp_path / "claims").mkdir()
    with Mount(tmp_path / "claims", "-t", "tmpfs", "-o", "size=20m,nr_inodes=100", "tmpfs") as disk:
        daemon = bellhop({"stores": {"claims": directory(disk.folder)}})
        for _ in range(94):  # the folder and the marker have one each
            put_object(disk.folder, bytes(1000))
        admin = Admin(daemon.admin_socket)
        wait_until(lambda: admin.metrics().get(("bellhop_store_free_inodes_ratio", "store=claims")) == 0.04)

        def output(*words):
            return run_cli(*words, "-c", daemon.config_path, timeout=90).stdout

        assert "4 inodes (96 % used)" in output("stores")
        shown = json.loads(output("stores", "--json"))
        assert (shown["inodes"], shown["free_inodes"]) == (100, 4) and shown["free_bytes"] > 19 << 20
        assert shown["full_in_seconds"] < 60
        for command in "status", "doctor":
            assert "96 % full, with 4 inodes left" in output(command)
