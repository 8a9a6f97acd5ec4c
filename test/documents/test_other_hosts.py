"""Where deploy/demo and test/run run, and what they say if they cannot. The label roots has real containers."""

import os
import re
import shutil
import subprocess

import pytest

from support.documents import ROOT

BOTH = pytest.mark.parametrize("script", ["deploy/demo", "test/run"])
ENGINE = '[ "$1" = run ] || exit 0; printf "%s\\n" "${0##*/}" "$@"; exit 7'


@pytest.fixture
def host(tmp_path):
    """Runs a command on a host that has a few standard tools, and the given ones as shell scripts."""
    def run(script, *arguments, system="Linux", env=None, **commands):
        for name in ("cat", "chown", "cksum", "cut", "dirname", "grep", "id", "mkdir", "sed", "sort", "stat", "tr"):
            (tmp_path / name).symlink_to(shutil.which(name))
        for name, text in {"uname": f"echo {system}", **commands}.items():
            (tmp_path / name).unlink(missing_ok=True)  # writing through a link would replace the host's own tool
            (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n")
            (tmp_path / name).chmod(0o755)
        return subprocess.run([ROOT / script, *arguments], env={"PATH": str(tmp_path), **(env or {})}, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True)
    return run


@BOTH
def test_a_mac_is_told_only_to_get_an_engine(host, script):
    done = host(script, system="Darwin")
    assert (done.returncode, done.stdout) == (1, "")
    assert done.stderr == f"On this system, {script} runs in a Debian container. Install Docker or Podman.\n"


@BOTH
def test_a_linux_without_dpkg_is_told_both_ways(host, script):
    done = host(script, ninja="")
    assert (done.returncode, done.stdout) == (1, "")
    assert "Install Docker or Podman" in done.stderr and "\n  CMake 4.4 or later (found none)\n" in done.stderr
    assert not [word for word in ("ninja", "mold", "apt", "not found", "/etc/hosts") if word in done.stderr]


DEBIAN_12 = {"dpkg-query": "exit 1", "g++": "echo 12.2.0", "cmake": "echo cmake version 3.25.1"}


@pytest.mark.skipif(not os.path.exists("/etc/debian_version"), reason="needs Debian")
@pytest.mark.parametrize("script", ["deploy/demo", "test/run", "deploy/package", "deploy/archive"])
def test_a_debian_with_old_tools_is_told_before_anything_is_installed(host, script):
    done = host(script, **DEBIAN_12)
    assert (done.returncode, done.stdout) == (1, "")
    assert "GCC 16 or later (found 12.2)" in done.stderr and "Run deploy/toolchain" in done.stderr


@BOTH
def test_a_debian_with_old_tools_uses_its_engine(host, script):
    assert host(script, docker=ENGINE, **DEBIAN_12).returncode == 7


def test_the_toolchain_asks_for_micromamba(host):
    done = host("deploy/toolchain")
    assert done.returncode == 1 and "install micromamba" in done.stderr


def test_the_toolchain_replaces_no_command_of_the_user(host, tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/node").touch()
    done = host("deploy/toolchain", tmp_path, micromamba="exit 7", readlink="exit 1")
    assert done.returncode == 1 and "bin/node is in the way" in done.stderr


def test_the_toolchain_asks_for_exact_builds_of_the_compiler(host, tmp_path):
    done = host("deploy/toolchain", tmp_path / "new", uname="echo x86_64", rm="",
                micromamba='case "$*" in *--no-deps*) echo "$*"; exit 7 ;; esac')
    wanted = done.stdout.partition("--no-deps")[2].split()
    assert done.returncode == 7 and any(each.startswith("gxx_impl_linux-64=16.") for each in wanted)
    assert [each for each in wanted if not re.fullmatch(r"[\w-]+=\d+\.\d+\.\d+=\*_\d+", each)] == []


def test_an_engine_that_does_not_answer_is_named(host):
    assert "'docker info' fails: start docker" in host("deploy/demo", system="Darwin", docker="exit 1").stderr


@pytest.mark.parametrize("docker, wanted, chosen", [(ENGINE, "", "docker"), ("exit 1", "", "podman"),
                                                    (ENGINE, "podman", "podman")], ids=["first", "stopped", "named"])
def test_the_container_gets_the_arguments_and_gives_the_exit_code(host, docker, wanted, chosen):
    done = host("test/run", "-k", "a name * $x", system="Darwin", docker=docker, podman=ENGINE,
                env={"BELLHOP_CONTAINER": wanted, "JOBS": "5"})
    words = done.stdout.splitlines()
    assert (done.returncode, words[words.index("run") - 1]) == (7, chosen)
    assert words[-3:] == ["test/run", "-k", "a name * $x"] and "JOBS=5" in words


@pytest.mark.parametrize("env", [{}, {"BELLHOP_IN_CONTAINER": "1"}], ids=["outside", "inside"])
def test_tests_that_mount_are_refused_before_they_are_built(host, env):
    done = host("test/run", "fault", docker=ENGINE, env=env)
    assert (done.returncode, done.stdout) == (1, "") and "Run it on Debian 12" in done.stderr


def test_an_unknown_engine_is_refused(host):
    done = host("deploy/demo", env={"BELLHOP_CONTAINER": "yes"})
    assert done.returncode == 2 and "allowed: docker podman" in done.stderr


@pytest.mark.parametrize("system, debian_version, kind", [
    ("debian", "11.11", ""), ("debian", "12.5", "debian"), ("debian", "13.0", "debian"),
    ("debian", "forky/sid", "debian"), ("ubuntu", "bookworm/sid", ""), ("ubuntu", "trixie/sid", "derived")])
def test_apt_is_used_only_where_its_packages_are_recent_enough(tmp_path, system, debian_version, kind):
    (tmp_path / "os-release").write_text(f"ID={system}\nID_LIKE=debian\n")
    (tmp_path / "debian_version").write_text(f"{debian_version}\n")
    script = 'dpkg-query() { :; }; . "$0"; debian_kind "$1"'
    assert subprocess.check_output(["bash", "-c", script, ROOT / "deploy/host.sh", tmp_path], text=True).strip() == kind
