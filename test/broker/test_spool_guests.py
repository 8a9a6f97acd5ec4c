"""Publishes without confirms on a route that does not spool, while the broker is away (docs/spool.md)."""

import pytest

from support.backlog import NO_BROKER, bodies, config_for, hold_up_lane, numbered, speed_up, state, wait_for
from support.bellhop import Bellhop, run_cli
from support.guests import consumed, drops, flood
from support.publishing import KIB, count, pattern
from support.rabbitmq import wait_until
from support.spool import during_outage


@pytest.fixture
def it(spooling):
    return during_outage(spooling())


def test_both_routes_of_a_channel_arrive_after_a_kill(it):
    up = it.publisher(confirm=False)
    for body in numbered(5):
        up.channel.publish("", it.plain, body)
        up.channel.publish("", it.queue, body)
    up.client.close()
    assert not up.client.inbox
    it.daemon.kill()
    it.daemon.start()
    it.broker_returns()
    for queue in it.plain, it.queue:
        assert [each.body for each in it.take(5, queue)] == numbered(5)


def test_a_publish_with_confirms_is_still_nacked(it):
    with it.daemon.impatient():
        up = it.publisher()
        up.channel.publish("", it.plain, b"x")
        up.channel.expect("basic.nack")
    assert state(it.daemon)["waiting"] == 0


def test_later_publishes_follow_until_the_backlog_has_gone(it):
    up, sent = it.publisher(confirm=False), numbered(3000)
    for body in sent[:2000]:
        up.channel.publish("", it.plain, body)
    wait_for(it.daemon, waiting=2000)
    it.broker_returns(wait=False)
    for body in sent[2000:2500]:
        up.channel.publish("", it.plain, body)
    it.broker_returns()
    for body in sent[2500:]:
        up.channel.publish("", it.plain, body)
    assert consumed(it, it.plain, 3000) == sent
    wait_for(it.daemon, waiting=0)
    up.channel.publish("", "no such queue", b"returned", mandatory=True)
    assert up.channel.expect("basic.return").body == b"returned"


@pytest.mark.parametrize("when", ["outage", "always"])
def test_the_drain_rate_limits_orders_but_no_guests(spooling, when):
    it = during_outage(spooling({"spool": {"drain_rate": 1, "when": when}}))
    up, orders = it.publisher(confirm=False), it.publisher()
    hold_up_lane(orders.channel, it.queue)
    for body in numbered(500):
        up.channel.publish("", it.plain, body)
    wait_for(it.daemon, waiting=600)
    it.broker_returns()
    assert consumed(it, it.plain, 500) == numbered(500)
    assert count(it.direct, it.queue) < 100
    speed_up(it.daemon)
    wait_for(it.daemon, waiting=0)


def test_an_order_waits_for_no_guest(spooling):
    """At this rate, an order behind the guests would wait for longer than the test does."""
    it = during_outage(spooling({"spool": {"drain_rate": 1}}))
    up, orders = it.publisher(confirm=False), it.publisher()
    for body in numbered(500):
        up.channel.publish("", it.plain, body)
    wait_for(it.daemon, waiting=500)
    orders.channel.publish("", it.queue, b"order")
    orders.channel.expect("basic.ack")
    it.broker_returns()
    assert it.take(1)[0].body == b"order"


def test_unwanted_guests_leave_a_late_subscriber_its_orders(spooling, name):
    it, late = during_outage(spooling({"spool": {"max_bytes": "1MiB"}})), name("spooled") + ".late"
    logs, orders, sent = it.publisher(confirm=False), it.publisher(), [pattern(40 * KIB + n) for n in range(5)]
    for _ in range(9):
        logs.channel.publish("", "nobody listens", pattern(50 * KIB))
    for body in sent[:2]:
        orders.channel.publish("", late, body)
    orders.channel.publish("", it.queue, b"its confirm follows the returns")
    wait_for(it.daemon, waiting=12)
    it.broker_returns()
    wait_for(it.daemon, waiting=11, forwarded=1)
    wait_until(lambda: not state(it.daemon)["vhosts"][0].get("obstacle"), 10, "a status that blames no outage")
    for body in sent[2:]:
        orders.channel.publish("", late, body)
    assert set(orders.channel.confirms(6).values()) == {"ack"}
    it.direct.declare(late, durable=True)
    assert [each.body for each in it.take(5, late)] == sent


def test_a_stop_does_not_wait_for_an_unroutable_mandatory_guest(spooling):
    it = during_outage(spooling({"limits": {"drain_timeout": "10m"}}))
    up = it.publisher(confirm=False)
    up.channel.publish("", "no such queue", b"event", mandatory=True)
    up.client.close()
    it.broker_returns()
    it.daemon.wait_log("broker does not take a spooled message")
    it.daemon.sigterm()
    assert it.daemon.wait(60) == 0
    it.daemon.wait_log("messages stay in the spool until the next start")


def test_later_publishes_follow_those_that_wait_for_their_queue(it, name):
    up, late = it.publisher(confirm=False), name("late")
    up.channel.publish("", late, b"0")
    up.channel.publish("", it.plain, b"its confirm follows the return of the first")
    wait_for(it.daemon, waiting=2)
    it.broker_returns()
    wait_for(it.daemon, waiting=1, forwarded=1)
    up.channel.publish("", late, b"1")
    wait_for(it.daemon, waiting=2)
    it.direct.declare(late, durable=True)
    up.channel.publish("", late, b"2")
    assert [each.body for each in it.take(3, late)] == numbered(3)


def test_more_than_4_mib_of_guests_follow_those_that_wait_for_their_queue(it, name):
    up, late = it.publisher(confirm=False), name("late")
    sent = [b"%d" % number + pattern(50 * KIB) for number in range(120)]
    up.channel.publish("", late, sent[0])
    up.channel.publish("", it.plain, b"its confirm follows the return of the first")
    wait_for(it.daemon, waiting=2)
    it.broker_returns()
    wait_for(it.daemon, waiting=1, forwarded=1)
    for body in sent[1:]:
        up.channel.publish("", late, body)
    wait_for(it.daemon, waiting=120)
    it.direct.declare(late, durable=True)
    assert consumed(it, late, 120) == sent


@pytest.fixture
def small(spooling):
    return during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"drain_timeout": "10m"}}))


ROWS = [b"%d" % number + pattern(50 * KIB) for number in range(30)]


def test_a_flood_is_blocked_loses_nothing_and_leaves_room_for_others(small):
    it = small
    up = flood(it, ROWS)
    wait_for(it.daemon, waiting=9)
    it.daemon.wait_log("publishes without confirms wait.*half of spool.max_bytes")
    it.publisher(confirm=False).channel.publish("", it.plain, b"reading")
    orders = it.publisher()
    for _ in range(7):
        orders.channel.publish("", it.queue, pattern(50 * KIB))
    assert set(orders.channel.confirms(7).values()) == {"ack"}
    wait_for(it.daemon, waiting=17)
    it.broker_returns()
    up.client.expect("connection.unblocked")
    assert consumed(it, it.plain, 31) == [*ROWS[:9], b"reading", *ROWS[9:]]
    wait_for(it.daemon, waiting=0)
    assert (len(bodies(it.direct, it.queue)), drops(it)) == (7, 0)


def test_a_large_blocked_guest_holds_up_no_smaller_one_that_fits(spooling):
    it = during_outage(spooling({"spool": {"max_bytes": "12MiB"}, "limits": {"inflight_bytes": "8MiB"}}, store=None))
    rows, report = [pattern(3500 * KIB + number) for number in range(2)], pattern(1500 * KIB)
    blocked = flood(it, rows)
    wait_for(it.daemon, waiting=1)
    it.publisher(confirm=False).channel.publish("", it.plain, report)
    wait_for(it.daemon, waiting=2)
    it.broker_returns()
    blocked.client.expect("connection.unblocked")
    assert consumed(it, it.plain, 3) == [rows[0], report, rows[1]]


def test_the_share_is_still_full_after_a_restart(small):
    before = flood(small, ROWS[:10])
    wait_for(small.daemon, waiting=9)
    small.daemon.kill()
    before.client.abort()
    small.daemon.start()
    after = flood(small, ROWS[9:11])
    wait_for(small.daemon, waiting=10)
    small.broker_returns()
    after.client.expect("connection.unblocked")
    assert consumed(small, small.plain, 11) == ROWS[:11]


def test_a_larger_spool_unblocks_a_flood(small):
    up = flood(small, ROWS)
    small.daemon.reconfigure(spool={"max_bytes": "8MiB"})
    up.client.expect("connection.unblocked")
    wait_for(small.daemon, waiting=30)


@pytest.mark.parametrize("leave", ["close", "abort"])
def test_the_guests_of_a_blocked_client_outlast_it(small, leave):
    up = flood(small, ROWS)
    if leave == "close":
        up.client.send(0, "connection.close", reply_code=200)
    up.client.abort()
    wait_for(small.daemon, waiting=10)  # it no longer leaves room for others
    small.broker_returns()
    assert consumed(small, small.plain, 30) == ROWS


def test_a_stop_closes_a_blocked_client_and_spools_what_fits(small):
    it = small
    up = flood(it, ROWS[:10])
    wait_for(it.daemon, waiting=9)
    it.daemon.sigterm()
    assert it.daemon.wait(60) == 0
    assert "half of spool.max_bytes" in up.client.expect_close(320).reply_text
    it.broker_returns(wait=False)
    it.daemon.start()
    assert consumed(it, it.plain, 10) == ROWS[:10]


def test_many_declarations_cost_another_service_no_confirm(spooling):
    it = spooling()
    telemetry, orders = it.publisher(confirm=False, timeout=120).channel, it.publisher().channel
    for channel, queue, bindings in (telemetry, it.plain, 1015), (orders, it.queue, 10):
        for number in range(bindings):
            channel.send("queue.bind", queue=queue, exchange="amq.direct", routing_key=f"{queue}.{number}", nowait=True)
        channel.declare(queue, durable=True)
    it.broker_leaves()
    telemetry.publish("", it.plain, b"reading")
    wait_for(it.daemon, waiting=1)
    orders.publish("", it.queue, b"order")
    orders.expect("basic.ack")


def test_what_the_spool_cannot_take_closes_the_connection_and_costs_no_other_publish(it):
    up = it.publisher(confirm=False)
    publishes = [("amq.rabbitmq.reply-to.caller", b"reply"), (it.plain, b"audit"), (it.queue, b"order")]
    up.client.send_raw(b"".join(frame for key, body in publishes for frame in up.channel.publish_frames("", key, body)))
    assert "direct reply-to" in up.client.expect_close(320).reply_text
    it.broker_returns()
    assert (it.take(1, it.plain)[0].body, it.take(1)[0].body) == (b"audit", b"order")
    assert drops(it) == 1


@pytest.mark.parametrize("retention, warns", [("8d", True), ("9d", False)])
def test_check_compares_the_retention_of_other_routes_with_max_age(tmp_path, retention, warns):
    (tmp_path / "claims").mkdir()
    stores = {"claims": {"type": "filesystem", "path": str(tmp_path / "claims"), "retention": retention}}
    config = Bellhop(config_for(tmp_path / "spool", {"url": NO_BROKER}, stores=stores), folder=tmp_path,
                     start=False).config_path
    done = run_cli("check", "--config", config)
    assert done.returncode == 0, done.stderr
    assert ("spool.max_age and a day" in done.stdout + done.stderr) == warns
