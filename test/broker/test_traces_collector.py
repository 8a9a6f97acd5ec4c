"""Collectors that are missing, slow, refusing or answer nonsense: runs go on, and the operator learns why."""

import time

import pytest

from support.admin import Admin
from support.bellhop import short_waits
from support.collector import Collector, response
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S
from support.runs import Tracked

SECRET = "Bearer s3cr3t-t0ken"


@pytest.fixture
def traced(site, bellhop):
    def make(url, *steps, answer_ms=600_000, **keys):
        config = {"traces": {"endpoint": url, "headers": {"authorization": SECRET}}, "log": {"level": "trace"}}
        return Tracked(site, lambda config: bellhop(config, env=short_waits(collector=answer_ms)), *steps or ["pick"],
                       config={**config, **keys.pop("config", {})}, **keys)
    return make


def counts(line):
    metrics = Admin(line.daemon.admin_socket).metrics()
    return tuple(metrics["bellhop_spans_total", f"outcome={outcome}"] for outcome in ("sent", "dropped"))


def wait_counts(line, sent, dropped):
    wait_until(lambda: counts(line) == (sent, dropped), TIMEOUT_S, f"{sent} spans sent and {dropped} dropped")


def shown(line):
    """All that an operator could paste into a ticket."""
    admin = Admin(line.daemon.admin_socket)
    commands = [line.cli(name) for name in ("check", "status", "doctor")]
    return "".join([line.daemon.log, admin.get("/status").body, *(done.stdout + done.stderr for done in commands)])


def test_spans_wait_for_a_collector_that_starts_late(traced):
    port = free_port()
    line = traced(f"http://127.0.0.1:{port}")
    line.start()
    line.hop("pick")
    line.daemon.wait_log("spans wait for the collector")
    done = line.cli("doctor")
    assert done.returncode == 1 and f"127.0.0.1:{port}/v1/traces" in done.stdout
    with Collector(port) as collector:
        wait_counts(line, 3, 0)
        assert collector.requests[0].headers["authorization"] == SECRET
        line.daemon.wait_log("the collector takes spans again")
        done = line.cli("doctor")
        assert done.returncode == 0 and "takes spans" in done.stdout
        assert len(collector.spans) == 3


@pytest.mark.parametrize("raw", [response(502), response(504), b"", None], ids=["502", "504", "closed", "silent"])
def test_a_batch_is_sent_again(traced, collector, raw):
    collector.answer = lambda request: raw
    line = traced(collector.url, answer_ms=1000 if raw is None else 600_000)
    line.start()
    line.daemon.wait_log("spans wait for the collector")
    collector.answer = None
    wait_counts(line, 1, 0)
    assert collector.requests[0].body == collector.requests[-1].body


def test_retry_after_is_honoured(traced, collector):
    times = []

    def throttle(_):
        times.append(time.monotonic())
        return response(429, retry_after=3) if len(times) == 1 else response(200)

    collector.answer = throttle
    line = traced(collector.url)
    line.start()
    wait_counts(line, 1, 0)
    assert times[1] - times[0] >= 2.9


@pytest.mark.parametrize("raw, reason", [
    (response(401, SECRET.encode()), "answered 401: check traces.headers"),
    (response(307, location="/elsewhere"), "answered 307: check traces.endpoint"),
    (response(500, SECRET.encode()), "answered 500"),
    (response(200, b"<html>" + SECRET.encode()), "is not OTLP's"),
    (response(200, b"[" * 1_000_000), "is not OTLP's"),
    (response(200, b'{"partialSuccess":{"rejectedSpans":"9","errorMessage":"%b"}}' % SECRET.encode()), "rejected some"),
], ids=["401", "redirect", "500", "html", "huge", "rejected"])
def test_a_refused_batch_is_dropped_counted_and_logged_without_secrets(traced, collector, raw, reason):
    collector.answer = lambda request: raw
    line = traced(collector.url)
    for dropped in 1, 2:
        line.start()
        wait_counts(line, 0, dropped)
    assert len(collector.requests) == 2
    line.daemon.assert_logged(reason)
    assert "s3cr3t" not in shown(line)
    collector.answer = None
    line.start()
    wait_counts(line, 1, 2)


def test_an_answer_that_is_no_http_is_logged_without_secrets(traced, collector):
    collector.answer = lambda request: b"\x00\x01" + SECRET.encode() + b"\r\n\r\n"
    line = traced(collector.url)
    line.start()
    line.daemon.wait_log("spans (are dropped|wait for the collector)")
    assert "s3cr3t" not in shown(line)


def test_a_collector_that_hangs_holds_up_no_run_and_gets_at_most_4_mib(traced, collector, site):
    collector.answer = lambda request: None
    line = traced(collector.url, {"name": "pick", "advance": "ack"}, "ship", config={"log": {"level": "info"}})
    runs = 4000
    frames = b"".join(line.channel.publish_frames("orders", "new", b"order", message_id="m" * 250))
    line.channel.client.send_raw(frames * runs)
    while line.channel.wait_for("basic.ack").delivery_tag < runs:
        pass
    worker = site.worker(line.daemon, line.queue("pick"), prefetch=200)
    for _ in range(runs):
        worker.ack(worker.deliver().delivery_tag)
    site.wait_count(line.queue("ship"), runs)
    line.wait_written(2 * runs)
    line.daemon.wait_log("4 MiB of spans are waiting")
    assert len(collector.requests) == 1
    sent, dropped = counts(line)
    assert sent == 0 and dropped > 0
    collector.answer = None
    collector.hang_up()
    wait_counts(line, 3 * runs - dropped, dropped)
    assert 3.9 < sum(map(len, collector.taken)) / 2**20 <= 4.001
    line.daemon.wait_log("there is room for spans again")


def test_a_collector_that_hangs_does_not_keep_bellhop_from_ending(traced, collector, site):
    collector.answer = lambda request: None
    line = traced(collector.url, config={"limits": {"drain_timeout": "10m"}})
    line.start()
    wait_until(lambda: collector.requests, TIMEOUT_S, "a request")
    site.clients.pop().abort()
    assert line.daemon.stop() == 0
