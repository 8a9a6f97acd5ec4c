"""Pipelines with `track`: the events that sidecars write, as `bellhop runs` shows them."""

import json
import shlex
import time

import pytest

from support import rabbitmq, slips
from support.bellhop import run_cli
from support.http import Door
from support.proxy import Proxy
from support.admin import Admin
from support.rabbitmq import wait_until
from support.retries import LONG, TIMEOUT_S, nack, publish, verdict
from support.runs import STREAM, Tracked, path_of, run_of


@pytest.fixture
def tracked(site, bellhop):
    return lambda *steps, **keys: Tracked(site, bellhop, *steps, **keys)


def test_a_run_shows_each_step_with_its_wait_work_and_size(tracked, site):
    line = tracked("pick", {"name": "check", "payload": "none"}, "ship")
    line.start(b"x" * 100_000, message_id="m1")
    delivery = line.take("pick")
    time.sleep(0.2)  # the work that is measured
    assert line.send_on(delivery, b"y" * 200_000) == "ack"
    run = run_of(delivery)
    waiting = line.history(run, 2)
    assert (waiting["state"], waiting["step"], waiting["queue"]) == ("waiting", "check", line.queue("check"))
    assert waiting["now"].endswith("the queue has 1 message and no consumer")
    time.sleep(0.2)  # and the wait
    line.hop("check", b"")
    line.hop("ship", b"")
    history = line.history(run, 4)
    assert path_of(history) == [("start", "pick", 1), ("hop", "pick", 1), ("hop", "check", 1), ("end", "ship", 1)]
    assert (history["state"], history["gap"], history["message_id"]) == ("finished", False, "m1")
    events = history["events"]
    assert [event["size"] for event in events] == [100_000, 200_000, 200_000, 0]
    assert events[1]["work_ms"] >= 190 and events[2]["wait_ms"] >= 190
    assert {event["service"] for event in events} == {"shop"}
    text = line.cli("runs", run).stdout
    assert "#" in text and "now   finished with step 'ship'" in text and "try " not in text

    reader = site.channel(site.node.address)
    reader.call("basic.qos", prefetch_count=1000)
    reader.call("basic.consume", queue=STREAM, arguments={"x-stream-offset": "first"})
    written = []
    while len(written) < 2:
        batch = reader.deliver()
        assert batch.properties["content_type"] == "application/x-ndjson"
        written += [event for event in map(json.loads, batch.body.splitlines()) if event["run"] == run]
    place = (line.daemon.store_path / ".bellhop-store").read_text().strip()
    assert written[1].pop("stores") == [{"name": "claims", "place": place}]
    assert written[1] == {"v": 1, "run": run, "outcome": "hop", "time_ms": events[1]["time_ms"], "service": "shop",
                          "pipeline": line.name, "step": "pick", "position": 0, "attempt": 1, "next": "check",
                          "work_ms": events[1]["work_ms"], "size": 200_000, "message_id": "m1"}


def test_where_finds_a_dead_letter_and_its_command_replays_that_run_alone(tracked, site):
    line = tracked("pick", retry=["10ms"])
    line.start()
    nack(line.channel, line.take("pick"))
    delivery = line.take("pick")
    assert verdict(line.channel, "bellhop.retry", delivery, "no \x1b[31mstock\n") == "ack"
    line.start()
    assert verdict(line.channel, "bellhop.fail", line.take("pick")) == "ack"
    run = run_of(delivery)
    line.wait_written(5)
    history = line.history(run, 3)
    assert path_of(history) == [("start", "pick", 1), ("retry", "pick", 1), ("failure", "pick", 2)]
    assert (history["state"], history["queue"]) == ("dead-lettered", line.queue("pick.dlq"))
    assert history["reason"] == "exhausted 2 attempts: no \x1b[31mstock\n"
    where = line.cli("where", run)
    assert where.returncode == 0 and "retention" not in where.stdout
    for text in where.stdout, line.cli("runs", "--failed").stdout:
        assert "stock" in text and "\x1b" not in text
    command = shlex.split(where.stdout.splitlines()[-1])
    assert command[:2] == ["try", "bellhop"]
    assert run_cli(*command[2:], timeout=TIMEOUT_S).returncode == 0
    assert line.history(run, 4)["state"] == "waiting"
    assert line.hop("pick") == run
    history = line.history(run, 5)
    assert path_of(history)[3:] == [("replay", "pick", 1), ("end", "pick", 1)]
    assert (history["state"], history["gap"]) == ("finished", False)
    assert [each["state"] for each in line.runs("--failed").values()] == ["dead-lettered"]
    other = line.cli("where", "00000000-0000-4000-8000-000000000000")
    assert other.returncode == 1 and other.stdout.startswith("claim ")


def test_an_undo_ends_in_the_failed_queue_and_a_restart_is_a_new_run(tracked):
    line = tracked({"name": "reserve", "undo": True}, "ship")
    line.start()
    run = line.hop("reserve")
    assert verdict(line.channel, "bellhop.fail", line.take("ship"), "no such street") == "ack"
    assert [line.history(run, 3)[key] for key in ("state", "step")] == ["undoing", "reserve.undo"]
    line.hop("reserve.undo", b"")
    history = line.history(run, 4)
    assert path_of(history)[2:] == [("undo", "ship", 1), ("end", "reserve.undo", 1)]
    assert [history[key] for key in ("state", "queue", "failed_step", "reason", "gap")] == [
        "undone", line.queue("failed"), "ship", "no such street", False]
    command = [word.replace("STEP", "ship") for word in shlex.split(history["command"])]
    assert run_cli(*command[1:], timeout=TIMEOUT_S).returncode == 0
    again = line.history(line.hop("ship"), 2)
    assert again["run"] != run and again["state"] == "finished"
    assert path_of(again) == [("start", "ship", 1), ("end", "ship", 1)]
    history = line.history(run, 5)
    assert [history[key] for key in ("state", "new_run", "gap", "duplicates")] == ["undone", again["run"], False, 0]
    assert history["command"].startswith(f"bellhop runs {again['run']} ")
    assert f"now   undone, and started again as run {again['run']}" in line.cli("runs", run).stdout


def test_no_replay_is_advised_once_somebody_has_taken_the_dead_letter(tracked, site):
    line = tracked("pick", retry=[])
    line.start()
    assert verdict(line.channel, "bellhop.fail", line.take("pick")) == "ack"
    history = line.history(run_of(site.direct.get_wait(line.queue("pick.dlq"))), 2)
    assert history["state"] == "dead-lettered" and "is empty now" in history["now"] and "command" not in history


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_run_that_the_broker_dead_lettered_is_found_and_its_queue_keeps_all(tracked, site, kind):
    line = tracked("pick")
    queue, dead = line.queue("pick"), line.queue("pick.dlq")
    site.direct.call("queue.delete", queue=queue)
    site.direct.declare(queue, durable=True, arguments={
        "x-queue-type": "quorum", "x-delivery-limit": 1, "x-dead-letter-exchange": "",
        "x-dead-letter-routing-key": dead})
    site.direct.call("queue.bind", queue=queue, exchange=line.name, routing_key="pick")
    limit = {"x-delivery-limit": 2**31 - 1} if kind == "quorum" else {}
    site.direct.declare(dead, durable=True, arguments={"x-queue-type": kind, **limit})
    others = [b"%d" % number for number in range(40)]
    site.put(dead, *others[:20])
    line.start(b"poison")
    for _ in range(2):
        crashing = site.channel(site.node.address)
        run = run_of(line.take("pick", crashing))
        crashing.close()
    site.wait_count(dead, 21)
    site.put(dead, *others[20:])
    history = line.history(run, 1)
    assert [history[key] for key in ("state", "queue", "found_in_queue")] == ["dead-lettered", dead, True]
    assert "delivery_limit" in history["reason"] and history["command"].startswith(f"bellhop replay {dead} ")
    line.start()
    waiting = run_of(line.take("pick"))
    site.wait_count(dead, 41)
    assert line.history(waiting, 1)["state"] == "waiting"
    site.wait_count(dead, 41)
    order = list if kind == "classic" else sorted  # a quorum queue may shuffle what it gets back
    assert order(site.direct.get_wait(dead).body for _ in range(41)) == order([*others[:20], b"poison", *others[20:]])


def test_a_run_is_found_where_it_is_parked_but_not_at_the_risk_of_dead_letters(tracked, site):
    line = tracked("pick")
    dead, parked = line.queue("pick.dlq"), line.queue("pick.parked")
    site.direct.declare(dead, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": 0})
    site.direct.declare(parked, durable=True)
    site.put(dead, b"frail")
    line.start()
    delivery = site.direct.get_wait(line.queue("pick"))
    line.wait_written(1)
    done = line.cli("runs", run_of(delivery))
    assert (f"may be in queue '{dead}'" in done.stderr) == (rabbitmq.version() < (4, 3))
    site.put(parked, b"", headers=delivery.headers)
    site.wait_count(dead, 1)
    assert line.history(run_of(delivery), 1)["state"] == "parked"
    assert site.direct.get_wait(dead).body == b"frail"


def test_a_park_and_a_reject_say_why(tracked, site):
    line = tracked("pick", "ship")
    line.start(b"x" * 100_000)
    (line.daemon.store_path / line.daemon.objects()[0]).unlink()
    line.start()
    rejected = line.take("pick")
    nack(line.channel, rejected, requeue=False)
    site.wait_count(line.queue("pick.parked"), 1)
    parked = line.history(run_of(site.direct.get_wait(line.queue("pick.parked"))), 2)
    assert (parked["state"], parked["queue"]) == ("parked", line.queue("pick.parked"))
    assert parked["reason"] and parked["events"][1]["size"] == 100_000
    failed = line.history(run_of(rejected), 2)
    assert (failed["state"], failed["reason"]) == ("failed", "rejected by its worker")


def test_a_reject_at_a_declared_step_names_its_dead_letter_queue(tracked, site):
    line = tracked("pick", declare=True)
    wait_until(lambda: site.count(line.queue("pick.parked")) == 0, TIMEOUT_S, "the declarations")
    wait_until(lambda: publish(line.channel, "orders", "new") == "ack", TIMEOUT_S, "a start")
    nack(line.channel, line.take("pick"), requeue=False)
    history = line.history(run_of(site.direct.get_wait(line.queue("pick.dlq"))), 2)
    assert (history["state"], history["queue"]) == ("dead-lettered", line.queue("pick.dlq"))


def test_a_hop_that_the_broker_refused_is_no_hop(tracked, site):
    line = tracked("pick", "ship", retry=[LONG])
    site.direct.call("queue.delete", queue=line.queue("ship"))
    line.start()
    delivery = line.take("pick")
    assert line.send_on(delivery) == "nack"
    nack(line.channel, delivery)
    history = line.history(run_of(delivery), 2)
    assert path_of(history) == [("start", "pick", 1), ("retry", "pick", 1)]
    assert [history[key] for key in ("state", "attempt", "reason")] == ["retrying", 1, "its hop was refused"]
    assert "is due in" in history["now"] and line.runs("--stuck", "0s") == {}


def test_only_starts_that_the_broker_took_are_runs(tracked, site):
    line = tracked("pick")
    in_tx, bare = line.channel.client.channel(), line.channel.client.channel()
    in_tx.call("tx.select")
    for message_id, end in ("rolled back", "tx.rollback"), ("committed", "tx.commit"):
        in_tx.publish("orders", "new", b"", message_id=message_id)
        in_tx.call(end)
    bare.publish("orders", "new", b"", message_id="unconfirmed")
    line.start(b"1234", message_id="confirmed")
    line.start(b"1234", message_id="confirmed too")
    site.wait_count(line.queue("pick"), 4)
    site.direct.call("queue.delete", queue=line.queue("pick"))
    assert publish(line.channel, "orders", "new", message_id="nacked") == "nack"
    assert publish(line.channel, "orders", "new", message_id="returned", mandatory=True) == "ack"
    in_tx.publish("orders", "new", b"", message_id="returned at its commit", mandatory=True)
    in_tx.call("tx.commit")
    bare.publish("orders", "new", b"", message_id="lost")
    bare.expect_close(312)
    line.wait_written(6)
    assert {each["message_id"]: each["state"] for each in line.runs().values()} == {
        "committed": "waiting", "unconfirmed": "waiting", "confirmed": "waiting", "confirmed too": "waiting",
        "lost": "failed"}


def test_workers_that_acknowledge_by_themselves_or_get_no_slip(tracked, site):
    line = tracked("pick", "pack", "ship")
    site.put(line.queue("pack"), b"from elsewhere")
    slipless = line.take("pack")
    headers = {"bellhop-ack": slips.Typed("l", slipless.delivery_tag)}
    assert publish(line.channel, "bellhop.next", "", b"packed", headers=headers) == "ack"
    delivery = line.take("ship")
    assert line.send_on(delivery, ack=False) == "ack"
    line.channel.ack(delivery.delivery_tag)
    history = line.history(run_of(delivery), 3)
    assert path_of(history) == [("start", "pack", 1), ("hop", "pack", 1), ("end", "ship", 1)]
    assert history["state"] == "finished" and "work_ms" in history["events"][2]


def test_a_message_that_comes_twice_is_one_run_with_duplicates(tracked):
    line = tracked("pick", "ship")
    line.start()
    delivery = line.take("pick")
    # Equal events of one millisecond would pass for a batch that was written twice.
    assert [line.send_on(delivery, b"first", ack=False), line.send_on(delivery)] == ["ack", "ack"]
    assert line.hop("ship") == line.hop("ship") == run_of(delivery)
    line.wait_written(5)
    [run] = line.runs().values()
    assert (run["state"], run["gap"]) == ("finished", False) and run["duplicates"] >= 1


def test_http_workers_write_the_same_events(tracked):
    http = {"enabled": True, "publish": ["#", ""], "consume": ["#"], "confirm_timeout": "28s"}
    line = tracked("pick", "ship", retry=["10ms"], config={"http": http})
    door = Door(line.daemon.socket)
    assert door.post("/v1/routes/orders", b"order").status == 204
    for step, action in ("pick", "retry?reason=busy"), ("pick", "next"), ("ship", "park?reason=unreadable"):
        message = door.post(f"/v1/queues/{line.queue(step)}/receive?wait=25s&lease=60s")
        assert door.post(f"/v1/leases/{message.headers['bellhop-lease']}/{action}").status == 204
    line.wait_written(4)
    [run] = line.runs()
    history = line.history(run, 4)
    assert path_of(history) == [("start", "pick", 1), ("retry", "pick", 1), ("hop", "pick", 2), ("park", "ship", 1)]
    assert [event.get("reason") for event in history["events"]] == [None, "busy", None, "unreadable"]


def test_a_spooled_start_is_written_when_the_broker_has_it(tracked, site, tmp_path):
    with Proxy(site.node.upstream) as proxy:
        line = tracked("pick", route={"durability": "spool"},
                       config={"spool": {"path": str(tmp_path / "spool")},
                               "broker": {"url": f"{proxy.url}/{site.vhost}"}})
        line.start(message_id="direct")
        line.wait_written(1)
        proxy.refuse()
        proxy.cut()
        admin = Admin(line.daemon.admin_socket)
        wait_until(lambda: not any(each["at_broker"] for each in admin.status()["sessions"]), TIMEOUT_S)
        line.start(message_id="spooled")
        site.clients.pop().abort()
        line.daemon.restart()
        proxy.accept()
        line.wait_written(1)
        by_id = {each["message_id"]: run for run, each in line.runs().items()}
        assert set(by_id) == {"direct", "spooled"}
        [start] = line.history(by_id["spooled"], 1)["events"]
        assert start["outcome"] == "start" and "delay_ms" in start
        line.daemon.stop()


def test_a_sidecar_that_ends_in_order_writes_its_last_events(tracked, site):
    line = tracked("pick")
    line.start()
    line.wait_written(1)
    last = line.sidecar("last")
    run = line.hop("pick", channel=site.channel(last.socket))
    site.clients.pop().abort()
    last.stop()
    assert line.runs()[run]["state"] == "finished"


def test_track_follows_a_reload_and_an_unseen_step_is_a_gap(tracked):
    line = tracked("pick", "pack", "ship")
    line.start()
    run = line.hop("pick")
    pipeline = line.config["pipelines"][line.name]
    line.daemon.reconfigure(pipelines={line.name: {**pipeline, "track": False}})
    line.hop("pack")
    line.start()
    line.daemon.reconfigure(pipelines={line.name: pipeline})
    line.hop("ship")
    history = line.history(run, 3)
    assert [event["follows_gap"] for event in history["events"]] == [False, False, True]
    assert (history["state"], list(line.runs())) == ("incomplete", [run])
    text = line.cli("runs", run).stdout
    assert "(gap: events are missing here)" in text and "finished" not in text


def test_track_needs_credentials_and_keep_a_time(tmp_path):
    file = tmp_path / "bellhop.yaml"
    file.write_text("broker: {url: 'amqp://127.0.0.1:1'}\npipelines: {p: {steps: [a], track: true}}\nruns: {keep: 0}\n")
    done = run_cli("check", file)
    assert done.returncode == 2
    assert "pipelines.p.track: needs the broker's credentials" in done.stderr and "runs.keep: " in done.stderr
