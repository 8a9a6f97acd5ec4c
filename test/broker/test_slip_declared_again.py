"""`declare: true` holds in every virtual host in use, and after every loss of the broker."""

import contextlib
import json
import time

import pytest

from support import amqp, slips
from support.backlog import SLOW, hold_up_lane, speed_up, wait_for
from support.bellhop import run_cli
from support.proxy import Proxy
from support.rabbitmq import wait_until

LOGIN = {"username": "guest", "password": "guest"}


def remove(channel, pipeline):
    for suffix in ("", ".dlq", ".parked"):
        channel.call("queue.delete", queue=f"{pipeline}.one{suffix}")
    channel.call("exchange.delete", exchange=pipeline)


@pytest.fixture
def pipeline(broker, name):
    yield name("line")
    remove(broker.channel(), name("line"))


def config(pipeline):
    return {"pipelines": {pipeline: {"steps": ["one"], "declare": True}},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": pipeline}}]}


@contextlib.contextmanager
def held(daemon, vhost="/"):
    """Around a step that bellhop holds until the pipelines are declared. It holds it for 5 s at most, which a busy
    broker can exceed. Only then does the test wait for the declarations itself."""
    begin, began = len(daemon.log), time.monotonic()
    yield
    if time.monotonic() - began >= slips.DECLARATIONS_WAIT_S:
        daemon.wait_log(f"pipelines declared .*vhost={vhost} ", begin=begin, timeout=60)


def reload_with(daemon, sections):
    daemon.config_path.write_text(json.dumps({**json.loads(daemon.config_path.read_text()), **sections}))
    assert run_cli("reload", "--socket", daemon.admin_socket).returncode == 0


def start(channel, direct, pipeline):
    """The first start is confirmed, and went by the pipeline's exchange."""
    channel.publish("orders", "k", b"order")
    channel.expect("basic.ack")
    assert direct.get_wait(f"{pipeline}.one").exchange == pipeline


def test_a_second_virtual_host_gets_the_pipelines_also_those_of_a_reload(bellhop, rabbit, pipeline, name):
    vhost = name("vhost")
    rabbit.add_vhost(vhost)
    try:
        rabbit.set_permissions("guest", vhost=vhost)
        daemon = bellhop({"broker": LOGIN})
        direct = amqp.connect(rabbit.address, vhost=vhost).channel()
        channel = slips.confirming(amqp.connect(daemon.socket, vhost=vhost))
        reload_with(daemon, config(pipeline))
        daemon.wait_log(f"pipelines declared .*vhost={vhost}")
        start(channel, direct, pipeline)
        channel.client.close()
        remove(direct, pipeline)
        daemon.restart()
        with held(daemon, vhost):
            client = amqp.connect(daemon.socket, vhost=vhost, timeout=20)
        start(slips.confirming(client), direct, pipeline)
    finally:
        rabbit.delete_vhost(vhost)


def test_a_loss_that_no_session_saw_is_followed_by_the_declarations(bellhop, rabbit, broker, pipeline):
    with Proxy(rabbit.upstream) as proxy:
        daemon = bellhop({"broker": {"url": proxy.url, **LOGIN}, **config(pipeline)})
        daemon.wait_log("pipelines declared")
        proxy.refuse()
        proxy.cut()
        daemon.wait_log("pipelines not declared yet")
        remove(broker.channel(), pipeline)
        with held(daemon):
            proxy.accept()
            client = amqp.connect(daemon.socket, timeout=20)
        start(slips.confirming(client), broker.channel(), pipeline)


def test_a_session_that_stayed_goes_on_after_the_declarations(spooling, pipeline):
    it = spooling(config(pipeline))
    it.daemon.wait_log("pipelines declared")
    channel = it.publisher().channel
    start(channel, it.direct, pipeline)
    it.broker_leaves()
    remove(it.direct, pipeline)
    with held(it.daemon):
        it.broker_returns()
    start(channel, it.direct, pipeline)


def test_a_pipeline_that_a_reload_adds_during_an_outage_is_there_for_a_session_that_stayed(spooling, pipeline):
    it = spooling()
    channel = it.publisher().channel
    it.broker_leaves()
    reload_with(it.daemon, config(pipeline))
    with held(it.daemon):
        it.broker_returns()
    start(channel, it.direct, pipeline)


def test_the_spool_declares_in_a_second_virtual_host_that_no_session_has_opened(spooling, rabbit, pipeline, name):
    vhost = name("vhost")
    rabbit.add_vhost(vhost)
    try:
        rabbit.set_permissions("guest", vhost=vhost)
        settings = config(pipeline)
        settings["routes"][0]["durability"] = "spool"
        it = spooling(settings)
        direct = amqp.connect(rabbit.address, vhost=vhost).channel()
        channel = slips.confirming(amqp.connect(it.daemon.socket, vhost=vhost, timeout=20))
        it.daemon.wait_log(f"pipelines declared .*vhost={vhost}", timeout=60)
        it.broker_leaves()
        remove(direct, pipeline)
        channel.publish("orders", "k", b"spooled")
        channel.expect("basic.ack")
        channel.client.close()
        it.daemon.restart()
        it.broker_returns(wait=False)
        wait_until(lambda: it.admin.status()["spool"]["waiting"] == 0, 60, "an empty spool")
        assert direct.get_wait(f"{pipeline}.one").body == b"spooled"
    finally:
        rabbit.delete_vhost(vhost)


def test_a_start_that_finds_no_queue_has_it_declared_again(bellhop, broker, pipeline):
    daemon = bellhop({"broker": LOGIN, **config(pipeline)})
    channel, direct = slips.confirming(amqp.connect(daemon.socket, timeout=20)), broker.channel()
    daemon.wait_log("pipelines declared")
    direct.call("queue.delete", queue=f"{pipeline}.one")
    channel.publish("orders", "k", b"refused")
    channel.expect("basic.nack")
    wait_until(lambda: daemon.log.count("pipelines declared") == 2, what="the declarations")
    start(channel, direct, pipeline)


def test_a_hop_that_finds_no_queue_has_it_declared_again(bellhop, broker, pipeline):
    daemon = bellhop({"broker": LOGIN, "pipelines": {pipeline: {"advance": "publish",
                                                                "steps": ["zero", "one"], "declare": True}}})
    channel, direct = slips.confirming(amqp.connect(daemon.socket, timeout=20)), broker.channel()
    daemon.wait_log("pipelines declared")
    direct.call("queue.delete", queue=f"{pipeline}.one")
    channel.publish("bellhop.next", pipeline, b"refused", headers=slips.declared(["zero", "one"]))
    channel.expect("basic.nack")
    wait_until(lambda: daemon.log.count("pipelines declared") == 2, what="the declarations")
    channel.publish("bellhop.next", pipeline, b"taken", headers=slips.declared(["zero", "one"]))
    channel.expect("basic.ack")
    for suffix in ("", ".dlq", ".parked"):
        direct.call("queue.delete", queue=f"{pipeline}.zero{suffix}")


def test_a_spooled_start_that_finds_no_queue_has_it_declared_again(spooling, pipeline):
    settings = config(pipeline)
    settings["routes"] = [{**settings["routes"][0], "durability": "spool"}, {"name": "all", "durability": "spool"}]
    it = spooling({**settings, **SLOW})
    it.daemon.wait_log("pipelines declared")
    up = it.publisher()
    it.broker_leaves()
    hold_up_lane(up.channel, it.plain)
    up.channel.publish("orders", "k", b"start")
    up.channel.expect("basic.ack")
    it.broker_returns()
    it.take(1, it.plain)
    it.direct.call("queue.delete", queue=f"{pipeline}.one")
    speed_up(it.daemon)
    wait_for(it.daemon, waiting=0, set_aside=0)
    assert it.take(1, f"{pipeline}.one")[0].body == b"start"


def test_a_start_that_finds_no_exchange_has_it_declared_again(bellhop, broker, pipeline):
    daemon = bellhop({"broker": LOGIN, **config(pipeline)})
    client, direct = amqp.connect(daemon.socket, timeout=20), broker.channel()
    daemon.wait_log("pipelines declared")
    channel = slips.confirming(client)
    start(channel, direct, pipeline)
    direct.call("exchange.delete", exchange=pipeline)
    channel.publish("orders", "k", b"refused")
    channel.expect_close(404)
    wait_until(lambda: daemon.log.count("pipelines declared") == 2, what="the declarations")
    start(slips.confirming(client), direct, pipeline)
