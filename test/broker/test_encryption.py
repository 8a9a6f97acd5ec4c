"""Stores with `compress` and `encrypt`: what they write, what they read, and what they park."""

import json
import os
import random
import re
import uuid

import pytest

from support.admin import Admin
from support.backlog import NO_BROKER, command, config_for, message, write_spool
from support.bellhop import run_cli
from support.claims import Consumer, Side, claim, put_object
from support.http import Door
from support.packing import CHUNK, MARKS, TAG, Key, headers_of, object_name, orders, pack, settings, tool, unpack
from support.payloads import DAY_S, Run, claim_headers
from support.publishing import MIB, publisher
from support.rabbitmq import wait_until
from support.retries import nack, publish, rule
from support.xxh128 import xxh128

LOGIN = {"username": "guest", "password": "guest"}
LARGE = orders(2 * MIB + 1)  # beyond what a fetch keeps in memory


@pytest.fixture
def key(tmp_path):
    return Key.make(tmp_path)


@pytest.fixture
def store(tmp_path):
    (tmp_path / "store").mkdir()
    return tmp_path / "store"


@pytest.fixture
def config(store):
    def make(keys, **more):
        return {"stores": {"claims": {"type": "filesystem", "path": str(store), "fsync": False, **keys}},
                "claim_check": {"threshold": 0}, "broker": LOGIN, **more}
    return make


@pytest.fixture
def side(broker, name):
    side = Side(broker, name())
    yield side
    for queue in (side.queue, side.parked):
        side.channel.call("queue.delete", queue=queue)


def objects(store):
    return {name for name in os.listdir(store) if not name.startswith(".")}


def send_all(daemon, queue, bodies):
    channel = publisher(daemon).channel
    for body in bodies:
        channel.publish("", queue, body)
    channel.confirms(len(bodies))


def put_claim(store, marks, stored):
    claim_key = f"{uuid.uuid4()}{marks}"
    put_object(store, stored, object_name(claim_key))
    return claim_key


def flipped(stored, at):
    changed = bytearray(stored)
    changed[at] ^= 1
    return bytes(changed)


@pytest.mark.parametrize("marks", MARKS)
def test_age_and_zstd_open_what_bellhop_wrote(bellhop, config, key, store, side, marks):
    daemon = bellhop(config(settings(key, marks)))
    shrinking = [orders(size) for size in (1000, CHUNK - 1, CHUNK, CHUNK + 1, 2 * CHUNK, 2 * CHUNK + 1)] + [LARGE]
    noise = random.Random(1).randbytes(MIB)
    bodies = [*shrinking, LARGE[:2 * CHUNK] + noise, b"", b"x", noise[:2 * CHUNK] + LARGE]
    send_all(daemon, side.queue, bodies)
    for number, body in enumerate(bodies):
        sent = side.take(side.queue)
        claim_key = sent.headers["bellhop-claim-key"]
        assert claim_key[36:] == (marks if number <= len(shrinking) else marks.replace("~zst", ""))
        stored = (store / object_name(claim_key)).read_bytes()
        assert sent.body == claim(claim_key) and unpack(stored, claim_key, key) == body
        assert (sent.headers["bellhop-claim-size"], sent.headers["bellhop-claim-xxh128"]) == (len(body), xxh128(stored))
        assert "~age" not in marks or b"customer" not in stored
        assert "~zst" not in marks or body not in shrinking or len(stored) < len(body) / 3 + 300
        side.send(sent.body, queue=side.queue, headers=sent.headers)
    assert Consumer(daemon, side.queue, no_ack=True).bodies(len(bodies)) == bodies


@pytest.mark.parametrize("marks", MARKS)
def test_bellhop_opens_what_age_and_zstd_wrote(bellhop, config, key, store, side, marks):
    daemon = bellhop(config({"encrypt": {"identities": [key.identity]}} if "~age" in marks else {}))
    bodies = [b"", b"x", orders(CHUNK), orders(CHUNK + 1), LARGE]
    for body in bodies:
        stored = pack(body, marks, key, level=19 if len(body) == CHUNK else 3)
        claim_key = put_claim(store, marks, stored)
        side.send(claim(claim_key), headers=headers_of(claim_key, len(body), stored))
        side.send(claim(claim_key))
    assert Consumer(daemon, side.queue, no_ack=True).bodies(10) == [body for body in bodies for _ in "ab"]


def test_several_recipients_and_several_frames(bellhop, config, key, store, side, tmp_path):
    other = Key.make(tmp_path)
    daemon = bellhop(config({"encrypt": {"recipients": [other.recipient, key.recipient], "identities": [key.secret]}}))
    send_all(daemon, side.queue, [b"for both"])
    stored = (store / objects(store).pop()).read_bytes()
    assert unpack(stored, "~age", key) == unpack(stored, "~age", other) == b"for both"
    frames = pack(b"one, ", "~zst", key) + pack(b"two", "~zst", key)
    for_both = tool("age", "-r", other.recipient, "-r", key.recipient, given=frames)
    side.send(claim(put_claim(store, "~zst~age", for_both)))
    assert Consumer(daemon, side.queue, no_ack=True).bodies(2) == [b"for both", b"one, two"]


@pytest.mark.parametrize("checksum", ["as written", "of the damaged object", "none"])
def test_a_damaged_object_is_parked_with_its_reason_and_no_byte_is_delivered(
        bellhop, config, key, store, side, checksum):
    daemon = bellhop(config(settings(key)))
    sealed, frame = pack(LARGE, "~age", key), pack(LARGE, "~zst", key)
    start = sealed.index(b"\n", sealed.index(b"\n---") + 1) + 1 + 16
    whole = pack(LARGE[:2 * CHUNK], "~age", key)
    bomb = pack(bytes(64 * MIB), "~zst", key)
    cases = [("~age", sealed, sealed[:start + 32 * (CHUNK + TAG)], "cut off at the end of chunk 32"),
             ("~age", sealed, sealed[:-1], "changed or cut off: chunk 33 fails authentication"),
             ("~age", sealed, sealed[:start], "cut off in chunk 1"),
             ("~age", sealed, sealed[:50], "cut off in its age header"),
             ("~age", sealed, b"", "cut off in its age header"),
             ("~age", sealed, flipped(sealed, start + 30 * CHUNK + 999), "changed: chunk 31 fails authentication"),
             ("~age", sealed, flipped(sealed, start - 1), "changed: chunk 1 fails authentication"),
             ("~age", sealed, sealed.replace(b"\n---", b"\n-> more\n\n---", 1), "age header fails authentication"),
             ("~age", whole, whole + b"more", "goes on after its last chunk"),
             ("~age", sealed, LARGE, "not an age file"),
             ("~zst", frame, frame[:-5], "cut off in its zstd frame"),
             ("~zst", frame, flipped(frame, -1), "zstd frame is damaged"),
             ("~zst", frame, tool("zstd", "-q", "--long=27", given=LARGE), "window of more than 8 MiB"),
             ("~zst", frame, pack(LARGE[1:], "~zst", key), f"has {len(LARGE) - 1} bytes, the message says"),
             ("~zst", frame, bomb, f"inflates beyond the {len(LARGE)} bytes"),
             ("~zst~age", sealed, pack(bomb, "~age", key), f"inflates beyond the {len(LARGE)} bytes")]
    reasons = {}
    for marks, written, damaged, reason in cases:
        claim_key = put_claim(store, marks, damaged)
        headers = headers_of(claim_key, len(LARGE), written if checksum == "as written" else damaged)
        side.send(claim(claim_key), headers=claim_headers(claim_key, len(LARGE)) if checksum == "none" else headers)
        reasons[claim_key] = reason
    side.send(b"the next one")
    consumer = Consumer(daemon, side.queue, no_ack=True)
    assert consumer.deliver().body == b"the next one"
    for _ in cases:
        parked = side.take()
        claim_key, said = parked.body[3:].decode(), parked.headers["x-acemq-error"]
        assert reasons.pop(claim_key) in said and claim_key in said


def test_nothing_inflates_beyond_the_limit_for_messages(bellhop, config, key, store, side):
    daemon = bellhop(config({}, limits={"message_bytes": "1MiB"}))
    claim_key = put_claim(store, "~zst", pack(LARGE, "~zst", key))
    side.send(claim(claim_key))
    side.send(claim(claim_key), headers=claim_headers(claim_key, len(LARGE)))
    consumer = Consumer(daemon, side.queue, no_ack=True)
    for _ in range(2):
        assert "inflates beyond limits.message_bytes" in side.take().headers["x-acemq-error"]
    consumer.client.close()


@pytest.mark.parametrize("has_identity", [True, False], ids=["another identity", "none"])
def test_what_no_identity_opens_is_parked_and_replayed_with_the_right_one(
        bellhop, config, key, store, side, tmp_path, has_identity):
    send_all(bellhop(config(settings(key, reads=False))), side.queue, [LARGE])
    reader = bellhop(config(settings(Key.make(tmp_path), reads=has_identity), consume={"hold_max": "100ms"}))
    consumer = Consumer(reader, side.queue)
    side.wait_parked(1)
    shown = run_cli("peek", side.parked, "-c", reader.config_path).stdout
    assert "no identity opens it" in shown and "store unavailable" not in shown
    assert ("for another key" in shown) == has_identity
    side.wait_parked(1)
    wait_until(lambda: Admin(reader.admin_socket).metrics().get(("bellhop_parked_total", "reason=no identity")) == 1,
               what="the count of the park")
    reader.reconfigure(**config(settings(key)))
    assert run_cli("replay", side.parked, "-c", reader.config_path).returncode == 0
    delivery = consumer.deliver()
    assert delivery.body == LARGE
    consumer.channel.ack(delivery.delivery_tag)
    consumer.client.close()


def test_a_held_delivery_goes_on_when_a_reload_brings_its_identity(bellhop, key, side, tmp_path):
    def memory(identity):
        return {"m": {"type": "memory", "encrypt": {"recipients": [key.recipient], "identities": [identity.identity]}}}

    daemon = bellhop({"stores": memory(Key.make(tmp_path))})
    send_all(daemon, side.queue, [LARGE])
    consumer = Consumer(daemon, side.queue, no_ack=True)
    daemon.wait_log("delivery held.*no identity opens it")
    status = run_cli("status", "--socket", daemon.admin_socket).stdout
    assert "1 delivery waits for a store, an identity or a step" in status
    daemon.reconfigure(stores=memory(key))
    assert consumer.deliver(timeout=60).body == LARGE
    assert Admin(daemon.admin_socket).metrics()["bellhop_restores_total", "result=ok,store=m"] == 1


def test_a_return_is_restored_or_nacked_without_an_identity(bellhop, config, key, store, name):
    daemon = bellhop(config(settings(key)))
    channel = publisher(daemon).channel
    channel.publish("", name(), LARGE, mandatory=True)
    assert channel.expect("basic.return").body == LARGE
    channel.expect("basic.ack")
    wait_until(lambda: not objects(store), what="the removal of the returned publish's object")
    daemon.reconfigure(**config(settings(key, reads=False)))
    channel.publish("", name(), LARGE, mandatory=True)
    channel.expect("basic.nack")
    daemon.wait_log("no identity opens it")
    assert "delivery held" not in daemon.log
    assert Admin(daemon.admin_socket).metrics()["bellhop_unroutable_total", ""] == 0


@pytest.mark.parametrize("in_transaction", [False, True])
def test_without_confirms_or_an_identity_each_return_is_counted_and_its_key_logged(
        bellhop, config, key, store, name, in_transaction):
    daemon = bellhop(config(settings(key, reads=False)))
    channel = publisher(daemon, confirm=False).channel
    bodies = [b"one", b"two", b"three"]
    if in_transaction:
        channel.call("tx.select")
    for body in bodies:
        channel.publish("", name(), body, mandatory=True)
    if in_transaction:
        channel.call("tx.commit")
    daemon.assert_logged("a returned message is not handed over", 3)
    assert Admin(daemon.admin_socket).metrics()["bellhop_unroutable_total", ""] == 3
    logged = re.findall(r"a returned message is not handed over.* key=(\S+)", daemon.log)
    assert {unpack((store / object_name(each)).read_bytes(), each, key) for each in logged} == set(bodies)


def test_http_publishes_and_receives_and_needs_no_identity_to_answer_404(bellhop, config, key, store, side, name):
    http = {"enabled": True, "publish": [""], "consume": [side.queue]}
    writer, reader = (Door(bellhop(config(settings(key, reads=reads), http=http)).socket) for reads in (False, True))
    answer = writer.post(f"/v1/queues/{name('nowhere')}", LARGE)
    assert answer.status == 404 and "no queue" in answer.problem
    wait_until(lambda: not objects(store), what="the removal of the returned publish's object")
    for body in (b"", LARGE):
        assert writer.post(f"/v1/queues/{side.queue}", body).status == 204
        answer = reader.post(f"/v1/queues/{side.queue}/receive?wait=20s")
        assert (answer.status, answer.body) == (200, body)
        assert reader.post(f"/v1/leases/{answer.headers['bellhop-lease']}/ack").status == 204
    assert sorted(each[36:] for each in objects(store)) == [".age", ".zst.age"]


def test_with_threshold_0_no_body_is_in_the_spool_or_the_broker(spooling, config, key, store):
    it = spooling(config(settings(key)))
    channel = it.publisher().channel
    it.broker_leaves()
    channel.publish("", it.queue, b"a customer", message_id="in the clear")
    channel.expect("basic.ack")
    with it.daemon.frozen():
        on_disk = b"".join(path.read_bytes() for path in it.path.iterdir() if path.is_file())
    assert b"in the clear" in on_disk and b"customer" not in on_disk
    it.broker_returns()
    [sent] = it.take(1)
    claim_key = sent.headers["bellhop-claim-key"]
    assert sent.body == claim(claim_key)
    assert unpack((store / object_name(claim_key)).read_bytes(), claim_key, key) == b"a customer"


def test_a_direct_reply_is_encrypted_with_replies_true(bellhop, config, key, store, side):
    daemon = bellhop(config(settings(key), claim_check={"threshold": 0, "replies": True}))
    caller = Consumer(daemon, "amq.rabbitmq.reply-to", no_ack=True)
    caller.channel.publish("", side.queue, b"question", reply_to="amq.rabbitmq.reply-to")
    send_all(daemon, side.take(side.queue).properties["reply_to"], [b"answer"])
    assert caller.deliver().body == b"answer"
    assert {unpack((store / each).read_bytes(), "~age", key) for each in objects(store)} == {b"question", b"answer"}


def test_a_retry_keeps_the_object(bellhop, config, key, store, site):
    queue = site.queue()
    daemon = bellhop({**config(settings(key)), **rule(queue, "50ms")})
    worker = site.worker(daemon, queue)
    publish(site.channel(daemon.socket), "", queue, LARGE)
    nack(worker, worker.deliver())
    again = worker.deliver()
    assert again.body == LARGE and len(objects(store)) == 1
    worker.ack(again.delivery_tag)


def test_steps_that_read_or_pass_a_payload_send_its_claim_on(bellhop, broker, name, config, key, store):
    run = Run(bellhop, broker, name, "read", "read", "none", "change", config=config(settings(key)))
    run.start(LARGE)
    run.hop(run.take("a"))
    run.hop(run.take("b"), LARGE)
    withheld = run.take("c")
    assert (withheld.body, withheld.headers["bellhop-payload-size"]) == (b"", len(LARGE))
    run.hop(withheld)
    assert run.channel.get_wait(run.line.queue("d")).body == LARGE and len(objects(store)) == 1
    run.start(LARGE)
    run.hop(run.take("a"), LARGE[:-1] + b"!", answer="basic.nack")
    run.daemon.wait_log("must be empty or the input unchanged")
    run.client.close()


@pytest.mark.parametrize("says_size", [True, False])
def test_an_old_claim_is_copied_as_it_is_stored(bellhop, broker, name, config, key, store, says_size):
    """With the size in its headers, `payload: none` needs no identity."""
    run = Run(bellhop, broker, name, "none", "change", config=config({} if says_size else settings(key)))
    stored = pack(LARGE, "~zst~age", key)
    claim_key = put_claim(store, "~zst~age", stored)
    run.start_claim(claim_key, headers_of(claim_key, len(LARGE) if says_size else None, stored, 9 * DAY_S))
    withheld = run.take("a")
    assert (withheld.body, withheld.headers["bellhop-payload-size"]) == (b"", len(LARGE))
    run.hop(withheld)
    sent = run.raw("b").headers
    copy = sent["bellhop-claim-key"]
    assert copy != claim_key and copy[36:] == "~zst~age" and (store / object_name(copy)).read_bytes() == stored
    assert (sent["bellhop-claim-size"], sent["bellhop-claim-xxh128"]) == (len(LARGE), xxh128(stored))


@pytest.mark.parametrize("marks", ["", "~zst"])
def test_the_copy_of_an_old_claim_in_the_clear_is_encrypted(bellhop, broker, name, config, key, store, marks):
    run = Run(bellhop, broker, name, "none", "change", config=config(settings(key, reads=False)))
    stored = pack(LARGE, marks, key)
    claim_key = put_claim(store, marks, stored)
    run.start_claim(claim_key, headers_of(claim_key, len(LARGE), stored, 9 * DAY_S))
    run.hop(run.take("a"))
    sent = run.raw("b").headers
    copy = (store / object_name(sent["bellhop-claim-key"])).read_bytes()
    assert unpack(copy, "~zst~age", key) == LARGE
    assert (sent["bellhop-claim-size"], sent["bellhop-claim-xxh128"]) == (len(LARGE), xxh128(copy))


def test_peek_where_and_sweep(bellhop, config, key, store, side, tmp_path):
    daemon = bellhop(config(settings(key)))
    blind = bellhop(config({}), start=False)
    send_all(daemon, side.queue, [LARGE])
    [stored] = objects(store)
    done = run_cli("peek", side.queue, "-c", daemon.config_path, "--body", "--save", tmp_path / "saved")
    assert done.returncode == 0 and "customer" in done.stdout, done
    assert [path.read_bytes() for path in tmp_path.glob("saved/*.payload")] == [LARGE]
    for each in (daemon, blind):
        side.wait_count(1)
        done = run_cli("where", "--queue", side.queue, "-c", each.config_path, "--json")
        [found] = json.loads(done.stdout)["claims"]
        assert done.returncode == 0 and found["checksum"]["state"] == "right" and found["place"] == str(store / stored)
        assert found["compressed"] and found["encrypted"] and found.get("no_identity", False) == (each is blind)
    (store / stored).write_bytes(flipped((store / stored).read_bytes(), 999))
    done = run_cli("where", found["key"], "-c", daemon.config_path)
    assert done.returncode == 1 and "WRONG" in done.stdout and "chunk 1 fails authentication" in done.stdout
    os.utime(store / stored, (0, 0))
    sweeper = ("sweep", "claims", "-c", daemon.config_path, "--older-than", "1d")
    assert run_cli(*sweeper).returncode == 0 and not objects(store)


@pytest.mark.parametrize("marks", ["~zst", "~age", "~zst~age"])
def test_where_also_takes_the_objects_name_or_only_its_uuid(bellhop, config, key, store, marks):
    (store / ".bellhop-store").touch()
    stored = put_claim(store, marks, pack(LARGE, marks, key))
    name = stored.replace("~", ".")
    path = bellhop(config(settings(key)), start=False).config_path
    for typed in (name, stored.removesuffix(marks)):
        done = run_cli("where", typed, "-c", path, "--json")
        said = json.loads(done.stdout)
        assert done.returncode == 0 and said["key"] == stored, done
        assert [(each["object"], each["place"]) for each in said["stores"]] == [("present", str(store / name))]
    (store / name).unlink()
    done = run_cli("where", name, "-c", path)
    assert done.returncode == 1 and done.stdout.startswith(f"claim {stored}\n") and "ABSENT" in done.stdout


def test_spool_export_writes_the_payload(bellhop, config, key, store, tmp_path):
    (store / ".bellhop-store").touch()
    write_spool(tmp_path / "spool", [message("k", claim(put_claim(store, "~zst~age", pack(LARGE, "~zst~age", key))))])
    stores = config(settings(key))["stores"]
    daemon = bellhop(config_for(tmp_path / "spool", {"url": NO_BROKER}, stores=stores), start=False)
    command(daemon, "export", "--to", tmp_path / "out")
    assert [path.read_bytes() for path in tmp_path.glob("out/*.payload")] == [LARGE]
