"""A bucket's certificate authorities are parsed once, and again when they change."""

import os
import pathlib
import shutil
import subprocess

import pytest

from support.certificates import Authority
from support.claims import Side, body_of
from support.disks import needs_root
from support.publishing import publisher


@pytest.fixture
def bundle(tmp_path):
    """It lacks the bucket's authority."""
    return pathlib.Path(Authority(tmp_path / "stranger").ca)


@pytest.fixture
def start(bellhop, tls_s3rver, bundle):
    return lambda **options: bellhop({"stores": {"archive": tls_s3rver.store(probe=False)}},
                                     env={"AWS_CA_BUNDLE": str(bundle)}, **options)


@pytest.fixture
def publish(broker, name):
    def outcome(daemon):
        up = publisher(daemon)
        up.channel.publish("", Side(broker, name()).queue, body_of(70_000))
        return up.channel.confirms(1, timeout=60)[1]
    return outcome


def bytes_read(daemon):
    return int(pathlib.Path(f"/proc/{daemon.pid}/io").read_text().split()[1])


def test_a_bundle_is_read_again_only_when_it_has_changed(start, publish, bundle, tls_s3rver):
    padding = "# a comment\n" * 200_000
    bundle.write_text(padding + bundle.read_text())
    daemon = start()
    assert publish(daemon) == "nack"  # so each publish makes a new connection
    before = bytes_read(daemon)
    assert publish(daemon) == "nack" and bytes_read(daemon) - before < len(padding)

    shutil.copy(tls_s3rver.ca, bundle)
    assert publish(daemon) == "ack"


@needs_root
def test_an_authority_that_is_added_to_the_systems_directory_is_trusted(start, publish, tls_s3rver, tmp_path):
    directory = tmp_path / "certs"
    directory.mkdir()
    daemon = start(wrapper=["unshare", "-m", "sh", "-c", 'mount -nB "$0" /etc/ssl/certs && exec "$@"', str(directory)])
    assert publish(daemon) == "nack"
    shutil.copy(tls_s3rver.ca, directory)
    subprocess.run(["openssl", "rehash", directory], check=True)
    assert publish(daemon) == "ack"


def test_a_missing_bundle_is_named(start, publish, bundle):
    os.remove(bundle)
    daemon = start()
    assert publish(daemon) == "nack"
    daemon.wait_log(f"certificate file {bundle} cannot be read")
