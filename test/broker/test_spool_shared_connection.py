"""Both lanes of a spool behind a broker that allows its user only one connection (docs/spool.md)."""

import contextlib
import http.client
import time

import pytest

from support import amqp
from support.backlog import bodies, listed, numbered, state, wait_for
from support.rabbitmq import TIME_FACTOR, wait_until
from support.spool import allow_one_connection, during_outage


@pytest.mark.parametrize("when, holder", [("always", "routes"), ("outage", "guests")])
def test_both_lanes_share_the_only_connection_that_the_broker_allows(spooling, rabbit, name, when, holder):
    user, late = name("user"), name("late")
    rabbit.add_user(user, "secret")
    it = during_outage(spooling({"spool": {"when": when}, "broker": {"username": user, "password": "secret"}}))

    def publish(messages):
        up = it.publisher(confirm=False)
        for key, body in messages:
            up.channel.publish("", key, body, mandatory=True)
        up.client.close()

    def check_both_lanes():
        publish((queue, body) for body in numbered(20) for queue in (it.plain, it.queue))
        it.broker_returns()
        for queue in it.plain, it.queue:
            assert [each.body for each in it.take(20, queue)] == numbered(20)
        wait_for(it.daemon, waiting=stuck)

    # The guests' forwarder keeps its connection while a guest waits for its queue.
    stuck = int(holder == "guests")
    publish([(late, b"late"), (it.plain, b"first")] if stuck else [(it.queue, b"first")])
    it.broker_returns()
    wait_for(it.daemon, waiting=stuck, forwarded=1)
    it.take(1, it.plain if stuck else it.queue)
    it.proxy.refuse()
    allow_one_connection(rabbit, user)
    check_both_lanes()
    it.broker_leaves()
    check_both_lanes()
    it.daemon.sigterm()
    assert it.daemon.wait(60) == 0
    rabbit.delete_user(user)


def test_a_guest_that_closes_the_shared_connection_gets_no_other_message_set_aside(spooling, rabbit, name):
    user, poison_count = name("user"), 8
    rabbit.add_user(user, "secret")
    it = during_outage(spooling({"spool": {"when": "always"}, "broker": {"username": user, "password": "secret"}}))
    allow_one_connection(rabbit, user)
    up = it.publisher(confirm=False)
    up.channel.publish("", it.queue, b"order")
    for _ in range(poison_count):
        up.channel.publish("", it.plain, b"poison", headers={"ratio": float("nan")})
    up.client.close()
    wait_for(it.daemon, waiting=1 + poison_count)
    find = f'P = amqqueue:get_pid(element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{it.queue}">>))))'
    rabbit.eval(f"{find}, sys:suspend(P), timer:apply_after({int(10_000 * TIME_FACTOR)}, sys, resume, [P]).")

    def set_aside_orders():
        return [each for each in listed(it.daemon, "--set-aside") if each["routing_key"] == it.queue]

    try:
        it.broker_returns()
        wait_until(lambda: state(it.daemon)["waiting"] == 0 or set_aside_orders(), 90, "an outcome", pause_s=0.3)
        assert set_aside_orders() == []
    finally:
        rabbit.eval(f"{find}, sys:resume(P).")
        it.daemon.stop()
        rabbit.delete_user(user)


def test_a_guest_whose_exchange_closes_the_shared_connection_is_found_while_orders_flow(spooling, rabbit, name):
    user, order_count = name("user"), 1500
    rabbit.add_user(user, "secret")
    it = during_outage(spooling({"spool": {"when": "always", "drain_rate": 25}, "limits": {"drain_timeout": "1s"},
                                 "broker": {"username": user, "password": "secret"}}))
    allow_one_connection(rabbit, user)
    up = it.publisher(confirm=False)
    up.channel.publish(b"\xff", "poison", b"poison")
    for body in numbered(order_count):
        up.channel.publish("", it.queue, body)
    up.client.close()
    wait_for(it.daemon, waiting=1 + order_count)
    it.proxy.delay(0.05)  # so that some order is always under way
    try:
        it.broker_returns()
        wait_until(lambda: state(it.daemon)["set_aside"], 60, "a message that is set aside", pause_s=0.3)
        assert [each["routing_key"] for each in listed(it.daemon, "--set-aside")] == ["poison"]
        assert state(it.daemon)["forwarded"] < 500  # four closes find it, with a few dozen orders between them
    finally:
        it.daemon.stop()
        rabbit.delete_user(user)


def send(it, queue, count, **options):
    up = it.publisher(confirm=False, **options)
    for body in numbered(count):
        up.channel.publish("", queue, body)
    up.client.close()


def test_declarations_that_close_the_shared_connection_repeat_no_message(spooling, own_rabbit, name):
    def serve_type_by(module):
        own_rabbit.eval("sys:replace_state(rabbit_registry, fun(State) -> "
                        f"ets:insert(rabbit_registry, {{{{exchange, 'x-plugin'}}, {module}}}), State end), ok.")

    own_rabbit.add_user("limited", "secret")
    serve_type_by("rabbit_exchange_type_direct")
    it = spooling({"broker": {"username": "limited", "password": "secret"}})
    up, exchanges = it.publisher(), [name(f"plugged{number}") for number in range(3)]
    for exchange in exchanges:
        up.channel.call("exchange.declare", exchange=exchange, type="x-plugin", durable=True)
    it.broker_leaves()
    up.channel.publish("", it.queue, b"order")
    up.channel.expect("basic.ack")
    up.client.close()
    for exchange in exchanges:
        it.direct.call("exchange.delete", exchange=exchange)
    serve_type_by("missing_module")
    allow_one_connection(own_rabbit, "limited")
    for queue in it.queue, it.plain:
        send(it, queue, 100)
    wait_for(it.daemon, waiting=201)
    it.proxy.delay(0.02)
    it.broker_returns()
    wait_for(it.daemon, waiting=0, set_aside=0)
    it.daemon.wait_log("refuses a declaration that it accepted before")
    assert (bodies(it.direct, it.queue), bodies(it.direct, it.plain)) == ([b"order", *numbered(100)], numbered(100))


def test_a_stop_forwards_both_lanes_although_the_pipelines_take_long_to_declare(spooling, rabbit, module_vhost):
    """In the default virtual host, the connection that declares the pipelines at a start would compete too."""
    steps = [{"name": each, "advance": "ack"} for each in "abcdef"]
    it = spooling({"pipelines": {"slow-start": {"declare": True, "steps": steps}}, "limits": {"drain_timeout": "10m"}})
    first = it.publisher(vhost=module_vhost)
    for queue in it.queue, it.plain:
        first.channel.declare(queue, durable=True)
    first.client.close()
    it.broker_leaves()
    send(it, it.plain, 20, vhost=module_vhost)
    wait_for(it.daemon, waiting=20)
    it.daemon.kill()
    connections = f'rabbit_connection_tracking:count_tracked_items_in({{vhost, <<"{module_vhost}">>}}).'
    wait_until(lambda: rabbit.eval(connections) == "0", what="the end of the earlier connections")
    set_limit = f'ok = rabbit_vhost_limit:update_limit(<<"{module_vhost}">>, <<"max-connections">>, %d, <<"t">>).'
    rabbit.eval(set_limit % 1)
    it.proxy.delay(0.05)
    it.proxy.accept()
    it.daemon.start()
    wait_until(lambda: rabbit.eval(connections) == "1", what="the guests' connection")
    it.proxy.refuse()
    send(it, it.queue, 20, vhost=module_vhost)
    it.proxy.accept()
    it.daemon.sigterm()
    with contextlib.suppress(OSError, http.client.HTTPException):  # it has ended
        while (spool := state(it.daemon))["forwarded"] == 0:
            assert "connection limit" not in str(spool), "such a failure lets the drain give the lane up"
            time.sleep(0.1)
    assert it.daemon.wait(120) == 0
    rabbit.eval(set_limit % 9)
    direct = amqp.connect(rabbit.address, vhost=module_vhost).channel()
    assert [bodies(direct, queue) for queue in (it.queue, it.plain)] == [numbered(20)] * 2
    direct.client.close()
