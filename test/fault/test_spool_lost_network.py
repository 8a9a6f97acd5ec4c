"""bellhop's host loses its network, so TCP sends nothing, and has nothing to retransmit."""

import os

import pytest

from support import publishing
from support.backlog import bodies, config_for, state, wait_for
from support.thin_link import ThinLink, current_namespace, run_in

BEFORE_HEARTBEATS_S = 30
SPOOL_ALL = [{"name": "all", "durability": "spool"}]
ROUTE = "127.0.0.0/8 via 127.1.0.1"
ADDRESS = "127.1.0.2/24 dev wan"
LOSSES = {"interface": ("ip link set wan down", f"ip link set wan up; ip route add {ROUTE}"),
          "address": (f"ip address del {ADDRESS}", f"ip address add {ADDRESS} scope global; ip route add {ROUTE}"),
          "route": (f"ip route del {ROUTE}", f"ip route add {ROUTE}")}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can make a network")
@pytest.mark.parametrize("lost", LOSSES)
def test_the_spool_takes_over_before_the_heartbeats(bellhop, rabbit, broker, name, tmp_path, lost):
    queue = name()
    direct = publishing.declare(broker, queue, durable=True)
    with ThinLink(10_000) as link:
        url = "amqp://" + link.across(rabbit.port)
        with link.site(), current_namespace() as site:
            daemon = bellhop(config_for(tmp_path / "spool", {"url": url}, routes=SPOOL_ALL))
            up = publishing.publisher(daemon).channel
            up.publish("", queue, b"before")
            up.expect("basic.ack")
            run_in(site, LOSSES[lost][0])
            up.publish("", queue, b"during")
            up.expect("basic.ack", timeout=BEFORE_HEARTBEATS_S)
            assert state(daemon)["waiting"] == 1
            run_in(site, LOSSES[lost][1])
            wait_for(daemon, waiting=0)
            up.client.close()
    assert bodies(direct, queue) == [b"before", b"during"]
