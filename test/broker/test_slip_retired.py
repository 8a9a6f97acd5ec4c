"""A step with `retired: true` is left out of new slips, and keeps its rules for older messages."""

import json

import pytest

from support import slips
from support.admin import Admin
from support.bellhop import run_cli
from support.claims import body_of
from support.retries import ATTEMPT, nack, publish, verdict

STEPS = ["scan", "check", "book", "file"]


@pytest.fixture
def line(site, name):
    return slips.Line(site.direct, name("line"), *STEPS)


def config(line, *retired, **keys):
    steps = [{"name": step, "retired": step in retired, **keys.get(step, {})} for step in STEPS]
    return {"pipelines": {line.name: {"advance": "publish", "steps": steps}},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}]}


def serve(channel, line, step, body=b"result"):
    delivery = channel.get_wait(line.queue(step), no_ack=False)
    slips.hop(channel, delivery, body)
    channel.expect("basic.ack")
    return delivery


@pytest.mark.parametrize("retired", ["scan", "check", "file"], ids=["first", "middle", "last"])
def test_new_runs_leave_it_out(site, bellhop, line, retired):
    channel = site.channel(bellhop(config(line, retired)).socket)
    active = [step for step in STEPS if step != retired]
    for _ in range(3):  # the later ones repeat the first one's stamp
        assert publish(channel, "orders", "new", b"an order") == "ack"
        assert {serve(channel, line, step).headers[slips.ROUTE] for step in active} == {",".join(active)}
    assert [site.count(line.queue(step)) for step in STEPS] == [0, 0, 0, 0]


def test_an_older_message_keeps_its_payload_retry_and_undo_there(site, bellhop, line):
    rules, payload = {"check": {"payload": "none", "retry": ["50ms"], "undo": True}}, body_of(100_000)
    daemon = bellhop(config(line, **rules))
    channel = site.channel(daemon.socket)
    assert publish(channel, "orders", "new", b"an order") == "ack"
    daemon.reconfigure(pipelines=config(line, "check", **rules)["pipelines"])
    assert "retired" not in daemon.log

    serve(channel, line, "scan", payload)
    nack(channel, channel.get_wait(line.queue("check"), no_ack=False))
    assert serve(channel, line, "check", b"").headers[ATTEMPT] == 2
    booked = channel.get_wait(line.queue("book"), no_ack=False)
    assert booked.body == payload
    assert verdict(channel, "bellhop.fail", booked, "no account") == "ack"
    serve(channel, line, "check.undo", b"")
    assert channel.get_wait(line.queue("failed")).body == payload
    metrics = Admin(daemon.admin_socket).metrics()
    assert metrics["bellhop_hops_total", f"outcome=forwarded,pipeline={line.name},step=check"] == 1


def test_a_replay_starts_a_run_without_it_and_never_at_it(site, bellhop, line):
    daemon = bellhop({**config(line, "scan", "book", scan={"undo": True}),
                      "broker": {"username": "guest", "password": "guest"}})
    site.direct.declare(line.queue("failed"), durable=True)
    site.put(line.queue("failed"), b"an order",
             headers={**slips.declared(["scan.undo", "failed"], 1), "bellhop-failed-step": "book",
                      "bellhop-failed-route": ",".join(STEPS)})

    def replay(step):
        return run_cli("replay", line.queue("failed"), "--step", step, "--keep-payload", "--vhost", site.vhost,
                       "--config", daemon.config_path)

    refused = replay("book")
    assert refused.returncode == 2 and "is retired" in refused.stderr and "check, file" in refused.stderr
    assert replay("check").returncode == 0
    again = site.direct.get_wait(line.queue("check"))
    assert (again.headers[slips.ROUTE], again.headers[slips.POSITION]) == ("check,file", 0)


def test_a_reload_that_removes_a_step_with_rules_warns_once(bellhop, line):
    daemon = bellhop(config(line, check={"payload": "read"}))
    written = json.loads(daemon.config_path.read_text())
    del written["pipelines"][line.name]["steps"][1]
    daemon.config_path.write_text(json.dumps(written))
    first, second = (run_cli("reload", "--socket", daemon.admin_socket) for _ in range(2))
    assert (first.returncode, second.returncode) == (0, 0)
    assert "step 'check' was removed" in first.stdout + first.stderr and "retired: true" in first.stdout + first.stderr
    assert "retired" not in second.stdout + second.stderr
    daemon.wait_log("warn .*step 'check' was removed .*retired: true")
