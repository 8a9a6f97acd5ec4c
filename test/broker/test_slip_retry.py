"""What a worker's nack, reject, bellhop.retry and bellhop.fail do on a queue with `retry`."""

import json
import re
import subprocess
import time

import pytest

from support import slips
from support.admin import Admin, Changes
from support.amqp import Typed
from support.bellhop import binary, run_cli
from support.claims import CLAIM, body_of
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, ERROR, LONG, REASON, nack, publish, rule, verdict, wait_queue


@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_message_comes_back_as_it_was_after_each_delay_then_is_a_dead_letter(site, bellhop, name, kind):
    queue, exchange = site.queue(kind), name("orders")
    site.direct.call("exchange.declare", exchange=exchange, type="topic", durable=True)
    site.direct.call("queue.bind", queue=queue, exchange=exchange, routing_key="order.*")
    worker = site.worker(bellhop(rule(queue, "100ms", "300ms")), queue)
    publish(site.direct, exchange, "order.new", b"job", message_id="m", priority=3, expiration="600000",
            user_id="guest", content_type="text/plain", delivery_mode=2, headers={"own": "kept"})
    first = delivery = worker.deliver()
    assert first.headers[ATTEMPT] == 1
    for attempt, delay_s in ((2, 0.1), (3, 0.3)):
        began = time.monotonic()
        worker.send("basic.reject" if attempt == 2 else "basic.nack", delivery_tag=delivery.delivery_tag, requeue=True)
        delivery = worker.deliver()
        assert time.monotonic() - began >= delay_s * 0.9
        assert (delivery.exchange, delivery.routing_key, delivery.body) == (exchange, "order.new", b"job")
        delivery.headers.pop("x-delivery-count", None)
        assert delivery.properties == {**first.properties, "headers": {"own": "kept", ATTEMPT: attempt}}
    nack(worker, delivery)
    worker.close()
    assert (site.count(queue), site.count(f"{queue}.dlq")) == (0, 1)
    dead = site.direct.get_wait(f"{queue}.dlq")
    assert (dead.body, dead.headers[ERROR], dead.headers["own"]) == (b"job", "exhausted 3 attempts", "kept")


@pytest.mark.parametrize("body", [b"", b"\xac\x01\x00looks framed", body_of(700_000)], ids=["empty", "framed", "claim"])
def test_a_get_is_retried_and_no_payload_is_stored_again(site, bellhop, body):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms"))
    channel = site.channel(daemon.socket)
    publish(channel, "", queue, body)
    objects = daemon.objects()
    for attempt in (1, 2):
        got = channel.get_wait(queue, no_ack=False)
        assert (got.body, got.exchange, got.routing_key, got.headers[ATTEMPT]) == (body, "", queue, attempt)
        nack(channel, got)
    assert site.direct.get_wait(f"{queue}.dlq").body.startswith(CLAIM) == bool(objects)
    assert daemon.objects() == objects


def test_multiple_covers_queues_with_and_without_a_rule_and_passes_what_bellhop_owns(site, bellhop):
    ruled, plain = site.queue(), site.queue(word="plain")
    channel = site.channel(bellhop(rule(ruled, LONG)).socket)
    site.put(ruled, b"0", b"2", b"3", b"5")
    site.put(plain, b"1", b"4", b"6")
    got = [channel.get_wait(queue, no_ack=False) for queue in (ruled, plain, ruled, ruled, plain, ruled, plain)]
    nack(channel, got[3], multiple=True)
    channel.ack(got[5].delivery_tag, multiple=True)
    channel.close()
    site.wait_count(wait_queue(ruled, LONG), 3)
    assert site.count(ruled) == 0
    assert [site.direct.get_wait(plain).body for _ in range(2)] == [b"1", b"6"]
    assert site.count(plain) == 0


def test_a_nack_without_requeue_is_the_brokers(site, bellhop):
    own = site.queue(word="own")
    queue = site.queue(**{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": own})
    worker = site.worker(bellhop(rule(queue, "50ms")), queue)
    site.put(queue, b"job")
    nack(worker, worker.deliver())
    nack(worker, worker.deliver(), requeue=False)
    assert site.direct.get_wait(own).headers["x-death"][0]["reason"] == "rejected"
    assert site.count(f"{queue}.dlq") == 0


def test_reasons_reach_the_worker_the_dead_letter_the_log_the_tap_and_the_counters(site, bellhop):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms"))
    changes = Changes(Admin(daemon.admin_socket))
    with subprocess.Popen([binary(), "tap", "--socket", daemon.admin_socket, "--json", "--limit", "4"],
                          stdout=subprocess.PIPE, text=True) as tap:
        try:
            daemon.wait_log("tap begins")
            worker = site.worker(daemon, queue)
            site.put(queue, b"job")
            assert verdict(worker, "bellhop.retry", worker.deliver(), "busy", body=body_of(200_000)) == "ack"
            again = worker.deliver()
            assert (again.body, again.headers[REASON], daemon.objects()) == (b"job", "busy", [])
            nack(worker, again)
            lines = [json.loads(line) for line in tap.communicate(timeout=60)[0].splitlines()]
        finally:
            tap.kill()
    assert site.direct.get_wait(f"{queue}.dlq").headers[ERROR] == "exhausted 2 attempts: busy"
    assert sorted((each["attempt"], each.get("outcome", ""), each.get("reason")) for each in lines) == [
        (1, "", None), (1, "retried", "busy"), (2, "", None), (2, "dead-lettered", "exhausted 2 attempts: busy")]
    daemon.wait_log(f"message retried .*queue={queue} attempt=1 delay_ms=50 reason=busy")
    daemon.wait_log(f'message dead-lettered .*queue={queue} attempt=2 reason="exhausted 2 attempts: busy"')
    assert changes("bellhop_retries", "bellhop_dead_letters", "bellhop_undos", "bellhop_failures") == {
        ("bellhop_retries_total", "pipeline=(no pipeline),reason=attempt failed,step=(other)"): 1,
        ("bellhop_dead_letters_total", "pipeline=(no pipeline),reason=exhausted,step=(other)"): 1}
    status = run_cli("status", "--socket", daemon.admin_socket).stdout
    assert re.search(r"retried +dead-lettered +undone\n.*\(other\)( +0){4} +1 +1 +0\n", status)


def test_fail_makes_a_dead_letter_at_once(site, bellhop):
    queue = site.queue()
    worker = site.worker(bellhop(rule(queue, LONG)), queue)
    site.put(queue, b"job")
    assert verdict(worker, "bellhop.fail", worker.deliver(), "no such customer") == "ack"
    worker.close()
    dead = site.direct.get_wait(f"{queue}.dlq")
    assert (dead.body, dead.headers[ERROR], site.count(queue)) == (b"job", "no such customer", 0)


@pytest.mark.parametrize("exchange", ["bellhop.retry", "bellhop.fail"])
def test_a_verdict_needs_a_rule_and_a_tag(site, bellhop, exchange):
    queue = site.queue()
    daemon = bellhop(rule("another", LONG))
    worker = site.worker(daemon, queue)
    worker.call("exchange.declare", exchange=exchange, type="direct", passive=True)
    site.put(queue, b"job")
    delivery = worker.deliver()
    assert verdict(worker, exchange, delivery) == "nack"
    daemon.wait_log(f"{exchange} works only on a queue with a rule")
    worker.ack(delivery.delivery_tag)
    worker.publish(exchange, "", b"no tag")
    assert "needs the header bellhop-ack" in worker.expect_close(406).reply_text
    assert site.count(queue) == 0


@pytest.mark.parametrize("how", ["close", "recover", "cancel"])
def test_giving_a_message_back_otherwise_counts_no_attempt(site, bellhop, how):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms", LONG))
    worker = site.worker(daemon, queue)
    site.put(queue, b"job")
    nack(worker, worker.deliver())
    delivery = worker.deliver()
    if how == "recover":
        worker.call("basic.recover", requeue=True)
    elif how == "cancel":
        worker.call("basic.cancel", consumer_tag="worker")
        worker.call("basic.consume", queue=queue, consumer_tag="worker")
        nack(worker, delivery)
    else:
        worker.close()
        worker = site.worker(daemon, queue)
    again = worker.deliver()
    assert (again.redelivered, again.headers[ATTEMPT], again.exchange) == (True, 2, "")


@pytest.mark.parametrize("how", ["channel", "connection", "recover", "drain"])
def test_an_end_right_behind_a_nack_waits_for_its_retry(site, bellhop, how):
    queue = site.queue()
    daemon = bellhop(rule(queue, LONG))
    worker = site.worker(daemon, queue)
    site.put(queue, b"a", b"b", b"c")
    last = [worker.deliver() for _ in range(3)][-1]
    if how == "drain":
        daemon.sigterm()
    nack(worker, last, multiple=True)
    if how == "channel":
        worker.close()
    elif how == "connection":
        worker.client.close()
    elif how == "recover":
        worker.call("basic.recover", requeue=True)
        worker.close()
    else:
        worker.client.wait_for("connection.close", 0)
        worker.client.abort()
        assert daemon.wait() == 0
    site.wait_count(wait_queue(queue, LONG), 3)
    assert site.count(queue) == 0


@pytest.mark.parametrize("requeue", [True, False])
def test_a_nack_after_a_refused_hop_waits_the_first_delay_and_counts_no_attempt(site, bellhop, name, requeue):
    line = slips.Line(site.direct, name("line"), "one", "two")
    site.direct.call("queue.delete", queue=line.queue("two"))
    worker = site.worker(bellhop({"pipelines": {line.name: {"advance": "publish",
                                                            "steps": line.steps, "retry": ["50ms", LONG]}}}),
                         line.queue("one"))
    site.put(line.queue("one"), b"job", headers=slips.declared(line.steps))
    nack(worker, worker.deliver())
    for _ in range(2):
        delivery = worker.deliver()
        assert delivery.headers[ATTEMPT] == 2
        slips.hop(worker, delivery, b"result")
        worker.wait_for("basic.nack")
        nack(worker, delivery, requeue)
    assert worker.deliver().headers[ATTEMPT] == 2


def test_a_copied_retry_header_counts_for_nothing(site, bellhop):
    queue = site.queue()
    worker = site.worker(bellhop(rule(queue, "50ms")), queue)
    note = {"queue": queue, "attempt": Typed("l", 9), "exchange": "other", "routing-key": "other"}
    site.put(queue, b"job", headers={"bellhop-retry": note})
    nack(worker, worker.deliver())
    again = worker.deliver()
    assert (again.headers, again.routing_key) == ({ATTEMPT: 2}, queue)


def test_a_waiting_message_is_restored_after_its_rule_is_gone(site, bellhop):
    queue = site.queue()
    channel = site.channel(bellhop(rule(queue, "50ms")).socket)
    site.put(queue, b"job", expiration="600000")
    nack(channel, channel.get_wait(queue, no_ack=False))
    channel.close()
    got = site.channel(bellhop().socket).get_wait(queue)
    assert (got.exchange, got.properties["expiration"], got.headers) == ("", "600000", {ATTEMPT: 2})


@pytest.mark.parametrize("what", ["exclusive", "auto-delete", "transactional"])
def test_some_queues_and_channels_get_no_retries_and_the_log_says_so_once(site, bellhop, name, what):
    queue = name("jobs")
    daemon = bellhop(rule(queue, LONG))
    channel = site.channel(daemon.socket).client.channel()
    if what == "exclusive":
        channel.declare(queue, exclusive=True)
    else:
        site.direct.declare(queue, durable=True, auto_delete=what == "auto-delete")
    if what == "transactional":
        channel.call("tx.select")
    site.put(queue, b"job")
    channel.call("basic.consume", queue=queue)
    for _ in range(3):
        nack(channel, channel.deliver())
        if what == "transactional":
            channel.call("tx.commit")
    assert channel.deliver().redelivered
    daemon.assert_logged("gets no retries")
    assert what in daemon.log
    assert not site.count(wait_queue(queue, LONG))


def test_a_stream_gets_no_retries(site, bellhop):
    queue = site.queue("stream")
    daemon = bellhop(rule(queue, LONG))
    site.worker(daemon, queue, prefetch=1)
    wait_until(lambda: 'reason="it is a stream"' in daemon.log, what="the log line")
    assert site.count(wait_queue(queue, LONG)) is None
