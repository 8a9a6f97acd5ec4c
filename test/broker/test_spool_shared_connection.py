"""Both lanes of a spool behind a broker that allows its user only one connection (docs/spool.md)."""

import pytest

from support.backlog import listed, numbered, state, wait_for
from support.rabbitmq import TIME_FACTOR, wait_until
from support.spool import during_outage


def allow_one_connection(rabbit, user):
    rabbit.eval(f'ok = rabbit_auth_backend_internal:set_user_limits(<<"{user}">>, #{{<<"max-connections">> => 1}}, '
                '<<"test">>).')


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
