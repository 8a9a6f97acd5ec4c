"""A stream's consumer skips only what has no payload. Anything else is held, and parked once the fault is its own."""

import shutil

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import short_waits
from support.claims import MISSING, Consumer, body_of, claim, put_object
from support.fleet import directory, wait_held
from support.packing import Key, settings
from support.payloads import claim_headers
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, publish

IMPATIENT = {"consume": {"hold_max": "1ms"}}
EVENTS = [b"%02d" % number + (b"" if number % 2 else body_of(100_000)) for number in range(20)]
OF_ANOTHER_STORE = {"bellhop-claim-store": "removed", "bellhop-claim-key": MISSING}


def reader(site, daemon, stream):
    site.clients.append(amqp.connect(daemon.socket, TIMEOUT_S, vhost=site.vhost))
    return Consumer(daemon, stream, prefetch=100, arguments={"x-stream-offset": "first"}, client=site.clients[-1])


def stream_of_events(site, daemon):
    stream, channel = site.queue("stream"), site.channel(daemon.socket)
    for event in EVENTS:
        assert publish(channel, "", stream, event) == "ack"
    return stream


def failed_fetches(daemon, store):
    return Admin(daemon.admin_socket).metrics().get(("bellhop_restores_total", f"result=unavailable,store={store}"), 0)


def assert_reads_all(site, consumer, stream):
    for event in EVENTS:
        is_next = consumer.deliver().body == event
        assert is_next, f"event {event[:2]} is skipped"
    assert site.count(f"{stream}.parked") is None


def test_a_late_key_costs_no_event(site, bellhop, tmp_path):
    key = Key.make(tmp_path)
    store = directory(tmp_path / "claims", **settings(key, "~age", reads=False))
    daemon = bellhop({"stores": {"claims": store}, **IMPATIENT})
    stream = stream_of_events(site, daemon)
    consumer = reader(site, daemon, stream)
    daemon.wait_log("delivery held")
    daemon.reconfigure(stores={"claims": {**store, **settings(key, "~age")}})
    assert_reads_all(site, consumer, stream)


def test_a_late_new_key_costs_no_event_although_an_earlier_payload_is_readable(site, bellhop, tmp_path):
    old, new = Key.make(tmp_path), Key.make(tmp_path)
    store = directory(tmp_path / "claims", **settings(old, "~age"))
    daemon = bellhop({"stores": {"claims": store}, **IMPATIENT})
    writer = bellhop({"stores": {"claims": {**store, **settings(new, "~age")}}})
    stream = site.queue("stream")
    channels = [site.channel(daemon.socket), site.channel(writer.socket)]
    for number, event in enumerate(EVENTS):
        assert publish(channels[number > 0], "", stream, event) == "ack"
    consumer = reader(site, daemon, stream)
    wait_held(daemon, len(EVENTS) // 2 - 1)
    daemon.reconfigure(stores={"claims": {**store, "encrypt": {"identities": [old.identity, new.identity]}}})
    assert_reads_all(site, consumer, stream)


def test_a_reader_without_a_key_needs_no_payloads(site, bellhop, tmp_path):
    store = directory(tmp_path / "claims", **settings(Key.make(tmp_path), "~age", reads=False))
    daemon = bellhop({"stores": {"claims": store}, "queues": [{"match": "#", "payload": "none"}]})
    consumer = reader(site, daemon, stream_of_events(site, daemon))
    assert [consumer.deliver().headers["x-stream-offset"] for _ in EVENTS] == list(range(len(EVENTS)))


def test_a_long_outage_of_the_store_costs_neither_an_event_nor_the_channel(site, bellhop):
    daemon = bellhop(IMPATIENT)
    stream = stream_of_events(site, daemon)
    away = daemon.store_path.rename(daemon.folder / "away")
    consumer = reader(site, daemon, stream)
    wait_held(daemon, len(EVENTS) // 2)
    away.rename(daemon.store_path)
    assert_reads_all(site, consumer, stream)


def test_a_payload_of_another_store_ends_no_hold_in_an_outage(site, bellhop, tmp_path):
    stores = {each: directory(tmp_path / each) for each in ("away", "well")}
    daemon, stream = bellhop({"stores": stores, "claim_check": {"store": "well"}, **IMPATIENT}), site.queue("stream")
    for store in stores:
        key = put_object(tmp_path / store, store.encode())
        site.put(stream, claim(key), headers=claim_headers(key, store=store))
    moved = (tmp_path / "away").rename(tmp_path / "moved")
    consumer = reader(site, daemon, stream)
    # The third try follows one that has failed after the other payload was read.
    wait_until(lambda: failed_fetches(daemon, "away") >= 3 or site.count(f"{stream}.parked"), TIMEOUT_S, "three tries")
    moved.rename(tmp_path / "away")
    assert consumer.bodies(2) == [b"away", b"well"]


def test_an_expired_payload_stops_no_reader_that_has_another_name_for_its_store(site, bellhop):
    writer, stream = bellhop(), site.queue("stream")
    assert publish(site.channel(writer.socket), "", stream, EVENTS[0]) == "ack"
    site.put(stream, b"small")
    [key] = writer.objects()
    (writer.store_path / key).unlink()
    daemon = bellhop({"stores": {"renamed": directory(writer.store_path)}, **IMPATIENT})
    assert reader(site, daemon, stream).deliver().body == b"small"
    assert site.count(f"{stream}.parked") == 1


def test_a_reader_with_the_wrong_store_parks_nothing(site, bellhop, tmp_path):
    writer = bellhop()
    stream = stream_of_events(site, writer)
    daemon = bellhop({"stores": {"claims": directory(tmp_path / "other")}}, env=short_waits(wrong_store=1))
    consumer = reader(site, daemon, stream)
    wait_held(daemon, len(EVENTS) // 2)
    # One event would be parked if its payload came later than the next one.
    with daemon.frozen():
        shutil.copytree(writer.store_path, tmp_path / "other", dirs_exist_ok=True, ignore=shutil.ignore_patterns(".*"))
    assert_reads_all(site, consumer, stream)


@pytest.mark.parametrize("keys", [{}, {"undeliverable": "reject"}, {"stores": ["claims"]}],
                         ids=["default", "reject", "unlisted store"])
def test_one_unreadable_payload_is_parked_before_the_next_event_arrives(site, bellhop, keys):
    daemon, stream = bellhop({"consume": {"hold_max": "1ms", **keys}}), site.queue("stream")
    site.put(stream, claim(MISSING), headers=OF_ANOTHER_STORE)
    site.put(stream, b"plain", claim(put_object(daemon, b"stored")))
    consumer = reader(site, daemon, stream)
    assert consumer.deliver().body == b"plain"
    assert site.count(f"{stream}.parked") == 1
    assert consumer.deliver().body == b"stored"
    assert site.direct.get_wait(f"{stream}.parked").body == claim(MISSING)


def test_a_refused_park_closes_the_channel_before_the_next_event(site, bellhop):
    daemon, stream = bellhop(IMPATIENT), site.queue("stream")
    site.direct.declare(f"{stream}.parked", durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    site.put(stream, claim(MISSING), headers=OF_ANOTHER_STORE)
    site.put(stream, b"plain", claim(put_object(daemon, b"stored")))
    with pytest.raises(amqp.ChannelClosed) as closed:
        reader(site, daemon, stream).deliver()
    assert closed.value.code == 541


@pytest.mark.parametrize("keys", [{"stores": ["claims"]}, {}], ids=["declared", "undeclared"])
def test_an_event_of_a_removed_store_does_not_stop_the_small_events_behind_it(site, bellhop, keys):
    daemon, stream = bellhop({"consume": {"hold_max": "1ms", **keys}}), site.queue("stream")
    site.put(stream, claim(MISSING), headers=OF_ANOTHER_STORE)
    site.put(stream, b"small")
    consumer = reader(site, daemon, stream)
    assert consumer.deliver().body == b"small"
    assert site.count(f"{stream}.parked") == 1
