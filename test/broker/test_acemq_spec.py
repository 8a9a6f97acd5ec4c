"""The requirements of AceMQ's specification (AceMQ-Company/acemq-amqp-tck) that show on the wire, by their numbers.

Lines marked "differs" pin what docs/wire-format.md names as a difference."""

import json
import re
import socket
import time
import uuid

import pytest

from support import amqp, slips
from support.bellhop import run_cli
from support.retries import ATTEMPT, ERROR, TIMEOUT_S, nack, publish, rule

ID, CAUSE = "x-acemq-id", "x-acemq-causation"
CARRIED = {"x-acemq-type": "scan", "x-acemq-version": 3, "x-acemq-correlation": "order-7", "tenant": "north",
           "x-acemq-first-seen": 1234567, "x-acemq-origin": "shop@host", "x-acemq-unknown": "kept"}
ENVELOPE = {ID: "first", CAUSE: "click", ATTEMPT: 1, **CARRIED}
SECONDS = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"


def has(message, headers):
    return {name: message.headers.get(name) for name in headers} == headers


def take(site, queue):
    site.wait_count(queue, 1)
    return site.direct.get_wait(queue)


def test_env_001_to_012_a_stamp_fills_in_only_what_is_missing(site, bellhop):
    queue = site.queue()
    channel = site.channel(bellhop({"service": "shop", "stamp": {"envelope": "acemq"}}).socket)
    site.direct.call("queue.bind", queue=queue, exchange="amq.fanout")
    for key, kind in ("order.new", "order.new"), ("", "message"):
        before_ms = int(time.time() * 1000)
        assert publish(channel, "amq.fanout", key, b"{}") == "ack"
        got = take(site, queue)
        own, headers = str(uuid.UUID(got.properties["message_id"])), dict(got.headers)
        assert headers.pop("x-acemq-first-seen") in range(before_ms - 1000, int(time.time() * 1000) + 1)
        assert headers == {ID: own, "x-acemq-correlation": own, "x-acemq-type": kind, "x-acemq-version": 1, ATTEMPT: 1,
                           "x-acemq-origin": f"shop@{socket.gethostname()}"}
        assert got.properties["delivery_mode"] == 2
    assert publish(channel, "", queue, b"{}", headers=ENVELOPE, message_id="first", delivery_mode=1) == "ack"
    got = take(site, queue)
    assert got.headers == ENVELOPE and got.properties["delivery_mode"] == 1


def test_claim_001_002_frames_and_files(site, bellhop):
    queue, daemon = site.queue(), bellhop({"claim_check": {"threshold": 4, "inline_framing": "always"}})
    channel = site.channel(daemon.socket)
    assert publish(channel, "", queue, b"123") == "ack" and take(site, queue).body == b"\xac\x01\x00123"
    assert publish(channel, "", queue, b"1234", content_type="application/json") == "ack"
    got = take(site, queue)
    assert got.body[:3] == b"\xac\x01\x01" and got.properties["content_type"] == "application/json"
    assert (daemon.store_path / got.body[3:].decode()).read_bytes() == b"1234"
    foreign, worker = daemon.store_path / str(uuid.uuid4()), site.worker(daemon, queue)
    foreign.write_bytes(b"a library's")
    for _ in range(2):
        site.put(queue, b"\xac\x01\x01" + foreign.name.encode())
        assert worker.deliver().body == b"a library's"
        worker.ack(0, multiple=True)


def declared_line(site, bellhop, **config):
    name = site.name("p")
    daemon = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                      "pipelines": {name: {"advance": "publish",
                                           "declare": True, "envelope": "acemq", "steps": ["a", "b", "c"]}}, **config})
    daemon.wait_log("pipelines declared", TIMEOUT_S)
    return name, daemon


@pytest.mark.parametrize("form", ["route", "itinerary"])
def test_slip_001_to_007_a_hop_is_a_new_message_of_the_same_run(site, bellhop, form):
    name, daemon = declared_line(site, bellhop, slip={"envelope": "acemq"})
    stops = [slips.stop(name, step, step) for step in "abc"]
    slip = slips.declared("abc") if form == "route" else slips.itinerary(*stops)
    site.put(f"{name}.a", b"job", headers={**ENVELOPE, **slip}, message_id="first")
    ids = ["click"]
    for position, step in enumerate("abc"):
        worker = site.worker(daemon, f"{name}.{step}")
        got = worker.deliver()
        assert has(got, {**CARRIED, ATTEMPT: 1, CAUSE: ids[-1]}) and got.headers[ID] not in ids
        assert position == 0 or (got.exchange, got.routing_key) == (name, step)
        assert got.properties["message_id"] == "first"  # differs from ENV-002
        if form == "route":
            assert has(got, {**slip, slips.POSITION: position, slips.ITINERARY: None})
        else:
            carried = json.loads(got.headers[slips.ITINERARY])
            assert all(re.fullmatch(SECONDS, each.pop("completedAt")) for each in carried.setdefault("done", []))
            assert carried == {"done": stops[:position], "steps": stops[position:]} and slips.ROUTE not in got.headers
        ids.append(got.headers[ID])
        slips.hop(worker, got, b"result", message_id="first")
        worker.wait_for("basic.ack")
        worker.close()
    assert [site.count(f"{name}.{step}") for step in "abc"] == [0, 0, 0]


def test_slip_002_007_an_itinerary_wins_and_renews_its_id_only_under_the_key(site, bellhop):
    queue, daemon = site.queue(), bellhop({"slip": {"allowed_exchanges": [""]}})
    channel = site.channel(daemon.socket)
    both = {**slips.declared("ab"), **slips.itinerary(slips.stop("", "here"), slips.stop("", queue))}

    def hop(headers, **properties):
        assert publish(channel, "bellhop.next", "", b"job", headers={**both, **headers}, **properties) == "ack"
        got = take(site, queue).headers
        return got.get(ID), got.get(CAUSE)
    assert hop({ID: "one"}) == ("one", None)
    daemon.reconfigure(slip={"envelope": "acemq"})
    channel = site.channel(daemon.socket)
    new, cause = hop({ID: "one"})
    assert uuid.UUID(new) and cause == "one" and hop({ID: "two"})[0] != new
    assert hop({ID: "one"}) == hop({}, message_id="one") == (new, "one")
    assert hop({}) == (None, None)


def test_slip_004_retry_008_without_retries_one_reject_is_final(site, bellhop):
    name, daemon = declared_line(site, bellhop)
    headers = {**ENVELOPE, **slips.declared("abc"), slips.POSITION: 0}
    site.put(f"{name}.a", b"job", headers=headers)
    worker = site.worker(daemon, f"{name}.a")
    nack(worker, worker.deliver(), requeue=False)
    dead = take(site, f"{name}.a.dlq")
    assert has(dead, headers) and site.count(f"{name}.b") == 0
    assert ERROR not in dead.headers  # differs


def test_retry_003_to_005_attempts_count_up_to_a_dead_letter(site, bellhop):
    queue = site.queue()
    worker = site.worker(bellhop(rule(queue, "50ms")), queue)
    site.put(queue, b"job", headers=ENVELOPE)
    for attempt in 1, 2:
        got = worker.deliver()
        assert has(got, {**ENVELOPE, ATTEMPT: attempt})
        nack(worker, got)
    dead = take(site, f"{queue}.dlq")
    assert has(dead, {**ENVELOPE, ATTEMPT: 2}) and "exhausted" in dead.headers[ERROR]


def test_retry_006_an_unreadable_body_is_parked_unchanged(site, bellhop):
    queue, body = site.queue(), b"\xac\x01\x01no key"
    site.worker(bellhop(), queue)
    site.put(queue, body, headers=ENVELOPE, message_id="first", content_type="text/csv")
    got = take(site, f"{queue}.parked")
    assert has(got, ENVELOPE) and got.headers[ERROR] and (got.exchange, got.body) == ("", body)
    assert (got.properties["message_id"], got.properties["content_type"]) == ("first", "text/csv")


def test_replay_001_002_env_013_a_replay_moves_and_marks_only_its_choice(site, bellhop):
    queue = site.queue()
    dead = site.direct.declare(f"{queue}.dlq", durable=True)
    for each in "abc":
        site.put(dead, each.encode(), message_id=each, headers=CARRIED)
    daemon = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}},
                     start=False)
    done = run_cli("replay", dead, "--id", "b", "-c", daemon.config_path, timeout=TIMEOUT_S)
    assert done.returncode == 0 and (site.count(dead), site.count(queue)) == (2, 1), done
    got = take(site, queue)
    assert got.body == b"b" and has(got, {**CARRIED, "acemq-replay-count": 1, "acemq-replayed-from": dead})
    assert re.fullmatch(SECONDS.replace("Z", r"\.\d{3}Z"), got.headers["acemq-replayed-at"])


def test_pub_001_002_a_hop_that_no_queue_takes_loses_nothing_without_confirms(site, bellhop):
    queue, daemon = site.queue(), bellhop({"slip": {"allowed_exchanges": [""]}})
    site.put(queue, b"job", headers=slips.itinerary(slips.stop("", queue), slips.stop("", "missing")))
    worker = site.channel(daemon.socket).client.channel()
    worker.call("basic.consume", queue=queue)
    slips.hop(worker, worker.deliver(), b"result")
    with pytest.raises(amqp.ChannelClosed):
        worker.deliver()
    assert take(site, queue).body == b"job"


def test_retry_001_002_007_a_refused_copy_loses_nothing_and_the_consumer_goes_on(site, bellhop):
    queue, unreadable = site.queue(), b"\xac\x01\x01no key"
    for kept in f"{queue}.dlq", f"{queue}.parked":
        site.direct.declare(kept, durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    worker = site.worker(bellhop(rule(queue, "50ms")), queue)
    site.put(queue, unreadable, b"job")
    for _ in range(2):
        nack(worker, worker.deliver())
    site.put(queue, b"next")
    got = worker.deliver()
    assert got.body == b"next"
    worker.ack(got.delivery_tag)
    worker.client.close()
    assert {site.direct.get_wait(queue).body for _ in range(2)} == {unreadable, b"job"}


def test_rr_003_a_reply_queue_gets_no_parked_queue(site, bellhop):
    caller = site.channel(bellhop().socket)
    queue = caller.declare(site.name("replies"), exclusive=True)
    caller.call("basic.consume", queue=queue)
    site.put(queue, b"\xac\x01\x01no key")
    assert take(site, "bellhop.parked").headers[ERROR] and site.count(f"{queue}.parked") is None
