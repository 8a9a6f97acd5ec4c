"""The archive that deploy/archive makes, on two hosts where the plain program does not start: Debian 11, and a root
with only a static BusyBox, whose authorities are at Red Hat's path. A user without privileges unpacks and runs it.

BELLHOP_TEST_RELEASE_BIN names a release build to pack, which saves compiling one.
"""

import os
import pathlib
import re
import shutil
import subprocess
import tempfile

import pytest

from support import amqp, crash, http
from support.bellhop import Bellhop
from support.built_image import VERSION
from support.certificates import shared_authority
from support.claims import body_of
from support.container import NameServer
from support.debian_root import ENTER, DebianRoot
from support.documents import ROOT, blocks
from support.hardening import LAYOUT, missing_hardening
from support.proxy import Proxy
from support.publishing import MIB, declare
from support.rabbitmq import wait_until
from support.s3 import S3rver, certificates

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root may enter other roots")

USER, GROUP = 1234, 4321
BROKER = "broker.bellhop.example"
PLACE = "/srv/my tools: $new"
LINK = "/srv/bin/bellhop"


def pack(folder):
    ready = os.environ.get("BELLHOP_TEST_RELEASE_BIN")
    command = [ROOT / "deploy/archive", *(["--program", ready] if ready else []), folder]
    return pathlib.Path(subprocess.check_output(command, text=True).splitlines()[-1])


@pytest.fixture(scope="module")
def tarball(tmp_path_factory):
    return pack(tmp_path_factory.mktemp("archive") / "with blanks")


@pytest.fixture(scope="module")
def unpacked(tarball, tmp_path_factory):
    folder = tmp_path_factory.mktemp("unpacked")
    subprocess.run(["tar", "-C", folder, "-xf", tarball], check=True)
    [top] = folder.iterdir()
    return top


class Host:
    """A root in which USER has unpacked the archive in PLACE, and made LINK."""

    def __init__(self, folder, authorities, tarball):
        self.folder, self.authorities = folder, authorities
        self.enter = [*ENTER, f'mount -t proc proc "$0/proc" && mount --rbind /dev "$0/dev" && '
                      f'exec chroot --userspec={USER}:{USER} --groups={GROUP} "$0" "$@"', str(folder)]
        self.path(folder).symlink_to("/")  # so a path is the same from outside and from inside
        os.chown(self.path("/srv"), USER, USER)
        shutil.copy(tarball, self.path("/srv/download.tar.gz"))
        self.run("sh", "-ec", 'mkdir "$0" /srv/bin; tar -C "$0" -xzf /srv/download.tar.gz;'
                 'cd /srv/bin; ln -s "../..$0"/*/bin/bellhop .', PLACE)

    def path(self, name):
        return self.folder / str(name).lstrip("/")

    def write(self, name, text):
        self.path(name).parent.mkdir(parents=True, exist_ok=True)
        self.path(name).write_text(text)

    def run(self, *words, given=b"", code=0, **env):
        done = subprocess.run([*self.enter, *words], input=given, capture_output=True, timeout=120,
                              env={"PATH": "/srv/bin:/usr/sbin:/usr/bin:/bin", **env})
        assert done.returncode == code, done.stderr
        return done


@pytest.fixture(scope="module", params=["debian11", "no_libc"])
def host(request, tarball):
    if request.param == "debian11":
        with DebianRoot("bullseye", ["systemd", "sudo", "man-db"]) as debian:
            yield Host(debian.folder, "/etc/ssl/certs/ca-certificates.crt", tarball)
        return
    with tempfile.TemporaryDirectory(prefix="bellhop-root-", dir="/tmp") as name:
        folder = pathlib.Path(name)
        for each in ("bin", "dev", "proc", "srv", "tmp"):
            (folder / each).mkdir()
        folder.chmod(0o755)
        (folder / "tmp").chmod(0o1777)
        shutil.copy("/bin/busybox", folder / "bin")
        subprocess.run(["chroot", folder, "/bin/busybox", "--install", "-s", "/bin"], check=True)
        yield Host(folder, "/etc/pki/tls/certs/ca-bundle.crt", tarball)


@pytest.fixture(scope="module")
def s3(tmp_path_factory):
    with S3rver(tmp_path_factory.mktemp("s3"), tls=certificates(tmp_path_factory.mktemp("tls"))) as server:
        yield server


@pytest.fixture
def way(tls_rabbit):
    with Proxy(tls_rabbit.tls_address) as proxy:
        yield proxy


@pytest.fixture
def daemon(host, s3, way, name, monkeypatch):
    """Only the host's own files tell it about names, groups and authorities."""
    for variable in ("SSL_CERT_FILE", "SSL_CERT_DIR", "CURL_CA_BUNDLE", "AWS_CA_BUNDLE", "TMPDIR"):
        monkeypatch.delenv(variable, raising=False)
    folder = host.path(f"/srv/{name()}")
    host.run("mkdir", folder)
    host.write(host.authorities, "".join(pathlib.Path(file).read_text() for file in (shared_authority().ca, s3.ca)))
    host.write("/etc/hosts", "127.0.0.1 localhost\n")
    host.write("/etc/group", f"orders:x:{GROUP}:\n")
    host.write("/etc/nsswitch.conf", "passwd: compat\ngroup: compat\nhosts: files resolve [!UNAVAIL=return] dns\n")
    config = {"listen": [{"unix": "{socket}", "group": "orders"}],
              "broker": {"url": f"amqps://guest:guest@{BROKER}:{way.port}",
                         "tls": {"server_name": "localhost"}},
              "stores": {"claims": s3.store(endpoint=f"https://localhost:{s3.port}", probe=False, compress="zstd")},
              "spool": {"path": str(folder / "spool")},
              "routes": [{"name": "all", "match": {"routing_key": "#"}, "durability": "spool"}],
              "http": {"enabled": True, "publish": [""], "consume": ["#"]}}
    with NameServer(BROKER) as dns:
        host.write("/etc/resolv.conf", f"nameserver {dns.address}\n")
        with Bellhop(config, folder=folder, wrapper=host.enter, program=LINK) as running:
            yield running
            print(running.log)


@pytest.fixture
def queue(tls_rabbit, name):
    with amqp.connect(tls_rabbit.address) as client:
        declare(client, name(), durable=True)
    return name()


def test_the_archive_is_small_and_the_same_each_time(tarball, unpacked, tmp_path):
    assert re.fullmatch(rf"bellhop-{VERSION}-linux-(amd64|arm64)", unpacked.name)
    assert tarball.name == f"{unpacked.name}.tar.gz" and tarball.stat().st_size < 20_000_000
    assert pack(tmp_path).read_bytes() == tarball.read_bytes()


def test_program_and_launcher_are_hardened(unpacked):
    assert missing_hardening(unpacked / "lib/bellhop/program") == []
    assert missing_hardening(unpacked / "bin/bellhop", LAYOUT) == []


def test_an_aborts_address_resolves_to_its_line(tarball, unpacked, tmp_path):
    (tmp_path / "lib").symlink_to(unpacked / "lib")
    shutil.copy(tarball.with_name(f"{unpacked.name}.debug"), tmp_path / "symbols")
    with tempfile.TemporaryDirectory(dir="/tmp") as short:
        crash.abort([unpacked / "bin/bellhop"], f"{short}/crash.sock", tmp_path / "core")
    crash.assert_lines_resolve(crash.documented_command("archive"), tmp_path, "symbols")


def test_each_bundled_library_is_listed_with_its_licence(unpacked):
    documents = unpacked / "share/doc/bellhop"
    packages = [line.split()[0] for line in (documents / "packages.txt").read_text().splitlines()[1:]]
    owned = {pathlib.Path(file).name for file in subprocess.check_output(["dpkg", "-L", *packages], text=True).split()}
    from_gcc = {"libstdc++.so.6", "libgcc_s.so.1"}
    assert set(os.listdir(unpacked / "lib/bellhop")) - owned == {"bellhop", "program", "name_sources.so", *from_gcc}
    licences = [*packages, "common-licenses/LGPL-2.1", "common-licenses/GPL-3", "gcc-runtime.txt"]
    assert all((documents / "licenses" / each).stat().st_size for each in licences)
    assert ":gnu:gcc:16." in (documents / "gcc-runtime.cdx.json").read_text()
    assert (documents / "LICENSE").read_bytes() == (ROOT / "LICENSE").read_bytes()


def test_20_mib_go_through_a_bucket_with_the_hosts_names_and_authorities(host, daemon, queue, s3):
    body, before = body_of(20 * MIB), s3.names()
    host.run("bellhop", "publish", "--socket", daemon.socket, "--queue", queue, given=body)
    assert set(s3.names()) - set(before)
    assert host.run("bellhop", "receive", "--socket", daemon.socket, queue).stdout == body
    assert os.stat(daemon.socket).st_gid == GROUP

    process = pathlib.Path(f"/proc/{daemon.pid}")
    assert (process / "comm").read_text() == "bellhop\n"
    libraries = set(re.findall(r"/.*\.so\b.*", (process / "maps").read_text()))
    assert len(libraries) > 30 and [path for path in libraries if PLACE not in path] == []


def test_http_publishes_wait_in_the_spool(host, daemon, way, queue):
    door = http.Door(daemon.socket)
    with amqp.connect(daemon.socket):
        wait_until(lambda: door.post(f"/v1/queues/{queue}", b"before").status == 204, what="the broker's confirm")
    way.refuse()
    way.cut()
    wait_until(lambda: door.post(f"/v1/queues/{queue}", b"spooled").status == 202, what="the spool's confirm")
    way.accept()
    wait_until(lambda: host.run("sh", "-c", f"bellhop receive --socket {daemon.socket} {queue} || true").stdout
               == b"spooled", 60, "the spooled message")


def test_a_command_of_work_inherits_nothing_of_the_archive(host, daemon, queue):
    def shown_by(*runner):
        return host.run(*runner, "sh", "-c", "env; echo ==; cat /proc/$$/maps; ls -l /proc/$$/fd/ /proc/$$/cwd",
                        LD_LIBRARY_PATH="/the/users/own").stdout.decode()

    host.run("bellhop", "publish", "--socket", daemon.socket, "--queue", queue, given=b"job")
    direct, child = shown_by(), shown_by("bellhop", "work", "--socket", daemon.socket, "--limit", "1", queue, "--")
    assert "[stack]" in child and PLACE not in child
    direct, child = (set(shown.partition("==\n")[0].splitlines()) for shown in (direct, child))
    assert [line for line in direct ^ child if not line.startswith(("BELLHOP_", "AMQP_", "CONTENT_"))] == []


def test_it_needs_neither_a_shell_nor_proc(unpacked):
    said = subprocess.check_output(["chroot", unpacked, "/bin/bellhop", "--version"], text=True)
    assert re.search(r"libcurl \d.*libmicrohttpd \d.*libsqlite3 \d", said)


def test_a_copy_of_the_launcher_says_what_it_lacks(host):
    host.run("cp", LINK, "/srv/bin/copy")
    assert b"use a symbolic link" in host.run("copy", code=127).stderr


def test_the_manuals_commands_install_upgrade_and_remove_a_service_on_debian_11(tarball, rabbit, name):
    _, commands, removal = [block for block in blocks(ROOT / "docs/install.md", "sh") if "$archive" in block]
    with DebianRoot("bullseye", ["systemd", "sudo", "man-db"]) as debian:
        named = f"archive={debian.put(tarball)}"
        with debian.boot() as host:
            edit = f'sudoedit() {{ sed -i "s|EDIT-ME|amqp://guest:guest@{rabbit.address}|" "$1"; }}'
            host.run("sh", "-ec", f"{named}; {edit}\n{commands}")
            with amqp.connect(str(host.path("/run/bellhop/bellhop.sock"))) as client:
                channel = declare(client, name())
                channel.publish("", name(), body_of(MIB))
                assert channel.get_wait(name()).body == body_of(MIB)
            host.run("systemctl", "reload", "bellhop")
            host.run("sh", "-ec", f"{named}; {commands.splitlines()[0]}; systemctl restart bellhop")
            assert VERSION in host.run("bellhop", "status").stdout
            assert len(host.run("man", "-w", "bellhop", "bellhop.yaml").stdout.split()) == 2
            host.run("sh", "-ec", f"{named}; systemctl disable --now bellhop; {removal}")
            assert host.run("find", "/usr/local", "-type", "f").stdout == ""


def test_the_smoke_test_of_a_release_passes(tarball, rabbit):
    subprocess.run([ROOT / "deploy/release/smoke", f"amqp://guest:guest@{rabbit.address}", tarball], check=True)
