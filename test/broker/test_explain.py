"""`bellhop explain`, and that a running sidecar does what it says."""

import json
import os
import random
import re

import pytest

from support import slips
from support.bellhop import run_cli
from support.retries import ATTEMPT, TIMEOUT_S, nack, publish

SHOP = """\
broker: { url: "amqp://127.0.0.1:1" }
stores:
  claims: { type: filesystem, path: /nowhere, retention: 30d }
pipelines:
  fulfilment:
    advance: ack
    retry: [1s, 1m, 10m]
    steps: [validate, { name: reserve, undo: true }, { name: dispatch, advance: reply }]
  refund: { steps: [check, pay], advance: publish }
queues:
  - { match: "mail.*", retry: [5s], on_crash: requeue }
routes:
  - { name: refunds, match: { exchange: orders, routing_key: order.*.refund }, slip: { pipeline: refund } }
  - { name: orders, match: { exchange: orders, routing_key: "order.#" }, slip: { pipeline: fulfilment } }
  - { name: eu, match: { exchange: news, headers: { region: eu } }, to: { exchange: eu }, headers: { key: hunter2 } }
"""


@pytest.fixture
def explain(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def run(*words, text=SHOP, code=0):
        (tmp_path / "bellhop.yaml").write_text(text)
        done = run_cli("explain", "-c", "bellhop.yaml", *words)
        assert done.returncode == code, done
        return json.loads(done.stdout) if "--json" in words else done.stdout + done.stderr
    return run


def test_the_whole_way_of_a_publish(explain):
    assert explain("--exchange", "orders", "--key", "order.new", "--size", "20MiB") == """\
route    orders (bellhop.yaml:14); not refunds (bellhop.yaml:13): the key is not order.*.refund
body     20 MiB goes to the store claims, for 30d
step      queue                advance  retries      then
validate  fulfilment.validate  ack      1s, 1m, 10m  fulfilment.validate.dlq
reserve   fulfilment.reserve   ack      1s, 1m, 10m  fulfilment.reserve.dlq
dispatch  fulfilment.dispatch  reply    1s, 1m, 10m  undo reserve, then fulfilment.failed
"""


def test_json_has_fields(explain):
    way = explain("--exchange", "orders", "--key", "order.new", "--size", "64KiB", "--json")
    assert (way["route"], way["at"], way["store"], way["retention_ms"]) == ("orders", "bellhop.yaml:14", "claims",
                                                                            30 * 86_400_000)
    assert way["passed_over"] == [{"route": "refunds", "at": "bellhop.yaml:13", "differs": "routing_key",
                                   "wants": "order.*.refund"}]
    last = way["steps"][-1]
    assert (last["advance"], last["retry_ms"], last["undoes"], last["ends_in"]) == (
        "reply", [1000, 60_000, 600_000], ["reserve"], "fulfilment.failed")


@pytest.mark.parametrize("words, said", [
    ("--exchange orders --key order.eu.refund", "not orders (bellhop.yaml:14): it matches too, but comes later"),
    ("--exchange order --key order.new", "none; not refunds (bellhop.yaml:13): the exchange is not orders"),
    ("--exchange news -H region=us", "none; not eu (bellhop.yaml:15): the header region is not eu"),
    ("--exchange news --key k -H region=eu", "headers  adds key\nto       the exchange eu, with the key 'k'"),
    ("--exchange news --size 65535", "stays in the message; from 64 KiB it goes to the store claims"),
    ("--route refunds", "route    refunds (bellhop.yaml:13)\n"),
    ("--route eu", "refused  by its name, a route needs a slip"),
    ("--route nope", "refused  no route has that name"),
    ("--route refunds", "refund.pay    publish  none     left to the broker\n"),
    ("--route orders --size 5GiB", "refused  the body is larger than limits.message_bytes"),
    ("--exchange bellhop.next", "refused  only a worker publishes there"),
    ("--route orders -H x-acemq-route=validate,dispatch -H x-acemq-route-position=1", "then\ndispatch  "),
    ("--queue other", "queue    other has no rule"),
    ("--queue mail.out.dlq", "queue    mail.out.dlq has no rule"),
])
def test_it_says_why(explain, words, said):
    text = explain(*words.split())
    assert said in text and "hunter2" not in text + json.dumps(explain(*words.split(), "--json"))


def test_a_queue_gets_its_rule_and_where_each_key_came_from(explain, tmp_path):
    assert re.search(r"queue    mail.out matches the rule mail.\* \(bellhop.yaml:11\)\n.*\n"
                     r"  retry +5s +queues \(bellhop.yaml:11\)\n  payload +change +default\n",
                     explain("--queue", "mail.out"))
    (tmp_path / "shared.yaml").write_text("queues:\n  - match: fulfilment.*\n    timeout: 5m\n    retry: [2s]\n")
    text = SHOP + "include: [shared.yaml]\n"
    queue = explain("--queue", "fulfilment.dispatch", "--json", text=text)["queue"]
    assert (queue["rule"], queue["timeout_ms"], queue["ends_in"]) == ("fulfilment.*", 300_000, "fulfilment.failed")
    assert {key: tuple(origin.values()) for key, origin in queue["origins"].items() if origin["at"]} == {
        "advance": ("step", "bellhop.yaml:8"), "retry": ("pipeline", "bellhop.yaml:7"),
        "timeout": ("queues", "shared.yaml:3")}
    undo = explain("--queue", "fulfilment.reserve.undo", "--json", text=text)["queue"]
    assert (undo["timeout_ms"], undo["origins"]["timeout"]["at"]) == (300_000, "shared.yaml:3")


def test_the_default_exchange_leads_to_a_queue(explain):
    assert explain("--exchange", "", "--key", "mail.out", "--json")["queue"]["retry_ms"] == [5000]


@pytest.mark.parametrize("words, said", [
    ([], "needs one of --queue"), (["--queue", "q", "--route", "r"], "needs one of --queue"),
    (["--queue", "q", "--key", "k"], "needs one of --queue"), (["--queue", "q", "--size", "64k"], "--size '64k'"),
    (["--queue", "q", "-H", "region: eu"], "is not NAME=VALUE"), (["--queue", "q" * 256], "at most 255 bytes")])
def test_wrong_usage(explain, words, said):
    assert said in explain(*words, code=2)


def test_names_stay_text(explain):
    assert "\x1b" not in explain("--queue", "mail.\x1b[2J") + explain("--exchange", "\x1b[2J", "--key", "\x1b")


EXCHANGES, WORDS, STEPS, STORES = ["one", "two"], ["a", "b"], ["s0", "s1", "s2", "s3"], ["near", "far"]


def some(draw, **keys):
    """Each key, half of the time."""
    return {key: value for key, value in keys.items() if draw.random() < 0.5}


def random_retries(draw):
    return [f"{draw.choice([1, 2])}ms" for _ in range(draw.randrange(3))]


def random_pipeline(draw):
    advances = ["ack", "reply", "publish"]
    steps = [{"name": step, **some(draw, advance=draw.choice(advances), retry=random_retries(draw), undo=True),
              "retired": step == "s1" and draw.random() < 0.3} for step in STEPS]
    return {"declare": True, "steps": steps, "advance": draw.choice(advances), **some(draw, retry=random_retries(draw))}


def random_route(draw, route, name, pipelines):
    key = ".".join(draw.choices([*WORDS, "*", "#"], k=draw.randint(1, 3)))
    target = draw.choice([
        {}, {"to": {"exchange": name(draw.choice(EXCHANGES)), **some(draw, routing_key="moved")}},
        *[{"slip": {"pipeline": draw.choice(pipelines), **some(draw, skip=[draw.choice(STEPS)])}}] * 2])
    rule = some(draw, store=draw.choice(STORES), threshold=draw.choice([0, 100]), enabled=draw.random() < 0.7)
    match = some(draw, exchange=name(draw.choice(EXCHANGES)), headers={"region": draw.choice(WORDS)})
    return {"name": route, "match": {"routing_key": key, **match}, "claim_check": rule, "headers": {"by": route},
            **target}


def finish(worker, delivery, advance):
    if advance == "reply":
        assert publish(worker, "", delivery.properties["reply_to"], b"result") == "ack"
    if advance == "publish":
        slips.hop(worker, delivery, b"")
        worker.expect("basic.ack")
    else:
        worker.send("basic.ack", delivery_tag=delivery.delivery_tag)


def follow_to_a_failure(site, worker, way, failing):
    """Serves the steps as `way` describes them, and lets one fail for good."""
    advances = {step["step"]: step["advance"] for step in way["steps"]}
    for step in way["steps"][:failing]:
        finish(worker, worker.get_wait(step["queue"], no_ack=False), step["advance"])
    step = way["steps"][failing]
    for attempt in range(1, len(step["retry_ms"]) + 2):
        delivery = worker.get_wait(step["queue"], no_ack=False)
        assert delivery.headers.get(ATTEMPT, 1) == attempt
        if step["retry_ms"]:
            nack(worker, delivery)
        else:
            worker.send("basic.reject", delivery_tag=delivery.delivery_tag, requeue=False)
    for undone in step["undoes"]:
        delivery = worker.get_wait(f"{way['pipeline']}.{undone}.undo", no_ack=False)
        finish(worker, delivery, "publish" if advances[undone] == "publish" else "ack")
    site.direct.get_wait(step["ends_in"])


@pytest.mark.parametrize("file", range(3))
def test_a_sidecar_does_what_explain_says(site, bellhop, name, tmp_path, file):
    seed = int(os.environ.get("BELLHOP_TEST_SEED", random.randrange(1 << 32)))
    print(f"BELLHOP_TEST_SEED={seed}")
    draw, names = random.Random(seed + file), {each: name(each) for each in [*EXCHANGES, "p", "q", "seen"]}
    pipelines = [names["p"], names["q"]]
    for store in STORES:
        (tmp_path / store).mkdir()
    daemon = bellhop({
        "broker": {"username": "guest", "password": "guest"}, "claim_check": {"store": "near", "threshold": 1000},
        "stores": {store: {"type": "filesystem", "path": str(tmp_path / store)} for store in STORES},
        "pipelines": {pipeline: random_pipeline(draw) for pipeline in pipelines},
        "queues": [{"match": f"*.{draw.choice(STEPS)}", "retry": random_retries(draw)}],
        "routes": [random_route(draw, f"r{number}", names.get, pipelines) for number in range([5, 10, 25][file])]})
    worker, seen = site.channel(daemon.socket), site.direct.declare(names["seen"], durable=True)
    daemon.wait_log(f"pipelines declared .*vhost={site.vhost} ", timeout=90)  # a client waits only 5 s for that
    for exchange in EXCHANGES:
        site.direct.call("exchange.declare", exchange=names[exchange], type="fanout")
        site.direct.call("queue.bind", queue=seen, exchange=names[exchange])
    for pipeline in pipelines:
        for step in STEPS:
            site.direct.call("queue.bind", queue=seen, exchange=pipeline, routing_key=step)

    for _ in range(25):
        exchange, key = names[draw.choice(EXCHANGES)], ".".join(draw.choices(WORDS, k=draw.randint(0, 3)))
        headers, size = some(draw, region=draw.choice(WORDS)), draw.choice([0, 99, 100, 999, 1000])
        target = ["--exchange", exchange, "--key", key]
        if draw.random() < 0.2:
            exchange, key = "bellhop.route", f"r{draw.randrange(5)}"
            target = ["--route", key]
        way = json.loads(run_cli("explain", "-c", daemon.config_path, *target, "--size", size, "--json",
                                 *(f"--header={header}={text}" for header, text in headers.items())).stdout)
        print(target, headers, size, way)
        if way["refused"]:
            refused = site.channel(daemon.socket)
            refused.publish(exchange, key, b"x" * size, headers=headers)
            assert refused.expect("channel.close", timeout=TIMEOUT_S).reply_code == 404
            continue
        site.direct.call("queue.purge", queue=seen)
        assert publish(worker, exchange, key, b"x" * size, headers=headers) == "ack"
        sent = site.direct.get_wait(seen)
        assert (sent.headers.get("by"), sent.exchange, sent.routing_key, sent.headers.get("bellhop-claim-store")) == (
            way["route"], way["exchange"], way["routing_key"], way["store"])
        assert sent.headers.get(slips.ROUTE, "") == ",".join(step["step"] for step in way["steps"])
        if way["steps"]:
            follow_to_a_failure(site, worker, way, draw.randrange(len(way["steps"])))
