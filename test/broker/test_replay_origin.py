"""`bellhop replay` sends a message to the queue that failed and to no other, with its routing key, or leaves it."""

import json

import pytest

from support import amqp, slips
from support.bellhop import Bellhop, run_cli
from support.claims import INLINE, MISSING, Consumer, Marker, Side, claim, put_object

LOGIN = {"username": "guest", "password": "guest"}
KEY = "order.paid"


class Shop:
    """Two queues that take `order.*` from a topic exchange. The first dead-letters by the same pattern."""

    def __init__(self, broker, name, queue=None, **arguments):
        self.exchange, dead_exchange = name("shop"), name("dead")
        self.side = Side(broker, queue or name("billing"),
                         arguments={**slips.SHORT_LIVED, "x-dead-letter-exchange": dead_exchange, **arguments})
        self.channel, self.queue = self.side.channel, self.side.queue
        self.audit = slips.short_lived(self.channel, name("audit"))
        self.dead = slips.short_lived(self.channel, name("dead-letters"))
        for queue, exchange in ((self.queue, self.exchange), (self.audit, self.exchange), (self.dead, dead_exchange)):
            self.channel.call("exchange.declare", exchange=exchange, type="topic", auto_delete=True)
            self.channel.call("queue.bind", queue=queue, exchange=exchange, routing_key="order.*")

    def publish(self, body=b"x", **properties):
        self.channel.publish(self.exchange, KEY, body, **properties)
        self.side.sent += 1
        self.channel.confirms(self.side.sent)

    def reject(self):
        """The next message, once it is in the dead-letter queue."""
        before = self.side.count(self.dead)
        got = self.channel.get_wait(self.queue, no_ack=False)
        self.channel.send("basic.reject", delivery_tag=got.delivery_tag, requeue=False)
        self.side.wait_count(before + 1, self.dead)
        return got


@pytest.fixture
def replay(rabbit, tmp_path):
    def run(queue, *words, code=0, login=LOGIN, **config):
        path = Bellhop({"broker": {"url": rabbit.url, **login}, **config}, folder=tmp_path, start=False).config_path
        done = run_cli("replay", queue, "--config", path, "--json", *words)
        assert done.returncode == code, done
        return {**json.loads(done.stdout), "stderr": done.stderr}
    return run


@pytest.mark.parametrize("name_bytes", [0, 250])
def test_a_replayed_message_that_fails_again_is_dead_lettered_again(replay, broker, name, name_bytes):
    shop = Shop(broker, name, name("billing").ljust(name_bytes, "x"))
    shop.publish(headers={"CC": ["order.copy"]})
    shop.reject()
    said = replay(shop.dead)
    assert said["destinations"] == [{"exchange": "", "routing_key": shop.queue, "messages": 1}] and not said["stderr"]
    again = shop.reject()
    assert (again.routing_key, again.headers["CC"]) == (KEY, ["order.copy"])
    assert shop.side.count(shop.audit) == 1


@pytest.mark.parametrize("payload", ["change", "none"])
def test_what_is_parked_behind_a_no_ack_consumers_claim_keeps_its_key(replay, bellhop, broker, name, payload):
    shop = Shop(broker, name)
    daemon, bodies = bellhop({"queues": [{"match": shop.queue, "payload": payload}]}), [b"plain", INLINE + b"x", b""]
    Marker(daemon).remove()
    for body in claim(MISSING), *bodies:
        shop.publish(body)
    consumer = Consumer(daemon, shop.queue, no_ack=True)
    daemon.wait_log("delivery held")
    shop.side.wait_count(0)
    consumer.channel.call("basic.cancel", consumer_tag=consumer.tag)
    shop.side.wait_parked(4)
    assert shop.side.take().body == claim(MISSING)
    assert replay(shop.side.parked)["replayed"] == 3
    again = [shop.side.take(shop.queue) for _ in bodies]
    assert [(each.routing_key, each.body) for each in again] == [(KEY, body) for body in bodies]


def test_a_dry_run_declares_nothing(replay, broker, name):
    shop = Shop(broker, name)
    shop.publish()
    shop.reject()
    assert replay(shop.dead, "--dry-run")["replayed"] == 1
    # An exchange that is there would refuse another type.
    shop.channel.call("exchange.declare", exchange="bellhop.return." + shop.queue, type="direct")
    shop.channel.call("exchange.delete", exchange="bellhop.return." + shop.queue)


def test_messages_with_and_without_a_key_stay_in_order(replay, broker, name):
    shop = Shop(broker, name)
    parked = slips.short_lived(shop.channel, shop.queue + ".parked")
    shop.side.send(b"1", b"2", queue=parked)
    shop.side.send(b"3", queue=parked, headers={"bellhop-routing-key": ""})
    shop.side.send(b"4", queue=parked)
    replay(parked)
    got = [shop.channel.get_wait(shop.queue) for _ in range(4)]
    assert [(each.body, each.routing_key) for each in got] == [
        (b"1", shop.queue), (b"2", shop.queue), (b"3", ""), (b"4", shop.queue)]


@pytest.mark.parametrize("parked_by", ["delivery", "get", "work"])
def test_a_parked_message_gets_its_routing_key_back(bellhop, broker, name, parked_by):
    daemon = bellhop({"broker": LOGIN, "http": {"enabled": True, "consume": ["#"]}})
    shop = Shop(broker, name)
    shop.publish(b"x" if parked_by == "work" else claim(MISSING), headers={"bellhop-routing-key": "copied"})
    if parked_by == "work":
        run_cli("work", shop.queue, "--socket", daemon.socket, "--limit", "1", "--", "false")
        shop.side.wait_parked(1)
    else:
        client = Consumer(daemon, shop.queue).client if parked_by == "delivery" else amqp.connect(daemon.socket)
        if parked_by == "get":
            assert client.channel().get(shop.queue) is None
        shop.side.wait_parked(1)
        client.close()
        put_object(daemon, b"x", key=MISSING)
    assert run_cli("replay", shop.side.parked, "--config", daemon.config_path).returncode == 0
    again = shop.reject()
    assert again.routing_key == KEY and "bellhop-routing-key" not in again.headers
    assert shop.side.count(shop.audit) == 1
    shop.channel.call("queue.delete", queue=shop.side.parked)


@pytest.mark.parametrize("permissions", [{"configure": "^$"}, {"write": "^(?!bellhop[.]return)"}])
def test_without_the_permission_it_goes_by_the_queues_name_with_a_warning(rabbit, replay, broker, name, permissions):
    shop = Shop(broker, name)
    for body in (b"1", b"2"):
        shop.publish(body, headers={"CC": [shop.audit]})
        shop.reject()
    user = name("user").replace(".", "")
    rabbit.add_user(user, "secret", **permissions)
    try:
        said = replay(shop.dead, login={"username": user, "password": "secret"})
    finally:
        rabbit.delete_user(user)
    assert said["stderr"].count(f"warning: exchange 'bellhop.return.{shop.queue}' cannot be used (403") == 1
    got = [shop.channel.get_wait(shop.queue) for _ in range(2)]
    assert [(each.body, each.routing_key) for each in got] == [(b"1", shop.queue), (b"2", shop.queue)]
    assert shop.side.count(shop.audit) == 2


def test_a_message_that_once_waited_in_a_ttl_queue_is_not_sent_back_there(replay, broker, name):
    shop = Shop(broker, name)
    wait = Side(broker, name("wait"), arguments={**slips.SHORT_LIVED, "x-message-ttl": 0,
                                                 "x-dead-letter-exchange": shop.exchange,
                                                 "x-dead-letter-routing-key": KEY})
    wait.send(b"x")
    got = shop.channel.get_wait(shop.queue)
    errors = slips.short_lived(shop.channel, name("errors"))
    shop.side.send(got.body, queue=errors, headers=got.headers)  # as a consumer does that gives up
    [stays] = replay(errors, code=1)["stay"]
    assert f"its origin is in doubt: x-death names queue '{wait.queue}'" in stays["reason"]
    replay(errors, "--to", "/" + shop.queue)
    assert (shop.side.count(), shop.side.count(shop.audit)) == (1, 1)


def test_a_message_that_expired_into_this_queue_goes_back(replay, broker, name):
    shop = Shop(broker, name)
    shop.publish(expiration="0")
    shop.side.wait_count(1, shop.dead)
    replay(shop.dead)
    assert shop.reject().routing_key == KEY


def test_the_queue_that_the_operator_names_gets_the_key_that_it_had(replay, broker, name):
    shop = Shop(broker, name)
    shop.publish()
    shop.reject()
    replay(shop.dead, "--to", "/" + shop.queue)
    assert shop.reject().routing_key == KEY


def test_a_step_and_a_queue_that_listens_to_it_get_only_their_own(replay, broker, name):
    line = slips.Line(broker.channel(), name("line"), "one")
    step = Side(broker, line.queue("one"), arguments=slips.SHORT_LIVED)
    audit = slips.short_lived(step.channel, name("audit"))
    step.channel.call("queue.bind", queue=audit, exchange=line.name, routing_key="one")
    for failed in (step.queue, audit):
        parked = slips.short_lived(step.channel, failed + ".parked")
        step.send(b"x", queue=parked, headers={**slips.declared(line.steps), "bellhop-routing-key": "one"})
        replay(parked, pipelines=line.config())
        assert step.channel.get_wait(failed).routing_key == "one"
        assert (step.count(), step.count(audit)) == (0, 0)


@pytest.mark.parametrize("form", ["pipeline", "itinerary"])
def test_a_listeners_expired_copy_is_not_sent_where_its_slip_stands(replay, broker, name, form):
    line = slips.Line(broker.channel(), name("line"), "one")
    step = Side(broker, line.queue("one"), arguments=slips.SHORT_LIVED)
    audit, dead = (slips.short_lived(step.channel, name(each)) for each in ("audit", "dead"))
    # The listener's arguments name no dead-letter exchange, as when a policy sets it.
    death = {"queue": audit, "reason": "expired", "count": 1, "exchange": line.name, "routing-keys": ["one"]}
    slip = slips.declared(line.steps) if form == "pipeline" else slips.itinerary(*line.stops())
    step.send(b"x", queue=dead, headers={**slip, "x-death": [death]})
    [stays] = replay(dead, code=1, pipelines=line.config())["stay"]
    assert f"its origin is in doubt: x-death names queue '{audit}'" in stays["reason"]
    assert step.count() == 0


def test_a_full_queue_gets_nothing_after_its_first_nack(replay, broker, name):
    shop = Shop(broker, name, **{"x-max-length": 1, "x-overflow": "reject-publish-dlx"})
    for _ in range(4):
        shop.publish()
        shop.reject()
    shop.publish(b"fills it")
    said = replay(shop.dead, code=1)
    assert [each["reason"].startswith("not sent") for each in said["stay"]] == [False, True, True, True]
    shop.side.wait_count(5, shop.dead)  # the queue has dead-lettered a copy of the first
