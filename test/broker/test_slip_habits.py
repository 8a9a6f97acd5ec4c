"""Rejects on a step's own queue, error replies, and AceMQ's ids."""

import json
import uuid

import pytest

from support import slips
from support.bellhop import run_cli
from support.claims import body_of
from support.plain_steps import reply
from support.retries import ERROR, REASON, nack
from support.runs import Tracked, path_of


def dead_letters_to(queue):
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue}


@pytest.mark.parametrize("kind", ["classic", "quorum"])
@pytest.mark.parametrize("way, copies, theirs", [("none", 1, 0), ("arguments", 0, 2), ("policy", 1, 2)])
def test_a_rejected_run_is_kept_unless_its_queue_is_known_to_do_that(fleet, site, kind, way, copies, theirs):
    own, dead = site.name("own"), site.queue(word="dead")
    if way == "policy":
        site.set_policy(own + "$", {key[2:]: value for key, value in dead_letters_to(dead).items()})
    arguments = {"x-queue-type": kind, "x-message-ttl": 600_000,
                 **(dead_letters_to(dead) if way == "arguments" else {})}
    line = fleet({"queue": own}, {}, arguments=arguments)
    site.put(own, b"no run")
    line.start(body_of(200_000))
    for _ in range(2):
        nack(line.channel, line.take("a"), requeue=False)
    site.wait_count(dead, theirs)
    if copies:
        kept = line.take("a.dlq")
        assert (kept.body, kept.headers[ERROR]) == (body_of(200_000), "rejected by its worker")
    assert not site.count(line.queue("a.dlq"))


@pytest.mark.parametrize("lacks", ["configure", "write"])
def test_without_permission_the_reject_passes_with_an_error_and_doctor_warns(fleet, site, rabbit, lacks):
    line, user = fleet({"queue": site.name("own")}, {}), site.name("user")
    rabbit.add_user(user, "secret")
    rabbit.set_permissions(user, vhost=site.vhost, **{lacks: "^line"})
    narrow = line.sidecar(broker={**line.config["broker"], "username": user, "password": "secret"})
    said = run_cli("doctor", "--config", narrow.config_path).stdout
    assert f"may not declare or write {line.queue('a.dlq')}" in said
    line.start(b"first", b"second")
    worker = line.worker(narrow, prefetch=1)
    nack(worker, worker.deliver(), requeue=False)
    assert worker.deliver().body == b"second"
    narrow.wait_log("error.*a rejected run is not kept")


@pytest.mark.parametrize("keys", [{"own_retries": "dead_letter"}, {}], ids=["named", "not named"])
def test_a_reject_into_a_delay_loop(site, bellhop, keys):
    own = site.name("own")
    site.queue(word="own", **dead_letters_to(site.queue(word="delay", **dead_letters_to(own), **{"x-message-ttl": 10})))
    line = Tracked(site, bellhop, {"name": "a", "undo": True}, {"name": "b", "queue": own, **keys}, advance="ack")
    site.direct.call("queue.bind", queue=own, exchange=line.name, routing_key="b")
    line.start()
    run = line.hop("a", b"")
    nack(line.channel, line.channel.get_wait(own, no_ack=False), requeue=False)
    if not keys:
        line.daemon.wait_log("own_retries: dead_letter")
        return
    line.channel.ack(line.channel.get_wait(own, no_ack=False).delivery_tag)
    history = line.history(run, 4)
    assert (history["state"], path_of(history)[2:]) == ("finished", [("retry", "b", 1), ("end", "b", 1)])
    assert not site.count(line.queue("a.undo")) and not site.count(own + ".dlq")


@pytest.mark.parametrize("sign, body, properties, reason", [
    ({"json": "err"}, b' {"id": 1, "err": "no card"} ', {}, "no card"),
    ({"json": "err"}, b'{"err": {"code": 7}}', {}, '{"code":7}'),
    ({"header": "failed"}, b"", {"headers": {"failed": "no card"}}, "no card"),
    ({"type": "error"}, b"\x80\x04", {"type": "error"}, "error reply"),
    (None, b"", {"headers": {"acemq-error": "no card"}}, "no card")])
def test_an_error_reply_fails_the_attempt_also_at_the_last_step(fleet, sign, body, properties, reason):
    keys = {"error_reply": sign} if sign else {}
    line = fleet({**keys, "retry": ["10ms"]}, keys, advance="reply", config={"claim_check": {"threshold": 0}})
    line.start(b"order")
    reply(line.channel, line.take("a"), body, **properties)
    again = line.take("a")
    assert (again.body, again.headers[REASON]) == (b"order", reason)
    reply(line.channel, again, b"result")
    reply(line.channel, line.take("b"), body, **properties)
    dead = line.take("b.dlq")
    assert (dead.body, dead.headers[ERROR]) == (b"result", reason)


def test_other_json_is_a_result(fleet):
    line = fleet({"error_reply": {"json": "err"}}, {}, advance="reply")
    worker = line.worker()
    for body in (b'{"err":null}', b'{"a":{"err":1}}', b'["err"]', b'{"err":', b"", b'{"err":1}'.ljust(65537)):
        line.start(b"order")
        reply(worker, worker.deliver(), body)
        assert line.take("b").body == body


def test_each_hop_gets_a_new_acemq_id_and_a_repeated_hop_the_same(fleet, site):
    line = fleet({}, {}, {}, envelope="acemq")
    site.put(line.queue("a"), b"1", b"1", headers={**slips.declared(list("abc"), 0, "run"), "x-acemq-id": "first"})
    line.finish("a"), line.finish("a")
    second = line.raw("b").headers
    assert (second["x-acemq-causation"], uuid.UUID(second["x-acemq-id"]).version) == ("first", 8)
    line.finish("b")
    third = line.raw("c").headers
    assert third["x-acemq-causation"] == second["x-acemq-id"] != third["x-acemq-id"]


@pytest.mark.parametrize("keys, code, words", [
    ({"own_retries": {"exchanges": ["delays"]}, "routing_key": "k"}, 0,
     "'delays'; its worker sees the routing key 'k'"),
    ({"own_retries": "often"}, 2, "allowed: dead_letter, or"),
    ({"own_retries": {"exchanges": []}}, 2, "one or more exchanges"),
    ({"routing_key": "k" * 256}, 2, "255"),
    ({"error_reply": {"json": "err"}}, 2, "on a step with advance: reply"),
    ({"advance": "reply", "error_reply": {"json": "a", "type": "b"}}, 2, "exactly one")])
def test_check_explains_the_keys(tmp_path, keys, code, words):
    file = tmp_path / "bellhop.yaml"
    file.write_text(json.dumps({"broker": {"url": "amqp://127.0.0.1"},
                                "pipelines": {"p": {"steps": [{"name": "a", **keys}]}}}))
    done = run_cli("check", file)
    assert (done.returncode, words in done.stdout + done.stderr) == (code, True), done
