"""Lost work is a warning in `status` and on the page, and `check` and `doctor` say beforehand what may be lost."""

import json
import re

import pytest

from support import amqp, slips
from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.browser import Browser, forwarded
from support.calls import DIRECT
from support.claims import MISSING, Consumer, claim
from support.fallback import LARGE, lose
from support.fleet import directory, status_of
from support.plain_steps import Steps, reply
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S, nack, publish
from support.runs import Tracked, run_of

TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ"
RECIPIENT = "age1eq6xxw7wfsy9unuvw24k05qhzdkcvmcekew8zh5ey6at5cswzshq9jf4fa"


def problems(daemon, kind):
    return [each for each in status_of(daemon)["problems"] if each["kind"] == kind]


def loss(daemon, kind, count):
    """Waits for the one problem of this kind, which must be a warning with that count and a time."""
    [found] = wait_until(lambda: [each for each in problems(daemon, kind) if each["text"].startswith(f"{count} ")],
                         TIMEOUT_S, f"{count} losses of the kind {kind}")
    assert found["severity"] == "warning" and re.search(TIME + "$", found["text"]) and found["details"]
    return found


def status_text(daemon):
    done = run_cli("status", "--socket", daemon.admin_socket)
    assert done.returncode == 0, done
    return done.stdout


def test_runs_that_end_where_the_sidecars_pipeline_does_name_the_step_and_the_key(bellhop, site):
    line = Tracked(site, bellhop, "a", "b")
    for _ in range(4):
        line.start()
    finished = line.hop("a")
    line.channel.ack(line.take("b").delivery_tag)
    pipeline = line.config["pipelines"][line.name]
    line.daemon.reconfigure(pipelines={line.name: {"steps": ["a"], "track": True}})
    ended = [line.take("a") for _ in range(3)]
    line.channel.ack(ended[-1].delivery_tag, multiple=True)

    problem = loss(line.daemon, "runs ended", 3)
    assert problem["subject"] == line.queue("a") and "`advance`" in problem["details"][0]
    assert status_text(line.daemon).startswith("ready\n") and status_of(line.daemon)["ready"]
    line.wait_written(9)
    assert set(line.runs("--ended")) == set(map(run_of, ended)) and finished in line.runs()
    assert line.runs("--failed") == {} and line.cli("runs", finished, "--ended").returncode == 2

    line.daemon.reconfigure(pipelines={line.name: {**pipeline, "advance": "ack"}})
    problem = loss(line.daemon, "runs ended", 3)
    assert "`advance: ack` now" in problem["details"][0]
    assert problem["command"] == f"bellhop runs --ended --pipeline {line.name}"
    line.daemon.reconfigure(pipelines={line.name: {**pipeline, "advance": "publish"}})
    assert problems(line.daemon, "runs ended") == []


def test_an_unknown_id_is_answered_with_the_kinds_of_id(bellhop, site):
    line = Tracked(site, bellhop, "a")
    line.start(b"order-17")
    line.wait_written(1)
    done = line.cli("runs", "order-17")
    assert done.returncode == 1 and "`track`" not in done.stderr
    assert all(kind in done.stderr for kind in ("x-acemq-route-id", "message id", "correlation id"))


def test_a_queue_that_a_worker_declared_first_is_a_problem_and_so_is_its_rejected_run(bellhop, site):
    pipeline = {"steps": ["a", "b"], "declare": True, "advance": "ack"}
    name = site.name("line")
    site.direct.declare(f"{name}.a", durable=True)
    daemon = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                      "pipelines": {name: pipeline}})
    daemon.wait_log("pipelines declared", TIMEOUT_S)
    [unsafe] = problems(daemon, "unsafe queue")
    assert (unsafe["subject"], unsafe["severity"]) == (f"{name}.a", "warning")
    assert "rabbitmqctl set_policy" in unsafe["details"][0]

    channel = site.channel(daemon.socket)
    for position, step in (1, "b"), (0, "a"):
        assert publish(channel, name, step, b"order", headers=slips.declared("ab", position, step)) == "ack"
        nack(channel, channel.get_wait(f"{name}.{step}", no_ack=False), requeue=False)
    site.wait_count(f"{name}.b.dlq", 1)
    assert loss(daemon, "runs rejected", 1)["subject"] == f"{name}.a"

    daemon.reconfigure(pipelines={name: {**pipeline, "dead_letter": False}})
    assert problems(daemon, "unsafe queue") == []


def test_a_publish_that_its_store_drops_shows_with_the_stores_failure(publishing, tmp_path):
    port = free_port()
    queue, _, daemon, up = publishing({"claim_check": {"inline_fallback": 0}, "admin": {"tcp": f"127.0.0.1:{port}"}},
                                      confirm=False, env=short_waits(store_outage=1))
    bring_back = lose(daemon.store_path)
    up.channel.publish("", queue, LARGE)
    up.channel.expect_close(541)
    assert "confirms" in loss(daemon, "dropped", 1)["details"][-1]
    text = status_text(daemon)
    assert text.startswith("ready\nDROPPED       1 publish was dropped")
    assert re.search(f"claims +failed at {TIME}", text)
    [store] = status_of(daemon)["stores"]
    assert store["works"] and store["failure"]["reason"] in text
    assert store["failure"]["reason"] not in Admin(("127.0.0.1", port)).get("/status").body
    with Browser(tmp_path) as browser, forwarded(daemon.admin_socket) as url:
        browser.open(url)
        assert browser.wait("document.querySelector('#trouble li')?.innerText").startswith("1 publish was dropped")
        assert browser.cells()["claims/state"].startswith("latest upload failed")

    bring_back()
    assert publish(slips.confirming(up.client), "", queue, LARGE) == "ack"
    assert re.search("claims +works", status_text(daemon)) and loss(daemon, "dropped", 1)


def test_a_result_for_a_caller_that_has_gone_is_a_loss(answering):
    line = answering({})
    caller = line.caller()
    caller.call()
    caller.channel.call("queue.delete", queue=caller.reply_to)
    line.serve("a")
    assert loss(line.daemon, "reply dropped", 1)["subject"] == "callers"


def test_a_second_reply_and_a_hop_beyond_the_end_are_losses(bellhop, site):
    line = Steps(site, bellhop, {"advance": "reply"}, {})
    line.put(b"order")
    worker = line.worker()
    job = worker.deliver()
    for _ in range(2):
        reply(worker, job)
    assert loss(line.daemon, "reply dropped", 1)["subject"] == "workers"
    channel = site.channel(line.daemon.socket)
    assert publish(channel, "bellhop.next", "", b"x", headers=slips.declared("ab", 2, "run")) == "ack"
    loss(line.daemon, "hop dropped", 1)


def test_a_start_that_no_queue_takes_is_a_loss_only_without_a_nack(bellhop, site):
    line = Tracked(site, bellhop, "a")
    site.direct.call("queue.delete", queue=line.queue("a"))
    assert publish(line.channel, "orders", "new") == "nack"
    assert status_of(line.daemon)["losses"] == []
    line.channel.client.channel().publish("orders", "new", b"order")
    assert line.name in loss(line.daemon, "unroutable", 1)["details"][0]


def test_a_direct_reply_that_can_be_neither_restored_nor_parked_is_a_loss(bellhop, rabbit, site, name):
    requests, user = site.queue(), name("caller")
    rabbit.add_user(user, "secret", configure="^$", vhost=site.vhost)
    try:
        daemon = bellhop()
        caller = Consumer(daemon, DIRECT, no_ack=True, username=user, password="secret", vhost=site.vhost)
        caller.channel.publish("", requests, b"request", reply_to=DIRECT)
        site.direct.publish("", site.direct.get_wait(requests).properties["reply_to"], claim(MISSING))
        daemon.wait_log("message not parked, it is lost")
        assert loss(daemon, "not delivered", 1)["subject"] == DIRECT
    finally:
        rabbit.delete_user(user)


def test_a_streams_message_that_is_skipped_is_a_loss(bellhop, site):
    stream, daemon = site.queue("stream"), bellhop()
    site.put(stream, claim(MISSING), b"behind")
    consumer = Consumer(daemon, stream, prefetch=2, arguments={"x-stream-offset": "first"},
                        client=amqp.connect(daemon.socket, vhost=site.vhost))
    assert consumer.deliver().body == b"behind"
    assert loss(daemon, "not delivered", 1)["subject"] == stream


@pytest.fixture
def command(tmp_path):
    def run(config, *words):
        path = tmp_path / "bellhop.yaml"
        path.write_text(json.dumps({"broker": {"url": f"amqp://127.0.0.1:{free_port()}"},
                                    "listen": [{"unix": str(tmp_path / "s")}],
                                    "admin": {"socket": str(tmp_path / "a")}, **config}))
        return run_cli(*words, "--config", path)
    return run


@pytest.mark.parametrize("store_keys, fallback, is_said", [
    ({"encrypt": {"recipients": [RECIPIENT]}}, "8MiB", True),
    ({"encrypt": {"recipients": [RECIPIENT]}}, 0, False),
    ({}, "8MiB", False),
])
def test_check_and_doctor_say_what_an_encrypting_store_loses(command, tmp_path, store_keys, fallback, is_said):
    config = {"stores": {"claims": directory(tmp_path / "claims", retention="30d", **store_keys)},
              "claim_check": {"inline_fallback": fallback}}
    checked = command(config, "check", "--strict")
    assert checked.returncode == 0 and ("without confirms is lost" in checked.stdout) == is_said, checked
    findings = [json.loads(each) for each in command(config, "doctor", "--json").stdout.splitlines()]
    assert [each["result"] for each in findings if "without confirms is lost" in each["text"]] == ["warn"] * is_said
