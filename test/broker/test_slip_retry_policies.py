"""A policy for all queues loses no retry. The tests of `expires` are in test_slip_retry_waits.py."""

from support.claims import body_of
from support.rabbitmq import version, wait_until
from support.retries import ATTEMPT, LONG, TIMEOUT_S, nack, rule, verdict, wait_queue


def fail_one(site, worker, queue, body):
    site.put(queue, body)
    assert verdict(worker, "bellhop.retry", worker.deliver()) == "ack"


def test_drop_head_returns_the_oldest_retry_early(site, bellhop):
    with site.catch_all({"max-length": 2, "overflow": "drop-head"}):
        queue = site.queue()
        daemon = bellhop(rule(queue, LONG))
        worker = site.worker(daemon, queue)
        for body in (b"0", b"1", b"2"):
            fail_one(site, worker, queue, body)
        again = worker.deliver()
        assert (again.body, again.headers) == (b"0", {ATTEMPT: 2})
        daemon.wait_log("a retry came back early.*policy")
        site.wait_count(wait_queue(queue, LONG), 2)


def test_message_ttl_returns_a_retry_early(site, bellhop):
    with site.catch_all({"message-ttl": 100}):
        queue = site.queue()
        daemon = bellhop(rule(queue, LONG))
        worker = site.worker(daemon, queue)
        fail_one(site, worker, queue, b"job")
        again = worker.deliver()
        assert (again.body, again.headers) == (b"job", {ATTEMPT: 2})
        daemon.wait_log("a retry came back early.*policy")


def test_renewals_keep_the_order_and_use_up_no_delivery_limit(site, bellhop):
    # RabbitMQ 4.0 to 4.2 do count each renewal, as wait_queue_keeper.h says. They get their default limit.
    with site.catch_all({"delivery-limit": 20 if (4, 0) <= version() < (4, 3) else 1}):
        queue = site.queue()
        daemon = bellhop(rule(queue, LONG))
        sent = [body_of(300_000), b"", b"2", b"3"]
        for body in sent:  # each connection renews the wait queue after its first copy
            worker = site.worker(daemon, queue)
            fail_one(site, worker, queue, body)
            worker.client.close()
        assert [site.direct.get_wait(wait_queue(queue, LONG)).body for _ in sent] == sent
        assert site.count(queue) == 0


def test_a_dead_letter_exchange_diverts_no_retry(site, bellhop):
    with site.catch_all({"dead-letter-exchange": "amq.fanout", "dead-letter-routing-key": "dead",
                         "dead-letter-strategy": "at-most-once"}):
        queue, dead = site.queue(), site.queue(word="dead")
        site.direct.call("queue.bind", queue=dead, exchange="amq.fanout")
        worker = site.worker(bellhop(rule(queue, "50ms")), queue)
        fail_one(site, worker, queue, b"job")
        again = worker.deliver()
        assert (again.exchange, again.routing_key, again.headers) == ("", queue, {ATTEMPT: 2})
        assert site.count(dead) == 0


def test_a_held_retry_goes_on_when_the_limiting_policy_is_removed(site, bellhop):
    with site.catch_all({"max-length": 1}):
        queue = site.queue()
        daemon = bellhop(rule(queue, LONG))
        worker = site.worker(daemon, queue)
        # A quorum queue takes a few messages beyond its limit.
        for number in range(1, 7):
            site.put(queue, b"job")
            nack(worker, worker.deliver())
            wait_until(lambda: "failed message held" in daemon.log or site.count(wait_queue(queue, LONG)) == number,
                       TIMEOUT_S)
        daemon.wait_log("failed message held.*perhaps by a policy")
    wait_until(lambda: site.count(wait_queue(queue, LONG)) == 6, timeout=60, what="all copies")
    daemon.wait_log("the broker takes copies again")


def test_a_refused_renewal_is_logged_and_stops_no_retry(site, bellhop, name):
    queue, user = site.queue(), name("user")
    daemon = bellhop(rule(queue, "50ms"))
    first = site.worker(daemon, queue)
    fail_one(site, first, queue, b"declares all")
    first.ack(first.deliver().delivery_tag)
    first.close()
    site.node.add_user(user, "secret", read=r"^(?!bellhop)", vhost=site.vhost)
    try:
        worker = site.worker(daemon, queue, username=user, password="secret")
        fail_one(site, worker, queue, b"job")
        assert worker.deliver().headers[ATTEMPT] == 2
        daemon.wait_log("cannot renew a wait queue.*ACCESS_REFUSED")
    finally:
        site.node.delete_user(user)


def test_a_confirmed_copy_is_sent_again_if_the_renewal_finds_no_wait_queue(site, bellhop):
    """As when the queue expires right after the confirm. Here another queue at its exchange gives the confirm."""
    queue, other, later = site.queue(), site.queue(word="other"), site.queue(word="later")
    wait = site.direct.declare(wait_queue(queue, LONG), durable=True, arguments={"x-queue-type": "classic"})
    daemon = bellhop({"queues": [{"match": name, "retry": [LONG]} for name in (queue, later)]})
    worker = site.worker(daemon, queue)
    daemon.wait_log("a wait queue has other arguments", timeout=TIMEOUT_S)
    # bellhop counts the wait queue after these declarations, and would bring it back if it were gone by then. Its
    # questions keep their order, so that count is over once a later consumer's queues are there.
    site.wait_count(f"{queue}.dlq", 0)
    worker.call("basic.consume", queue=later)
    site.wait_count(f"{later}.dlq", 0)
    site.direct.call("queue.bind", queue=other, exchange=wait)
    site.direct.call("queue.delete", queue=wait)
    fail_one(site, worker, queue, b"job")
    site.wait_count(wait, 1)
