"""bellhop cross-compiled for arm64 in Debian 14, which has GCC 16 for that. qemu runs its unit tests and archive."""

import pathlib
import shutil
import subprocess

import pytest

from machine import CHECKOUT, Machine, packages_for
from support import amqp, slips
from support.bellhop import Bellhop
from support.claims import body_of
from support.debian_root import ENVIRONMENT, HOST_APT_SETTINGS, debootstrap_arguments
from support.publishing import MIB, key_of
from support.s3 import S3rver

CROSS = ("-DCMAKE_SYSTEM_NAME=Linux -DCMAKE_SYSTEM_PROCESSOR=aarch64 -DCMAKE_C_COMPILER=aarch64-linux-gnu-gcc-16 "
         "-DCMAKE_CXX_COMPILER=aarch64-linux-gnu-g++-16 -DPKG_CONFIG_EXECUTABLE=/usr/bin/aarch64-linux-gnu-pkg-config "
         "-DCMAKE_CROSSCOMPILING_EMULATOR=qemu-aarch64")
# In the emulated Debian. Its CMake is the host's kind, and so needs the host's kind of C library.
PACK = """dpkg --add-architecture amd64 && apt-get update
apt-get install -y --no-install-recommends libc6:amd64 gcc g++-16
ln -s /opt/tools/bin/cmake /usr/local/bin/
CC=gcc-16 CXX=g++-16 /bellhop/deploy/archive --program /program"""
HEADERS_ONLY = ("nlohmann-json3-dev", "libcli11-dev")


@pytest.fixture(scope="module")
def debian():
    libraries = [each for each in packages_for("build") if each.endswith("-dev")]
    with Machine("arm64", "forky") as machine:
        machine.clone()
        machine.install_toolchain()  # for CMake
        machine.in_checkout("dpkg --add-architecture arm64 && apt-get update")
        machine.apt("g++-16-aarch64-linux-gnu", "git", "ninja-build", "qemu-user", "python3-jsonschema", "python3-yaml",
                    "ccache", "make", "pkgconf:arm64", "libcatch2-dev:arm64",
                    *(each if each in HEADERS_ONLY else f"{each}:arm64" for each in libraries))
        yield machine


@pytest.fixture(scope="module")
def with_arm64(debian):
    return [pathlib.Path(__file__).with_name("with_arm64"), debian.path("/usr/bin/qemu-aarch64")]


@pytest.fixture(scope="module")
def unpacked(debian, with_arm64, tmp_path_factory):
    """deploy/archive packs the release build in an emulated Debian, where compiling would take hours."""
    root, folder = debian.path("/srv/arm64"), tmp_path_factory.mktemp("archive")
    subprocess.run(["debootstrap", "--foreign", "--arch=arm64", *debootstrap_arguments("forky", root)], check=True)
    subprocess.run(["git", "clone", "--quiet", debian.path(CHECKOUT), root / "bellhop"], check=True)
    shutil.copy("/etc/hosts", root / "etc")
    (root / HOST_APT_SETTINGS).parent.mkdir(parents=True, exist_ok=True)
    shutil.copy(debian.folder / HOST_APT_SETTINGS, root / HOST_APT_SETTINGS)
    debian.with_ccache(f"cmake --preset release {CROSS}\n"
                       "cmake --build --preset release -j $JOBS --target bellhop\n"
                       "cp build/release/daemon/bellhop /srv/arm64/program")
    shutil.copytree(debian.path("/usr/local/lib/bellhop-toolchain/tools"), root / "opt/tools", symlinks=True)
    env = {**ENVIRONMENT, "container": "lxc"}  # tells debootstrap that a user namespace can make no devices
    for command in ["/debootstrap/debootstrap", "--second-stage"], ["sh", "-ec", PACK]:
        subprocess.run([*with_arm64, "unshare", "--pid", "--fork", "--kill-child", f"--mount-proc={root}/proc",
                        "chroot", root, *command], env=env, check=True)
    [archive] = root.glob("bellhop/build/archive/bellhop-*-linux-arm64.tar.gz")
    subprocess.run(["tar", "-C", folder, "--strip-components=1", "-xf", archive], check=True)
    return folder


def test_the_unit_tests_pass(debian):
    debian.with_ccache(f"cmake --preset dev -DCMAKE_CXX_FLAGS_DEBUG=-O0 {CROSS}\n"
                       "cmake --build --preset dev -j $JOBS --target bellhop unit_proto unit_config unit_daemon "
                       "unit_stories")
    assert "aarch64" in debian.in_checkout("aarch64-linux-gnu-objdump -f build/dev/daemon/bellhop")
    assert debian.in_checkout("qemu-aarch64 build/dev/daemon/bellhop --version").startswith("bellhop ")
    said = debian.in_checkout("ctest --test-dir build/dev --output-on-failure -j $JOBS -R '^unit_'")
    assert "100% tests passed" in said and all(f"unit_{part}" in said for part in ("proto", "config", "daemon"))


@pytest.mark.parametrize("store", ["directory", "bucket"])
def test_the_archive_moves_a_claim(store, unpacked, with_arm64, rabbit, broker, name, tmp_path):
    """It runs outside both roots, so it has only its own libraries."""
    direct, body, config = broker.channel(), body_of(3 * MIB), {"broker": {"url": rabbit.url}}
    queue = direct.declare(name("scans"), durable=True)
    with S3rver(tmp_path) as s3:
        if store == "bucket":
            config["stores"] = {"claims": s3.store(probe=False)}
        with (Bellhop(config, program=unpacked / "bin/bellhop", wrapper=with_arm64) as daemon,
              amqp.connect(daemon.socket, timeout=60) as client):
            channel = slips.confirming(client)
            channel.publish("", queue, body)
            channel.expect("basic.ack")
            key = key_of(direct.get_wait(queue, no_ack=False))
            direct.close()
            assert (s3.get(key) if store == "bucket" else daemon.object(key)) == body
            assert channel.get_wait(queue).body == body
