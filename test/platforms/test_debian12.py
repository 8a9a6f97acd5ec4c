"""A fresh Debian 12: the README's two commands after deploy/toolchain, and whether each label installs the rest."""

import resource

import pytest

from machine import DEMO_PASSED, TESTS_PASSED, Machine
from support.labels import known_labels

BUDGET_CPU_MINUTES = 20
BUDGET_DEMOS = 2.5  # for a slow machine


def cpu_minutes():
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return (used.ru_utime + used.ru_stime) / 60


def from_nothing(machine, command, passed):
    """The CPU-minutes of a command, with the installation of its packages and without the compiler cache."""
    before = cpu_minutes()
    assert passed in machine.in_checkout(f"time {command}", CCACHE_RECACHE="1")
    return cpu_minutes() - before


def add_security_updates(machine):
    """Debian's installer and images have that archive, but debootstrap leaves it out. Only it has clang 22."""
    sources = machine.path("/etc/apt/sources.list")
    _, mirror, release, component = sources.read_text().split()
    sources.write_text(f"{sources.read_text()}deb {mirror}-security {release}-security {component}\n")
    machine.run("apt-get", "update", "-q")


@pytest.fixture(scope="module")
def debian():
    with Machine("debian12", "bookworm") as machine:
        add_security_updates(machine)
        machine.clone()
        machine.own_packages = machine.run("apt-mark", "showmanual").stdout.split()
        machine.install_toolchain()
        yield machine


def test_both_commands_of_the_readme_pass_and_the_tests_keep_their_budget(debian):
    tests = from_nothing(debian, "test/run", TESTS_PASSED)
    with Machine("debian12-demo", "bookworm") as another:
        another.clone()
        another.install_toolchain()
        demo = from_nothing(another, "deploy/demo", DEMO_PASSED)
    assert tests <= max(BUDGET_CPU_MINUTES, BUDGET_DEMOS * demo)


def remove_what_others_installed(debian, label):
    """That is far quicker than a fresh root for each label."""
    keep = {*debian.own_packages, *debian.in_checkout(f"test/run --packages {label}").split()}
    installed = set(debian.run("dpkg-query", "--show", "--showformat=${Package} ").stdout.split())
    debian.run("apt-mark", "auto", *installed)
    debian.run("apt-mark", "manual", *installed & keep)
    debian.run("apt-get", "autopurge", "-o", "APT::AutoRemove::RecommendsImportant=false",
               "-o", "APT::AutoRemove::SuggestsImportant=false")
    debian.in_checkout("rm -rf build/{node,s3rver,azurite,kubernetes,eslint,rabbitmq-*,dev/CMakeCache.txt}")


# Labels with similar packages are neighbours, so that few are installed twice. Any other label comes last.
ORDER = ("quick s3 newer debian13 amqp10_basics amqp10 core extended upgrade long clients deploy roots broker flow "
         "fault releases debian12 arm64 unit unit_cpp catch3 lint tidy corpus fuzz").split()


@pytest.mark.parametrize("label", dict.fromkeys([*ORDER, *known_labels()]))
def test_a_label_installs_what_it_needs(debian, label):
    remove_what_others_installed(debian, label)
    said = debian.in_checkout(f"test/run --set-up {label} && test/platforms/check_needs {label}")
    assert f"{label} has what it needs" in said
