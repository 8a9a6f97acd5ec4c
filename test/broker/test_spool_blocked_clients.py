"""Clients whose guests wait for room in the spool, and the limits of connections (docs/spool.md)."""

import concurrent.futures
import contextlib
import time

import pytest

from support import amqp
from support.backlog import wait_for
from support.bellhop import short_waits
from support.guests import consumed, drops, flood
from support.publishing import KIB, pattern
from support.rabbitmq import wait_until
from support.spool import allow_one_connection, during_outage


@pytest.fixture
def alarm_ends(own_rabbit):
    """An expected failure must not leave its alarm to the next test."""
    yield
    own_rabbit.unblock()


def test_a_service_that_connects_for_each_guest_locks_no_other_out(spooling):
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"sessions": 3}}, store=None))
    requests = [flood(it, [pattern(300 * KIB)] * 2) for _ in range(3)]
    for each in requests:
        each.client.send(0, "connection.close", reply_code=200)
    orders = it.publisher()
    orders.channel.publish("", it.queue, b"order")
    orders.channel.expect("basic.ack")


def test_an_alarm_at_the_brokers_return_locks_no_client_out_and_closes_none(spooling, own_rabbit):
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"sessions": 3}}, store=None))
    rows = [b"%d" % number + pattern(300 * KIB) for number in range(66)]
    requests = [flood(it, rows[:2])] + [flood(it, [row]) for row in rows[2:]]
    own_rabbit.block()
    it.broker_returns()
    wait_until(lambda: sum(each["blocked"] for each in it.admin.status()["sessions"]) >= 64, what="64 in the alarm")
    it.publisher().client.close()
    own_rabbit.unblock()
    assert sorted(consumed(it, it.plain, 66)) == sorted(rows)
    for each in requests:
        each.client.close()
    assert "raise limits.sessions" not in it.daemon.log


def test_clients_that_first_wait_after_the_brokers_return_lock_no_other_out(spooling, own_rabbit):
    it = during_outage(spooling({"spool": {"max_bytes": "16MiB"}, "limits": {"sessions": 3}}, store=None))
    jobs, rows = [it.publisher(confirm=False) for _ in range(2)], [pattern(50 * KIB)] * 120
    for job in jobs:
        job.channel.publish("", it.plain, rows[0])
    wait_for(it.daemon, waiting=2)
    own_rabbit.block()
    it.broker_returns()
    for row in rows[1:]:
        for job in jobs:
            job.channel.publish("", it.plain, row)
    wait_until(lambda: [each["waits_for"]["publish"] for each in it.admin.status()["sessions"]] == ["spool"] * 2,
               what="both jobs' wait")
    others = [it.publisher() for _ in range(2)]
    own_rabbit.unblock()
    assert consumed(it, it.plain, 240) == rows * 2
    for each in jobs + others:
        each.client.close()


def test_the_newest_of_too_many_blocked_clients_is_closed(spooling):
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"sessions": 2}}, store=None))
    rows = [b"%d" % number + pattern(300 * KIB) for number in range(66)]
    *kept, newest = [flood(it, rows[:2])] + [flood(it, [row]) for row in rows[2:]]
    wait_until(lambda: [each["waits_for"]["publish"] for each in it.admin.status()["sessions"]] == ["spool"] * 65,
               what="65 blocked clients")
    orders = it.publisher()
    orders.channel.publish("", it.queue, b"order")
    orders.channel.expect("basic.ack")
    close = newest.client.expect("connection.close")
    assert close.reply_code == 320 and "raise limits.sessions" in close.reply_text
    wait_until(lambda: drops(it) == 1, what="the count of its publish")
    it.broker_returns()
    assert sorted(consumed(it, it.plain, 65)) == sorted(rows[:-1])
    for each in kept:
        each.client.expect("connection.unblocked")
        each.client.close()


@pytest.mark.parametrize("clients, gives_up", [(1, False), (12, False), (12, True)])
def test_blocked_clients_leave_the_brokers_last_connection_to_the_forwarder(spooling, rabbit, name, clients, gives_up):
    user = name("user")
    rabbit.add_user(user, "secret")
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "broker": {"username": user, "password": "secret"}},
                                store=None))
    orders = it.publisher()
    orders.channel.publish("", it.queue, b"order")
    orders.channel.expect("basic.ack")
    orders.client.close()
    sent = [[b"%02d" % job + pattern(size) for size in (400 * KIB // clients, 200 * KIB)] for job in range(clients)]
    jobs = [it.publisher(confirm=False) for _ in sent]
    for job, (fitting, _) in zip(jobs, sent):
        job.channel.publish("", it.plain, fitting)
    wait_for(it.daemon, waiting=clients + 1)
    for job, (_, waiting) in zip(jobs, sent):
        job.channel.publish("", it.plain, waiting)
        job.client.expect("connection.blocked")
        if gives_up:
            job.client.abort()
    allow_one_connection(rabbit, user)
    it.broker_returns(wait=False)
    assert sorted(consumed(it, it.plain, 2 * clients), key=lambda body: body[:2]) == sum(sent, [])
    assert (it.take(1)[0].body, drops(it)) == (b"order", 0)
    for job in jobs:
        job.client.abort()


@pytest.mark.parametrize("alarm", [False, True])
def test_clients_that_give_up_cost_a_finished_job_no_publish(spooling, own_rabbit, alarm):
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"sessions": 64},
                                 "claim_check": {"threshold": "350KiB", "inline_fallback": 0}},
                                env=short_waits(linger=50, store_outage=600_000)))
    row, report = pattern(300 * KIB), pattern(400 * KIB)
    job = it.publisher(confirm=False)  # the oldest session
    flood(it, [row] * 2).client.abort()
    away = it.daemon.store_path.rename(it.daemon.store_path.with_name("away"))
    job.channel.publish("", it.queue, report)
    job.client.abort()
    for _ in range(70):
        flood(it, [row]).client.abort()
        time.sleep(0.1)  # so that each counts as gone before the next one comes
    it.daemon.wait_log("raise limits.sessions")
    if alarm:
        own_rabbit.block()
        it.broker_returns()
        for _ in range(20):
            it.publisher().client.close()  # each new client makes bellhop apply the limit
            time.sleep(0.1)
        own_rabbit.unblock()
    away.rename(it.daemon.store_path)
    it.broker_returns(wait=False)
    wait_until(lambda: it.direct.count(it.queue) == 1, what="the job's claim")
    assert it.publisher().channel.get_wait(it.queue).body == report


def leave_a_publish_behind(it, queue):
    def connect():
        with contextlib.suppress(amqp.Closed):  # in an alarm, an earlier client's place is not free at once
            return it.publisher(confirm=False)
    request = wait_until(connect, what="a free place")
    request.channel.publish("", queue, b"request")
    request.client.abort()


@pytest.mark.parametrize("max_bytes, is_mixed", [("12MiB", False), ("12MiB", True), ("256MiB", True)])
def test_other_orphans_cost_an_import_that_ends_in_an_alarm_nothing(spooling, own_rabbit, name, max_bytes, is_mixed):
    it = spooling({"spool": {"max_bytes": max_bytes}, "limits": {"sessions": 64}}, store=None,
                  env=short_waits(close=500))
    requests, rows = name("requests"), [b"%03d" % number + pattern(50 * KIB) for number in range(160)]
    it.direct.declare(requests, durable=True)
    job = during_outage(it).publisher(confirm=False)
    for row in rows[:10]:
        job.channel.publish("", it.plain, row)
    wait_for(it.daemon, waiting=10)
    own_rabbit.block()
    it.broker_returns()
    if is_mixed:
        notices = job.client.channel()
        notices.call("confirm.select")
        notices.publish("", it.queue, b"notice")
    for row in rows[10:]:
        job.channel.publish("", it.plain, row)
    job.client.abort()
    for _ in range(140):  # more than both limits together
        leave_a_publish_behind(it, requests)
    wait_until(lambda: len(it.admin.status()["sessions"]) < 140, what="the oldest orphans' end")
    own_rabbit.unblock()
    assert consumed(it, it.plain, 160) == rows
    wait_until(lambda: not it.admin.status()["sessions"], what="the orphans' end")
    wait_for(it.daemon, waiting=0)
    assert (it.direct.count(it.plain), it.direct.count(it.queue)) == (0, int(is_mixed))


def test_a_broker_that_greets_late_in_an_alarm_cannot_pile_up_sessions(spooling, own_rabbit):
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"sessions": 64}}, store=None))
    row = pattern(300 * KIB)
    flood(it, [row] * 2).client.abort()
    own_rabbit.block()
    it.broker_returns()
    for wave in range(1, 4):
        it.proxy.stall_new()
        with concurrent.futures.ThreadPoolExecutor(45) as threads:
            list(threads.map(lambda _: flood(it, [row]).client.abort(), range(45)))
        it.proxy.resume()
        wait_until(lambda: sum(each["at_broker"] for each in it.admin.status()["sessions"]) == 1 + 45 * wave,
                   what="every session's return to the broker")
    it.publisher().client.close()
    wait_until(lambda: len(it.admin.status()["sessions"]) == 128, what="twice the limit")
    own_rabbit.unblock()
    assert consumed(it, it.plain, 129) == [row] * 129


@pytest.mark.xfail(strict=True, raises=AssertionError,
                   reason="the copies are spooled beyond the half, because to hold them back would lose some")
def test_guests_that_a_lost_broker_has_not_confirmed_stay_within_their_half(spooling, own_rabbit, alarm_ends):
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}}, store=None))
    rows = [b"%d" % number + pattern(300 * KIB) for number in range(6)]
    clients = [flood(it, rows[:2])] + [flood(it, [row]) for row in rows[2:]]
    own_rabbit.block()
    it.broker_returns()
    wait_until(lambda: sum(each["blocked"] for each in it.admin.status()["sessions"]) == 4, what="four in the alarm")
    during_outage(it)
    wait_until(lambda: not any(each["at_broker"] for each in it.admin.status()["sessions"]), what="the second outage")
    orders = it.publisher()
    orders.channel.publish("", it.queue, pattern(300 * KIB))
    orders.channel.expect("basic.ack")
    own_rabbit.unblock()
    it.broker_returns()
    arrived = set()
    wait_until(lambda: arrived.add(it.direct.get_wait(it.plain).body) or arrived == set(rows), what="every row")
    assert drops(it) == 0
    for each in clients:
        each.client.abort()


def start_a_worker_in_an_alarm(it, own_rabbit, jobs, count, guest):
    """It has left a guest in the spool during the outage, and now consumes that many jobs."""
    it.direct.declare(jobs, durable=True)
    with amqp.connect(own_rabbit.address) as producer:  # the alarm would block it.direct if that had published
        channel = producer.channel()
        for number in range(count):
            channel.publish("", jobs, b"%d" % number)
        wait_until(lambda: it.direct.count(jobs) == count, what="the jobs")
    worker = during_outage(it).publisher(confirm=False)
    worker.channel.publish("", it.plain, guest)
    wait_for(it.daemon, waiting=1)
    own_rabbit.block()
    it.broker_returns()
    worker.channel.call("basic.consume", queue=jobs)
    return worker


def test_an_alarm_holds_up_no_worker_while_guests_have_room(spooling, own_rabbit, alarm_ends, name):
    it = spooling(store=None)
    jobs, results = name("jobs"), [b"%03d" % number + pattern(50 * KIB) for number in range(131)]
    worker = start_a_worker_in_an_alarm(it, own_rabbit, jobs, 130, results[0])
    for job, result in zip([worker.channel.expect("basic.deliver") for _ in results[1:]], results[1:]):
        worker.channel.publish("", it.plain, result)
        worker.channel.send("basic.ack", delivery_tag=job.delivery_tag)
    worker.client.close()
    wait_for(it.daemon, waiting=131)
    own_rabbit.unblock()
    assert consumed(it, it.plain, 131) == results
    assert (it.direct.count(jobs), drops(it)) == (0, 0)


def block_the_forwarder(it, own_rabbit):
    own_rabbit.block()
    it.broker_returns()
    wait_until(lambda: "alarm" in it.admin.status()["spool"]["vhosts"][0]["obstacle"], what="the forwarder's block")


@pytest.mark.parametrize("who_is_first", ["forwarder", "publisher"])
def test_a_backlog_of_guests_carries_the_routes_through_an_alarm(spooling, own_rabbit, alarm_ends, who_is_first):
    it = during_outage(spooling(store=None))
    it.publisher(confirm=False).channel.publish("", it.plain, b"guest")
    wait_for(it.daemon, waiting=1)
    stalled = []
    if who_is_first == "forwarder":
        block_the_forwarder(it, own_rabbit)
    else:
        own_rabbit.block()
        it.proxy.stall_new()
        it.proxy.accept()
        wait_until(lambda: len(it.proxy.pairs) >= 2, what="the connections of the guest and the forwarder")
        it.proxy.carry_new()
        stalled = list(it.proxy.pairs)
    orders, sent = it.publisher(), [b"%d" % number for number in range(20)]
    for body in sent:
        orders.channel.publish("", it.queue, body)
        orders.channel.expect("basic.ack")
    for pair in stalled:
        pair.close()
    own_rabbit.unblock()
    wait_for(it.daemon, waiting=0)
    orders.channel.publish("", it.queue, b"later")
    orders.channel.expect("basic.ack")
    assert [each.body for each in it.take(21)] == sent + [b"later"]
    wait_for(it.daemon, appended=21, forwarded=21)


def test_a_connection_that_was_quiet_in_an_alarm_may_add_what_the_lane_holds_after_it(spooling, own_rabbit, alarm_ends):
    it = during_outage(spooling(store=None))
    rows = [b"%03d" % number + pattern(50 * KIB) for number in range(301)]
    quiet, busy = it.publisher(confirm=False), it.publisher(confirm=False)
    quiet.channel.publish("", it.plain, rows[0])
    wait_for(it.daemon, waiting=1)
    busy.channel.publish("", it.plain, rows[0])
    wait_for(it.daemon, waiting=2)
    block_the_forwarder(it, own_rabbit)
    for row in rows[1:151]:
        busy.channel.publish("", it.plain, row)
    wait_for(it.daemon, waiting=152)
    it.proxy.stall("up")  # so that the lane stays in use
    own_rabbit.unblock()
    wait_until(lambda: it.admin.status()["spool"]["forwarded"], what="the first guest's confirm")
    for row in rows[151:]:
        quiet.channel.publish("", it.plain, row)
    wait_for(it.daemon, appended=302)
    it.proxy.resume()
    assert consumed(it, it.plain, 302) == rows[:1] + rows


def block_a_worker_in_an_alarm(spooling, own_rabbit, config=None, count=3):
    """Returns the sidecar, and the rows of a client that also consumes. All but the first wait for room."""
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, **(config or {})}, store=None))
    worker, rows = it.publisher(confirm=False), [b"%d" % number + pattern(280 * KIB) for number in range(count)]
    worker.channel.publish("", it.plain, rows[0])
    wait_for(it.daemon, waiting=1)
    own_rabbit.block()
    it.broker_returns()
    worker.client.channel().call("basic.consume", queue=it.queue)
    for row in rows[1:]:
        worker.channel.publish("", it.plain, row)
    worker.client.channel()  # its answer shows that bellhop has read the rows
    wait_until(lambda: it.admin.status()["sessions"][0]["waits_for"]["publish"] == "spool", what="the rows' wait")
    return it, rows


def first_arrivals(it, count):
    """The forwarder repeats what the blocked broker had not confirmed."""
    arrived = {}
    while len(arrived) < count:
        arrived[it.direct.get_wait(it.plain).body] = None
    return list(arrived)


def test_a_consumers_waiting_guests_survive_a_second_outage(spooling, own_rabbit, alarm_ends):
    it, rows = block_a_worker_in_an_alarm(spooling, own_rabbit)
    during_outage(it)
    wait_until(lambda: not it.admin.status()["sessions"], what="the session's end")
    assert drops(it) == 0
    own_rabbit.unblock()
    it.broker_returns()
    assert first_arrivals(it, 3) == rows


@pytest.mark.xfail(strict=True, raises=AssertionError,
                   reason="to keep them would repeat a worker's results at each consumer timeout")
def test_waiting_guests_survive_the_brokers_close_of_their_channel(spooling, own_rabbit, alarm_ends, name):
    """A failed binding stands for a consumer timeout, which closes a channel only before RabbitMQ 4.3."""
    it = spooling({"spool": {"max_bytes": "1MiB"}}, store=None)
    jobs, rows = name("jobs"), [b"%d" % number + pattern(280 * KIB) for number in range(3)]
    worker = start_a_worker_in_an_alarm(it, own_rabbit, jobs, 1, rows[0])
    job, other = worker.channel.expect("basic.deliver"), worker.client.channel()
    it.proxy.stall("down")
    worker.channel.send("queue.bind", queue=jobs, exchange=name("missing"), nowait=True)
    for row in rows[1:]:
        worker.channel.publish("", it.plain, row)
    worker.channel.send("basic.ack", delivery_tag=job.delivery_tag)
    other.send("basic.consume", queue=it.queue)
    wait_until(lambda: it.direct.call("queue.declare", queue=it.queue, passive=True).consumer_count == 1,
               what="bellhop's read of the rows")
    it.proxy.resume()
    worker.channel.expect_close(404)
    wait_until(lambda: it.direct.count(jobs) == 1, what="the job's return")
    other.publish("", it.plain, b"later")
    own_rabbit.unblock()
    assert drops(it) == 0
    assert consumed(it, it.plain, 4) == rows + [b"later"]


def test_an_ending_sessions_guests_leave_the_last_tenth_to_the_routes(spooling, own_rabbit, alarm_ends):
    it, rows = block_a_worker_in_an_alarm(spooling, own_rabbit, {"spool": {"max_bytes": "1150KiB"}}, count=4)
    during_outage(it)
    wait_until(lambda: not it.admin.status()["sessions"], what="the session's end")
    assert drops(it) == 1
    orders = it.publisher()
    orders.channel.publish("", it.queue, pattern(100 * KIB))
    orders.channel.expect("basic.ack")
    own_rabbit.unblock()
    it.broker_returns()
    assert first_arrivals(it, 3) == rows[:3]


def test_waiting_guests_survive_a_stop_in_an_alarm(spooling, own_rabbit, alarm_ends):
    it, rows = block_a_worker_in_an_alarm(spooling, own_rabbit, {"limits": {"drain_timeout": "6s"}})
    it.daemon.expect_exit = None
    it.daemon.sigterm()
    it.daemon.wait()
    own_rabbit.unblock()
    it.daemon.start()
    assert first_arrivals(it, 3) == rows


@pytest.mark.parametrize("closes", [False, pytest.param(True, marks=pytest.mark.xfail(
    strict=True, raises=AssertionError, reason="a channel's close waits for its guests, and no requeue can pass it"))])
def test_a_dead_workers_jobs_do_not_wait_for_its_guests(spooling, own_rabbit, alarm_ends, name, closes):
    it = spooling({"spool": {"max_bytes": "1MiB"}}, store=None)
    jobs, results = name("jobs"), [b"%d" % number + pattern(300 * KIB) for number in range(3)]
    worker = start_a_worker_in_an_alarm(it, own_rabbit, jobs, 10, results[0])
    taken = [worker.channel.expect("basic.deliver") for _ in range(10)]
    for job, result in zip(taken, results[1:]):
        worker.channel.publish("", it.plain, result)
        worker.channel.send("basic.ack", delivery_tag=job.delivery_tag)
    if closes:
        worker.channel.send("channel.close", reply_code=200)
    worker.client.abort()
    wait_until(lambda: it.direct.count(jobs) == 8, timeout=15, what="the unfinished jobs' return during the alarm")
    own_rabbit.unblock()
    assert consumed(it, it.plain, 3) == results
    wait_until(lambda: not it.admin.status()["sessions"], what="the orphan's end")
    assert it.direct.count(jobs) == 8
    assert sorted(consumed(it, jobs, 8)) == [b"%d" % number for number in range(2, 10)]


def release_clients(spooling, released_ms):
    """Five clients stay connected after their wait, although only three are allowed."""
    it = during_outage(spooling({"spool": {"max_bytes": "1MiB"}, "limits": {"sessions": 3}}, store=None,
                                env=short_waits(released=released_ms)))
    rows = [pattern(300 * KIB)] * 6
    released = [flood(it, rows[:2])] + [flood(it, [row]) for row in rows[2:]]
    it.broker_returns()
    assert consumed(it, it.plain, 6) == rows
    return it, released


def is_admitted(it):
    try:
        it.publisher().client.close()
    except amqp.Closed as refusal:
        assert "limits.sessions" in str(refusal)
        return False
    return True


def test_released_clients_have_time_to_close_before_they_count(spooling):
    it, released = release_clients(spooling, 600_000)
    assert is_admitted(it)
    for each in released:
        each.client.close()


def test_released_clients_that_stay_count_again(spooling):
    it, released = release_clients(spooling, 500)
    wait_until(lambda: not is_admitted(it), what="a refusal")
    for each in released[2:]:
        each.client.close()
    assert is_admitted(it)
    for each in released[:2]:
        each.client.close()
