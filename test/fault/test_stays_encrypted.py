"""A route has its own encrypted store, and the default store is plain: what becomes of corrections and results."""

import functools
import json

import pytest
import yaml

from support import amqp, rabbitmq
from support.bellhop import run_cli
from support.claims import Consumer, Side, body_of
from support.documents import ROOT, blocks
from support.packing import Key, settings
from support.publishing import MIB, publisher
from support.retries import nack

LOGIN = {"username": "guest", "password": "guest"}
SECRET = b"the salary is 1000"
PIPELINE = {"pipelines": {"payroll": {"steps": ["calculate", "pay"], "advance": "publish"}}}


@pytest.fixture(scope="module")
def own_rabbit():
    node = rabbitmq.Node.start(config=f"max_message_size = {MIB}")
    yield node
    node.stop()


@pytest.fixture
def key(tmp_path):
    return Key.make(tmp_path)


@pytest.fixture
def store(tmp_path):
    def make(name, **keys):
        (tmp_path / name).mkdir(exist_ok=True)
        return {"type": "filesystem", "path": str(tmp_path / name), "fsync": False, "retention": "30d", **keys}
    return make


class Desk:
    """One dead letter, whose payload the route has put into the store `own`."""

    def __init__(self, bellhop, broker, queue, folder, stores, **claim_check):
        self.folder, self.side, self.dead = folder, Side(broker, queue), queue + ".dlq"
        route = {"name": "own", "match": {"routing_key": "in"}, "to": {"exchange": "", "routing_key": queue},
                 "claim_check": {"enabled": True, "store": "own", "threshold": 0}}
        self.daemon = bellhop({"broker": LOGIN, "stores": stores, "claim_check": {"store": "plain", **claim_check},
                               "routes": [route], "queues": [{"match": queue, "retry": ["10ms"]}]})
        channel = publisher(self.daemon).channel
        channel.publish("", "in", b"wrong")
        channel.confirms(1)
        self.consumer = Consumer(self.daemon, queue)
        for _ in range(2):
            nack(self.consumer.channel, self.consumer.deliver())
        rabbitmq.wait_until(lambda: self.side.exists(self.dead) and self.side.count(self.dead), 20, "the dead letter")

    def run(self, *words, code=0):
        done = run_cli(*words, "--config", self.daemon.config_path, timeout=120)
        assert done.returncode == code, done
        return done.stdout + done.stderr

    def replay(self, body, *words, code=0):
        (self.folder / "new").write_bytes(body)
        return self.run("replay", self.dead, "--body", self.folder / "new", *words, code=code)

    def use_stores(self, **stores):
        """Changes the file for the commands. The sidecar does not read it again."""
        config = json.loads(self.daemon.config_path.read_text())
        self.daemon.config_path.write_text(json.dumps({**config, "stores": {**config["stores"], **stores}}))

    def suffixes(self, name):
        return [each.suffix for each in (self.folder / name).glob("[!.]*")]


@pytest.fixture
def desk(own_rabbit, bellhop, broker, name, tmp_path):
    return functools.partial(Desk, bellhop, broker, name(), tmp_path)


@pytest.mark.parametrize("body", [SECRET, SECRET * 5000], ids=["below the threshold", "above it"])
def test_the_correction_of_an_encrypted_payload_is_encrypted(desk, store, key, body):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age"))})
    assert "warning" not in here.replay(body, "--dry-run") + here.replay(body)
    assert here.consumer.deliver().body == body
    assert (here.suffixes("plain"), here.suffixes("own")) == ([], [".age"] * 2)


@pytest.mark.parametrize("marks", ["", "~age"], ids=["nothing is encrypted", "the default store encrypts too"])
def test_the_destinations_rule_applies_if_it_is_as_safe(desk, store, key, marks):
    here = desk({name: store(name, **settings(key, marks)) for name in ("plain", "own")})
    here.replay(SECRET * 5000)
    assert len(here.suffixes("plain")) == len(here.suffixes("own")) == 1


def test_a_failed_store_without_recipients_encrypts_the_correction(desk, store, key):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age")),
                 "failed": store("failed", encrypt={"identities": [key.identity]})}, failed_store="failed")
    assert "warning" not in here.replay(SECRET * 5000, "--dry-run") + here.replay(SECRET * 5000)
    assert (here.suffixes("plain"), here.suffixes("failed")) == ([], [".age"] * 2)
    assert here.consumer.deliver().body == SECRET * 5000


@pytest.mark.parametrize("body", [SECRET, SECRET * 5000], ids=["below the threshold", "above it"])
def test_a_file_with_only_identities_encrypts_the_correction_for_those(desk, store, key, body):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age"))})
    here.use_stores(own=store("own", encrypt={"identities": [key.identity]}))
    here.replay(body)
    assert (here.suffixes("plain"), here.suffixes("own")) == ([], [".age"] * 2)
    assert here.consumer.deliver().body == body


def test_the_own_stores_recipients_come_before_the_destinations_identities(desk, store, key, tmp_path):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age"))})
    (tmp_path / "other").mkdir()
    here.use_stores(plain=store("plain", encrypt={"identities": [Key.make(tmp_path / "other").identity]}))
    here.replay(SECRET * 5000)
    assert here.suffixes("plain") == [] and here.consumer.deliver().body == SECRET * 5000


@pytest.mark.parametrize("body", [SECRET, SECRET * 5000], ids=["below the threshold", "above it"])
def test_a_file_without_keys_sends_nothing_until_it_has_the_recipients(desk, store, key, body):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age"))})
    here.use_stores(own=store("own"))
    for words in ["--dry-run"], []:
        assert "encrypt.recipients" in here.replay(body, *words, code=1)
    here.side.wait_count(1, here.dead)
    assert (here.suffixes("plain"), here.suffixes("own")) == ([], [".age"])
    here.use_stores(own=store("own", **settings(key, "~age", reads=False)))
    here.replay(body)
    assert here.suffixes("own") == [".age"] * 2 and here.consumer.deliver().body == body


@pytest.mark.parametrize("kind", ["identities", "recipients"])
def test_a_saved_payload_is_stored_again_encrypted_or_not_at_all(desk, store, key, tmp_path, kind):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age"))})
    here.run("discard", here.dead, "--all", "--yes", "--save", tmp_path / "saved")
    for each in list(tmp_path.glob("own/*.age")):
        each.unlink()
    here.use_stores(own=store("own"))
    for words in ["--dry-run"], []:
        assert "encrypt.recipients" in here.run("replay", "--from", tmp_path / "saved", *words, code=1)
    assert here.suffixes("plain") == here.suffixes("own") == []
    here.use_stores(own=store("own", encrypt={kind: [key.identity if kind == "identities" else key.recipient]}))
    here.run("replay", "--from", tmp_path / "saved")
    assert here.suffixes("own") == [".age"] and here.consumer.deliver().body == b"wrong"


def test_nothing_is_sent_if_the_own_store_refuses_the_correction(desk, store, key, tmp_path):
    here = desk({"plain": store("plain"), "own": store("own", **settings(key, "~age"))})
    (tmp_path / "own/.bellhop-store").unlink()
    assert "store 'own' has refused it" in here.replay(SECRET, code=1)
    here.side.wait_count(1, here.dead)
    assert here.suffixes("plain") == []


def test_a_correction_that_is_too_large_for_the_broker_goes_to_the_claims_store(desk, store, tmp_path):
    here, body = desk({"plain": store("plain"), "own": store("own")}, enabled=False), body_of(2 * MIB)
    (tmp_path / "own/.bellhop-store").rename(tmp_path / "marker")
    assert "too large for the broker" in here.replay(body, code=1)
    (tmp_path / "marker").rename(tmp_path / "own/.bellhop-store")
    here.replay(body)
    is_equal = here.consumer.deliver().body == body
    assert is_equal and here.side.count(here.dead) == 0 and here.suffixes("plain") == []


@pytest.mark.parametrize("changes, words", [
    ({}, "through the broker if it is below claim_check.threshold"),
    ({"routes": [], "claim_check": {"store": "plain", "enabled": False}}, "through the broker"),
    ({"claim_check": {"store": "own"}}, "through the broker if it is below claim_check.threshold"),
    ({"claim_check": {"store": "own", "threshold": 0}}, None),
    ({"pipelines": {"payroll": {"steps": ["calculate", "pay"], "advance": "ack", "payload": "read"}}}, None),
], ids=["the starter's file", "a worker's file", "small results", "all encrypted", "no results"])
def test_check_and_doctor_say_that_results_are_readable(own_rabbit, bellhop, store, key, changes, words):
    route = {"name": "start", "match": {"exchange": "salaries"}, "slip": {"pipeline": "payroll"},
             "claim_check": {"store": "own", "threshold": 0}}
    path = bellhop({"broker": LOGIN, "stores": {"plain": store("plain"), "own": store("own", **settings(key, "~age"))},
                    "claim_check": {"store": "plain"}, "routes": [route], **PIPELINE, **changes},
                   start=False).config_path
    path.chmod(0o600)
    checked = run_cli("check", "--strict", path)
    found = [each for each in map(json.loads, run_cli("doctor", "--json", "-c", path).stdout.splitlines())
             if "goes unencrypted" in each["text"]]
    assert checked.returncode == 0 and ("goes unencrypted" in checked.stdout) == bool(words), checked
    assert [(each["result"], each["text"].endswith(words)) for each in found] == ([("warn", True)] if words else [])


def test_the_manuals_file_keeps_a_whole_pipeline_encrypted(own_rabbit, bellhop, broker, key, tmp_path):
    text, = (each for each in blocks(ROOT / "docs/security.md", "yaml") if "pipelines:" in each and "encrypt" in each)
    (tmp_path / "age-key").write_text(key.secret)
    (tmp_path / "age-key.pub").write_text(key.recipient)
    (tmp_path / "secure").mkdir()
    config = yaml.safe_load(text.replace("/etc/bellhop", str(tmp_path)).replace("/mnt", str(tmp_path)))
    daemon = bellhop({**config, "broker": LOGIN})
    daemon.wait_log("pipelines declared", timeout=120)
    assert "unencrypted" not in run_cli("check", daemon.config_path).stdout

    channel = amqp.connect(daemon.socket).channel()
    channel.publish("salaries", "", SECRET)
    job = channel.get_wait("payroll.calculate", no_ack=False)
    channel.publish("bellhop.next", "", job.body + b" net", headers=job.headers)
    channel.ack(job.delivery_tag)
    result = channel.get_wait("payroll.pay")
    assert result.body == SECRET + b" net"
    stored = list((tmp_path / "secure").glob("[!.]*"))
    assert len(stored) == 2 and not any(SECRET in each.read_bytes() for each in stored)
