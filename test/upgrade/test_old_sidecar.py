"""A pipeline in the middle of an upgrade: some of its steps still have a sidecar of an earlier release.

6cf83ea, 82f575b, 9ca5491 (0.4.0), 6d508ee8 (0.5.0), 86fde854 (0.6.0), e2a81e71 (0.7.0), 26df3c5e (0.8.0), 976a6424
(0.9.0), 2f0e2407 (0.10.0), 15909c5a (0.11.0) and 7f1ffbaa (0.12.0) are built from git's history (build_release), unless
a variable names the program: BELLHOP_TEST_OLD_BIN for the first, BELLHOP_TEST_82F575B_BIN and so on.
"""

import itertools
import os
import subprocess

import pytest

from support import amqp, packing, slips
from support.bellhop import run_cli
from support.claims import Consumer, Side, body_of
from support.old_programs import program_of
from support.plain_steps import finish, reply
from support.retries import nack, publish, verdict
from support.runs import Tracked, path_of, run_of

RELEASE = "6cf83ea"
STEPS = ["validate", "reserve", "charge", "dispatch"]
UNDO_STEPS = ["reserve.undo", "charge.undo"]
PLAN, PLACE = "x-bellhop-plan", "bellhop-claim-place"
LARGE = body_of(200_000)
PAYLOADS = pytest.mark.parametrize("payload", [b"a small order", LARGE], ids=["inline", "claim"])


@pytest.fixture(scope="module")
def old_program():
    return program_of(RELEASE, "BELLHOP_TEST_OLD_BIN")


@pytest.fixture(scope="module")
def program_without_advance():
    return program_of("82f575b", "BELLHOP_TEST_82F575B_BIN")


@pytest.fixture(scope="module")
def program_with_advance():
    return program_of("9ca5491", "BELLHOP_TEST_9CA5491_BIN")


class Sidecar:
    """A daemon, and a worker of it that serves any step."""

    def __init__(self, daemon, pipeline):
        self.daemon, self.pipeline = daemon, pipeline
        self.channel = slips.confirming(amqp.connect(daemon.socket))

    def start(self, payload):
        self.channel.publish(f"{self.pipeline}.start", "", payload, content_type="text/csv")
        self.channel.expect("basic.ack")

    def take(self, step):
        return self.channel.get_wait(f"{self.pipeline}.{step}", no_ack=False)

    def serve(self, step, expected, result):
        delivery = self.take(step)
        assert delivery.body == expected
        assert delivery.properties["content_type"] == "text/csv"
        slips.hop(self.channel, delivery, result, content_type="text/csv")
        self.channel.expect("basic.ack")
        return delivery

    def fail(self, step, reason):
        delivery = self.take(step)
        self.channel.publish("bellhop.fail", "",
                             headers={"bellhop-ack": delivery.delivery_tag, "bellhop-reason": reason})
        self.channel.expect("basic.ack")
        return delivery


@pytest.fixture
def sidecars(old_program, own_rabbit, bellhop, name):
    """Today's sidecar and the old one, with one store. The old one has the configuration from before the upgrade."""
    pipeline = name("fulfilment")
    steps = [{"name": "validate", "payload": "read"}, {"name": "reserve", "payload": "none", "undo": True},
             {"name": "charge", "undo": True}, "dispatch"]
    new = bellhop({"broker": {"username": "guest", "password": "guest"},
                   "pipelines": {pipeline: {"declare": True, "retry": ["100ms"], "steps": steps}},
                   "routes": [{"name": "start", "match": {"exchange": f"{pipeline}.start"},
                               "slip": {"pipeline": pipeline}}]})
    old = bellhop({"pipelines": {pipeline: {"steps": STEPS}},
                   "stores": {"claims": {"type": "filesystem", "path": str(new.store_path)}}}, program=old_program)
    both = Sidecar(new, pipeline), Sidecar(old, pipeline)
    yield both
    for sidecar in both:
        sidecar.channel.client.abort()  # or its daemon would wait for unacknowledged deliveries


def assert_nothing_is_left(sidecar, broker):
    """Closing the worker's channel would give back an input that was not acknowledged."""
    sidecar.channel.close()
    direct = broker.channel()
    for step in STEPS + UNDO_STEPS:
        assert direct.get(f"{sidecar.pipeline}.{step}") is None


@PAYLOADS
def test_it_serves_the_step_after_a_retry_and_a_claim_that_was_sent_on(sidecars, broker, payload):
    new, old = sidecars
    new.start(payload)
    first = new.take("validate")
    new.channel.send("basic.nack", delivery_tag=first.delivery_tag, requeue=True)
    assert new.serve("validate", payload, b"").headers["x-acemq-attempt"] == 2
    new.serve("reserve", b"", b"")

    charged = old.serve("charge", payload, payload + b" paid")
    assert not charged.headers.keys() & {"bellhop-retry", "bellhop-payload-size", "bellhop-claim-key"}
    last = new.serve("dispatch", payload + b" paid", b"")
    assert last.headers[slips.RUN] == first.headers[slips.RUN]
    assert last.headers["x-acemq-attempt"] == 1
    assert_nothing_is_left(old, broker)


@PAYLOADS
def test_a_claim_that_it_wrote_is_sent_on(sidecars, payload):
    """Such a claim does not say when it was written."""
    new, old = sidecars
    new.start(b"an order")
    old.serve("validate", b"an order", payload)
    objects = new.daemon.objects()
    assert new.serve("reserve", b"", b"").headers["bellhop-payload-size"] == len(payload)
    assert old.take("charge").body == payload
    assert new.daemon.objects() == objects


@PAYLOADS
@pytest.mark.parametrize("old_steps", [["charge.undo"], ["reserve.undo"], UNDO_STEPS], ids="+".join)
def test_it_serves_undo_steps(sidecars, broker, payload, old_steps):
    new, old = sidecars
    new.start(payload)
    for step in ("validate", "reserve", "charge"):
        old.serve(step, payload, payload)
    run = new.fail("dispatch", "no such street").headers[slips.RUN]

    for step, sent_by_new in (("charge.undo", payload), ("reserve.undo", b"")):
        delivery = old.serve(step, payload, payload) if step in old_steps else new.serve(step, sent_by_new, b"")
        assert delivery.headers["bellhop-reason"] == "no such street"

    failed = new.take("failed")
    assert failed.body == payload
    assert failed.headers.items() >= {slips.RUN: run, "bellhop-failed-step": "dispatch",
                                      "bellhop-failed-route": ",".join(STEPS),
                                      "bellhop-reason": "no such street"}.items()
    assert_nothing_is_left(old, broker)


@PAYLOADS
def test_it_serves_a_message_that_waited_for_its_retry(sidecars, payload):
    """The attempts of one step do not count at the next, although the old sidecar passes bellhop-retry on."""
    new, old = sidecars
    new.start(payload)
    new.channel.send("basic.nack", delivery_tag=new.take("validate").delivery_tag, requeue=True)
    assert "bellhop-retry" in old.serve("validate", payload, payload).headers

    reserved = new.take("reserve")
    assert reserved.headers["x-acemq-attempt"] == 1
    new.channel.send("basic.nack", delivery_tag=reserved.delivery_tag, requeue=True)
    assert new.serve("reserve", b"", b"").headers["x-acemq-attempt"] == 2
    assert new.take("charge").body == payload


@pytest.mark.parametrize("keys", ["issued", "any"])
@pytest.mark.parametrize("marks", packing.MARKS)
def test_it_parks_an_encrypted_or_compressed_claim_and_replay_recovers_it(
        old_program, bellhop, broker, name, tmp_path, marks, keys):
    side, payload = Side(broker, name()), packing.orders(200_000)
    (tmp_path / "store").mkdir()
    store = {"type": "filesystem", "path": str(tmp_path / "store"), "keys": keys}
    upgraded = {"broker": {"username": "guest", "password": "guest"},
                "stores": {"claims": {**store, **packing.settings(packing.Key.make(tmp_path), marks)}}}
    channel = slips.confirming(amqp.connect(bellhop(upgraded).socket))
    for body in (payload, b"the next one"):
        channel.publish("", side.queue, body)
        channel.expect("basic.ack")

    reader = bellhop({"stores": {"claims": store}}, program=old_program)
    consumer = Consumer(reader, side.queue, no_ack=True)
    assert consumer.deliver().body == b"the next one"
    side.wait_parked(1)
    consumer.client.close()
    reader.wait_log(f'message parked.*{marks}\\\\" is not a key')

    reader = bellhop(upgraded)
    assert run_cli("replay", side.parked, "--config", reader.config_path).returncode == 0
    assert Consumer(reader, side.queue, no_ack=True).deliver().body == payload
    side.channel.call("queue.delete", queue=side.parked)


@PAYLOADS
@pytest.mark.parametrize("before, after", [("ack", "reply"), ("reply", "ack")])
def test_82f575b_serves_a_publish_step_between_steps_without_code(
        program_without_advance, bellhop, broker, name, payload, before, after):
    pipeline, ways = name("fulfilment"), {"validate": before, "charge": after}

    def config(steps):
        return {"broker": {"username": "guest", "password": "guest"},
                "pipelines": {pipeline: {"declare": True, "retry": ["100ms"], "steps": steps}},
                "routes": [{"name": "start", "match": {"exchange": f"{pipeline}.start"},
                            "slip": {"pipeline": pipeline}}]}

    new = Sidecar(bellhop(config([{"name": step, "advance": ways.get(step, "publish")} for step in STEPS])), pipeline)
    stores = {"claims": {"type": "filesystem", "path": str(new.daemon.store_path)}}
    old = Sidecar(bellhop({**config(STEPS), "stores": stores}, program=program_without_advance), pipeline)

    def serve_plainly(step, body):
        """Returns what the next step must get."""
        delivery = new.take(step)
        assert delivery.body == body
        if ways[step] == "reply":
            body += b" answered"
            reply(new.channel, delivery, body, content_type="text/csv")
            new.channel.expect("basic.ack")
        new.channel.ack(delivery.delivery_tag)
        return body

    new.start(payload)
    body = serve_plainly("validate", payload)
    old.channel.send("basic.nack", delivery_tag=old.take("reserve").delivery_tag, requeue=True)
    reserved = old.serve("reserve", body, body + b" reserved")
    assert reserved.headers["x-acemq-attempt"] == 2 and "reply_to" not in reserved.properties
    last = new.serve("dispatch", serve_plainly("charge", body + b" reserved"), b"")
    assert (last.headers[slips.RUN], last.headers["x-acemq-attempt"]) == (reserved.headers[slips.RUN], 1)
    for sidecar in (new, old):
        sidecar.channel.client.close()
    assert [broker.channel().get(f"{pipeline}.{step}") for step in STEPS] == [None] * len(STEPS)


@PAYLOADS
@pytest.mark.parametrize("old_attempt", [1, 2])
@pytest.mark.parametrize("release", ["9ca5491", "6d508ee8", "86fde854", "e2a81e71", "26df3c5e", "976a6424",
                                     "2f0e2407", "15909c5a", "7f1ffbaa"])
def test_a_release_shares_the_attempts_of_steps_without_code(release, site, bellhop, payload, old_attempt):
    """At each step one sidecar fails the first attempt, and the other serves the second."""
    program = program_of(release, f"BELLHOP_TEST_{release.upper()}_BIN")
    ways = {"validate": "ack", "charge": "reply", "dispatch": "ack"}
    line = Tracked(site, bellhop, *({"name": step, "advance": way} for step, way in ways.items()), retry=["100ms"])
    stores = {"claims": {"type": "filesystem", "path": str(line.daemon.store_path)}}
    old = bellhop({**line.config, "stores": stores}, program=program)
    daemons = (old, line.daemon) if old_attempt == 1 else (line.daemon, old)
    failing, serving = (site.channel(daemon.socket).client.channel() for daemon in daemons)

    line.start(payload)
    for step in ways:
        nack(failing, line.take(step, failing))
        delivery = line.take(step, serving)
        assert (delivery.body, delivery.headers["x-acemq-attempt"]) == (payload, 2)
        finish(serving, delivery)
    history = line.history(delivery.headers[slips.RUN], 7)
    assert history["state"] == "finished"
    assert [event[1:] for event in path_of(history)[1:]] == [(step, attempt) for step in ways for attempt in (1, 2)]


def directory(path, **keys):
    path.mkdir(exist_ok=True)
    return {"type": "filesystem", "path": str(path), **keys}


class Mixed(Tracked):
    """Steps a, b and c by `advance: ack`, with today's sidecar and one of 9ca5491. Only today's knows failed_store."""

    def __init__(self, site, bellhop, program, folder):
        stores = {"claims": directory(folder / "claims", retention="3d"),
                  "failed": directory(folder / "failed", retention="90d")}
        super().__init__(site, bellhop, {"name": "a", "undo": True}, "b", "c", advance="ack", retry=["50ms"],
                         config={"stores": stores, "claim_check": {"store": "claims", "failed_store": "failed"}})
        self.program = program
        self.old = self.old_sidecar()
        self.old_channel = site.channel(self.old.socket)

    def old_sidecar(self, **sections):
        return self.bellhop({**self.config, "claim_check": {"store": "claims"}, **sections}, program=self.program)

    def old_cli(self, *args):
        done = subprocess.run([self.program, *args, "--config", self.old.config_path], capture_output=True, text=True)
        assert done.returncode == 0, done

    def serve(self, step, channel, payload=LARGE):
        delivery = self.take(step, channel)
        assert delivery.body == payload
        finish(channel, delivery)
        return delivery

    def headers_at(self, stop):
        """Of the message as the broker has it. It stays there, as a redelivery."""
        self.site.wait_count(self.queue(stop), 1)
        message = self.take(stop, self.site.direct)
        nack(self.site.direct, message)
        return message.headers


@pytest.fixture
def mixed(program_with_advance, site, bellhop, tmp_path):
    return Mixed(site, bellhop, program_with_advance, tmp_path)


def test_9ca5491_goes_on_when_its_marker_gets_an_id(program_with_advance, site, bellhop, tmp_path):
    config, marker = {"stores": {"claims": directory(tmp_path / "claims")}}, tmp_path / "claims" / ".bellhop-store"
    queue, before = site.queue(), site.channel(bellhop(config, program=program_with_advance).socket)
    assert publish(before, "", queue, LARGE) == "ack"
    assert marker.read_text() == ""
    new = site.channel(bellhop(config).socket)
    assert new.get_wait(queue).body == LARGE
    place = marker.read_text()
    after = site.channel(bellhop(config, program=program_with_advance).socket)
    for writer, reader in itertools.permutations([before, new, after], 2):
        assert publish(writer, "", queue, LARGE) == "ack"
        assert reader.get_wait(queue).body == LARGE
    assert marker.read_text() == place != ""


def test_9ca5491_sweeps_neither_the_marker_nor_a_retention_record(mixed, tmp_path):
    mixed.start(LARGE)
    for path in (tmp_path / "claims").iterdir():
        os.utime(path, (1e9, 1e9))
    mixed.old_cli("sweep", "claims")
    left = set(os.listdir(tmp_path / "claims")) - {".bellhop-sweep"}
    assert left == {".bellhop-retention.259200", ".bellhop-store"}


@PAYLOADS
def test_9ca5491_carries_the_plan_to_a_sidecar_that_lacks_the_next_step(mixed, site, payload):
    mixed.start(payload)
    nack(mixed.old_channel, mixed.take("a", mixed.old_channel))
    mixed.serve("a", mixed.old_channel, payload)
    late = mixed.sidecar("late", pipelines={}, routes=[])
    worker = site.worker(late, mixed.queue("b"))
    late.wait_log("delivery held .*step 'b'")
    late.reconfigure(pipelines=mixed.config["pipelines"])
    finish(worker, worker.deliver())
    last = mixed.serve("c", mixed.old_channel, payload)
    assert last.headers[PLAN] == f"{mixed.name},a,b,c"
    assert mixed.history(run_of(last), 5)["state"] == "finished"


@pytest.mark.parametrize("starter", ["old", "new"])
def test_9ca5491_shares_an_undo_of_a_run_with_or_without_plan_and_place(mixed, starter):
    one, other = (mixed.old_channel, mixed.channel) if starter == "old" else (mixed.channel, mixed.old_channel)
    assert publish(one, "orders", "new", LARGE) == "ack"
    assert mixed.headers_at("a").keys() & {PLAN, PLACE} == (set() if starter == "old" else {PLAN, PLACE})
    mixed.serve("a", other)
    nack(other, mixed.take("b", other), requeue=False)
    mixed.serve("a.undo", one)
    failed = mixed.take("failed", other)
    assert (failed.body, mixed.history(run_of(failed), 4)["state"]) == (LARGE, "undone")


def test_a_stale_place_on_a_claim_of_9ca5491_does_no_harm(mixed, site):
    """Its worker sees the input's place and copies it, although the result goes to another store."""
    mixed.start(LARGE)
    old = mixed.old_sidecar(claim_check={"store": "failed"}, pipelines={mixed.name: {"steps": ["a", "b", "c"]}})
    channel = site.channel(old.socket)
    assert mixed.send_on(mixed.take("a", channel), LARGE + b"result", channel) == "ack"
    headers = mixed.headers_at("b")
    assert headers["bellhop-claim-store"] == "failed" and PLACE in headers
    for step in "bc":
        assert PLACE not in mixed.serve(step, mixed.channel, LARGE + b"result").headers


@pytest.mark.parametrize("fails", [False, True])
def test_9ca5491_serves_a_marked_suspect_and_drops_the_mark(mixed, site, fails):
    mixed.start(LARGE)
    mixed.headers_at("a")
    worker = site.worker(mixed.daemon, mixed.queue("a"))
    worker.deliver()
    worker.close()
    assert mixed.headers_at("a")["bellhop-retry"]["suspect"] == 1

    got = mixed.take("a", mixed.old_channel)
    assert (got.body, got.exchange, got.routing_key, got.headers["x-acemq-attempt"]) == (LARGE, mixed.name, "a", 1)
    (nack if fails else finish)(mixed.old_channel, got)
    assert "suspect" not in mixed.headers_at("a" if fails else "b").get("bellhop-retry", {})
    for step in "abc" if fails else "bc":
        mixed.serve(step, mixed.channel)
    assert mixed.history(run_of(got), 5 + fails)["state"] == "finished"


def test_9ca5491_replays_and_serves_a_claim_in_the_failed_store(mixed, tmp_path):
    mixed.start(LARGE)
    assert verdict(mixed.channel, "bellhop.fail", mixed.take("a")) == "ack"
    assert mixed.headers_at("a.dlq")["bellhop-claim-store"] == "failed"
    [original] = (tmp_path / "claims").glob("[!.]*")
    original.unlink()
    mixed.site.wait_count(mixed.queue("a.dlq"), 1)
    mixed.old_cli("replay", mixed.queue("a.dlq"))
    for step, channel in zip("abc", [mixed.old_channel, mixed.channel, mixed.old_channel]):
        mixed.serve(step, channel)


@pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
def test_9ca5491_serves_an_earlier_step_of_a_call_that_skips_one(program_with_advance, answering, site, advance):
    line = answering({}, {}, {}, advance=advance, route={"slip": {"pipeline": site.name("line"), "skip": ["b"]}})
    old = line.bellhop({**line.config, "pipelines": line.without_result(), "routes": []}, program=program_with_advance)
    for way in "queue", "direct":
        caller = line.caller(way)
        caller.call(LARGE)
        worker = site.channel(old.socket)
        delivery = line.take("a", worker)
        line.finish("a", delivery, worker, reply_to=delivery.properties["reply_to"], correlation_id="c1")
        line.serve("c")
        assert caller.answer().body == LARGE + (b"" if advance == "ack" else b" a c")
