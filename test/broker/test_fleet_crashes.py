"""Crashes and timeouts count although no sidecar sees two of them."""

import datetime

import pytest

from support import amqp
from support.amqp import Typed
from support.bellhop import short_waits
from support.claims import body_of
from support.fleet import status_of, wait_held
from support.http import Door
from support.rabbitmq import TIME_FACTOR, version, wait_until
from support.retries import ATTEMPT, LONG, REASON, TIMEOUT_S, Site, fill, nack, rule, wait_queue

QUORUM = {"x-queue-type": "quorum"}


def crash(line):
    """A new pod gets one message, and its worker dies. Returns the message."""
    daemon = line.sidecar()
    worker = line.worker(daemon, prefetch=1)
    got = worker.deliver()
    worker.client.abort()
    wait_until(lambda: not status_of(daemon)["sessions"], TIMEOUT_S, "the end of the session")
    daemon.stop()
    return got


def prepared(line):
    """A crash waits only 5 s for the queues of a first retry, which a busy broker may miss."""
    worker = line.worker()
    line.wait("a.dlq", 0)
    worker.close()
    return line


def task(eta_s):
    zone = datetime.timezone(datetime.timedelta(hours=-5))
    eta = datetime.datetime.now(zone) + datetime.timedelta(seconds=eta_s)
    return {"task": "t", "id": "1", "eta": eta.isoformat()}


def test_a_suspect_carries_its_mark_to_the_next_sidecar(fleet, site):
    line = prepared(fleet({}, {}, retry=[LONG]))
    line.start(body_of(200_000))
    seen = [crash(line) for _ in range(3)]
    assert [each.headers[ATTEMPT] for each in seen] == [1, 1, 1]
    assert {(each.exchange, each.routing_key, each.body) for each in seen} == {(line.name, "a", body_of(200_000))}
    site.wait_count(wait_queue(line.queue("a"), LONG), 1)


def test_a_hop_drops_the_mark(fleet):
    line = prepared(fleet({}, {}, retry=[LONG]))
    line.start(b"order")
    crash(line), crash(line)
    marked = line.site.direct.get_wait(line.queue("a"), no_ack=False)
    assert marked.headers["bellhop-retry"]["suspect"] == 1
    nack(line.site.direct, marked)
    line.finish("a")
    assert not [name for name in line.raw("b").headers if "retry" in name]


def test_from_three_deliveries_on_a_message_goes_alone(fleet):
    line = fleet({}, {}, retry=[LONG], arguments=QUORUM)
    line.start(b"1", b"2")
    line.wear(5, 2)
    worker = line.worker()
    first = worker.deliver()
    worker.expect_nothing()
    worker.ack(first.delivery_tag)
    assert {first.body, worker.deliver().body} == {b"1", b"2"}


@pytest.mark.parametrize("body", [b"", b"small", body_of(200_000)], ids=["empty", "small", "claim"])
def test_at_seven_deliveries_the_attempt_fails_unseen(fleet, body):
    line = fleet({}, {}, retry=["10ms"], arguments=QUORUM)
    line.start(body)
    line.wear(7)
    got = line.worker().deliver()
    assert (got.body, got.headers[ATTEMPT], got.headers[REASON]) == (body, 2, "worker lost")


def test_what_was_prefetched_behind_the_culprit_loses_no_attempt(fleet, site):
    line = fleet({}, {}, retry=[LONG], arguments=QUORUM)
    line.start(b"1", b"2", b"3")
    line.wear(7, 3)
    worker = line.worker()
    assert [worker.deliver().headers[ATTEMPT] for _ in range(2)] == [1, 1]
    site.wait_count(wait_queue(line.queue("a"), LONG), 1)


def test_an_http_client_is_judged_too_but_not_for_giving_back(fleet):
    line = fleet({}, {}, retry=["10ms"], arguments=QUORUM)
    line.start(b"order")
    line.wear(7)
    for _ in range(10):
        got = line.receive(line.daemon)
        assert got.headers["bellhop-attempt"] == "2"
        assert Door(line.daemon.socket).post(f"/v1/leases/{got.headers['bellhop-lease']}/extend?lease=0").status == 204


@pytest.mark.parametrize("keys, eta_s, attempt", [({"on_crash": "requeue"}, -60, 1), ({}, 3600, 1), ({}, -60, 2)])
def test_the_count_spares_on_crash_requeue_and_a_task_before_its_eta(fleet, keys, eta_s, attempt):
    line = fleet(keys, {}, retry=["10ms"], arguments=QUORUM)
    line.start(b"order", headers=task(eta_s))
    line.wear(7)
    assert line.worker().deliver().headers[ATTEMPT] == attempt


def test_a_task_before_its_eta_is_no_suspect_and_does_not_time_out(fleet):
    line = fleet({}, {}, retry=["10ms"], timeout="20ms")
    line.start(b"order", headers=task(3600))
    for _ in range(4):
        worker = line.worker()
        assert worker.deliver().headers[ATTEMPT] == 1
        worker.expect_nothing(0.2)
        worker.close()


def test_the_count_does_not_end_a_hold_for_the_wrong_store(fleet, bellhop):
    line = fleet({}, {}, retry=[LONG], arguments=QUORUM)
    line.start(body_of(200_000))
    line.wear(7)
    odd = bellhop({**line.config, "stores": {"claims": line.store("other")}}, env=short_waits(wrong_store=600_000))
    line.worker(odd)
    wait_held(odd)


def test_crashes_count_after_the_stores_id_has_changed(fleet):
    line = fleet({}, {}, retry=["10ms"], arguments=QUORUM)
    line.start(body_of(200_000))
    line.wear(11)
    (line.folder / "claims" / ".bellhop-store").write_text("0123456789ab\n")
    got = line.worker(line.sidecar()).deliver()
    assert (got.body, got.headers[ATTEMPT], got.headers.get(REASON)) == (body_of(200_000), 2, "worker lost")


@pytest.mark.parametrize("method", ["basic.reject", "basic.nack"])
def test_the_rounds_of_a_dead_letter_loop_are_no_crashes(site, bellhop, name, method):
    def dead_letters_to(word):
        return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name(word)}

    queue = site.queue("quorum", **dead_letters_to("pause"))
    site.queue(word="pause", **dead_letters_to("jobs"), **{"x-message-ttl": 1})
    daemon = bellhop(rule(queue, "10ms"))
    site.put(queue, b"job")
    worker = site.worker(daemon, queue)
    for _ in range(25):
        got = worker.deliver()
        assert got.headers[ATTEMPT] == 1
        worker.send(method, delivery_tag=got.delivery_tag, requeue=False)


@pytest.mark.parametrize("properties", [{}, {"message_id": "m"}], ids=["without id", "with id"])
def test_the_brokers_consumer_timeout_fails_the_oldest_delivery(own_rabbit, bellhop, name, properties):
    site = Site(own_rabbit, "/", name)
    own_rabbit.eval("application:set_env(rabbit, consumer_timeout, 500).")
    queue = site.queue("quorum", **({"x-consumer-timeout": Typed("l", 3000)} if version() >= (4, 3) else {}))
    daemon = bellhop(rule(queue, LONG))
    worker = site.worker(daemon, queue, prefetch=1)
    site.wait_count(f"{queue}.dlq", 0)
    site.put(queue, b"hangs", **properties)
    site.put(queue, b"next")
    assert worker.deliver().body == b"hangs"
    if version() >= (4, 3):
        worker.expect("basic.cancel")
    else:
        own_rabbit.eval("timer:sleep(600), [Channel ! tick || Channel <- rabbit_channel:list_local()].")
        worker.expect_close(406)
    assert site.worker(daemon, queue).deliver().body == b"next"
    note = site.direct.get_wait(wait_queue(queue, LONG)).headers["bellhop-retry"]
    assert (note["attempt"], note["reason"]) == (2, "timeout")
    assert not prefetch_problems(daemon)
    site.close()


def prefetch_problems(daemon):
    return [each for each in status_of(daemon)["problems"] if each["kind"] == "prefetch"]


def test_jobs_that_only_waited_in_a_prefetch_lose_no_attempt_to_the_consumer_timeout(own_rabbit, bellhop, name):
    """The worker does a job every 50 ms, and has three times as many as the timeout allows."""
    site, timeout_ms = Site(own_rabbit, "/", name), int(5000 * TIME_FACTOR)
    own_rabbit.eval(f"application:set_env(rabbit, consumer_timeout, {timeout_ms}), "
                    "application:set_env(rabbit, channel_tick_interval, 200).")
    queue = site.queue("quorum", **({"x-consumer-timeout": Typed("l", timeout_ms)} if version() >= (4, 3) else {}))
    daemon, count = bellhop(rule(queue, "10ms")), 3 * timeout_ms // 50
    fill(site, queue, count, 10)
    worker = site.worker(daemon, queue)
    jobs = [worker.deliver() for _ in range(count)]
    while not has_timed_out(worker, within_s=0.05):
        worker.ack(jobs.pop(0).delivery_tag)
    [problem] = wait_until(lambda: prefetch_problems(daemon), TIMEOUT_S, "the advice")
    assert problem["subject"] == queue and "smaller prefetch" in problem["details"][0]
    worker.client.close()
    worker, left = site.worker(daemon, queue), {each.body for each in jobs}
    while left:
        got = worker.deliver()
        assert got.headers[ATTEMPT] == 1
        worker.ack(got.delivery_tag)
        left.discard(got.body)
    site.close()


def has_timed_out(worker, within_s):
    try:
        worker.wait_for("basic.cancel", timeout=within_s)
    except amqp.ChannelClosed as closed:
        assert closed.code == 406
    except amqp.Timeout:
        return False
    return True
