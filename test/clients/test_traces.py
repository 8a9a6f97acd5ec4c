"""Traces, judged by OpenTelemetry's own definitions and libraries."""

import collections
import contextlib
import json
import os
import pty
import random
import shutil
import subprocess
import threading

import pytest
from programs import HERE, NODE_MODULES

from support import slips
from support.admin import Admin
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S, verdict
from support.runs import STREAM, Tracked, run_of

RUNS, SAMPLE = 1000, 0.5
FAILURES = ("retry", "failure", "undo", "park")


def node(script, *args, stdin=b"", **env):
    return subprocess.run(["node", HERE / "tracing" / script, *args], input=stdin, capture_output=True,
                          timeout=TIMEOUT_S, env={**os.environ, "NODE_PATH": str(NODE_MODULES), **env})


def assert_valid(bodies):
    done = node("judge.js", stdin=b"\n".join(bodies))
    assert (done.returncode, done.stdout) == (0, b"%d\n" % len(bodies)), done.stderr.decode()[-3000:]


def assert_connected(spans):
    """Returns the root."""
    ids = {span.id for span in spans}
    assert len(ids) == len(spans) and len({span.trace for span in spans}) == 1
    [root] = [span for span in spans if span.parent not in ids]
    return root


def events_in_stream(site, is_enough):
    reader = site.channel(site.node.address)
    reader.call("basic.qos", prefetch_count=65535)
    reader.call("basic.consume", queue=STREAM, arguments={"x-stream-offset": "first"})
    events = []
    while not is_enough(events):
        events += map(json.loads, reader.deliver().body.splitlines())
    return events


def test_a_thousand_runs_through_three_sidecars_agree_with_their_events(site, bellhop, collector, tmp_path):
    config = {"traces": {"endpoint": collector.url, "sample": SAMPLE},
              "stores": {"claims": {"type": "filesystem", "path": str(tmp_path)}}}
    line = Tracked(site, bellhop, {"name": "reserve", "undo": True}, {"name": "check", "advance": "ack"}, "ship",
                   retry=["10ms"], config=config)
    stock, post = line.sidecar("stock"), line.sidecar("post")
    chance, parents = random.Random(39), {}
    fates = [chance.choices(["fine", "retried", "undone"], [8, 1, 1])[0] for _ in range(RUNS)]
    for number in range(RUNS):
        headers = {}
        if number % 4 == 0:
            parents[number] = chance.randbytes(16).hex(), chance.randbytes(8).hex(), chance.choice(["00", "01"])
            headers["traceparent"] = "-".join(["00", *parents[number]])
        line.channel.publish("orders", "new", b"x" * (100_000 if number % 50 == 0 else 10), headers=headers,
                             message_id=str(number))
    while line.channel.wait_for("basic.ack").delivery_tag < RUNS:
        pass

    def serve(daemon, step, count):
        worker = site.worker(daemon, line.queue(step), prefetch=100)
        for _ in range(count):
            delivery = worker.deliver()
            fate, is_first = fates[int(delivery.properties["message_id"])], delivery.body not in seen
            if step == "check":
                worker.ack(delivery.delivery_tag)
            elif step == "ship" and fate == "undone":
                assert verdict(worker, "bellhop.fail", delivery, 'no "such" street\n') == "ack"
            elif step == "ship" and fate == "retried" and is_first:
                seen.add(delivery.body)
                assert verdict(worker, "bellhop.retry", delivery, "busy: später") == "ack"
            else:
                name = delivery.properties["message_id"]
                slips.hop(worker, delivery, name.encode().ljust(len(delivery.body)), message_id=name)

    seen, retried, undone = set(), fates.count("retried"), fates.count("undone")
    serve(stock, "reserve", RUNS)
    serve(line.daemon, "check", RUNS)
    serve(post, "ship", RUNS + retried)
    serve(stock, "reserve.undo", undone)

    def ours(events):
        return [event for event in events if event["pipeline"] == line.name]

    events = ours(events_in_stream(site, lambda events: len(ours(events)) >= 4 * RUNS + retried + undone))
    traced = [event for event in events if "trace_id" in event]
    wait_until(lambda: sum("bellhop.outcome" in span.attributes for span in collector.spans) >= len(traced), TIMEOUT_S)
    assert_valid(collector.taken)
    spans_by_run, events_by_run = collections.defaultdict(list), collections.defaultdict(list)
    for span in collector.spans:
        spans_by_run[span.attributes["bellhop.run"]].append(span)
    for event in events:
        events_by_run[event["run"]].append(event)
    listed = line.runs("--limit", str(RUNS))
    assert len(listed) == RUNS
    for run, summary in listed.items():
        number, spans = int(summary["message_id"]), spans_by_run.get(run)
        assert summary["state"] == ("undone" if fates[number] == "undone" else "finished")
        if number in parents:
            assert bool(spans) == (parents[number][2] == "01")
        if not spans:
            assert not any("trace_id" in event for event in events_by_run[run])
            continue
        if number in parents:
            trace, parent, _ = parents[number]
            assert assert_connected([*spans, spans[0]._replace(trace=trace, id=parent, parent=None)]).id == parent
        else:
            root = assert_connected(spans)
            assert (root.trace, root.parent, root.name) == (run.replace("-", ""), None, f"start {line.name}")
        assert sorted((span.trace, span.name, span.attributes["bellhop.outcome"], span.attributes["bellhop.attempt"],
                       span.resource["service.name"], span.ended_ns // 10**6, span.error)
                      for span in spans if "bellhop.outcome" in span.attributes) == sorted(
            (event["trace_id"],
             f"start {line.name}" if event["outcome"] == "start" else f"step {line.queue(event['step'])}",
             event["outcome"], event["attempt"], event["service"], event["time_ms"],
             event["reason"] if event["outcome"] in FAILURES else None) for event in events_by_run[run])
        assert sum(span.name.startswith("wait ") for span in spans) == len(events_by_run[run]) - 1
    own = [run in spans_by_run for run, summary in listed.items() if int(summary["message_id"]) not in parents]
    assert abs(sum(own) / len(own) - SAMPLE) < 0.11  # six standard deviations
    assert {span.resource["service.name"] for span in collector.spans} == {"shop", "stock", "post"}
    assert {span.name.split()[0] for span in collector.spans} == {"start", "wait", "step", "store", "fetch"}


@pytest.mark.parametrize("wrong", [(b'"kind"', b'"sort"'), (b'"intValue":"1"', b'"intValue":"one"')])
def test_the_judge_passes_any_reason_and_finds_a_wrong_request(site, bellhop, collector, wrong):
    line = Tracked(site, bellhop, "pick", retry=[], config={"traces": {"endpoint": collector.url}})
    line.start()
    assert verdict(line.channel, "bellhop.fail", line.take("pick"), b'"},\\ \x00\xff' + "ä".encode() * 2000) == "ack"
    assert '"},\\ \x00\ufffdää' in collector.wait_spans(3)[-1].error
    assert_valid(collector.taken)
    assert b"AssertionError" in node("judge.js", stdin=collector.taken[0].replace(*wrong)).stderr


def serve_with_tracing(line, collector, *args):
    done = node("service.js", line.daemon.socket, line.site.vhost, *args, OTEL_EXPORTER_OTLP_ENDPOINT=collector.url)
    assert done.returncode == 0, done.stderr.decode()


def test_services_that_trace_by_themselves_are_in_the_same_trace(site, bellhop, collector):
    line = Tracked(site, bellhop, "pick", "ship", config={"traces": {"endpoint": collector.url}})
    serve_with_tracing(line, collector, "publish")
    for step in "pick", "ship":
        serve_with_tracing(line, collector, "work", line.queue(step))
    spans = collector.wait_spans(10)
    assert assert_connected(spans).scope == "@opentelemetry/instrumentation-amqplib"
    assert collections.Counter(span.scope == "bellhop" for span in spans) == {True: 5, False: 5}


def test_a_worker_that_begins_a_trace_of_its_own_is_linked(site, bellhop, collector):
    line = Tracked(site, bellhop, "pick", "ship", config={"traces": {"endpoint": collector.url}})
    line.start()
    serve_with_tracing(line, collector, "work", line.queue("pick"))
    run = line.hop("ship")
    spans = {span.name: span for span in collector.wait_spans(7)}
    pick, ship = (spans[f"step {line.queue(step)}"] for step in ("pick", "ship"))
    assert pick.links == [(ship.trace, ship.parent)]
    assert line.history(run, 3)["trace_ids"] == [run.replace("-", ""), ship.trace]
    assert_valid([body for body in collector.taken if b'"name":"bellhop"' in body])


@contextlib.contextmanager
def viewer(port, token):
    """otel-tui, which is built on the OpenTelemetry Collector and its OTLP receiver. Yields its screen's bytes."""
    ours, theirs = pty.openpty()
    process = subprocess.Popen(
        ["setpriv", "--pdeathsig=KILL", "setsid", "--ctty", "otel-tui", "--host", "127.0.0.1", "--http", str(port),
         "--grpc", str(free_port()), "--disable-internal-metrics"], stdin=theirs, stdout=theirs, stderr=theirs,
        env={**os.environ, "TERM": "xterm", "COLUMNS": "250", "LINES": "50", "AUTH_TOKEN": token})
    os.close(theirs)
    screen = bytearray()

    def watch():
        with contextlib.suppress(OSError):
            while piece := os.read(ours, 65536):
                screen.extend(piece)

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield screen
    finally:
        process.kill()
        process.wait()
        watcher.join()
        os.close(ours)


@pytest.mark.skipif(not shutil.which("otel-tui"), reason="needs otel-tui, which conda-forge has")
def test_a_real_collector_takes_the_spans(site, bellhop):
    port = free_port()
    with viewer(port, "sesame") as screen:
        line = Tracked(site, bellhop, "pick", retry=[], config={"traces": {
            "endpoint": f"http://127.0.0.1:{port}", "headers": {"authorization": "Bearer sesame"}}})
        line.start(b"x" * 100_000)
        delivery = line.take("pick")
        assert verdict(line.channel, "bellhop.fail", delivery, "no stock") == "ack"
        line.history(run_of(delivery), 2)
        admin = Admin(line.daemon.admin_socket)
        wait_until(lambda: admin.status()["spans"] == {"sent": 5, "dropped": 0}, TIMEOUT_S, "five spans")
        wait_until(lambda: line.name.encode() in screen, TIMEOUT_S, "the trace on the screen")
        assert "takes spans" in line.cli("doctor").stdout
