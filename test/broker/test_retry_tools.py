"""What `declare: true`, `check --broker`, `peek` and `replay` do about retries and undos."""

import json
import re

import pytest

from support import amqp
from support.bellhop import Bellhop, run_cli

LOGIN = {"username": "guest", "password": "guest"}
ROUTE = "reserve,charge,dispatch"
STEPS = ["reserve", "charge", "dispatch", "reserve.undo", "charge.undo"]


class Shop:
    """A pipeline whose first two steps can be undone, and the commands with its configuration."""

    def __init__(self, rabbit, broker, name, folder):
        self.rabbit, self.broker, self.name, self.folder = rabbit, broker, name, folder
        self.channel = broker.channel()

    def config(self, declare=True, login=LOGIN, **more):
        steps = [{"name": "reserve", "undo": True}, {"name": "charge", "undo": True},
                 {"name": "dispatch", "retry": ["100ms", "1h"]}]
        return {"broker": {"url": self.rabbit.url, **login},
                "pipelines": {self.name: {"advance": "publish", "steps": steps, "declare": declare}}, **more}

    def queue(self, step):
        return f"{self.name}.{step}"

    def wait_queue(self, delay):
        return f"bellhop.wait.{delay}.{self.name}.dispatch"

    def file(self, config=None):
        return Bellhop(config or self.config(), folder=self.folder, start=False).config_path

    def run(self, *words, config=None, code=0):
        done = run_cli(*words, "--config", self.file(config), timeout=120)
        assert done.returncode == code, (done.stdout, done.stderr)
        return done

    def check(self, config, code):
        done = run_cli("check", "--broker", self.file(config), timeout=120)
        assert done.returncode == code, (done.stdout, done.stderr)
        return done.stdout.partition("at broker ")[2]

    def put(self, exchange, key, headers):
        channel = self.broker.channel()
        channel.call("confirm.select")
        channel.publish(exchange, key, b"order", headers=headers, mandatory=True)
        channel.expect("basic.ack")

    def is_there(self, kind, name):
        try:
            self.broker.channel().call(f"{kind}.declare", passive=True, **{kind: name})
        except amqp.ChannelClosed:
            return False
        return True

    def delete(self):
        channel = self.broker.channel()
        waits = [self.wait_queue("100ms"), self.wait_queue("1h")]
        beside = [self.queue(step) + suffix for step in STEPS for suffix in ("", ".dlq", ".parked")]
        for queue in [*waits, *beside, self.queue("failed")]:
            channel.call("queue.delete", queue=queue)
        for exchange in [*waits, self.name, *(f"bellhop.return.{self.queue(step)}" for step in STEPS)]:
            channel.call("exchange.delete", exchange=exchange)


@pytest.fixture
def shop(rabbit, broker, name, tmp_path):
    shop = Shop(rabbit, broker, name("shop"), tmp_path / "etc")
    yield shop
    shop.delete()


@pytest.fixture
def declared(shop, bellhop):
    bellhop(shop.config()).wait_log("pipelines declared .*refused=0 different=0", timeout=60)
    return shop


@pytest.fixture
def plain(shop):
    """The same names as classic queues, which cost the broker less."""
    shop.channel.call("exchange.declare", exchange=shop.name, type="direct", durable=True)
    for step in [*STEPS, "failed", "dispatch.dlq", "charge.undo.dlq"]:
        shop.channel.call("queue.declare", queue=shop.queue(step), durable=True)
        shop.channel.call("queue.bind", queue=shop.queue(step), exchange=shop.name, routing_key=step)
    return shop


def undo_headers(position):
    return {"x-acemq-route": "charge.undo,reserve.undo,failed", "x-acemq-route-position": position,
            "x-acemq-route-id": "run-1", "bellhop-failed-step": "dispatch", "bellhop-failed-route": ROUTE,
            "bellhop-reason": "no van", "payment": "p-1"}


def retry_header(shop, attempt):
    return {"bellhop-retry": {"queue": shop.queue("dispatch"), "attempt": attempt, "exchange": shop.name,
                              "routing-key": "dispatch", "reason": "busy\x1b[0m"}}


def test_declared_queues_lead_a_retry_back_and_peek_shows_it(declared):
    shop = declared
    assert ", 0 that bellhop will declare, 0 different" in shop.check(shop.config(), 0)
    shop.put(shop.wait_queue("100ms"), "dispatch", retry_header(shop, 2))
    back = shop.channel.get_wait(shop.queue("dispatch"), timeout=60)
    assert (back.exchange, back.routing_key) == (f"bellhop.return.{shop.queue('dispatch')}", "dispatch")

    shop.put(shop.wait_queue("1h"), "dispatch", retry_header(shop, 3))
    [seen] = json.loads(shop.run("peek", shop.wait_queue("1h"), "--json").stdout)["shown"]
    assert seen["attempt"] == 3
    assert seen["retry"] == {"queue": shop.queue("dispatch"), "exchange": shop.name, "routing_key": "dispatch",
                             "reason": "busy\x1b[0m"}
    for step in ("charge.undo", "reserve.undo", "failed"):
        shop.put(shop.name, step, {})
        assert shop.channel.get_wait(shop.queue(step)).body == b"order"


def test_a_reload_declares_the_wait_queue_of_a_new_rule(bellhop, shop):
    config = {"broker": LOGIN, "pipelines": {shop.name: {"steps": ["dispatch"], "declare": True}}}
    daemon = bellhop(config)
    daemon.wait_log("pipelines declared", timeout=60)
    assert not shop.is_there("queue", shop.wait_queue("1h"))
    config = json.loads(daemon.config_path.read_text())
    daemon.config_path.write_text(json.dumps({**config, "queues": [{"match": "#", "retry": ["1h"]}]}))
    begin = len(daemon.log)
    assert run_cli("reload", "--socket", daemon.admin_socket).returncode == 0
    daemon.wait_log("pipelines declared", timeout=60, begin=begin)
    assert shop.is_there("queue", shop.wait_queue("1h"))


def test_check_names_what_is_missing_and_makes_none_of_it(shop):
    for step in ("reserve", "charge", "dispatch"):
        shop.channel.call("queue.declare", queue=shop.queue(step), durable=True)
    said = shop.check(shop.config(declare=False, queues=[{"match": "mail.*", "retry": ["1s"]}]), 0)
    wait, back = shop.wait_queue("1h"), f"bellhop.return.{shop.queue('dispatch')}"
    for kind, name, when in [("queue", wait, "retry"), ("exchange", wait, "retry"), ("exchange", back, "retry"),
                             ("queue", shop.queue("dispatch.dlq"), "retry"), ("queue", shop.queue("failed"), "undo"),
                             ("queue", shop.queue("charge.undo"), "undo")]:
        assert f"{kind} {name}: not there yet, bellhop declares it before the first {when}" in said
        assert not shop.is_there(kind, name)
    assert "queues 'mail.*': AMQP cannot list them" in said


def test_check_finds_a_wait_queue_with_other_arguments(plain):
    plain.channel.call("queue.declare", queue=plain.wait_queue("1h"), durable=True, arguments={"x-message-ttl": 5})
    [line] = [line for line in plain.check(plain.config(declare=False), 1).splitlines() if "x-message-ttl" in line]
    assert f"queue {plain.wait_queue('1h')}: " in line and "x-message-ttl '5' (bellhop declares 3600000)" in line
    assert line.count("x-message-ttl") == 1 and "no x-dead-letter-exchange" in line
    assert "a retry through it may be lost" in line and "set_policy" not in line


def test_check_finds_missing_permissions_and_the_manuals_are_enough(rabbit, plain, name):
    user = name("user")
    own = re.escape(plain.name) + r"(\..*)?|acemq\.(dlx|retry)"
    rabbit.add_user(user, "secret", configure=f"^({own})$", write=f"^({own})$", read=f"^({own})$")
    try:
        config = plain.config(declare=False, login={"username": user, "password": "secret"})
        said = plain.check(config, 1)
        back = f"bellhop.return.{plain.queue('dispatch')}"
        for item in (f"queue {plain.wait_queue('1h')}", f"exchange {back}", f"to exchange {back}"):
            assert re.search(re.escape(item) + ": .*ACCESS_REFUSED", said), said
        enough = rf"^({own}|bellhop\.(wait|return)\..*)$"
        rabbit.set_permissions(user, configure=enough, write=enough, read=enough)
        plain.check(config, 0)
    finally:
        rabbit.delete_user(user)


def test_a_dead_letter_shows_its_attempts_and_replay_starts_them_again(plain):
    dead = plain.queue("dispatch.dlq")
    plain.put("", dead, {"x-acemq-error": "exhausted 3 attempts: busy", "x-acemq-attempt": 3,
                         "bellhop-routing-key": "by.van", **retry_header(plain, 3)})
    said = plain.run("peek", dead).stdout
    assert re.search(r"failed because +exhausted 3 attempts: busy\n +attempt +3\n", said), said
    assert "retried because" not in said and "\x1b" not in said
    plain.run("replay", dead)
    again = plain.channel.get_wait(plain.queue("dispatch"))
    assert again.routing_key == "by.van" and again.headers["x-acemq-attempt"] == 1
    assert not {"bellhop-retry", "x-acemq-error", "bellhop-routing-key"} & set(again.headers)


def test_replay_of_an_undo_steps_dead_letter_goes_on_with_the_undo(plain):
    plain.put("", plain.queue("charge.undo.dlq"), {**undo_headers(0), "x-acemq-error": "exhausted 1 attempt"})
    plain.run("replay", plain.queue("charge.undo.dlq"))
    again = plain.channel.get_wait(plain.queue("charge.undo"))
    assert again.routing_key == "charge.undo" and undo_headers(0).items() <= again.headers.items()


def test_peek_shows_why_a_run_was_undone(plain):
    plain.put(plain.name, "failed", undo_headers(2))
    said = plain.run("peek", plain.queue("failed")).stdout
    assert re.search(f"undo +step 'dispatch' failed, of {ROUTE}\n +undone because +no van\n", said), said
    [seen] = json.loads(plain.run("peek", plain.queue("failed"), "--json").stdout)["shown"]
    assert seen["undo"] == {"failed_step": "dispatch", "failed_route": ROUTE.split(","), "reason": "no van"}


def test_a_failed_run_starts_again_only_at_a_named_step(plain):
    failed = plain.queue("failed")
    plain.put(plain.name, "failed", undo_headers(2))
    plain.put(plain.name, "failed", {**undo_headers(2), "bellhop-failed-route": "reserve,dispatch"})
    for words, text in [((), "say with --step where they start again, one of reserve, charge, dispatch"),
                        (("--to", "/" + plain.queue("charge")), "say with --step"),
                        (("--step", "charge.undo"), "has no step 'charge.undo'"),
                        (("--step", "charge", "--to", "/x"), "excludes")]:
        assert text in plain.run("replay", failed, *words, code=2).stderr
    assert "is not PIPELINE.failed" in plain.run("replay", plain.queue("dispatch.dlq"), "--step", "a", code=2).stderr
    unknown = plain.config(pipelines={})
    assert "its run was undone" in plain.run("replay", failed, "--to", "/" + plain.queue("charge"), config=unknown,
                                             code=1).stdout

    said = plain.run("replay", failed, "--step", "charge", "--keep-payload", code=1).stdout
    assert "its route has no step 'charge'" in said
    again = plain.channel.get_wait(plain.queue("charge"))
    run = again.headers["x-acemq-route-id"]
    assert len(run) == 36 and again.body == b"order"
    assert {name: value for name, value in again.headers.items() if not name.startswith("acemq-replay")} == {
        "x-acemq-route": ROUTE, "x-acemq-route-position": 1, "x-acemq-route-id": run,
        "bellhop-route-start": f"1:{run}", "payment": "p-1"}
    assert plain.channel.get(plain.queue("charge")) is None
    assert plain.channel.get_wait(failed).headers["bellhop-failed-route"] == "reserve,dispatch"
