"""During an alarm the broker stops reading a connection that publishes. A client that only consumes must go on, though
bellhop publishes for it: it is the one who can end the alarm."""

import contextlib

import pytest

from support import amqp, http, slips
from support.certificates import shared_authority
from support.bellhop import run_cli
from support.claims import MISSING, claim
from support.plain_steps import Steps
from support.rabbitmq import Node, wait_until
from support.retries import LONG, Site, nack, publish, rule, wait_queue

OWN = {"username": "guest", "password": "guest"}
BACKLOG = [b"%d" % number for number in range(20)]


@pytest.fixture(scope="module")
def own_rabbit():
    node = Node.start(tls=True)
    yield node
    node.stop()


@pytest.fixture
def site(own_rabbit, bellhop, name):
    made = Site(own_rabbit, "/", name)
    yield made
    made.close()


@contextlib.contextmanager
def alarm(node, kind="disk"):
    resource = f"{{resource_limit, {kind}, node()}}"
    node.eval(f"rabbit_alarm:set_alarm({{{resource}, []}}), rabbit_alarm:get_alarms(), ok.")
    try:
        yield
    finally:
        node.eval(f"rabbit_alarm:clear_alarm({resource}).")


def drain(daemon, worker):
    daemon.wait_log("the broker has a memory or disk alarm")
    for body in BACKLOG:
        delivery = worker.deliver()
        assert delivery.body == body
        worker.ack(delivery.delivery_tag)


def assert_moved(site, worker, queue, destination):
    """After the alarm: the destination has the one message, and its queue has not got it back."""
    site.wait_count(destination, 1)
    worker.close()
    # On RabbitMQ 4, a wait queue's renewal takes it out for a moment.
    assert (site.count(queue), wait_until(lambda: site.count(destination), what="the moved message")) == (0, 1)


@pytest.mark.parametrize("way", ["PLAIN", "AMQPLAIN", "own login", "spool", "tls"])
def test_a_consumer_goes_on_after_a_retry(site, bellhop, tmp_path, way):
    queue = site.queue()
    site.put(queue, b"fails", *BACKLOG)
    tls = {"url": f"amqps://{site.node.tls_address}", "tls": {"ca": shared_authority().ca}}
    more = {"own login": {"broker": OWN}, "spool": {"broker": OWN, "spool": {"path": str(tmp_path / "spool")}},
            "tls": {"broker": tls}}
    daemon = bellhop(rule(queue, LONG, **more.get(way, {})))
    with alarm(site.node):
        worker = site.worker(daemon, queue, prefetch=2, mechanism="AMQPLAIN" if way == "AMQPLAIN" else "PLAIN")
        nack(worker, worker.deliver())
        drain(daemon, worker)
    assert_moved(site, worker, queue, wait_queue(queue, LONG))
    assert not [each for each in worker.client.inbox if each.name == "connection.blocked"]


@pytest.mark.parametrize("failed", ["charge", "charge.undo"], ids=["undo", "dead letter"])
def test_a_worker_goes_on_after_a_failure_for_good(site, bellhop, name, failed):
    line = slips.Line(site.direct, name("line"), "reserve", "charge")
    steps = [{"name": "reserve", "undo": True}, {"name": "charge", "undo": True}]
    daemon = bellhop({"pipelines": {line.name: {"advance": "publish", "steps": steps}}})
    queue = line.queue(failed)
    if failed == "charge":
        route, destination = slips.declared(["reserve", "charge"], 1, "run"), line.queue("reserve.undo")
    else:
        route, destination = slips.declared(["charge.undo", "failed"], 0, "run"), f"{queue}.dlq"
        site.direct.declare(queue, durable=True)
    assert publish(site.direct, "", queue, b"fails", headers=route) == "ack"
    site.put(queue, *BACKLOG)
    with alarm(site.node, "memory"):
        worker = site.worker(daemon, queue, prefetch=2)
        nack(worker, worker.deliver(), requeue=False)
        drain(daemon, worker)
    assert_moved(site, worker, queue, destination)


@pytest.mark.parametrize("no_ack", [False, True])
def test_a_consumer_goes_on_after_a_park(site, bellhop, no_ack):
    queue = site.queue()
    site.put(queue, claim(MISSING), *BACKLOG)
    daemon = bellhop()
    with alarm(site.node):
        worker = site.channel(daemon.socket)
        worker.call("basic.qos", prefetch_count=2)
        worker.call("basic.consume", queue=queue, no_ack=no_ack)
        daemon.wait_log("the broker has a memory or disk alarm")
        for body in BACKLOG:
            delivery = worker.deliver()
            assert delivery.body == body
            if not no_ack:
                worker.ack(delivery.delivery_tag)
        assert worker.count(queue) == 0
    assert_moved(site, worker, queue, f"{queue}.parked")


@pytest.mark.parametrize("no_ack", [False, True])
def test_gets_go_on_after_parks(site, bellhop, no_ack):
    queue = site.queue()
    site.put(queue, claim(MISSING), claim(MISSING), *BACKLOG)
    with alarm(site.node):
        worker = site.channel(bellhop().socket)
        assert [worker.get(queue, no_ack) for _ in range(2)] == [None, None]
        gots = [worker.get(queue, no_ack) for _ in BACKLOG]
        assert [got.body for got in gots] == BACKLOG
        if not no_ack:
            worker.ack(gots[-1].delivery_tag, multiple=True)
    site.wait_count(f"{queue}.parked", 2)
    worker.close()
    assert (site.count(queue), list(worker.client.inbox)) == (0, [])


def test_a_worker_goes_on_while_the_hops_of_its_acks_wait(site, bellhop):
    line, queue = Steps(site, bellhop, {"advance": "ack"}, {}), site.queue()
    line.put(b"first", *BACKLOG)
    site.put(queue, *BACKLOG)
    with alarm(site.node):
        worker = line.channel()
        worker.ack(worker.get(line.queue("a")).delivery_tag)
        worker.call("basic.qos", prefetch_count=2)
        worker.call("basic.consume", queue=queue)
        drain(line.daemon, worker)
        # An input keeps its prefetch slot until its hop is confirmed.
        worker.call("basic.qos", prefetch_count=len(BACKLOG))
        worker.call("basic.consume", queue=line.queue("a"))
        drain(line.daemon, worker)
        assert worker.count(line.queue("a")) == 0
    assert line.bodies(1 + len(BACKLOG)) == [b"first", *BACKLOG]
    line.assert_left(worker)
    assert (site.count(queue), list(worker.client.inbox)) == (0, [])


def test_http_receives_go_on_after_a_park_and_a_retry(site, bellhop):
    queue = site.queue()
    site.put(queue, claim(MISSING), b"fails", *BACKLOG[:3])
    api = {"enabled": True, "consume": ["#"], "confirm_timeout": "500ms"}
    door = http.Door(bellhop(rule(queue, LONG, broker=OWN, http=api)).socket)

    def settle_next(how):
        answer = door.post(f"/v1/queues/{queue}/receive?wait=20s")
        return answer.body, door.post(f"/v1/leases/{answer.headers['bellhop-lease']}/{how}").status

    with alarm(site.node):
        assert settle_next("nack") == (b"fails", 504)
        assert [settle_next("ack") for _ in range(3)] == [(body, 204) for body in BACKLOG[:3]]
    site.wait_count(f"{queue}.parked", 1)
    wait_until(lambda: site.count(wait_queue(queue, LONG)) or site.count(queue), what="the failed message")


def test_work_goes_on_after_a_park(site, bellhop):
    queue = site.queue()
    site.put(queue, claim(MISSING), b"one", b"two")
    daemon = bellhop({"broker": OWN, "http": {"enabled": True, "consume": ["#"]}})
    with alarm(site.node):
        done = run_cli("work", queue, "--socket", daemon.socket, "--limit", "2", "--", "cat", timeout=60)
        assert (done.returncode, done.stdout) == (0, "onetwo"), done
    site.wait_count(f"{queue}.parked", 1)
    daemon.stop()
    assert (site.count(queue), site.count(f"{queue}.parked")) == (0, 1)


def test_an_alarm_is_no_missed_heartbeat(site, bellhop):
    queue = site.queue()
    site.put(queue, b"fails")
    daemon = bellhop(rule(queue, LONG, broker={"heartbeat": "2s"}))
    with alarm(site.node):
        worker = site.worker(daemon, queue)
        nack(worker, worker.deliver())
        daemon.wait_log("the broker has a memory or disk alarm")
        worker.client.expect_nothing(7 / amqp.TIME_FACTOR)
    assert_moved(site, worker, queue, wait_queue(queue, LONG))
    assert "was lost" not in daemon.log


def test_a_user_at_its_connection_limit_still_gets_retries(site, bellhop, name):
    queue, user = site.queue(), name("user")
    site.node.add_user(user, "secret")
    site.node.eval(f'ok = rabbit_auth_backend_internal:set_user_limits(<<"{user}">>, #{{<<"max-connections">> => 1}}, '
                   '<<"test">>).')
    site.put(queue, b"fails")
    daemon = bellhop(rule(queue, LONG))
    worker = site.worker(daemon, queue, username=user, password="secret")
    nack(worker, worker.deliver())
    assert_moved(site, worker, queue, wait_queue(queue, LONG))
    daemon.wait_log("no second connection.*limit")
