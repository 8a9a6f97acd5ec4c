"""A no_ack worker dies or stops with a backlog of claims. The broker has forgotten them all, because they are small."""

import pytest

from support import amqp
from support.claims import body_of, claim, put_object
from support.payloads import claim_headers
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, fill

COUNT, LARGE = 300, body_of(200_000)
ALLOWED = 30  # so many messages have just under 4 MiB of payloads
SPOOLS = pytest.mark.parametrize("spools", [False, True], ids=["plain", "with a spool"])


@pytest.fixture
def backlog(site, bellhop, tmp_path):
    """Returns a channel that has had five deliveries, and its queue. Every third message is small."""
    def start(spools=False, kind="classic", count=COUNT, says_size=True, **login):
        spool = {"spool": {"path": str(tmp_path / "spool")}, "broker": {"username": "guest", "password": "guest"}}
        daemon, queue = bellhop(spool if spools else {}), site.queue(kind)
        key = put_object(daemon, LARGE)
        for number in range(count):
            site.direct.publish("", queue, b"small" if number % 3 == 2 else claim(key), message_id=str(number),
                                headers=claim_headers(key, len(LARGE) if says_size else None))
        site.wait_count(queue, count)
        site.clients.append(amqp.connect(daemon.socket, TIMEOUT_S, vhost=site.vhost, **login))
        worker = site.clients[-1].channel()
        worker.call("basic.consume", queue=queue, consumer_tag="worker", no_ack=True)
        assert [number_of(worker.deliver()) for _ in range(5)] == list(range(5))
        return worker, queue
    return start


def number_of(delivery):
    number = int(delivery.properties["message_id"])
    is_whole = delivery.body == (b"small" if number % 3 == 2 else LARGE)
    assert is_whole
    return number


def cancel(worker):
    """Returns the numbers of the deliveries that precede the cancel-ok."""
    worker.send("basic.cancel", consumer_tag="worker")
    numbers = []
    while (got := worker.wait_for(("basic.deliver", "basic.cancel-ok"))).name == "basic.deliver":
        numbers.append(number_of(got))
    return numbers


def take_all(site, queue):
    return [int(site.direct.get_wait(queue).properties["message_id"]) for _ in range(site.count(queue) or 0)]


@SPOOLS
@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_dead_worker_loses_only_what_its_socket_held(site, backlog, spools, kind):
    worker, queue = backlog(spools, kind)
    worker.client.abort()
    wait_until(lambda: site.count(queue) + (site.count(f"{queue}.parked") or 0) >= COUNT - 20, TIMEOUT_S, "the parks")


def test_a_dead_workers_plain_backlog_is_not_parked(site, bellhop):
    daemon, queue = bellhop(), site.queue()
    fill(site, queue, 500, 10_000)
    worker = amqp.connect(daemon.socket, vhost=site.vhost).channel()
    worker.call("basic.consume", queue=queue, no_ack=True)
    worker.deliver()
    worker.client.abort()
    daemon.stop()
    assert site.count(f"{queue}.parked") is None


@SPOOLS
@pytest.mark.parametrize("kind", ["classic", "quorum"])
def test_a_cancel_hands_a_backlog_of_4_mib_over(site, backlog, spools, kind):
    worker, queue = backlog(spools, kind, count=5 + ALLOWED)
    site.wait_count(queue, 0)
    assert cancel(worker) == list(range(5, 5 + ALLOWED))
    assert site.count(f"{queue}.parked") is None


@SPOOLS
@pytest.mark.parametrize("says_size", [True, False], ids=["with sizes", "without sizes"])
def test_a_cancel_parks_a_larger_backlog_once_and_in_order(site, backlog, spools, says_size):
    worker, queue = backlog(spools, says_size=says_size)
    site.wait_count(queue, 0)
    handed = cancel(worker)
    assert 0 <= len(handed) - (ALLOWED if says_size else 0) < 20
    assert handed + take_all(site, f"{queue}.parked") + take_all(site, queue) == list(range(5, COUNT))


def test_a_user_that_may_not_park_gets_its_backlog_before_the_cancel_ok(site, backlog, rabbit, name):
    user = name("reader")
    rabbit.add_user(user, "secret", configure="^$", write="^$", read=".*", vhost=site.vhost)
    worker, queue = backlog(username=user, password="secret")
    assert cancel(worker) + take_all(site, queue) == list(range(5, COUNT))
