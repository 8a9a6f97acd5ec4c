"""The time that publishes and deliveries wait goes to the right reason. The waits for a bucket are in
s3/test_bucket_wait_times.py, and those for the broker in fault/test_broker_wait_times.py."""

import re
import select
import time

import pytest

from support.bellhop import run_cli
from support.gate import SUPPORT, preloaded
from support.proxy import Proxy
from support.rabbitmq import wait_until
from support.scripted_broker import background
from support.wait_clients import BEYOND_A_SOCKET, LARGE, PROTOCOLS, SMALL, needs_amqp10, sidecars
from support.wait_times import DIRECTIONS, PATIENCE_S, Waits, reasons

each_protocol = pytest.mark.parametrize("protocol", PROTOCOLS)
BEYOND_THE_BUDGET = [bytes(60_000)] * 30  # below the threshold, so they wait in memory
SMALL_BUDGET = {"limits": {"inflight_bytes": "1MiB"}}


@pytest.fixture
def sidecar(bellhop, broker, name):
    with sidecars(bellhop, broker, name) as start:
        yield start


def spooled(folder):
    return {"spool": {"path": str(folder / "spool")},
            "routes": [{"name": "all", "match": {"exchange": "", "routing_key": "#"}, "durability": "spool"}]}


def test_every_reason_is_there_from_the_start(sidecar):
    it = sidecar()
    nothing = dict.fromkeys(reasons(), 0)
    for waits in it.publishes, it.deliveries:
        assert waits.seconds() == nothing
        assert waits.last_minute() == {"messages": 0, "ms": nothing}
        assert re.fullmatch(r"none in the last \d+ s", waits.line())
    history = wait_until(lambda: (found := it.publishes.admin.get("/history").json())["counters"]["age_ms"] and found)
    zeros = [0] * len(history["counters"]["age_ms"])
    assert history["wait_ms"] == {direction: dict.fromkeys(reasons(), zeros) for direction in DIRECTIONS}


@each_protocol
def test_neither_an_empty_queue_nor_the_consumers_work_is_a_wait(sidecar, protocol):
    it = sidecar()
    client = it.connect(protocol)
    client.subscribe()
    wait_until(lambda: it.deliveries.admin.status()["sessions"], what="the consumer's session")
    it.deliveries.assert_none()
    assert not any(it.publishes.seconds().values()) and not any(it.deliveries.seconds().values())
    it.side.send(SMALL)
    assert client.take(settle=False) == SMALL
    it.deliveries.assert_none()


def test_a_session_counts_once_however_many_of_its_publishes_wait(sidecar, gate):
    it = sidecar(env=gate.env)
    first, second = it.connect("0-9-1"), it.connect("0-9-1")
    gate.close()
    began = time.monotonic()
    for channel in first.connection.channel(), first.connection.channel():
        for _ in range(2):
            channel.publish("", it.side.queue, LARGE)
    it.publishes.assert_counts("store")
    assert sum(it.publishes.seconds().values()) <= time.monotonic() - began + 0.02  # the daemon's clock is coarse

    second.channel.publish("", it.side.queue, LARGE)
    it.publishes.wait_for("store", "store")
    began, before = time.monotonic(), it.publishes.seconds()
    wait_until(lambda: it.publishes.seconds_since(before).get("store", 0) > 1.5 * (time.monotonic() - began) + 0.1,
               PATIENCE_S, "a counter that grows for both sessions")
    gate.open()


def test_the_time_of_a_session_outlasts_it_and_a_reload(sidecar, gate):
    it = sidecar(env=gate.env)
    client = it.connect("0-9-1")
    client.publish(LARGE)
    gate.close(call="pread")
    client.subscribe()
    it.deliveries.assert_counts("store")
    it.daemon.reconfigure(claim_check={"threshold": "100KiB"})
    it.deliveries.assert_counts("store")
    client.close()
    gate.open()
    wait_until(lambda: not it.deliveries.admin.status()["sessions"], what="the session's end")
    it.deliveries.assert_none()
    assert it.deliveries.last_minute()["ms"]["store"] >= 600


@pytest.mark.parametrize("protocol", PROTOCOLS[:2])
def test_the_memory_budget_takes_precedence_over_the_upload_that_fills_it(sidecar, gate, protocol):
    it = sidecar(SMALL_BUDGET, env=gate.env)
    client = it.after_healthy_traffic(protocol, LARGE)
    gate.close()
    publishing = background(client.publish, LARGE, *BEYOND_THE_BUDGET)
    it.publishes.assert_slowed_by("memory")
    gate.open()
    publishing.result()
    it.publishes.assert_none()


@pytest.fixture
def slow_spool(sidecar, rabbit, gate, tmp_path):
    """start(protocol) -> a sidecar without a broker whose spool cannot flush, and its client."""
    with Proxy(rabbit.upstream) as proxy:
        def start(protocol, config=()):
            it = sidecar({**spooled(tmp_path), "broker": {"url": proxy.url}, **dict(config)},
                         env={**gate.env, **preloaded(SUPPORT / "gated_spool.c", tmp_path)})
            client = it.connect(protocol)
            client.publish(SMALL)
            it.publishes.note_healthy()
            proxy.refuse()
            proxy.cut()
            wait_until(lambda: not any(each["at_broker"] for each in it.publishes.admin.status()["sessions"]))
            client.publish(SMALL)
            gate.close(call="fdatasync")
            return it, client
        yield start


@pytest.mark.parametrize("protocol", ["0-9-1", "http"])  # AMQP 1.0 has no spool
def test_a_publisher_waits_for_the_spools_disk(slow_spool, gate, protocol):
    it, client = slow_spool(protocol)
    publishing = background(client.publish, SMALL)
    it.publishes.assert_slowed_by("spool")
    gate.open()
    publishing.result()
    it.publishes.assert_none()


def test_http_publishers_wait_for_the_memory_budget(slow_spool, gate):
    it, client = slow_spool("http", SMALL_BUDGET)
    publishing = background(client.publish, *BEYOND_THE_BUDGET)
    it.publishes.assert_slowed_by("memory")
    gate.open()
    publishing.result()
    it.publishes.assert_none()


def test_a_publish_that_the_spool_does_not_take_waits_for_a_broker(spooling):
    it = spooling()
    up, waits = it.publisher(), Waits(it.daemon, "publish")
    it.broker_leaves()
    waits.assert_none()
    up.channel.publish("", it.plain, SMALL)
    waits.assert_slowed_by("broker_away")
    it.broker_returns()
    assert up.channel.confirms(1) == {1: "ack"}
    waits.assert_none()


@each_protocol
def test_a_publisher_that_stops_within_a_large_body_waits_for_itself(sidecar, protocol):
    it = sidecar()
    finish = it.after_healthy_traffic(protocol, LARGE).publish_half(LARGE)
    it.publishes.assert_slowed_by("client")
    finish()
    it.publishes.assert_none()


def test_an_http_client_that_does_not_read_keeps_no_session_waiting(sidecar):
    """The session also serves the queue's other leases, so the door takes the payload whole."""
    it = sidecar()
    client = it.after_healthy_traffic("http", LARGE)
    client.publish(BEYOND_A_SOCKET)
    client.subscribe()
    assert select.select([client.wire.socket], [], [], 60)[0]
    it.deliveries.assert_none()
    assert client.take() == BEYOND_A_SOCKET


@pytest.mark.parametrize("protocol", [each for each in PROTOCOLS if each != "http"])
def test_a_consumer_that_does_not_read_waits_for_itself(sidecar, protocol):
    it = sidecar()
    client = it.after_healthy_traffic(protocol, LARGE)
    client.publish(BEYOND_A_SOCKET)
    client.subscribe()
    it.deliveries.assert_slowed_by("client")
    it.publishes.assert_none()
    assert client.take() == BEYOND_A_SOCKET
    it.deliveries.assert_none()


def test_a_consumer_that_does_not_read_small_messages_waits_for_itself(sidecar):
    it = sidecar()
    client = it.after_healthy_traffic("0-9-1", SMALL)
    it.side.send(*BEYOND_THE_BUDGET)
    client.subscribe()
    it.deliveries.assert_slowed_by("client")
    assert [client.take(settle=False) for _ in BEYOND_THE_BUDGET] == BEYOND_THE_BUDGET
    it.deliveries.assert_none()


@needs_amqp10
def test_a_receiver_with_a_closed_window_waits_for_itself(sidecar):
    it = sidecar()
    it.after_healthy_traffic("1.0", LARGE).publish(LARGE)
    client = it.connect("1.0", window=1, renews=False)
    client.subscribe()
    client.session.wait(lambda: client.session.window_left == 0, "the window's only frame")
    it.deliveries.assert_slowed_by("client")
    client.session.open_window(100)
    assert client.take() == LARGE
    it.deliveries.assert_none()


def test_a_publish_behind_a_get_waits_for_the_channels_order(sidecar, gate):
    it = sidecar(env=gate.env)
    client = it.after_healthy_traffic("0-9-1", SMALL)
    client.publish(LARGE)
    gate.close(call="pread")
    client.channel.send("basic.get", queue=it.side.queue, no_ack=True)
    publishing = background(client.publish, SMALL)
    it.publishes.assert_slowed_by("order")
    it.deliveries.assert_slowed_by("store")
    gate.open()
    publishing.result()
    it.publishes.assert_none()


@each_protocol
def test_a_delivery_without_its_identity_waits_for_the_configuration(sidecar, tmp_path, protocol):
    recipient = run_cli("keygen", tmp_path / "identity").stdout.strip()
    store = {"type": "filesystem", "path": str(tmp_path), "encrypt": {"recipients": [recipient]}}
    it = sidecar({"stores": {"claims": store}})
    client = it.after_healthy_traffic(protocol, SMALL)
    client.publish(LARGE)
    client.subscribe()
    it.deliveries.assert_slowed_by("configuration")
    store["encrypt"]["identities"] = [f"${{file:{tmp_path / 'identity'}}}"]
    it.daemon.reconfigure(stores={"claims": store})
    assert client.take() == LARGE
    it.deliveries.assert_none()
