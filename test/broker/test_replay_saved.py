"""`replay --from` sends what `discard --save` kept, as if it were still in its queue."""

import decimal
import fcntl
import json
import os

import pytest
from test_selectors import ERROR, Desk

from support import packing
from support.bellhop import run_cli
from support.claims import MISSING, body_of, claim
from support.retries import TIMEOUT_S, Typed, publish, verdict
from support.runs import Tracked, run_of

FORMS = pytest.mark.parametrize("is_old", [False, True], ids=["today", "0.6.0"])
PLAIN = {"text": "Zürich", "n": -7, "ok": True, "none": None, "ratio": 0.25, "raw": Typed("x", b"\0\xff"),
         "nested": {"list": [1, "2026-01-01T00:00:00Z"]}, "bellhop-routing-key": "new", "bellhop-expiration": "600000"}
TYPED = {"small": Typed("b", 3), "at": Typed("T", 1767225600), "price": decimal.Decimal("1.50"), "looks": "hex:00"}


class SavingDesk(Desk):
    def __init__(self, site, folder):
        super().__init__(site, folder)
        self.saved = folder / "saved"

    def save(self, is_old=False, queue=None):
        done = run_cli("discard", queue or self.dead, "--all", "--yes", "--save", self.saved, "--config", self.config,
                       timeout=4 * TIMEOUT_S)
        assert done.returncode == 0, done
        for path in self.saved.glob("*.json") if is_old else []:
            edit(path, queue=None, vhost=None, payload_xxh128=None, content_header=None)

    def replay(self, *words, code=0):
        done = run_cli("replay", "--from", self.saved, *words, "--config", self.config, timeout=4 * TIMEOUT_S)
        assert done.returncode == code, done
        return done


def edit(path, **members):
    """None removes a member."""
    changed = {**json.loads(path.read_text()), **members}
    path.write_text(json.dumps({name: value for name, value in changed.items() if value is not None}))


@pytest.fixture
def desk(site, tmp_path):
    return SavingDesk(site, tmp_path)


@FORMS
@pytest.mark.parametrize("body", [b"", b"\0\xff", b"\xac\x01\x00" + claim(MISSING)], ids=["empty", "raw", "framed"])
def test_a_saved_message_arrives_like_one_from_the_queue(desk, is_old, body):
    for _ in range(2):
        desk.put(body, headers=PLAIN if is_old else PLAIN | TYPED, message_id="m", priority=3, delivery_mode=2,
                 timestamp=1767225600123, content_type="a/b", user_id="guest", reply_to="")
    desk.run("replay", "-n", 1)
    desk.save(is_old)
    desk.site.direct.call("queue.delete", queue=desk.dead)
    assert ("without their types" in desk.replay().stderr) == is_old
    control, got = (desk.site.direct.get_wait(desk.queue) for _ in range(2))
    for each in control, got:
        del each.properties["headers"]["acemq-replayed-at"]
    assert (got.body, got.routing_key, got.properties) == (body, "new", control.properties)


def test_selectors_apply_and_no_message_goes_twice(desk):
    bodies = [b"%d" % number for number in range(300)]
    for number, body in enumerate(bodies):
        desk.put(body, "timeout" if number % 100 else "no stock")
    desk.run("peek", "-n", 300, "--save", desk.saved)
    assert desk.replay("--dry-run").stdout.startswith("300 messages would be replayed")
    desk.replay("--reason", "stock", "-n", 2)
    assert desk.bodies(desk.queue) == [b"0", b"100"]
    assert "no message matches" in desk.replay("--id", "other", code=1).stderr
    desk.replay()
    assert desk.replay().stdout == "0 messages replayed\n"
    assert desk.bodies(desk.queue) == bodies[1:100] + bodies[101:]


@FORMS
@pytest.mark.parametrize("fate", ["kept", "expired", "encrypted and expired"])
def test_a_claim_comes_back_as_a_claim(desk, bellhop, tmp_path, is_old, fate):
    if "encrypted" in fate:
        desk.keys["stores"]["claims"].update(packing.settings(packing.Key.make(tmp_path)))
    daemon, body = bellhop(desk.keys), body_of(300_000)
    channel, desk.config = desk.site.channel(daemon.socket), daemon.config_path
    assert publish(channel, "", desk.dead, body, headers={ERROR: "no stock"}, type="amqp-1.0") == "ack"
    desk.save(is_old)
    [before] = desk.store.glob("[!.]*")
    if fate != "kept":
        before.unlink()
    desk.replay("--dry-run")
    desk.replay()
    [after] = desk.store.glob("[!.]*")
    assert (after == before, after.suffix) == (fate == "kept", before.suffix)
    got = channel.get_wait(desk.queue)
    assert (got.body, got.properties["type"]) == (body, "amqp-1.0")


def test_damaged_files_stay_and_the_others_go(desk):
    for number in range(1, 11):
        desk.put(b"body %d" % number, message_id=str(number))
    desk.save()
    saved = desk.saved
    (saved / "0001.json").write_text((saved / "0001.json").read_text()[:50])
    (saved / "0002.json").write_text('{"name": "of another program"}')
    (saved / "0003.json").write_text("[" * 100_000)
    edit(saved / "0004.json", content_header="003c")
    edit(saved / "0005.json", content_header=None, properties={"priority": 256})
    (saved / "0006.payload").write_bytes(b"BODY 6")
    (saved / "0007.payload").unlink()
    (saved / "0008.payload").unlink()
    os.mkfifo(saved / "0008.payload")
    (saved / "notes.json").write_text("ignored")
    reasons = [each["reason"] for each in json.loads(desk.replay("--json", code=1).stdout)["stay"]]
    faults = ["JSON", "'exchange'", "JSON", "'content_header'", "'priority'", "--body", "No such file", "regular"]
    for number, (reason, fault) in enumerate(zip(reasons, faults, strict=True), 1):
        assert f"{saved}/{number:04}." in reason and fault in reason
    desk.replay("--id", "6", "--body", saved / "0006.payload", code=1)
    assert desk.bodies(desk.queue) == [b"body 9", b"body 10", b"BODY 6"]


def test_a_message_that_cannot_go_stays_in_the_folder(desk):
    desk.put(b"order")
    desk.save()
    assert f"stays in '{desk.saved}'" in desk.replay("--to", "amq.direct/nobody", code=1).stdout
    assert desk.site.vhost in desk.replay("--vhost", "other", code=2).stderr
    folder = os.open(desk.saved, os.O_RDONLY)
    fcntl.flock(folder, fcntl.LOCK_EX)
    assert "in use" in desk.replay(code=1).stderr
    os.close(folder)
    desk.replay()
    assert desk.bodies(desk.queue) == [b"order"]


def test_a_folder_must_have_the_messages_of_one_known_queue(desk):
    assert run_cli("replay", "--config", desk.config).returncode == 2
    assert "No such file" in desk.replay(code=2).stderr
    desk.saved.mkdir()
    assert "no NNNN.json" in desk.replay(code=2).stderr
    other = desk.site.queue(word="errors")
    desk.put(b"first")
    desk.site.put(other, b"second")
    desk.save()
    desk.save(queue=other)
    assert other in desk.replay(code=2).stderr and other in desk.replay("wrong", code=2).stderr
    desk.replay(desk.dead)
    edit(desk.saved / "0002.json", content_header=None)
    assert "do not say which queue" in desk.replay(code=2).stderr
    desk.replay(other, "--to", "/" + desk.queue)
    assert desk.bodies(desk.queue) == [b"first", b"second"]


def test_a_discarded_run_goes_on(site, bellhop, tmp_path):
    line = Tracked(site, bellhop, "pick", "ship")
    line.start()
    delivery = line.take("pick")
    assert verdict(line.channel, "bellhop.fail", delivery, "no stock") == "ack"
    assert line.cli("discard", line.queue("pick.dlq"), "--all", "--yes", "--save", tmp_path / "out").returncode == 0
    assert line.cli("replay", "--from", tmp_path / "out").returncode == 0
    assert line.hop("pick") == line.hop("ship") == run_of(delivery)
    history = line.history(run_of(delivery), 6)
    assert (history["state"], history["gap"], history["duplicates"]) == ("finished", False, 0)


@pytest.mark.parametrize("is_named", [False, True], ids=["by itself", "with --to"])
@pytest.mark.parametrize("exchange", ["", "amq.direct"])
def test_a_discarded_job_goes_back_into_its_working_queue_alone(desk, site, exchange, is_named):
    key, audit = site.name("key") if exchange else desk.queue, site.queue(word="audit")
    for queue in desk.queue, audit:
        site.direct.call("queue.bind", queue=queue, exchange="amq.direct", routing_key=key)
    assert publish(site.direct, exchange, key, b"job") == "ack"
    desk.save(queue=desk.queue)
    desk.replay(*["--to", f"/{desk.queue}"] * is_named)
    got = site.direct.get_wait(desk.queue)
    assert (got.body, got.routing_key, site.count(audit)) == (b"job", key, 1 if exchange else 0)
