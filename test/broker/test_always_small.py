"""With `spool.when: always`, small messages are confirmed from the disk, and no request waits long for the broker.
test_always_alarm.py has the broker's alarm."""

import functools

import pytest

from support import amqp, http
from support.always import Always, route
from support.backlog import numbered, state, wait_for
from support.claims import Consumer
from support.rabbitmq import wait_until
from support.spool import MARK

HTTP = {"http": {"enabled": True, "publish": [""]}}
# Without the rule of 2 s, a request on a stalled link would wait for the heartbeats, which take two minutes.
PROMPT_S = 10


@pytest.fixture
def always(spooling, tmp_path):
    return functools.partial(Always, spooling, tmp_path)


def wait_at_broker(it):
    wait_until(lambda: all(each["at_broker"] for each in it.admin.status()["sessions"]), what="sessions at the broker")


@pytest.mark.parametrize("link", ["healthy", "silent"])
def test_each_publish_is_confirmed_from_the_disk(always, link):
    it = always(HTTP)
    if link == "silent":
        it.proxy.stall()
    it.send(it.events, *numbered(20))
    assert http.Door(it.daemon.socket).post(f"/v1/queues/{it.events}", b"by http", timeout=PROMPT_S).status == 202
    if link == "silent":
        assert state(it.daemon)["waiting"] == 21
        it.proxy.resume()
    assert all(MARK in each.headers for each in it.expect(it.events, *numbered(20), b"by http"))
    it.send(it.plain, b"no route")
    assert MARK not in (it.expect(it.plain, b"no route")[0].headers or {})
    it.wait_drained()


def test_memory_answers_requests_on_a_silent_link(always):
    it = always()
    requests = [("channel.open", {}), ("confirm.select", {}), ("basic.qos", {"prefetch_count": 1}),
                ("queue.declare", {"queue": it.events, "durable": True}), ("channel.close", {"reply_code": 200}),
                ("connection.close", {"reply_code": 200})]
    it.up.declare(it.events, durable=True)
    clients = [it.publisher(confirm=False).client for _ in requests]
    it.proxy.stall()
    numbers = [{"channel.open": 2, "connection.close": 0}.get(method, 1) for method, _ in requests]
    for client, number, (method, arguments) in zip(clients, numbers, requests):
        client.send(number, method, **arguments)
    newcomer = amqp.connect(it.daemon.socket, timeout=PROMPT_S)
    for client, number, (method, _) in zip(clients, numbers, requests):
        client.wait_for(method + "-ok", number, timeout=PROMPT_S)
    for client in (*clients[:-1], newcomer):
        channel = client.channel(3)
        channel.call("confirm.select", timeout=PROMPT_S)
        channel.publish("", it.events, b"x")
        channel.expect("basic.ack", timeout=PROMPT_S)
    it.proxy.resume()
    it.expect(it.events, *[b"x"] * len(requests))
    wait_at_broker(it)
    it.wait_drained()


def test_a_slow_link_costs_no_connection(always, name):
    """Each request takes more than 2 s, and the link then recovers."""
    it = always({"broker": {"connect_timeout": "500ms"}})
    consumer, owner, in_transaction, unconfirmed, unwatched, idle = (it.publisher(confirm=False) for _ in range(6))
    consumer.channel.call("basic.consume", queue=it.files, no_ack=True)
    exclusive = owner.channel.declare("", exclusive=True)
    in_transaction.channel.call("tx.select")
    unconfirmed.channel.call("confirm.select")
    it.proxy.delay(1.2)
    for each in (in_transaction, unconfirmed, unwatched):
        each.channel.publish("", it.plain, b"x")
    everybody = [consumer, owner, in_transaction, unconfirmed, unwatched, idle]
    for each in everybody:
        each.client.send(2, "channel.open")
    # Only this session can do without the broker. What it then needs from the broker waits beyond connect_timeout.
    idle.client.wait_for("channel.open-ok", 2)
    idle.channel.send("queue.declare", queue=name("new"), durable=True)
    for each in everybody[:-1]:
        each.client.wait_for("channel.open-ok", 2)
    idle.channel.expect_nothing(1)
    it.proxy.delay(0)
    idle.channel.expect("queue.declare-ok")
    unconfirmed.channel.wait_for("basic.ack")
    in_transaction.channel.call("tx.commit")
    it.expect(it.plain, b"x", b"x", b"x")
    assert owner.channel.count(exclusive) == 0
    it.send(it.files, b"for the consumer")
    assert consumer.channel.deliver().body == b"for the consumer"
    for each in everybody:
        each.client.close()


def test_a_publish_does_not_overtake_the_declarations_that_it_did_not_await(always, name):
    it = always({"routes": [route("all", "#")]})
    it.send(it.events, b"the forwarder is connected")
    it.expect(it.events, b"the forwarder is connected")
    for number in range(20):
        queue, exchange = name(f"q{number}"), name(f"e{number}")
        requests = [("exchange.declare", {"exchange": exchange, "type": "fanout", "auto_delete": True}),
                    ("queue.declare", {"queue": queue, "durable": True}),
                    ("queue.bind", {"queue": queue, "exchange": exchange})]
        frames = [amqp.method_frame(it.up.number, method, nowait=number % 2 == 0, **arguments)
                  for method, arguments in requests]
        it.up.client.send_raw(b"".join(frames + it.up.publish_frames(exchange, "", b"first")))
        it.up.wait_for("basic.ack")
        it.expect(queue, b"first")
        it.direct.call("queue.delete", queue=queue)


def test_a_trickle_keeps_one_connection_and_repeats_no_declaration(always, name):
    it = always()
    it.send(it.events, b"the forwarder is connected")
    it.expect(it.events, b"the forwarder is connected")
    connections = it.proxy.accepted
    # A repeated declaration would bring back the exchange that is deleted here.
    for number in range(4):
        it.up.call("exchange.declare", exchange=name(f"e{number}"), type="fanout")
        it.direct.call("exchange.delete", exchange=name(f"e{number}"))
        it.send(it.events, b"x")
        it.expect(it.events, b"x")
        if number == 1:
            it.up.expect_nothing(6)  # without the key, the forwarder would leave after 5 s
    assert it.proxy.accepted == connections
    for number in range(4):
        probe = it.direct.client.channel()
        probe.send("exchange.declare", exchange=name(f"e{number}"), passive=True)
        probe.expect_close(404)


def test_a_trickle_frees_the_places_of_its_declarations(always, name):
    it = always()
    for word in "abc":
        up = it.publisher()
        # Each spelling of an argument that nobody reads is a declaration of its own, and costs the broker nothing.
        for number in range(520):
            up.channel.send("exchange.declare", exchange=name(word), type="fanout", arguments={"n": number},
                            nowait=True)
        up.channel.publish("", it.events, b"x")
        up.channel.expect("basic.ack")
        up.client.close()
        it.expect(it.events, b"x")
        wait_for(it.daemon, waiting=0)

    # The forwarder can declare this queue again only if it has found a place.
    queue = it.up.declare(name("spooled.new"), durable=True, arguments={"x-max-length": 10})
    it.broker_leaves()
    it.direct.call("queue.delete", queue=queue)
    it.send(queue, b"needs its declaration")
    it.up.client.close()
    it.broker_returns()
    wait_for(it.daemon, waiting=0)
    assert Consumer(it.daemon, queue, no_ack=True).deliver().body == b"needs its declaration"


def test_a_trickle_is_erased_once_a_minute_and_at_the_end(always):
    it = always()

    def readable():
        content = b"".join(file.read_bytes() for file in it.path.glob("messages-*"))
        return [body for body in bodies if body in content]

    bodies = [b"secret number %d" % number for number in range(4)]
    for body in bodies:
        it.send(it.events, body)
        it.expect(it.events, body)
        wait_for(it.daemon, waiting=0)
        it.up.expect_nothing(0.5)  # long enough for the row's deletion, and an erasing behind it
    assert set(readable()) >= set(bodies[1:])
    it.up.client.close()
    it.daemon.sigterm()
    assert it.daemon.wait() == 0 and readable() == []
