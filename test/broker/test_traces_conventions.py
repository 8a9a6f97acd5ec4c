"""Traces follow what a platform sets for OpenTelemetry's own libraries, and what those put into messages."""

import pytest

from support.collector import response
from support.retries import publish
from support.runs import Tracked

TRACE, PARENT = "4bf92f3577b34da6a3ce929d0e0e4736", "00f067aa0ba902b7"
SAMPLED, UNSAMPLED = (f"00-{TRACE}-{PARENT}-{flags}" for flags in ("01", "00"))
STATE = "rojo=00f067aa0ba902b7,congo=t61rcWkgMzE"


@pytest.fixture
def traced(site, bellhop, collector):
    def make(traces=None, **variables):
        env = {f"OTEL_{name}": value for name, value in {"EXPORTER_OTLP_ENDPOINT": collector.url, **variables}.items()}
        return Tracked(site, lambda config: bellhop(config, env=env), "pick", "ship", config={"traces": traces or {}})
    return make


def is_traced(line, traceparent=None):
    line.start(headers={"traceparent": traceparent} if traceparent else {})
    return "trace_ids" in line.history(line.hop("pick"), 2)


@pytest.mark.parametrize("attributes", ["team=north,south", "load=100%"])
def test_unreadable_resource_attributes_are_a_warning(traced, collector, attributes):
    line = traced(RESOURCE_ATTRIBUTES=attributes)
    line.daemon.wait_log("(?i)warn.*OTEL_RESOURCE_ATTRIBUTES")
    line.start()
    assert collector.wait_spans(1)[0].resource["service.name"] == "shop"


def test_the_exporter_none_turns_traces_off(traced):
    assert not is_traced(traced(TRACES_EXPORTER="none"))


def test_the_file_wins_over_exporter_and_sampler(traced, collector):
    assert is_traced(traced({"endpoint": collector.url, "sample": 1}, TRACES_EXPORTER="none",
                            TRACES_SAMPLER="always_off"))


@pytest.mark.parametrize("sampler, argument, wanted", [
    ("always_on", "", [True, True, True]), ("always_off", "", [False, False, False]),
    ("traceidratio", "0", [False, False, False]), ("parentbased_always_on", "", [True, True, False]),
    ("parentbased_always_off", "", [False, True, False]), ("parentbased_traceidratio", "0", [False, True, False])])
def test_the_sampler_is_followed(traced, sampler, argument, wanted):
    line = traced(TRACES_SAMPLER=sampler, TRACES_SAMPLER_ARG=argument)
    assert [is_traced(line, parent) for parent in (None, SAMPLED, UNSAMPLED)] == wanted


def test_each_ignored_variable_is_a_warning(traced, collector):
    ignored = {"EXPORTER_OTLP_COMPRESSION": "gzip", "EXPORTER_OTLP_TRACES_TIMEOUT": "500",
               "EXPORTER_OTLP_CLIENT_KEY": "/no/key.pem", "EXPORTER_OTLP_PROTOCOL": "http/protobuf",
               "TRACES_EXPORTER": "zipkin", "TRACES_SAMPLER": "jaeger_remote"}
    line = traced(**ignored)
    line.start()
    collector.wait_spans(1)
    for name in ignored:
        line.daemon.wait_log(f"(?i)warn.*OTEL_{name}")
    assert "OTEL_EXPORTER_OTLP_ENDPOINT" not in line.daemon.log


@pytest.mark.parametrize("raw", [
    response(400, b'{"code":3,"message":"no such tenant"}'), response(415, b"no such tenant\n"),
    response(200, b'{"partialSuccess":{"rejectedSpans":"1","errorMessage":"no such tenant"}}')],
    ids=["status", "text", "partial success"])
def test_the_collectors_error_text_is_logged(traced, collector, raw):
    collector.answer = lambda request: raw
    line = traced()
    line.start()
    line.daemon.wait_log("no such tenant")


def test_the_annotation_x_opt_traceparent_is_a_parent(traced, collector):
    line = traced()
    line.start(headers={"x-opt-traceparent": SAMPLED})
    line.hop("pick")
    assert {(span.trace, span.parent) for span in collector.wait_spans(3)} == {(TRACE, PARENT)}


def test_tracestate_reaches_the_spans_and_outlives_a_worker_that_drops_it(traced, collector):
    line, context = traced(), {"traceparent": SAMPLED, "tracestate": STATE}
    line.start(headers=context)
    slip = {name: value for name, value in line.take("pick").headers.items() if name.startswith("x-acemq")}
    assert publish(line.channel, "bellhop.next", "", headers=slip) == "ack"
    assert context.items() <= line.take("ship").headers.items()
    collector.wait_spans(3)
    assert b"".join(collector.taken).count(f'"traceState":"{STATE}"'.encode()) == 3
