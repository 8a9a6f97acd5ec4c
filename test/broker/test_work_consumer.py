"""`bellhop work` as a consumer at the broker, `Prefer: consumer` behind it, and --rate."""

import contextlib
import re
import subprocess
import threading
import time

import pytest

from support import http
from support.admin import Admin
from support.bellhop import binary, run_cli
from support.proxy import Proxy
from support.publishing import KIB, MIB, pattern
from support.rabbitmq import wait_until
from support.web_service import Posting, WebService, answer

PREFER = {"Prefer": "consumer"}
QUORUM = {"x-queue-type": "quorum"}


def consumers(door, queue):
    return door.direct.call("queue.declare", queue=queue, passive=True).consumer_count


def wait_consumers(door, queue, wanted):
    wait_until(lambda: consumers(door, queue) == wanted, what=f"{wanted} consumers")


def fill(door, queue, bodies):
    for body in bodies:
        door.direct.publish("", queue, body)
    wait_until(lambda: door.direct.count(queue) == len(bodies), what="the backlog")


def left_in(door, queue):
    door.daemon.stop()  # gives back what is not settled
    return list(iter(lambda: door.direct.get(queue), None))


@contextlib.contextmanager
def working(door, queue, *options):
    with subprocess.Popen([binary(), "work", queue, "--socket", door.address, *options, "--", "cat"],
                          stdout=subprocess.PIPE) as worker:
        try:
            yield worker
            worker.terminate()
            assert worker.wait(30) == 0
        finally:
            worker.kill()


def test_an_ack_that_keeps_its_consumer_brings_the_next_message(door):
    door = door()
    fill(door, door.queue, [b"first", b"second", b"third"])
    message = door.post(f"/v1/queues/{door.queue}/receive?wait=20s", b"", PREFER)
    assert (message.body, consumers(door, door.queue)) == (b"first", 1)
    ack = f"/v1/leases/{message.headers['bellhop-lease']}/ack"
    message = door.post(ack, b"", PREFER)
    if message.status == 204:  # a slow broker
        message = door.post(f"/v1/queues/{door.queue}/receive?wait=20s", b"", PREFER)
    assert message.body == b"second" and door.post(ack, b"", PREFER).status == 410
    assert door.post(f"/v1/leases/{message.headers['bellhop-lease']}/ack").status == 204
    assert [(each.body, each.redelivered) for each in left_in(door, door.queue)] == [(b"third", False)]


def test_a_consumer_whose_client_does_not_return_ends(door):
    door = door()
    assert door.post(f"/v1/queues/{door.queue}/receive?wait=1ms", b"", PREFER).status == 204
    door.direct.publish("", door.queue, b"x")
    message = door.post(f"/v1/queues/{door.queue}/receive?wait=20s", b"", PREFER)
    assert door.post(f"/v1/leases/{message.headers['bellhop-lease']}/ack", b"", PREFER).status == 204
    wait_consumers(door, door.queue, 0)


def test_each_idle_worker_is_a_consumer_that_outlasts_its_queue(door):
    door = door()
    with working(door, door.queue, "--concurrency", "3") as worker:
        wait_consumers(door, door.queue, 3)
        door.direct.call("queue.delete", queue=door.queue)
        door.direct.declare(door.queue, durable=True)
        wait_consumers(door, door.queue, 3)
        door.direct.publish("", door.queue, b"job\n")
        assert worker.stdout.readline() == b"job\n"
    wait_consumers(door, door.queue, 0)


def test_payloads_of_any_size_follow_each_other_whole_and_in_order(door):
    door, service = door(), WebService(answer(204))
    bodies = [pattern(size) for size in (900, 5, 0, 40 * KIB, 1, 2 * MIB, 3, 63 * KIB, 2)]
    for body in bodies:
        assert door.post(f"/v1/queues/{door.queue}", body).status == 204
    with service.listening(), Posting(door, door.queue, service.url, "-n", len(bodies)) as work:
        assert work.outcomes() == ["done"] * len(bodies)
    assert [each.body for each in service.requests] == bodies and not left_in(door, door.queue)


def test_stops_and_limits_cause_no_redelivery(door, name):
    """The stops come during requests. A stop abandons a receive that a slow broker has kept waiting."""
    may_answer, held = threading.Event(), []

    def serve(request):
        time.sleep(0.02)
        if not may_answer.is_set():
            held.append(request)
            may_answer.wait(60)
        return answer(204)

    may_answer.set()
    door, queue, service = door(), name("jobs"), WebService(serve)
    door.direct.declare(queue, durable=True, arguments=QUORUM)
    fill(door, queue, [b"%d" % number for number in range(400)])
    with service.listening():
        for _ in range(3):
            with Posting(door, queue, service.url, "--concurrency", 4) as work:
                service.wait_requests(len(service.requests) + 8)
                held.clear()
                may_answer.clear()
                wait_until(lambda: len(held) == 4, what="a request of each worker")
                work.process.terminate()
                work.wait_error("stopping after the running requests")
                may_answer.set()
                assert set(work.outcomes()) == {"done"}
        with Posting(door, queue, service.url, "--concurrency", 4, "-n", 10) as work:
            assert work.outcomes() == ["done"] * 10
    left = left_in(door, queue)
    assert sorted(int(each.body) for each in service.requests + left) == list(range(400))
    assert not any(each.redelivered for each in left)
    assert {each.headers["bellhop-redelivered"] for each in service.requests} == {"false"}


@pytest.mark.parametrize("configure", [".*", "^$"], ids=["inspected", "forbidden"])
def test_an_auto_delete_queue_is_polled_and_survives(door, rabbit, name, configure):
    user, queue = name("user"), name("jobs")
    rabbit.add_user(user, "secret", configure=configure)
    door = door({"broker": {"username": user, "password": "secret"}})
    door.direct.declare(queue, durable=True, auto_delete=True)
    with working(door, queue) as worker:
        door.direct.publish("", queue, b"job\n")
        assert worker.stdout.readline() == b"job\n"
        assert consumers(door, queue) == 0
    door.daemon.stop()
    assert door.direct.count(queue) == 0  # it fails if the queue has gone


def consuming_channels(rabbit, queue):
    """The broker's processes of the channels that consume that queue."""
    found = rabbit.eval(f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)), '
                        '[element(1, C) || C <- rabbit_amqqueue:consumers(Q)].')
    return set(re.findall(r"\.\d+\.\d+>", found))


def test_a_reload_moves_idle_consumers_to_the_new_broker_connection(door, rabbit):
    with Proxy(rabbit.address) as old, Proxy(rabbit.address) as new:
        door = door({"broker": {"url": old.url}})
        with working(door, door.queue, "--concurrency", "2") as worker:
            wait_consumers(door, door.queue, 2)
            earlier = consuming_channels(rabbit, door.queue)
            assert len(earlier) == 2
            door.daemon.reconfigure(broker={"url": new.url, "username": "guest", "password": "guest"})
            wait_until(lambda: not earlier & consuming_channels(rabbit, door.queue), what="both cancels")
            wait_until(lambda: new.accepted >= 1 and http.waiting(door) == 2, what="new connections")
            wait_consumers(door, door.queue, 2)
            before = new.carried("down")
            door.direct.publish("", door.queue, b"x" * 20_000 + b"\n")
            assert len(worker.stdout.readline()) == 20_001 and new.carried("down") > before + 20_000
        door.daemon.stop()


@pytest.mark.parametrize("has_spool", [False, True], ids=["plain", "spool"])
def test_consumers_come_back_after_an_outage(door, rabbit, tmp_path, has_spool):
    with Proxy(rabbit.address) as proxy:
        door = door({"broker": {"url": proxy.url}, **({"spool": {"path": str(tmp_path)}} if has_spool else {})})
        with working(door, door.queue, "--concurrency", "2") as worker:
            wait_consumers(door, door.queue, 2)
            proxy.refuse()
            proxy.reset()
            wait_consumers(door, door.queue, 0)
            door.direct.publish("", door.queue, b"job\n")
            proxy.accept()
            assert worker.stdout.readline() == b"job\n"
            wait_consumers(door, door.queue, 2)
        door.daemon.stop()


def test_the_rate_counts_repeats_and_no_message_waits_for_its_turn(door):
    door, starts, held = door(), [], []
    admin = Admin(door.daemon.admin_socket)

    def note(_):
        starts.append(time.monotonic())
        held.append(admin.status()["http"]["leases"])
        return answer(503 if len(starts) == 4 else 204)

    fill(door, door.queue, [b"x"] * 4)
    service, began = WebService(note), time.monotonic()
    with service.listening(), Posting(door, door.queue, service.url, "--rate", "2/s", "--concurrency", 4,
                                      "-n", 4) as work:
        assert work.outcomes() == ["done"] * 4
    assert starts[4] - began >= 2 and min(held[:3]) <= 1


def test_the_rate_limits_commands(door):
    door = door()
    fill(door, door.queue, [b"x"] * 4)
    began = time.monotonic()
    done = run_cli("work", door.queue, "--socket", door.address, "--rate", "5/s", "-n", 3, "--", "cat")
    assert (done.returncode, done.stdout) == (0, "xxx") and time.monotonic() - began >= 0.4
    assert [each.redelivered for each in left_in(door, door.queue)] == [False]
