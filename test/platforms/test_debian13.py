"""A fresh Debian 13: the README's install commands and deploy/package with the main job, deploy/demo and test/run.

The broker (RabbitMQ 4.3, unless test/run is told another) and the S3 server run outside that root.
"""

import re

import pytest

from machine import DEMO_PASSED, TESTS_PASSED, Machine
from support import amqp, slips
from support.bellhop import Bellhop
from support.claims import body_of
from support.documents import ROOT, blocks
from support.publishing import MIB, key_of
from support.s3 import S3rver

STEPS = ["validate", "dispatch"]


@pytest.fixture(scope="module")
def debian():
    with Machine("debian13", "trixie") as machine:
        machine.clone()
        machine.install_toolchain()
        machine.apt("git", "sudo")
        yield machine


@pytest.fixture(scope="module")
def from_source(debian):
    [commands] = [block for block in blocks(ROOT / "README.md", "sh") if "cmake --preset release" in block]
    debian.apt("ccache")
    said = debian.with_ccache(commands)
    assert not re.findall(r"^.*: warning: .*$", said, re.M)
    return "/usr/local/bin/bellhop"


@pytest.fixture(scope="module")
def from_package(debian):
    debian.in_checkout("deploy/package && sudo apt install ./build/package/bellhop_*.deb")
    assert debian.run("systemctl", "is-enabled", "bellhop.service", check=False).stdout == "disabled\n"
    return "/usr/bin/bellhop"


@pytest.fixture(params=["from_source", "from_package"])
def installed(request, debian, monkeypatch):
    """Options for a Bellhop that is the installed program, in the root, with the checkout out of its reach."""
    monkeypatch.setenv("BELLHOP_BIN", request.getfixturevalue(request.param))
    checkout = debian.path("/usr/src/bellhop")
    away = checkout.rename(checkout.with_name("away"))
    # With this link a path in the root is the same from outside and from inside.
    link = debian.path(debian.folder)
    link.symlink_to("/")
    # Elsewhere on the root filesystem, bellhop would take a new store for a volume that is not mounted.
    yield {"folder": debian.path(f"/tmp/{request.param}"), "wrapper": debian.command()}
    link.unlink()
    away.rename(checkout)


@pytest.mark.parametrize("store", ["directory", "bucket"])
def test_a_large_message_goes_through_a_store_and_a_pipeline_and_back(installed, store, rabbit, broker, name, tmp_path):
    pipeline, scan = name("fulfilment"), body_of(20 * MIB)  # more than RabbitMQ 4 takes
    config = {"broker": {"url": rabbit.url, "username": "guest", "password": "guest"},
              "pipelines": {pipeline: {"advance": "publish", "steps": STEPS, "declare": True}},
              "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": pipeline}}]}
    with S3rver(tmp_path) as s3:
        if store == "bucket":
            config["stores"] = {"claims": s3.store(probe=False)}
        with Bellhop(config, **installed) as daemon, amqp.connect(daemon.socket, timeout=60) as client:
            channel, direct = slips.confirming(client), broker.channel()
            channel.publish("orders", "order.new", scan)
            channel.expect("basic.ack")
            first = channel.get_wait(f"{pipeline}.validate", no_ack=False)
            assert first.body == scan
            slips.hop(channel, first, scan[::-1])
            channel.expect("basic.ack")
            key = key_of(direct.get_wait(f"{pipeline}.dispatch", no_ack=False))
            direct.close()
            assert (s3.get(key) if store == "bucket" else daemon.object(key)) == scan[::-1]
            assert channel.get_wait(f"{pipeline}.dispatch").body == scan[::-1]


@pytest.mark.parametrize("option", ["", "--http", "--s3"])
def test_the_demo(debian, option):
    assert DEMO_PASSED in debian.in_checkout(f"deploy/demo {option}")


def test_the_test_command_of_the_readme(debian):
    assert TESTS_PASSED in debian.in_checkout("test/run")
