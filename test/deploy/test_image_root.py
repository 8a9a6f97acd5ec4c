"""deploy/image-root.sh makes a root from which the program can run, with this build's program and this host's libraries; no image is built.
(roots/test_image.py builds one.)"""

import json
import os
import re
import stat
import subprocess

import pytest

from support.bellhop import ROOT, binary
from support.image import Image

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root may make another user's folders, and change the root")

SCRIPT = str(ROOT / "deploy" / "image-root.sh")


@pytest.fixture(scope="module")
def root(tmp_path_factory):
    folder = tmp_path_factory.mktemp("image") / "root"
    subprocess.run([SCRIPT, binary(), folder], check=True, timeout=120)
    return folder


def inside(root, *command):
    return subprocess.run(["chroot", "--userspec=10001:10001", root, *command], env={"PATH": "/usr/sbin:/usr/bin"}, capture_output=True, text=True, timeout=60)


def test_the_program_runs_in_it(root):
    done = inside(root, "/usr/bin/bellhop", "--version")
    assert done.returncode == 0 and done.stdout.startswith("bellhop "), done.stderr


def test_its_user_can_keep_a_spool_at_the_default_path(tmp_path):
    root = tmp_path / "root"
    subprocess.run([SCRIPT, binary(), root], check=True, timeout=120)
    (root / "tmp/bellhop.yaml").write_text("listen: [{unix: /run/bellhop/s}]\nbroker: {url: 'amqp://user:secret@127.0.0.1:1'}\nspool: {}\n")
    with subprocess.Popen(["chroot", "--userspec=10001:10001", root, "/usr/bin/bellhop", "run", "--config", "/tmp/bellhop.yaml"],
                          stderr=subprocess.PIPE, text=True) as daemon:
        try:
            assert any("listening" in line for line in daemon.stderr)
            done = inside(root, "/usr/bin/bellhop", "spool", "list", "--config", "/tmp/bellhop.yaml")
        finally:
            daemon.kill()
    assert done.stdout == "0 messages\n", done.stderr
    assert (root / "var/lib/bellhop/spool/messages-1.db").exists()


def test_without_a_configuration_its_command_names_the_missing_file(root):
    image = Image()
    done = inside(root, *image.entrypoint, *image.command)
    assert done.returncode == 2 and "there is no /etc/bellhop/bellhop.yaml" in done.stderr, done.stderr


def test_each_library_finds_those_that_it_needs(root):
    [loader] = [*root.glob("usr/lib64/ld-linux*"), *root.glob("usr/lib/ld-linux*")]
    libraries = list((root / "usr/lib").glob("*/lib*.so*"))
    assert {"libcurl.so.4", "libmicrohttpd.so.12", "libsqlite3.so.0", "libzstd.so.1", "libc.so.6"} <= {path.name for path in libraries}
    for path in [root / "usr/bin/bellhop", *libraries]:
        done = inside(root, f"/{loader.relative_to(root)}", "--list", f"/{path.relative_to(root)}")
        assert done.returncode == 0 and "not found" not in done.stdout, f"{path}: {done.stdout}{done.stderr}"


def test_what_bellhop_writes_to_belongs_to_its_user_and_all_else_to_root(root):
    image = Image()
    for path in [root, *root.rglob("*")]:
        seen = path.lstat()
        owner = image.user if f"/{path.relative_to(root)}" in image.own_folders else (0, 0)
        assert (seen.st_uid, seen.st_gid) == owner, path
        if not path.is_symlink() and path != root / "tmp":
            assert not seen.st_mode & (stat.S_IWOTH | stat.S_ISUID | stat.S_ISGID), path
    assert stat.S_IMODE((root / "tmp").stat().st_mode) == 0o1777
    assert {stat.S_IMODE((root / folder[1:]).stat().st_mode) for folder in image.own_folders} == {0o750}
    assert {"/run/bellhop", "/var/lib/bellhop/claims"} <= set(image.own_folders)


def test_users_and_groups_are_those_that_the_dockerfile_names(root):
    user, group = Image().user
    assert re.search(rf"^bellhop:x:{user}:{group}:", (root / "etc/passwd").read_text(), re.M)
    assert re.search(rf"^bellhop:x:{group}:", (root / "etc/group").read_text(), re.M)


def test_gccs_runtime_comes_with_its_licence(root):
    assert len([*root.glob("usr/lib/*/libstdc++.so.6"), *root.glob("usr/lib/*/libgcc_s.so.1")]) == 2
    assert "RUNTIME LIBRARY EXCEPTION" in (root / "usr/share/doc/gcc-runtime/copyright").read_text()
    assert (root / "usr/share/common-licenses/GPL-3").exists()


def test_scanners_find_the_version_of_gccs_runtime(root):
    [version] = re.findall(r"^compiler: GCC (\S+)$", inside(root, "/usr/bin/bellhop", "--version").stdout, re.M)
    assert f"\nVersion: {version}\n" in (root / "var/lib/dpkg/status.d/gcc-runtime").read_text()
    [runtime] = json.loads((root / "usr/share/doc/bellhop/gcc-runtime.cdx.json").read_text())["components"]
    assert runtime["version"] == version and f":gnu:gcc:{version}:" in runtime["cpe"]


def test_a_library_that_is_not_here_is_named(tmp_path):
    program = tmp_path / "program"
    library = tmp_path / "libmissing.so.7"
    for options in (["-shared", f"-Wl,-soname,{library.name}", "-o", library],
                    ["-Wl,--no-as-needed", library, "-o", program]):
        subprocess.run(["cc", *options, "-x", "c", "-"], input=b"int main(void) { return 0; }", check=True)
    done = subprocess.run([SCRIPT, program, tmp_path / "root"], capture_output=True, text=True)
    assert done.returncode == 1
    assert "libmissing.so.7 => not found" in done.stderr
