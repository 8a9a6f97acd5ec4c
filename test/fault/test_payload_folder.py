"""The spool's folder for local payloads, on a mount that lacks something."""

import errno

import pytest

from support import amqp
from support.backlog import config_for
from support.disks import FailingDisk

REFUSED = "large publishes of spooling routes are refused"


@pytest.fixture
def config(tmp_path):
    return config_for(tmp_path / "spool", spool={"when": "always"}, routes=[{"name": "all", "durability": "spool"}])


def answer_to_a_large_publish(daemon, queue):
    with amqp.connect(daemon.socket) as client:
        channel = client.channel()
        channel.declare(queue, durable=True, arguments={"x-expires": 120_000})
        channel.call("confirm.select")
        channel.publish("", queue, bytes(1 << 20))
        return channel.wait_for(("basic.ack", "basic.nack")).name


def test_a_mount_that_cannot_flush_a_folder_takes_payloads(bellhop, config, name, tmp_path):
    disk = FailingDisk(tmp_path)
    with disk.failing("fsync-directory", errno.EINVAL):
        daemon = bellhop(config, env=disk.env)
        assert answer_to_a_large_publish(daemon, name()) == "basic.ack"
    daemon.wait_log("cannot be flushed")
    assert REFUSED not in daemon.log
