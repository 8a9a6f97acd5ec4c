"""Whatever is wrong with the queues of a retry, the log says it, nothing is lost, and no message spins."""

import contextlib

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import short_waits
from support.claims import body_of
from support.proxy import Proxy
from support.rabbitmq import wait_until
from support.retries import (ATTEMPT, LONG, TIMEOUT_S, fill, hold_all_then_fail_some, nack, publish, rule, verdict,
                             wait_queue)

FULL = {"x-max-length": 1, "x-overflow": "reject-publish"}


def bodies(worker, count):
    return sorted(worker.deliver().body for _ in range(count))


def kept_by(site, queue):
    """With the messages that have expired and wait for their target, which no count over AMQP shows."""
    name = f'rabbit_misc:r(<<"{site.vhost}">>, queue, <<"{queue}">>)'
    return int(site.node.eval(f"""{{ok, Q}} = rabbit_amqqueue:lookup({name}),
        {{ok, {{_, Count}}, _}} = ra:local_query(amqqueue:get_pid(Q), fun rabbit_fifo:query_messages_total/1),
        Count."""))


@pytest.mark.parametrize("gone", ["queue", "exchange"])
def test_a_deleted_wait_queue_is_declared_again(site, bellhop, gone):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms", "50ms"), env=short_waits(batch=500))
    worker = site.worker(daemon, queue)
    site.put(queue, b"first")
    nack(worker, worker.deliver())
    worker.ack(worker.deliver().delivery_tag)
    site.direct.call(f"{gone}.delete", **{gone: wait_queue(queue, "50ms")})
    sent = [b"%d" % number for number in range(5)]
    site.put(queue, *sent)
    nack(worker, [worker.deliver() for _ in sent][-1], multiple=True)
    assert bodies(worker, 5) == sent
    daemon.wait_log("a wait queue is gone, bellhop declares it again")
    worker.ack(0, multiple=True)
    worker.close()
    assert site.count(queue) == 0


def test_a_deleted_dead_letter_queue_is_declared_again_and_gets_each_message_once(site, bellhop):
    queue = site.queue()
    worker = site.worker(bellhop(rule(queue, "50ms"), env=short_waits(batch=500)), queue)
    site.put(queue, *[b"alike"] * 5)
    nack(worker, [worker.deliver() for _ in range(5)][-1], multiple=True)
    last = [worker.deliver() for _ in range(5)][-1]
    site.direct.call("queue.delete", queue=f"{queue}.dlq")
    nack(worker, last, multiple=True)
    worker.close()
    assert (site.count(f"{queue}.dlq"), site.count(queue)) == (5, 0)


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_new_consumer_binds_a_queue_that_was_declared_again(site, bellhop, kind):
    queue = site.queue(kind)
    daemon = bellhop(rule(queue, LONG))
    worker = site.worker(daemon, queue)
    site.put(queue, b"job")
    assert verdict(worker, "bellhop.retry", worker.deliver()) == "ack"
    site.direct.call("queue.delete", queue=queue)
    daemon.wait_log("the broker cancelled a consumer: if its queue was deleted, waiting retries come back")
    site.queue(kind)
    worker.call("basic.consume", queue=queue)
    # The test does what the broker would do some minutes after the wait's end.
    waiting = site.direct.get_wait(wait_queue(queue, LONG))
    waiting.headers["bellhop-retry"]["due-at"] -= (3600 + 180) * 1000

    def is_routed():
        publish(site.direct, f"bellhop.return.{queue}", waiting.routing_key, waiting.body, mandatory=True,
                headers=waiting.headers)
        returned = [each for each in site.direct.client.inbox if each.name == "basic.return"]
        site.direct.client.inbox.clear()
        return not returned
    wait_until(is_routed, what="the binding")
    assert worker.deliver().headers[ATTEMPT] == 2
    daemon.wait_log("a retry came back late.*full or missing")


def test_the_wait_queue_keeps_a_message_whose_queue_is_full(site, bellhop):
    queue = site.queue(**FULL)
    channel = site.channel(bellhop(rule(queue, "1ms")).socket)
    site.put(queue, b"job")
    got = channel.get_wait(queue, no_ack=False)
    site.put(queue, b"fills it")
    assert verdict(channel, "bellhop.retry", got) == "ack"
    site.wait_count(wait_queue(queue, "1ms"), 0)
    assert (kept_by(site, wait_queue(queue, "1ms")), site.count(queue)) == (1, 1)


def test_a_full_dead_letter_queue_holds_its_messages_and_no_retries(site, bellhop):
    queue = site.queue()
    site.direct.declare(f"{queue}.dlq", durable=True, arguments=FULL)
    site.put(f"{queue}.dlq", b"fills it")
    daemon = bellhop(rule(queue, "50ms", "50ms"))
    worker = site.worker(daemon, queue)
    site.put(queue, b"fails", b"is retried")
    worker.publish("bellhop.fail", "", headers={"bellhop-ack": worker.deliver().delivery_tag})
    daemon.wait_log("failed message held.*a queue is full")
    nack(worker, worker.deliver())
    again = worker.deliver()
    assert (again.body, again.headers[ATTEMPT]) == (b"is retried", 2)
    worker.ack(again.delivery_tag, multiple=True)
    assert [site.direct.get_wait(f"{queue}.dlq").body for _ in range(2)] == [b"fills it", b"fails"]
    assert worker.confirms(1) == {1: "ack"}


@pytest.fixture
def reader(site, name):
    """The login of a user who may declare nothing."""
    user = name("user")
    site.node.add_user(user, "secret", configure="^$", vhost=site.vhost)
    yield {"username": user, "password": "secret"}
    site.node.delete_user(user)


def test_without_the_right_to_declare_a_retry_is_held_until_somebody_else_declares(site, bellhop, reader):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms"))
    worker = site.worker(daemon, queue, **reader)
    daemon.wait_log("cannot declare or bind the return exchange.*ACCESS_REFUSED")
    site.put(queue, b"job")
    nack(worker, worker.deliver())
    daemon.wait_log("failed message held.*bellhop cannot declare what is missing: ACCESS_REFUSED")
    assert site.channel(daemon.socket).get(queue) is None
    again = worker.deliver()
    assert (again.headers[ATTEMPT], again.redelivered) == (2, True)


def test_a_held_retry_is_requeued_after_hold_max(site, bellhop, reader):
    queue = site.queue("quorum")
    daemon = bellhop(rule(queue, "50ms", consume={"hold_max": "1s"}))
    worker = site.worker(daemon, queue, **reader)
    site.put(queue, b"job")
    nack(worker, worker.deliver())
    again = worker.deliver()
    assert (again.headers[ATTEMPT], again.redelivered) == (1, True)
    daemon.wait_log("failed message requeued")
    assert Admin(daemon.admin_socket).status()["steps"][-1]["requeued"] == 1


@pytest.mark.parametrize("how", ["channel", "connection", "drain"])
def test_no_end_waits_for_a_held_retry(site, bellhop, reader, how):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms"))
    worker = site.worker(daemon, queue, **reader)
    site.put(queue, b"job")
    nack(worker, worker.deliver())
    if how == "drain":
        daemon.wait_log("failed message held")
        daemon.sigterm()
        worker.client.wait_for("connection.close", 0)
        assert "has not ended in time" not in daemon.log
    else:
        (worker if how == "channel" else worker.client).close()
    assert site.direct.get_wait(queue).body == b"job"


def test_a_policy_that_shortens_the_wait_is_logged(site, bellhop):
    queue = site.queue()
    daemon = bellhop(rule(queue, LONG))
    site.set_policy(f"wait.*{queue}", {"message-ttl": 100})
    try:
        worker = site.worker(daemon, queue)
        site.put(queue, b"job")
        nack(worker, worker.deliver())
        assert worker.deliver().headers[ATTEMPT] == 2
    finally:
        site.clear_policy()
    daemon.wait_log("a retry came back early.*policy")


def test_a_policy_that_limits_the_wait_queue_loses_nothing(site, bellhop):
    queue = site.queue()
    daemon = bellhop(rule(queue, LONG))
    sent = [b"%d" % number for number in range(6)]
    site.put(queue, *sent)
    site.set_policy(f"wait.*{queue}", {"max-length": 1})
    try:
        worker = site.worker(daemon, queue)
        deliveries = [worker.deliver() for _ in sent]
        # A quorum queue takes a few messages beyond its limit.
        for number, delivery in enumerate(deliveries, 1):
            nack(worker, delivery)
            wait_until(lambda: "failed message held" in daemon.log or site.count(wait_queue(queue, LONG)) == number,
                       TIMEOUT_S)
        daemon.wait_log("failed message held.*perhaps by a policy")
        assert sorted(site.direct.get_wait(wait_queue(queue, LONG)).body for _ in sent) == sent
    finally:
        site.clear_policy()


@pytest.mark.parametrize("spool", [False, True])
@pytest.mark.parametrize("lost", ["up", "down"])
def test_a_broker_that_is_lost_during_a_retry_still_has_the_message(site, bellhop, tmp_path, lost, spool):
    queue = site.queue()
    with Proxy(site.node.upstream) as proxy:
        config = rule(queue, LONG, broker={"url": proxy.url, "username": "guest", "password": "guest"})
        daemon = bellhop({**config, "spool": {"path": str(tmp_path / "spool")}} if spool else config)
        worker = site.worker(daemon, queue)
        site.put(queue, b"first", b"second")
        assert verdict(worker, "bellhop.retry", worker.deliver()) == "ack"
        second = worker.deliver()
        proxy.stall(lost)
        worker.publish("bellhop.retry", "", headers={"bellhop-ack": second.delivery_tag})
        wait_until(lambda: proxy.is_holding(lost), what="the copy or its confirm")
        proxy.cut()
        with pytest.raises(amqp.ConnectionClosed):
            worker.wait_for("basic.ack")
    wait_until(lambda: (got := site.direct.get(queue, no_ack=True)) and got.body == b"second", what="the input")


def test_copies_beyond_memory_go_to_scratch_files(site, bellhop):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms"))
    before = daemon.memory_kib()
    hold_all_then_fail_some(site, daemon, queue, 4000, 16_000)
    daemon.assert_memory_below(40 * 1024, "VmHWM", beyond=before)


def test_a_large_raw_body_is_retried_from_its_scratch_file(site, bellhop):
    queue, body = site.queue(), body_of(9_000_000)
    worker = site.worker(bellhop(rule(queue, "50ms")), queue)
    site.put(queue, body)
    nack(worker, worker.deliver())
    assert worker.deliver().body == body


def test_without_scratch_files_a_confirm_behind_the_deliveries_still_comes(site, bellhop, tmp_path):
    queue, count = site.queue(), 600
    daemon = bellhop(rule(queue, LONG), env={"TMPDIR": str(tmp_path / "missing")})
    before = daemon.memory_kib()
    fill(site, queue, count, 100_000)
    worker = site.worker(daemon, queue)
    held = []
    while "no room for copies" not in daemon.log:
        with contextlib.suppress(amqp.Timeout):
            held.append(worker.deliver(timeout=0.1))
        assert len(held) < count
    daemon.wait_log("copies of deliveries stay in memory")
    assert verdict(worker, "bellhop.retry", held[0]) == "ack"
    seen = {each.body[:8] for each in held}
    daemon.wait_log("no room for copies.*give the consumer a prefetch")
    worker.ack(held[-1].delivery_tag, multiple=True)
    while len(seen) < count:
        delivery = worker.deliver()
        assert delivery.body[:8] not in seen
        seen.add(delivery.body[:8])
        worker.ack(delivery.delivery_tag)
    worker.close()
    assert site.count(queue) == 0
    site.wait_count(wait_queue(queue, LONG), 1)
    daemon.assert_memory_below(45 * 1024, "VmHWM", beyond=before)
