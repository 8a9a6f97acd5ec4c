"""A release's spool with guests is forwarded whole, whether or not it has them in a lane of their own."""

import pathlib
import subprocess

import guests_scenario as scenario
import pytest
from spools_scenario import empty_vhost

from support import amqp
from support.backlog import wait_for

HERE = pathlib.Path(__file__).resolve().parent
FIRST = HERE / "5a28d5fd" / scenario.ARCHIVE


@pytest.mark.parametrize("archive", sorted({FIRST, *HERE.glob(f"*/{scenario.ARCHIVE}")}),
                         ids=lambda path: path.parent.name)
def test_each_route_arrives_in_order_at_a_broker_without_its_queues(bellhop, rabbit, tmp_path, archive):
    subprocess.run(["tar", "-xf", archive, "--no-same-owner", "-C", tmp_path], check=True)
    with empty_vhost(rabbit, scenario.VHOST):
        daemon = bellhop(scenario.config(tmp_path, rabbit.url))
        wait_for(daemon, waiting=0, forwarded=6, set_aside=0, bytes=0)
        with amqp.connect(daemon.socket, vhost=scenario.VHOST) as client:
            channel = client.channel()
            for queue, bodies in scenario.WAITING.items():
                got = [channel.get_wait(queue) for _ in bodies]
                assert [each.body for each in got] == bodies
                assert all(each.headers.items() >= scenario.HEADERS.items() for each in got)
                assert channel.get(queue) is None
