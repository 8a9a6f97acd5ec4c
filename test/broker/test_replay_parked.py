"""`replay --parked --store-unavailable` ends a store's outage, and leaves the failures of workers."""

import json
import urllib.parse

import pytest

from support.bellhop import run_cli
from support.claims import MISSING, body_of, claim, put_object
from support.fleet import status_of
from support.http import Door
from support.rabbitmq import wait_until
from support.retries import ERROR, TIMEOUT_S, publish

LARGE = body_of(200_000)
CAUSE = "bellhop-park-cause"
COMMAND = "replay --parked --store-unavailable"


def cli(line, words, code=0):
    done = run_cli(*words.split(), "--config", line.daemon.config_path, timeout=TIMEOUT_S)
    assert done.returncode == code, done.stdout + done.stderr
    return done


def park(site, queue, *bodies, **properties):
    """As another sidecar has done it."""
    site.direct.declare(queue + ".parked", durable=True)
    site.put(queue + ".parked", *bodies, **properties)
    site.wait_count(queue + ".parked", len(bodies))


def test_one_command_sends_back_what_an_outage_has_parked(fleet, site, tmp_path):
    named, unnamed = site.queue(word="named"), site.queue(word="unnamed")
    line = fleet({}, {}, config={"consume": {"hold_max": "1s"}, "queues": [{"match": named, "payload": "change"}]})
    queues = [line.queue("a"), named, unnamed]
    # This worker's message had been moved back by a shovel, and its reason looks like bellhop's.
    line.start(LARGE, message_id="the worker's", headers={CAUSE: "store unavailable"})
    lease = line.receive(line.daemon).headers["bellhop-lease"]
    reason = urllib.parse.quote(f"store unavailable: claim {MISSING}: no answer")
    assert Door(line.daemon.socket).post(f"/v1/leases/{lease}/park?reason={reason}", LARGE).status == 204
    line.start(LARGE, message_id="job")
    for queue in named, unnamed:
        assert publish(line.channel, "", queue, LARGE, message_id="job") == "ack"

    away = tmp_path / "away"
    away.mkdir()
    for each in list((tmp_path / "claims").iterdir()):
        each.rename(away / each.name)
    workers = [site.worker(line.daemon, queue) for queue in queues]
    for queue, count in zip(queues, (2, 1, 1)):
        site.wait_count(queue + ".parked", count)
    wait_until(lambda: unnamed + ".parked" in run_cli("status", "--config", line.daemon.config_path).stdout,
               TIMEOUT_S, "the parked queues in the status")
    early = json.loads(cli(line, COMMAND + " --json", code=1).stdout)
    assert (early["replayed"], early["staying"]) == (0, 3)

    for each in list(away.iterdir()):
        each.rename(tmp_path / "claims" / each.name)
    wait_until(lambda: "bellhop " + COMMAND in cli(line, "status").stdout, TIMEOUT_S, "the command in the status")
    tried = json.loads(cli(line, COMMAND + " --dry-run --json").stdout)
    assert {each["queue"]: each["replayed"] for each in tried["queues"]} == {each + ".parked": 1 for each in queues}
    assert (tried["dry_run"], tried["empty"]) == (True, [line.queue("b.parked")])
    done = cli(line, COMMAND + " --rate 100/s")
    assert all(queue + ".parked" in done.stdout for queue in [*queues, line.queue("b")]) and not done.stderr
    for worker in workers:
        got = worker.deliver()
        assert (got.body, got.properties["message_id"]) == (LARGE, "job") and not got.headers.keys() & {CAUSE, ERROR}
    assert json.loads(cli(line, COMMAND + " --json").stdout)["replayed"] == 0
    assert line.raw("a.parked").properties["message_id"] == "the worker's"
    assert sorted(each["queue"] for each in status_of(line.daemon)["parked_queues"]["queues"]) == sorted(
        queue + ".parked" for queue in queues)


def test_the_parks_of_an_older_release_are_selected_without_a_running_sidecar(fleet, site, tmp_path):
    line = fleet({}, {})
    line.daemon.sigterm()
    line.daemon.wait(TIMEOUT_S)
    key = put_object(tmp_path / "claims", b"payload")
    park(site, line.queue("a"), claim(key), headers={ERROR: f"store unavailable: claim {key}: store 'claims': down"})
    # A shovel has moved it back with its cause, and an older sidecar has then parked it for a worker.
    park(site, line.queue("b"), claim(key), headers={ERROR: "no stock", CAUSE: "store unavailable"})
    done = cli(line, COMMAND)
    assert "only the queues that the configuration names" in done.stderr
    assert [site.count(line.queue(stop)) for stop in ("a", "a.parked", "b", "b.parked")] == [1, 0, 0, 1]


def test_a_limit_and_a_selector_hold_for_all_queues_together(fleet, site):
    line = fleet({}, {}, {})
    for step in "abc":
        park(site, line.queue(step), b"1", b"2", message_id=step, headers={ERROR: "no stock"})
    assert "no parked message matches" in cli(line, "replay --parked --id other", code=1).stderr
    limited = json.loads(cli(line, "replay --parked --limit 3 --json").stdout)
    assert (limited["replayed"], limited["not_reached"]) == (3, [line.queue("c.parked")])
    cli(line, "replay --parked --id c")
    assert [site.count(line.queue(step)) for step in "abc"] == [2, 1, 2]


def test_a_queue_that_fails_does_not_stop_the_others(fleet, site):
    line = fleet({}, {})
    site.direct.declare(line.queue("a.parked"), durable=True, arguments={"x-queue-type": "stream"})
    site.put(line.queue("a.parked"), b"1")
    site.wait_count(line.queue("a.parked"), 1)
    park(site, line.queue("b"), b"2", headers={ERROR: "no stock"})
    report = json.loads(cli(line, "replay --parked --json", code=1).stdout)
    assert (report["replayed"], report["failed"]) == (1, [line.queue("a.parked")])


def test_a_role_keeps_it_from_the_queues_of_other_services(fleet, site):
    line = fleet({}, {})
    line.daemon.reconfigure(role={"serves": [line.queue("a")], "starts": [line.name]})
    for step in "ab":
        park(site, line.queue(step), b"1", headers={ERROR: "no stock"})
    report = json.loads(cli(line, "replay --parked --json").stdout)
    assert (report["replayed"], report["outside_role"]) == (1, [line.queue("b.parked")])


@pytest.mark.parametrize("words", ["orders.parked", "--to /orders", "--step a", "--from saved", "--rate fast"])
def test_wrong_usage_is_refused_before_anything_is_read(words):
    done = run_cli("replay", "--parked", *words.split(), env={"BELLHOP_BROKER": "amqp://guest:guest@127.0.0.1:1"})
    assert done.returncode == 2 and ("--parked" in done.stderr or "N/s" in done.stderr), done.stderr
