"""`bellhop work --post` while its service is down, starting or refusing: no message loses an attempt. And its stops."""

import re
import select
import signal
import socket
import threading
import time

import pytest

from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.http import waiting
from support.publishing import count
from support.rabbitmq import version, wait_until
from support.web_service import Posting, WebService, answer, hang

UNDONE = {"name": "reserve", "undo": True}


def order(shop, lease="60s"):
    """Puts a message at the step `charge`. These shops have no retries, so one lost attempt starts the undo."""
    shop.start()
    shop.settle(shop.receive("reserve", lease), "next", b"order")
    return shop.queue("charge")


def test_nothing_is_received_while_no_connection_succeeds(door):
    door, service = door(), WebService(answer(204))
    door.direct.publish("", door.queue, b"first")
    with Posting(door, door.queue, service.url, "--concurrency", 4, "-n", 2) as work:
        work.wait_error(f"waiting for {service.url}: cannot connect (Connection refused)")
        assert (count(door.direct, door.queue), waiting(door)) == (1, 0)
        with service.listening():
            wait_until(lambda: work.outcomes_so_far() and waiting(door) == 1, what="the first message's end")
        door.direct.publish("", door.queue, b"second")
        work.wait_error(f"waits for {service.url}: cannot connect")
        with service.listening():
            assert work.outcomes() == ["done"] * 2
        assert work.errors.count("waiting for") == 1
    assert [each.headers["bellhop-redelivered"] for each in service.requests] == ["false"] * 2


def test_a_service_that_fails_every_message_undoes_no_order_and_status_names_its_queue(http_shop):
    shop, elsewhere = http_shop(UNDONE, "charge"), WebService(answer(204))
    statuses = [301, 307, 400, 401, 403, 404, 405, 408, 409, 410, 413, 415, 429, 431, 502, 503, 504]
    first_answers = [answer(each, b"", f"Location: {elsewhere.url}") for each in statuses] + [b"SSH-2.0\r\n", b""]
    orders, all_came = len(first_answers), threading.Barrier(len(first_answers))
    for _ in range(orders):
        queue = order(shop)
    service = WebService(*[lambda _, each=each: [all_came.wait(30), each][1] for each in first_answers], answer(400))

    def stalled():
        return [each["text"] for each in Admin(shop.daemon.admin_socket).status()["problems"]
                if (each["kind"], each["subject"]) == ("stalled", queue)]

    with service.listening(), elsewhere.listening(), Posting(shop.door, queue, service.url, "-n", orders,
                                                             "--concurrency", orders,
                                                             env=short_waits(long_wait=1)) as work:
        wait_until(lambda: "status 400" in str(stalled()) and len(service.requests) > orders + 3, what="some rounds")
        assert not work.outcomes_so_far()
        service.answers = [answer(204)]
        assert work.outcomes() == ["done"] * orders
        assert all(f"waits for {service.url}: status {each}" in work.errors for each in statuses)
        assert "with 422" in work.errors and "not HTTP" in work.errors
    assert not elsewhere.requests
    shop.assert_all_settled()


def test_status_names_a_queue_whose_service_refuses_connections_until_it_is_back(door):
    door, service = door(), WebService(answer(204))

    def status():
        return run_cli("status", "--config", door.daemon.config_path).stdout

    with Posting(door, door.queue, service.url, env=short_waits(long_wait=1)):
        wait_until(lambda: re.search(f"STALLED.*{door.queue}.*cannot connect", status()), what="the stall", pause_s=0.2)
        with service.listening():
            wait_until(lambda: "STALLED" not in status(), what="the stall's end", pause_s=0.5)
    assert door.post(f"/v1/queues/{door.queue}/stalled?seconds=soon").status == 400


def test_retry_after_is_heeded_and_the_lease_outlasts_it_and_a_slow_answer(door):
    door, times = door(), []
    door.direct.publish("", door.queue, b"x")

    def busy_then_slow(_):
        times.append(time.monotonic())
        if len(times) == 1:
            return answer(429, b"", "Retry-After: 2")
        time.sleep(1.5)  # longer than the lease
        return answer(204)

    service = WebService(busy_then_slow)
    with service.listening(), Posting(door, door.queue, service.url, "--lease", "1s", "-n", 1) as work:
        assert work.outcomes() == ["done"]
    assert times[1] - times[0] >= 2


def test_a_request_in_the_backlog_of_a_listener_that_closes_is_repeated(http_shop):
    shop, service = http_shop(UNDONE, "charge"), WebService(answer(204))
    with Posting(shop.door, order(shop), service.url, "-n", 1) as work:
        with socket.create_server(("127.0.0.1", service.port)) as listener:
            listener.settimeout(30)
            listener.accept()[0].close()  # work has only tried to connect
            with listener.accept()[0] as unread:
                assert select.select([unread], [], [], 30)[0]
            work.wait_error("no whole answer")
            assert select.select([listener], [], [], 30)[0]
        with service.listening():
            assert work.outcomes() == ["done"]
    shop.assert_all_settled()


@pytest.mark.parametrize("step, http", [({"timeout": "3s"}, {}), ({}, {"lease_max": "4s"})], ids=["timeout", "lease"])
def test_a_wait_longer_than_a_limit_costs_no_attempt(http_shop, step, http):
    shop = http_shop(UNDONE, {"name": "charge", **step}, **http)
    service = WebService(answer(503), hang, answer(204))
    with service.listening(), Posting(shop.door, order(shop, "4s"), service.url) as work:
        wait_until(lambda: "done" in work.outcomes_so_far(), what="the message's success")
        assert set(work.outcomes_so_far()) == {"requeued", "done"}


def test_a_job_that_outlasts_its_timeout_is_parked_before_its_delivery_limit(door, name):
    queue, service = name("jobs"), WebService(hang)
    door = door({"queues": [{"match": queue, "timeout": "2s"}]})
    door.direct.declare(queue, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": 20})
    door.direct.publish("", queue, b"x")
    for _ in range(10):
        door.direct.send("basic.reject", delivery_tag=door.direct.get_wait(queue, no_ack=False).delivery_tag,
                         requeue=True)
    with service.listening(), Posting(door, queue, service.url, "-n", 1) as work:
        assert work.outcomes() == ["parked"]


def test_status_names_a_lone_message_that_keeps_failing(door):
    door, service = door(), WebService(b"")
    door.direct.publish("", door.queue, b"x", message_id="poison-7")
    with service.listening(), Posting(door, door.queue, service.url, env=short_waits(long_wait=1)):
        wait_until(lambda: "message poison-7 failed last" in str(Admin(door.daemon.admin_socket).status()["problems"]),
                   what="the message's id in the status", pause_s=0.2)


@pytest.mark.parametrize("retry", [{}, {"retry": ["50ms"]}], ids=["plain", "retry"])
def test_a_long_wait_does_not_use_up_a_delivery_limit(door, name, retry):
    """With `retry`, bellhop replaces a message whose count has reached three. Without it, only the lease protects
    the message before RabbitMQ 4.3."""
    queue, is_free, limit = name("jobs"), retry or version() >= (4, 3), 4 if retry else 1
    door = door({"queues": [{"match": queue, **retry}]} if retry else {}, lease_max="1s" if is_free else "1h")
    door.direct.declare(queue, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": limit})
    door.direct.publish("", queue, b"x")
    service = WebService(answer(502))
    with service.listening(), Posting(door, queue, service.url, "--concurrency", 4) as work:
        wait_until(lambda: len(work.outcomes_so_far() if is_free else service.requests) > limit + 1, what="a long wait")
        service.answers = [answer(204)]
        wait_until(lambda: "done" in work.outcomes_so_far(), what="the message's success")
    assert service.requests[-1].headers.get("bellhop-attempt") == ("1" if retry else None)


@pytest.mark.parametrize("last, outcome", [(answer(204), "done"), (answer(500), "requeued"), (b"", "requeued"),
                                           (None, "requeued")], ids=["204", "500", "closed", "second signal"])
def test_a_stop_lets_the_request_finish_and_a_failure_then_is_free(door, last, outcome):
    door, may_answer = door(), threading.Event()
    door.direct.publish("", door.queue, b"x")
    service = WebService(hang if last is None else lambda _: may_answer.wait(30) and last)
    with service.listening(), Posting(door, door.queue, service.url) as work:
        service.wait_requests(1)
        work.process.terminate()
        work.wait_error("stopping after")
        may_answer.set()
        if last is None:
            work.process.send_signal(signal.SIGINT)
        assert work.outcomes() == [outcome]
    door.daemon.stop()
    wait_until(lambda: count(door.direct, door.queue) == (outcome == "requeued"), what="the queue's count")


@pytest.mark.parametrize("who", ["work", "bellhop"])
def test_a_stop_ends_a_wait_at_once(http_shop, who):
    shop, service = http_shop(UNDONE, "charge"), WebService(answer(503, b"", "Retry-After: 30"))
    with service.listening(), Posting(shop.door, order(shop), service.url, "-n", 1) as work:
        work.wait_error("status 503")
        work.process.terminate() if who == "work" else shop.daemon.stop()
        assert work.outcomes(timeout=15) == ["requeued"]
    assert shop.take("charge").body == b"order"


def test_a_stop_hands_a_waiting_message_to_no_idle_thread(door, name):
    """Before RabbitMQ 4.3, each thread's requeue would count against the delivery limit."""
    queue, door, service = name("jobs"), door(), WebService(answer(503))
    door.direct.declare(queue, durable=True, arguments={"x-queue-type": "quorum", "x-delivery-limit": 4})
    door.direct.publish("", queue, b"x")
    with service.listening(), Posting(door, queue, service.url, "--concurrency", 8) as work:
        work.wait_error("status 503")
        wait_until(lambda: waiting(door) == 7, what="the idle threads' receives")
        work.process.terminate()
        outcomes = work.outcomes()
    assert door.direct.get_wait(queue).body == b"x"
    assert outcomes == ["requeued"]


def test_a_stop_ends_the_wait_for_a_connection(door):
    door = door()
    with Posting(door, door.queue, WebService().url, "--concurrency", 2) as work:
        work.wait_error("waiting for")
        work.process.terminate()
        assert work.outcomes() == []
