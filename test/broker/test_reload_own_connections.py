"""Open sessions, leases and the spool's forwarder follow a reload: to a renewed OAuth 2 token, or to another broker."""

import pytest

from support import amqp, http, rabbitmq, slips
from support.backlog import bodies, config_for, message, wait_for, write_spool
from support.oauth import oauth_node, reload_with, token
from support.proxy import Proxy
from support.publishing import KIB, declare, publisher

REFUSED = "broker does not take a spooled message"


@pytest.fixture
def oauth_rabbit():
    with oauth_node() as node:
        yield node


def test_every_open_connection_gets_a_renewed_token(oauth_rabbit, bellhop, tmp_path):
    """The new token may write and the old one may not, so nothing has to wait for an expiry."""
    direct = declare(amqp.connect(oauth_rabbit.address), "results", durable=True)
    direct.declare("jobs", durable=True)
    direct.publish("", "jobs", b"job", headers=slips.itinerary(slips.stop("", "jobs"), slips.stop("", "results")))
    write_spool(tmp_path / "spool", [message("results", b"spooled")])
    login = {"url": oauth_rabbit.url, "username": "app", "password": token("read", "configure")}
    daemon = bellhop(config_for(tmp_path / "spool", login, http={"enabled": True, "consume": ["jobs"]},
                                slip={"allowed_exchanges": [""]}))
    up, door = publisher(daemon), http.Door(daemon.socket)
    lease = door.post("/v1/queues/jobs/receive?wait=20s&lease=10m").headers["bellhop-lease"]
    daemon.wait_log(REFUSED)

    reload_with(daemon, password=token("read", "configure", "write"))
    up.channel.publish("", "results", b"published")
    up.channel.expect("basic.ack")
    assert door.post(f"/v1/leases/{lease}/next", b"result").status == 204
    wait_for(daemon, waiting=0, set_aside=0)
    assert sorted(bodies(direct, "results")) == [b"published", b"result", b"spooled"]
    up.client.close()


def test_a_busy_forwarder_moves_to_the_reloaded_broker(rabbit, bellhop, broker, name, tmp_path):
    direct, body = broker.channel(), bytes(20 * KIB)
    queue = slips.short_lived(direct, name(), **{"x-max-length": 1, "x-overflow": "reject-publish"})
    write_spool(tmp_path / "spool", [message(queue, b"first"), message(queue, body)])
    with Proxy(rabbit.upstream) as old, Proxy(rabbit.upstream) as new:
        daemon = bellhop(config_for(tmp_path / "spool", {"url": old.url}))
        daemon.wait_log(REFUSED)
        reload_with(daemon, url=new.url)
        rabbitmq.wait_until(lambda: new.carried("up") > len(body), what="the refused message at the new broker")
        assert direct.get_wait(queue).body == b"first"
        wait_for(daemon, waiting=0, set_aside=0)
        assert bodies(direct, queue) == [body]
        daemon.stop()
