"""claim_check.failed_store: the payload of a message that waits for a person outlives the main store's."""

import pytest

from support import packing
from support.bellhop import run_cli, short_waits
from support.claims import body_of
from support.fleet import directory, status_of
from support.http import Door
from support.plain_steps import FULL
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, nack, verdict

LARGE = body_of(2_500_000)
STORE = "bellhop-claim-store"


def two_stores(folder, claims=None, failed=None):
    return {"stores": {"claims": directory(folder / "claims", **claims or {}),
                       "failed": directory(folder / "failed", **failed or {})},
            "claim_check": {"store": "claims", "failed_store": "failed"}}


def payloads(folder):
    return list(folder.glob("[!.]*"))


def fail(line):
    assert verdict(line.channel, "bellhop.fail", line.take("a")) == "ack"
    return "a.dlq"


def undo(line):
    line.finish("a")
    nack(line.channel, line.take("b"), requeue=False)
    line.finish("a.undo")
    return "failed"


def park_by_http(line):
    lease = line.receive(line.daemon).headers["bellhop-lease"]
    assert Door(line.daemon.socket).post(f"/v1/leases/{lease}/park").status == 204
    return "a.parked"


def park_for_its_step(line):
    line.worker(line.sidecar(pipelines={}, consume={"hold_max": "0s"}))
    return "a.parked"


@pytest.mark.parametrize("end", [fail, undo, park_by_http, park_for_its_step])
def test_a_kept_message_has_its_own_copy(fleet, tmp_path, end):
    line = fleet({"undo": True}, {}, config=two_stores(tmp_path))
    line.start(LARGE, type="amqp-1.0", headers={"tenant": "acme"})
    stop = end(line)
    line.wait(stop)
    [original], [copy] = payloads(tmp_path / "claims"), payloads(tmp_path / "failed")
    original.unlink()
    kept = line.take(stop)
    assert (kept.body, kept.properties["type"], kept.headers["tenant"]) == (LARGE, "amqp-1.0", "acme")
    assert copy.read_bytes() == LARGE


@pytest.mark.parametrize("was_packed", [False, True])
def test_a_replayed_run_goes_on_from_an_encrypted_copy(fleet, tmp_path, was_packed):
    keys = packing.settings(packing.Key.make(tmp_path))
    line = fleet({}, {}, config=two_stores(tmp_path, keys if was_packed else {}, keys))
    line.start(packing.orders(200_000))
    for _ in range(2):
        line.wait(fail(line))
        assert run_cli("replay", line.queue("a.dlq"), "--config", line.daemon.config_path).returncode == 0
    payloads(tmp_path / "claims")[0].unlink()
    assert [each.suffix for each in payloads(tmp_path / "failed")] == [".age"]
    line.finish("a")
    assert line.take("b").body == packing.orders(200_000)


@pytest.mark.parametrize("trouble", ["unmounted", "hangs"])
def test_a_copy_that_fails_leaves_the_old_claim(fleet, bellhop, gate, tmp_path, trouble):
    line = fleet({}, {}, config=two_stores(tmp_path))
    line.start(LARGE)
    daemon = bellhop(line.config, env={**gate.env, **short_waits(silent_store=300)})
    worker = line.worker(daemon)
    gate.close(len(LARGE)) if trouble == "hangs" else (tmp_path / "failed" / ".bellhop-store").unlink()
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    gate.open()
    assert line.raw("a.dlq").headers[STORE] == "claims"
    daemon.wait_log("payload not copied")


@pytest.mark.parametrize("end", ["crash", "channel.close", "connection.close"])
def test_a_slow_copy_outlasts_its_worker(fleet, bellhop, gate, site, tmp_path, end):
    line = fleet({}, {}, retry=["1h"], config=two_stores(tmp_path))
    line.start(LARGE)
    daemon = bellhop(line.config, env={**gate.env, **short_waits(silent_store=80_000)})
    worker = line.worker(daemon)
    tag = worker.deliver().delivery_tag
    line.wait("a.dlq", 0)
    gate.delay("fsync", 6000)  # longer than a close waits
    worker.publish("bellhop.fail", "", headers={"bellhop-ack": tag})
    {"crash": worker.client.abort, "channel.close": worker.close, "connection.close": worker.client.close}[end]()
    assert line.raw("a.dlq").headers[STORE] == "failed"
    worker.client.abort()
    wait_until(lambda: not status_of(daemon)["sessions"], TIMEOUT_S, "the end of the session")
    assert site.count(line.queue("a")) == 0


def test_a_full_queue_causes_one_copy_and_a_reload_turns_copies_on(fleet, site, tmp_path):
    line = fleet({}, {}, config={**two_stores(tmp_path), "claim_check": {"store": "claims"}})
    line.daemon.reconfigure(claim_check={"failed_store": "failed"})
    site.direct.declare(line.queue("a.dlq"), durable=True, arguments=FULL)
    site.put(line.queue("a.dlq"), b"fills it")
    line.start(LARGE)
    line.channel.publish("bellhop.fail", "", headers={"bellhop-ack": line.take("a").delivery_tag})
    line.daemon.wait_log("failed message held")
    line.raw("a.dlq")
    assert line.raw("a.dlq").headers[STORE] == "failed"
    assert status_of(line.daemon)["stores"][1]["offloads"]["ok"] == 1


@pytest.mark.parametrize("failed, more, code, words", [
    ({}, {}, 0, "are copied to store 'failed'"),
    ({"retention": "1d"}, {}, 0, "has a shorter retention than store 'claims'"),
    ({}, {"claim_check": {"store": "claims", "failed_store": "x"}}, 2, "is not a configured store"),
    ({}, {"consume": {"stores": ["claims"]}}, 2, "lacks claim_check.failed_store"),
    ({}, {"stores": dict.fromkeys(["claims", "failed"], {"type": "memory"})}, 2, "is a memory store"),
    ({}, {"routes": [{"name": "r", "claim_check": {"failed_store": "failed"}}]}, 2, "unknown key")])
def test_check_explains_the_key(bellhop, tmp_path, failed, more, code, words):
    done = run_cli("check", bellhop({**two_stores(tmp_path, {}, failed), **more}, start=False).config_path)
    assert (done.returncode, words in done.stdout + done.stderr) == (code, True), done


@pytest.mark.parametrize("trouble", ["unavailable", "missing"])
def test_a_reason_names_the_store_of_the_payload_and_not_the_last_that_was_asked(fleet, tmp_path, trouble):
    line = fleet({}, config={**two_stores(tmp_path), "consume": {"hold_max": "1s"}})
    line.start(body_of(200_000))
    payloads(tmp_path / "claims")[0].unlink()
    if trouble == "unavailable":
        for store in "claims", "failed":
            (tmp_path / store / ".bellhop-store").unlink()
    line.worker()
    reason = line.raw("a.parked").headers["x-acemq-error"]
    assert "store 'claims'" in reason and "store 'failed'" not in reason
