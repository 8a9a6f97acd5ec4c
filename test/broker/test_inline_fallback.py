"""claim_check.inline_fallback with a directory. contract/test_store_fallback.py has the order, and the buckets."""

import json

import pytest

from support.admin import Admin
from support.amqp import Typed
from support.bellhop import run_cli, short_waits
from support.claims import INLINE, Consumer, Side, body_of
from support.disks import Mount, needs_root
from support.fallback import FALLBACK, LARGE, LOOKS_FRAMED, assert_bodies, lose, store_status, wait_for_claims
from support.publishing import MIB, key_of, publisher
from support.rabbitmq import wait_until
from support.retries import publish

RECIPIENT = "age1eq6xxw7wfsy9unuvw24k05qhzdkcvmcekew8zh5ey6at5cswzshq9jf4fa"
LITTLE_MEMORY = {**FALLBACK, "limits": {"inflight_bytes": "1MiB"}}
PATIENT = short_waits(housekeeping=100, silent_store=600_000)


@pytest.fixture
def side(broker, name):
    return Side(broker, name())


def directory(path, **keys):
    return {"stores": {"claims": {"type": "filesystem", "path": str(path), **keys}}}


def test_it_ends_at_its_size_is_shown_and_leaves_nothing_behind(bellhop, side):
    daemon = bellhop({"claim_check": {"inline_fallback": len(LOOKS_FRAMED)}}, env=PATIENT)
    channel, admin = publisher(daemon).channel, Admin(daemon.admin_socket)
    bring_back = lose(daemon.store_path)
    assert [publish(channel, "", side.queue, body) for body in (LOOKS_FRAMED, LOOKS_FRAMED + b"x", LARGE)] == [
        "ack", "nack", "ack"]
    consumer = Consumer(daemon, side.queue, no_ack=True)
    assert_bodies([consumer.deliver(), consumer.deliver()], [LOOKS_FRAMED, LARGE])
    assert admin.metrics()["bellhop_inline_fallbacks_total", "store=claims"] == 2
    status = run_cli("status", "--config", daemon.config_path).stdout
    assert "BYPASSED" in status and "inline_fallback: 2 sent through the broker instead of store claims" in status
    daemon.wait_log("store takes no payloads.* store=claims reason=")
    bring_back()
    daemon.wait_log("claims resume")
    wait_until(lambda: not daemon.objects() and admin.metrics()["bellhop_inflight_bytes", ""] == 0,
               what="neither a probe nor a spare copy")


@pytest.mark.parametrize("rule, keys, properties", [
    ({"inline_fallback": 0}, {}, {}),
    ({"threshold": 0}, {}, {}),
    ({}, {"encrypt": {"recipients": [RECIPIENT]}}, {}),
    ({}, {}, {"type": "amqp-1.0"}),
], ids=["off in the route", "threshold 0", "encrypted", "cannot be escaped"])
def test_where_it_does_not_apply_the_broker_gets_nothing(bellhop, side, tmp_path, rule, keys, properties):
    (tmp_path / "claims").mkdir()
    daemon = bellhop({**FALLBACK, **directory(tmp_path / "claims", **keys),
                      "routes": [{"name": "own", "match": {"routing_key": side.queue}, "claim_check": rule}]})
    channel = publisher(daemon).channel
    lose(tmp_path / "claims")
    for _ in range(2):
        assert publish(channel, "", side.queue, LOOKS_FRAMED, **properties) == "nack"
        assert publish(channel, "", "no route", LARGE) == ("nack" if keys else "ack")
    assert side.count() == 0


def test_framing_returns_and_transactions_are_as_for_a_small_body(bellhop, side):
    daemon = bellhop({"claim_check": {"inline_fallback": "1MiB", "inline_framing": "always"}})
    channel = publisher(daemon, confirm=False).channel
    channel.call("tx.select")
    lose(daemon.store_path)
    for _ in range(2):
        channel.publish("", "nowhere", LARGE, mandatory=True)
        channel.publish("", side.queue, LARGE)
        channel.send("tx.commit")
        assert_bodies([channel.wait_for("basic.return"), side.take(side.queue)], [LARGE, INLINE + LARGE])
        channel.wait_for("tx.commit-ok")


@needs_root
def test_a_full_disk(bellhop, side, tmp_path):
    with Mount.tmpfs(tmp_path / "claims", "4m") as mount:
        daemon = bellhop({**FALLBACK, **directory(mount.folder)}, env=PATIENT)
        channel, body = publisher(daemon).channel, body_of(MIB)
        (mount.folder / "filler").write_bytes(bytes(7 * MIB // 2))
        assert publish(channel, "", side.queue, body) == "ack"
        assert_bodies([side.take(side.queue)], [body])
        (mount.folder / "filler").unlink()
        wait_for_claims(daemon)
        assert publish(channel, "", side.queue, body) == "ack"
        key_of(side.take(side.queue))
        daemon.stop()


@pytest.mark.parametrize("confirm", [True, False])
def test_a_hung_directory_and_a_client_that_has_left(bellhop, side, gate, confirm):
    daemon = bellhop(FALLBACK, env={**gate.env, **short_waits(housekeeping=100, silent_store=500)})
    up, bodies = publisher(daemon, confirm=confirm), [LARGE, b"small", body_of(MIB)]
    gate.close(100_000)
    for body in bodies:
        up.channel.publish("", side.queue, body)
    if confirm:
        assert set(up.channel.confirms(3).values()) == {"ack"}
    up.client.abort()
    assert_bodies([side.take(side.queue) for _ in bodies], bodies)
    gate.open()
    wait_for_claims(daemon)
    wait_until(lambda: not daemon.objects(), what="the removal of the abandoned uploads")
    assert side.count() == 0


def test_a_hang_that_a_larger_body_has_met_is_not_timed_again(bellhop, side, gate):
    daemon = bellhop({"claim_check": {"inline_fallback": "1MiB"}}, env={**gate.env, **short_waits(silent_store=1000)})
    larger = publisher(daemon).channel
    gate.close(100_000)
    larger.publish("", side.queue, body_of(2 * MIB))
    wait_until(lambda: not store_status(daemon)["works"], what="the notice of the hang")
    assert publish(publisher(daemon).channel, "", side.queue, LARGE) == "ack"
    assert "no upload has made progress" not in daemon.wait_log("store takes no payloads.*").group(0)
    gate.open()
    larger.expect("basic.ack")


def test_later_publishes_do_not_try_the_store(bellhop, side):
    daemon = bellhop(FALLBACK, env=short_waits(housekeeping=600_000, silent_store=600_000))
    lose(daemon.store_path)
    assert [publish(publisher(daemon).channel, "", side.queue, LARGE) for _ in range(3)] == ["ack"] * 3
    assert store_status(daemon)["offloads"] == {"ok": 0, "failed": 1}


def test_many_uploads_that_meet_a_failure_need_little_memory(bellhop, side):
    daemon = bellhop(LITTLE_MEMORY, env=PATIENT)
    admin, before_kib = Admin(daemon.admin_socket), daemon.memory_kib()
    ups, body = [publisher(daemon) for _ in range(32)], body_of(3 * MIB)
    frames = list(ups[0].channel.publish_frames("", side.queue, body))
    lose(daemon.store_path)
    for up in ups:
        up.client.send_raw(b"".join(frames[:-1]))
    wait_until(lambda: admin.metrics()["bellhop_scratch_bytes", ""] > 88 * MIB, 60, "the spare copies on disk")
    for up in ups:
        up.client.send_raw(frames[-1])
    for up in ups:
        up.channel.expect("basic.ack", timeout=60)
        assert_bodies([side.take(side.queue)], [body])
    daemon.assert_memory_below(72 * 1024, "VmHWM", beyond=before_kib)
    wait_until(lambda: admin.metrics()["bellhop_scratch_bytes", ""] == 0, what="no scratch file")


def test_without_room_for_a_spare_only_the_first_failure_is_nacked(bellhop, side, tmp_path):
    daemon = bellhop(LITTLE_MEMORY, env={**PATIENT, "TMPDIR": str(tmp_path / "missing")})
    channel, body = publisher(daemon).channel, body_of(2 * MIB)
    assert publish(channel, "", side.queue, body) == "ack"
    key_of(side.take(side.queue))
    lose(daemon.store_path)
    assert [publish(channel, "", side.queue, body) for _ in range(2)] == ["nack", "ack"]
    daemon.wait_log("cannot fall back.*TMPDIR")
    assert_bodies([side.take(side.queue)], [body])


@pytest.mark.parametrize("advance", ["publish", "reply"])
def test_hops_fall_back_also_beyond_inflight_bytes(fleet, advance):
    line = fleet({}, {}, advance=advance, config=LITTLE_MEMORY)
    worker = line.worker()
    lose(line.folder / "claims")
    bodies = [LOOKS_FRAMED, body_of(2 * MIB), body_of(3 * MIB), LARGE]
    line.start(*[b"order"] * 4)
    for job, body in [(worker.deliver(), body) for body in bodies]:
        if advance == "reply":
            worker.publish("", job.properties["reply_to"], body)
            worker.ack(job.delivery_tag)
        else:
            headers = {**job.headers, "bellhop-ack": Typed("l", job.delivery_tag)}
            worker.publish("bellhop.next", "", body, headers=headers)
    assert set(worker.confirms(4).values()) == {"ack"}
    assert_bodies([line.raw("b") for _ in bodies], [INLINE + LOOKS_FRAMED, *bodies[1:]])
    assert store_status(line.daemon)["inline_fallbacks"] == 4


def test_an_existing_claim_stays_a_claim(fleet):
    line = fleet({}, {}, config=FALLBACK)
    line.start(body_of(9 * MIB))
    worker = line.worker()
    first = worker.deliver()
    line.daemon.reconfigure(claim_check={"inline_fallback": "16MiB"})
    lose(line.folder / "claims")
    line.start(LARGE)
    worker.ack(worker.deliver().delivery_tag)
    assert_bodies([line.raw("b")], [LARGE])
    worker.ack(first.delivery_tag)
    key_of(line.raw("b"))


@pytest.mark.parametrize("headers", [{}, {"Transfer-Encoding": "chunked"}], ids=["with a length", "chunked"])
def test_http(door, headers):
    door = door(FALLBACK)
    lose(door.daemon.store_path)
    for _ in range(2):
        assert door.post(f"/v1/queues/{door.queue}", LOOKS_FRAMED, headers).status == 204
        assert_bodies([door.direct.get_wait(door.queue)], [INLINE + LOOKS_FRAMED])


def test_the_spool_keeps_the_body_while_the_broker_is_down_too(spooling):
    it = spooling(FALLBACK)
    channel = it.publisher().channel
    it.broker_leaves()
    lose(it.daemon.store_path)
    assert [publish(channel, "", it.queue, body) for body in (LOOKS_FRAMED, b"small", LARGE)] == ["ack"] * 3
    it.broker_returns()
    assert_bodies(it.take(3), [INLINE + LOOKS_FRAMED, b"small", LARGE])


@pytest.fixture
def command(tmp_path):
    def run(rule, *words, **keys):
        path = tmp_path / "bellhop.yaml"
        path.write_text(json.dumps({"broker": {"url": "amqp://127.0.0.1:1"}, **directory(tmp_path, **keys), **FALLBACK,
                                    "routes": [{"name": "r", "match": {"exchange": "e"}, "claim_check": rule}]}))
        done = run_cli(*words, "--config", path)
        return " ".join((done.stdout + done.stderr).split())
    return run


@pytest.mark.parametrize("rule, keys, said", [
    ({}, {}, "while the store is unavailable or full"),
    ({"threshold": 0}, {}, "inline_fallback does not apply: the threshold is 0"),
    ({"inline_fallback": "1KiB"}, {}, "inline_fallback does not apply: it is below the threshold"),
    ({}, {"encrypt": {"recipients": [RECIPIENT]}}, "inline_fallback does not apply: the store encrypts"),
])
def test_check_and_explain_say_where_it_applies(command, rule, keys, said):
    explain = ["explain", "--exchange", "e", "--key", "k", "--size", "1MiB"]
    assert said in command(rule, "check", **keys) and said in command(rule, *explain, **keys)
    assert json.loads(command(rule, *explain, "--json", **keys))["inline_fallback"] == ("not apply" not in said)


def test_check_and_explain_judge_the_size(command):
    assert "max_message_size" not in command({"inline_fallback": "16MiB"}, "check")
    assert "inline_fallback of route 'r' is above 16MiB" in command({"inline_fallback": "17MiB"}, "check")
    assert "claim_check.inline_fallback" in command({"inline_fallback": True}, "check")
    assert "the body is above 8" in command({}, "explain", "--exchange", "e", "--key", "k", "--size", "9MiB")
