"""The spans of tracked runs (docs/traces.md). clients/test_traces.py has the tests with OpenTelemetry's libraries."""

import shlex
import time

import pytest

from support.bellhop import run_cli
from support.plain_steps import reply
from support.proxy import Proxy
from support.retries import TIMEOUT_S, nack, publish, verdict
from support.runs import Tracked, run_of

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
TRACEPARENT = f"00-{TRACE}-{PARENT}-01"


@pytest.fixture
def traced(site, bellhop, collector):
    def make(*steps, sample=1, config=None, **keys):
        traces = {"endpoint": collector.url, "sample": sample}
        return Tracked(site, bellhop, *steps, config={"traces": traces, **(config or {})}, **keys)
    return make


def named(spans, line):
    return [span.name.replace(f"{line.name}.", "").replace(f" {line.name}", "") for span in spans]


def test_a_run_has_spans_for_its_start_waits_steps_and_payloads(traced, collector):
    line = traced("pick", "ship")
    line.start(b"x" * 100_000, message_id="m1")
    delivery = line.take("pick")
    assert "traceparent" not in delivery.headers
    time.sleep(0.1)  # the work that is measured
    assert line.send_on(delivery, b"y" * 200_000) == "ack"
    run = line.hop("ship", b"")
    spans = collector.wait_spans(9)
    assert named(spans, line) == ["start", "store claims", "wait pick", "step pick", "fetch claims", "store claims",
                                  "wait ship", "step ship", "fetch claims"]
    start, _, wait, step = spans[:4]
    assert {span.trace for span in spans} == {run.replace("-", "")}
    assert [span.parent for span in spans] == [
        None, start.id, start.id, start.id, step.id, step.id, start.id, start.id, spans[7].id]
    assert step.attributes == {
        "messaging.system": "rabbitmq", "messaging.destination.name": line.queue("pick"), "messaging.message.id": "m1",
        "bellhop.run": run, "bellhop.attempt": 1, "bellhop.outcome": "hop", "bellhop.payload.size": 200_000}
    assert wait.began_ns <= wait.ended_ns == step.began_ns <= step.ended_ns - 90e6
    assert abs(step.ended_ns / 1e9 - time.time()) < TIMEOUT_S
    assert [(span.attributes["bellhop.store"], span.attributes["bellhop.payload.size"]) for span in spans[4:6]] == [
        ("claims", 100_000), ("claims", 200_000)]
    assert all(step.began_ns <= span.began_ns <= span.ended_ns <= step.ended_ns for span in spans[4:6])
    assert [span.error for span in spans] == [None] * 9
    request = collector.requests[0]
    assert (request.path, request.headers["content-type"]) == ("/v1/traces", "application/json")
    assert line.history(run, 3)["trace_ids"] == [start.trace]
    assert f"trace {start.trace}\n" in line.cli("runs", run).stdout


def test_each_attempt_and_undo_has_a_span_with_its_reason(traced, collector):
    line = traced({"name": "reserve", "undo": True}, "ship", retry=["10ms"])
    line.start()
    line.hop("reserve")
    nack(line.channel, line.take("ship"))
    assert verdict(line.channel, "bellhop.fail", line.take("ship"), "no such street") == "ack"
    line.hop("reserve.undo", b"")
    spans = collector.wait_spans(9)[3:]
    assert named(spans, line) == ["wait ship", "step ship"] * 2 + ["wait reserve.undo", "step reserve.undo"]
    assert [(span.attributes["bellhop.attempt"], span.attributes.get("error.type"), span.error)
            for span in spans[1::2]] == [
        (1, "retry", "the worker gave no reason"), (2, "undo", "no such street"), (1, None, None)]


def test_a_park_and_its_replay_stay_in_the_trace(traced, collector, site):
    line = traced("pick")
    line.start(b"x" * 100_000, headers={"traceparent": TRACEPARENT})
    payload = line.daemon.store_path / line.daemon.objects()[0]
    payload.rename(payload.with_name("aside"))
    worker = site.worker(line.daemon, line.queue("pick"))
    parked = collector.wait_spans(4)[-1]
    assert parked.attributes["bellhop.outcome"] == "park" and "no such object" in parked.error
    payload.with_name("aside").rename(payload)
    command = shlex.split(line.history(parked.attributes["bellhop.run"], 2)["command"])
    assert run_cli(*command[1:], timeout=TIMEOUT_S).returncode == 0
    assert line.send_on(worker.deliver(), channel=worker) == "ack"
    spans = collector.wait_spans(7)
    assert named(spans[4:], line) == ["replay pick", "step pick", "fetch claims"]
    assert {span.trace for span in spans} == {TRACE}


def test_steps_stay_in_the_publishers_trace_whatever_their_workers_copy(traced, collector):
    line = traced({"name": "ack", "advance": "ack"}, {"name": "reply", "advance": "reply"}, "drop", "last", sample=0)
    line.start(headers={"traceparent": TRACEPARENT})
    line.channel.ack(line.take("ack").delivery_tag)
    reply(line.channel, line.take("reply"))
    line.channel.wait_for("basic.ack")
    delivery = line.take("drop")
    slip = {name: value for name, value in delivery.headers.items() if name.startswith("x-acemq")}
    assert publish(line.channel, "bellhop.next", "", headers=slip) == "ack"
    last = line.take("last")
    assert last.headers["traceparent"] == TRACEPARENT
    assert line.send_on(last) == "ack"
    assert {(span.trace, span.parent) for span in collector.wait_spans(9)} == {(TRACE, PARENT)}


def test_a_reply_in_another_trace_is_linked(traced, collector):
    line = traced({"name": "ask", "advance": "reply"}, "last")
    line.start()
    reply(line.channel, line.take("ask"), headers={"traceparent": TRACEPARENT})
    assert collector.wait_spans(3)[2].links == [(TRACE, PARENT)]


def test_the_sampled_flag_wins_and_a_malformed_traceparent_counts_as_none(traced, collector):
    line = traced("pick")
    line.start(headers={"traceparent": TRACEPARENT[:-1] + "0"})
    unsampled = line.hop("pick")
    line.start(headers={"traceparent": TRACEPARENT.upper()})
    run = line.hop("pick")
    assert [span.trace for span in collector.wait_spans(3)] == [run.replace("-", "")] * 3
    assert "trace_ids" not in line.history(unsampled, 2)


def test_a_spooled_start_has_its_span_when_the_broker_has_it(traced, collector, site, tmp_path):
    with Proxy(site.node.upstream) as proxy:
        line = traced("pick", route={"durability": "spool"},
                      config={"spool": {"path": str(tmp_path / "spool")},
                              "broker": {"url": f"{proxy.url}/{site.vhost}"}})
        proxy.refuse()
        proxy.cut()
        line.start()
        proxy.accept()
        [start] = collector.wait_spans(1)
        assert start.trace == run_of(site.direct.get_wait(line.queue("pick"))).replace("-", "")
        site.clients.pop().abort()
        line.daemon.stop()


def test_the_standard_variables_fill_in_the_section(site, bellhop, collector):
    env = {"OTEL_EXPORTER_OTLP_ENDPOINT": f"{collector.url}/otlp/", "OTEL_SERVICE_NAME": "till",
           "OTEL_EXPORTER_OTLP_HEADERS": "x-team=a%20b,x-key=variable",
           "OTEL_RESOURCE_ATTRIBUTES": "service.name=other,region=north%2C1"}
    Tracked(site, lambda config: bellhop(config, env=env), "pick",
            config={"traces": {"headers": {"X-Key": "file"}}}).start()
    assert collector.wait_spans(1)[0].resource == {"service.name": "till", "region": "north,1"}
    [request] = collector.requests
    assert (request.path, request.headers["x-team"], request.headers.get_all("x-key")) == (
        "/otlp/v1/traces", "a b", ["file"])


@pytest.mark.parametrize("config, more", [({}, {}), ({"traces": {}}, {"OTEL_SDK_DISABLED": "TRUE"})])
def test_nothing_is_sent_without_the_section_or_when_disabled(site, bellhop, collector, config, more):
    env = {"OTEL_EXPORTER_OTLP_ENDPOINT": collector.url, **more}
    line = Tracked(site, lambda config: bellhop(config, env=env), "pick", config=config)
    line.start()
    assert "trace_ids" not in line.history(line.hop("pick"), 2)
    site.clients.pop().abort()
    line.daemon.stop()
    assert collector.requests == []


def test_a_reload_turns_traces_on_and_a_shutdown_sends_the_last_spans(site, bellhop, collector):
    line = Tracked(site, bellhop, "pick")
    line.start(message_id="before")
    line.daemon.reconfigure(traces={"endpoint": collector.url})
    line.start(message_id="after")
    site.clients.pop().abort()
    line.daemon.stop()
    assert [span.attributes["messaging.message.id"] for span in collector.spans] == ["after"]
