"""One slow or throttled request neither holds its channel nor costs a retry. `retries: 0` shows that no timeout and
no ordinary retry has helped."""

import itertools
import threading
import time

import pytest

from support.admin import Admin
from support.claims import Side, body_of
from support.publishing import publisher
from support.rabbitmq import wait_until
from support.s3_proxy import Delay, Hang, Reply, Trickle

PAYLOAD = body_of(70_000)
ONLY_S3 = pytest.mark.parametrize("cloud", ["s3"], indirect=True)


def repeats(here, cause):
    return Admin(here.daemon.admin_socket).metrics()["bellhop_store_repeats_total", f"cause={cause},store=archive"]


def answer_next(cloud, method, *acts):
    left = iter(acts)
    cloud.proxy.rule = lambda request: next(left, None) if request.method == method else None


@pytest.fixture
def warm(setting):
    """A bellhop that knows its store's speed."""
    here = setting(retries=0)
    here.publish(*[PAYLOAD] * 20)
    here.comes_back(*[PAYLOAD] * 20)
    return here


def test_a_request_that_hangs_or_trickles_is_sent_again(setting, cloud):
    # Twenty requests at once can take seconds on a busy machine. bellhop would then wait five times as long.
    warm = setting(retries=0)
    warm.consume()
    for _ in range(20):
        warm.publish(PAYLOAD)
        warm.expect(PAYLOAD)
    for method, act in ("PUT", Hang()), ("GET", Hang()), ("GET", Trickle()):
        answer_next(cloud, method, act)
        warm.publish(PAYLOAD)
        warm.expect(PAYLOAD)
    assert repeats(warm, "slow") >= 3 and "delivery held" not in warm.daemon.log
    warm.daemon.wait_log("a request to a store is sent again store=archive cause=slow")


def test_a_write_once_bucket_that_refuses_the_repeat_has_the_payload(warm, cloud):
    first = []

    def rule(request):
        if request.method != "PUT":
            return None
        if not first:
            first.append(request)
            return Delay(600)
        wait_until(lambda: first[0].status, what="the first PUT to be stored")
        return cloud.locked
    cloud.proxy.rule = rule
    warm.publish(PAYLOAD)
    warm.expect(PAYLOAD)
    assert cloud.proxy.seen("HEAD") and not cloud.proxy.seen("DELETE")


@ONLY_S3
def test_a_first_put_that_succeeds_late_counts(warm, cloud):
    puts, repeated = itertools.count(), threading.Event()

    def rule(request):
        if request.method == "PUT" and next(puts) == 1:
            repeated.set()
            return Hang()
        repeated.wait(60)
        return None
    cloud.proxy.rule = rule
    warm.publish(PAYLOAD)
    warm.expect(PAYLOAD)
    assert repeated.is_set()


@ONLY_S3
@pytest.mark.parametrize("status", [403, 429])
def test_a_slow_put_outlasts_the_refusal_of_its_repeats(warm, cloud, status):
    puts = itertools.count()

    def rule(request):
        if request.method != "PUT":
            return None
        if next(puts) > 0:
            return Reply(status)
        wait_until(lambda: cloud.proxy.seen("PUT")[-1].status == status, what="the refused repeat")
        time.sleep(2)
        return None
    cloud.proxy.rule = rule
    warm.publish(PAYLOAD)
    warm.expect(PAYLOAD)
    assert next(puts) > 1 and not cloud.proxy.seen("DELETE")


@ONLY_S3
def test_no_idle_connection_is_used_after_a_stall(warm, cloud):
    meeting, dead = threading.Barrier(10), set()

    def meet(request):
        dead.add(threading.current_thread())  # the proxy has one for each connection
        if request.method == "PUT" and next(arrivals) < 10:
            meeting.wait(60)
    arrivals, cloud.proxy.rule = itertools.count(), meet
    up = publisher(warm.daemon)
    for _ in range(10):
        up.channel.publish("", warm.side.queue, PAYLOAD)
    warm.expect(*[PAYLOAD] * 10)

    cloud.proxy.rule = lambda request: Hang() if threading.current_thread() in dead else None
    warm.publish(PAYLOAD)
    warm.expect(PAYLOAD)
    wait_until(lambda: sum(each.is_alive() for each in dead) <= 1, what="the end of the idle connections")


@ONLY_S3
def test_other_traffic_does_not_postpone_a_timeout(setting, cloud, broker, name):
    here = setting(timeout="2s", retries=0)
    cloud.proxy.rule = lambda request: Hang() if request.headers.get("content-length") == "70001" else cloud.denied
    here.up.channel.publish("", here.side.queue, body_of(70_001))
    other, queue = publisher(here.daemon), Side(broker, name("other")).queue

    def has_timed_out():
        other.channel.publish("", queue, PAYLOAD)
        other.channel.expect("basic.nack")
        return cloud.proxy.seen("DELETE")
    wait_until(has_timed_out, what="the undo of the hung upload")
    here.up.channel.expect("basic.nack", delivery_tag=1)


def test_throttling_costs_no_retry_while_other_writes_succeed(setting, cloud, broker, name):
    here = setting(retries=0)
    other, queue = publisher(here.daemon), Side(broker, name("other")).queue
    refusals, one_at_a_time = iter([cloud.throttled, Reply(429), cloud.throttled]), threading.Lock()

    def rule(request):
        if request.headers.get("content-length") != "70001":
            return None
        with one_at_a_time:
            other.channel.publish("", queue, PAYLOAD)
            other.channel.expect("basic.ack", timeout=60)
            return next(refusals, None)
    cloud.proxy.rule = rule
    here.publish(body_of(70_001))
    assert repeats(here, "throttled") + repeats(here, "slow") >= 3

    cloud.take_away()
    here.publish(PAYLOAD, answer="basic.nack")


@ONLY_S3
def test_retried_errors_are_counted_and_logged(setting, cloud):
    here = setting()
    answer_next(cloud, "PUT", Reply(500), Reply(502), cloud.throttled)
    here.publish(PAYLOAD)
    assert [repeats(here, cause) for cause in ("error", "throttled", "timeout")] == [2, 1, 0]
    here.daemon.wait_log('sent again store=archive cause=error reason="PUT: 500"')
