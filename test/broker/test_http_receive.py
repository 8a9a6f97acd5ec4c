"""curl takes messages off a queue and settles them by their lease. Each row of the table of answers in docs/http.md that is about
receiving is run here."""

import json
import re
import subprocess
import threading

import pytest

from support import http, slips
from support.amqp import Typed
from support.drains import SHORT_DRAIN
from support.moved_clock import NO_HEARTBEATS, MovedClock
from support.proxy import Proxy
from support.publishing import KIB, count, declare, pattern
from support.rabbitmq import wait_until


def receive(door, query="wait=10s", queue=None):
    return door.post(f"/v1/queues/{queue or door.queue}/receive?{query}")


def settle(door, message, action, *args, **options):
    return door.post(f"/v1/leases/{message.headers['bellhop-lease']}/{action}", *args, **options)


def wait_count(door, ready):
    wait_until(lambda: count(door.direct, door.queue) == ready, what=f"{ready} messages in the queue")


def test_a_message_comes_with_its_properties_and_is_gone_once_acknowledged(door):
    door = door()
    door.direct.publish("", door.queue, b"hello", content_type="text/plain", type="Greeting", correlation_id="a b",
                        headers={"n": 1, "deep": {"at": Typed("T", 5)}, "cloudEvents_id": "e-1", "traceparent": "00-1-2-01"})
    answer = receive(door)
    assert (answer.status, answer.body) == (200, b"hello")
    said = answer.headers
    assert re.fullmatch("[0-9a-f]{32}", said["bellhop-lease"]) and said["bellhop-redelivered"] == "false"
    assert (said["content-type"], said["amqp-type"], said["amqp-correlation-id"]) == ("text/plain", "Greeting", "a b")
    assert json.loads(said["amqp-headers"]) == {"n": 1, "deep": {"at": {"$timestamp": 5}}}
    assert (said["ce-id"], said["traceparent"]) == ("e-1", "00-1-2-01")
    assert "bellhop-exchange" not in said and said["bellhop-routing-key"] == door.queue
    assert settle(door, answer, "ack").status == 204
    assert settle(door, answer, "ack").status == 410
    wait_count(door, 0)


def test_headers_keep_their_types_there_and_back(door):
    door = door()
    said = {"int": -7, "long": 2**63 - 1, "small long": {"$int64": 1}, "yes": True, "at": {"$timestamp": 5}, "raw": {"$bytes": "00ff"},
            "deep": {"list": [1.5, None, "ü"]}}
    for _ in range(2):
        assert door.post(f"/v1/queues/{door.queue}", b"x", {"Amqp-Headers": json.dumps(said)}).status == 204
    message = door.direct.get(door.queue)
    for key, kind in zip(said, "IlltTxF"):
        assert bytes([len(key)]) + (key + kind).encode() in message.headers_raw
    answer = receive(door)
    assert json.loads(answer.headers["amqp-headers"]) == said
    lease = f"/v1/leases/{answer.headers['bellhop-lease']}"
    assert json.loads(door.get(lease).body)["headers"] == said
    head = http.Wire(door.address)
    head.send(http.request("HEAD", lease, {"Connection": "close"}))
    assert re.fullmatch(rb"HTTP/1.1 200 .*Content-Length: [1-9].*\r\n\r\n", head.rest(), re.S)
    assert settle(door, answer, "ack").status == 204


def test_a_lease_does_not_end_during_an_operation(door, tmp_path):
    clock = MovedClock(tmp_path)
    door = door(NO_HEARTBEATS, env=clock.env)
    for body in (b"a", b"b"):
        door.direct.publish("", door.queue, body)
    query = "wait=10s&lease=20s"
    with http.begun(door.address, f"/v1/leases/{receive(door, query).headers['bellhop-lease']}/park") as park:
        assert receive(door, query).body == b"b"
        clock.move(door, 21)
        wait_count(door, 1)  # the younger lease has ended
        park.send(b"a")
        assert park.answer().status == 204


def test_an_empty_queue_is_a_204_after_the_wait(door):
    door = door()
    assert receive(door, "wait=0s").status == 204
    assert receive(door, "wait=300ms").status == 204


def test_a_message_that_comes_while_somebody_waits_is_his(door):
    door = door()
    later = threading.Timer(0.3, lambda: door.post(f"/v1/queues/{door.queue}", b"later"))
    later.start()
    answer = receive(door, "wait=20s")
    later.join()
    assert (answer.status, answer.body) == (200, b"later")
    assert settle(door, answer, "ack").status == 204


def test_without_a_wait_a_message_that_is_there_comes(door):
    door = door(SHORT_DRAIN)
    for number in range(10):
        door.direct.publish("", door.queue, b"%d" % number)
    wait_count(door, 10)
    for number in range(10):
        answer = receive(door, "")
        assert (answer.status, answer.body) == (200, b"%d" % number)


@pytest.mark.parametrize("action, ready, dead", [("ack", 0, 0), ("nack", 1, 0), ("reject", 0, 1)])
def test_each_way_to_settle_is_the_brokers(door, name, action, ready, dead):
    door = door()
    dead_letters = declare(door.direct.client, name("dead"))
    slips.short_lived(door.direct, name("work"), **{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": name("dead")})
    door.direct.publish("", name("work"), b"x")
    answer = receive(door, queue=name("work"))
    assert settle(door, answer, action).status == 204
    wait_until(lambda: (count(door.direct, name("work")), count(dead_letters, name("dead"))) == (ready, dead), what="its place")
    if ready:
        answer = receive(door, queue=name("work"))
        assert answer.headers["bellhop-redelivered"] == "true"
        assert settle(door, answer, "ack").status == 204


def test_a_payload_that_was_offloaded_comes_whole(door):
    door = door()
    body = pattern(3 * 1024 * KIB)
    assert door.post(f"/v1/queues/{door.queue}", body).status == 204
    answer = receive(door)
    assert answer.body == body and int(answer.headers["content-length"]) == len(body)
    assert settle(door, answer, "ack").status == 204


def test_a_lease_ends_by_time_unless_it_is_extended(door, tmp_path):
    clock = MovedClock(tmp_path)
    door = door(NO_HEARTBEATS, env=clock.env)
    door.direct.publish("", door.queue, b"x")
    answer = receive(door, "wait=10s&lease=100s")
    extended = settle(door, answer, "extend?lease=300s")
    assert extended.status == 204 and 299_000 < int(extended.headers["bellhop-lease-ms"]) <= 300_000
    clock.move(door, 200)
    assert door.get(f"/v1/leases/{answer.headers['bellhop-lease']}").status == 200
    assert count(door.direct, door.queue) == 0
    clock.move(door, 301)
    wait_count(door, 1)
    late = settle(door, answer, "ack")
    assert late.status == 410 and late.problem
    answer = receive(door)
    assert answer.headers["bellhop-redelivered"] == "true"
    assert settle(door, answer, "ack").status == 204


def test_no_lease_is_longer_than_lease_max(door, tmp_path):
    clock = MovedClock(tmp_path)
    door = door(NO_HEARTBEATS, env=clock.env, lease_max="200s")
    assert receive(door, "lease=201s").status == 400
    door.direct.publish("", door.queue, b"x")
    answer = receive(door, "wait=10s")
    assert int(settle(door, answer, "extend?lease=1h").headers["bellhop-lease-ms"]) <= 200_000
    clock.move(door, 201)
    wait_count(door, 1)


def test_when_the_broker_is_lost_the_lease_is(door, rabbit):
    with Proxy(rabbit.upstream) as proxy:
        door = door({"broker": {"url": proxy.url}})
        door.direct.publish("", door.queue, b"x")
        answer = receive(door)
        proxy.cut()
        lease = f"/v1/leases/{answer.headers['bellhop-lease']}"
        wait_until(lambda: door.get(lease).status == 410, what="the lease's end")
        assert settle(door, answer, "ack").status == 410


def test_the_end_of_bellhop_gives_all_back(door):
    door = door(SHORT_DRAIN)
    door.direct.publish("", door.queue, b"x")
    assert receive(door).status == 200
    door.daemon.stop()
    wait_count(door, 1)


def test_headers_too_many_for_a_head_are_in_the_lease(door):
    door = door()
    headers = {"big": "x" * 20000, "small": Typed("b", 3)}
    door.direct.publish("", door.queue, b"x", headers=headers, type="T")
    answer = receive(door)
    lease = answer.headers["bellhop-lease"]
    assert "amqp-headers" not in answer.headers and answer.headers["amqp-type"] == "T"
    assert answer.headers["bellhop-more"] == f"/v1/leases/{lease}"
    more = door.get(f"/v1/leases/{lease}")
    told = json.loads(more.body)
    assert told["headers"] == {"big": "x" * 20000, "small": {"$int8": 3}} and told["properties"]["Amqp-Type"] == "T"
    assert (told["queue"], told["payload_bytes"], told["redelivered"]) == (door.queue, 1, False) and 0 < told["lease_ms"] <= 60000
    assert settle(door, answer, "ack").status == 204


def test_a_result_goes_to_the_next_step_and_settles_its_input(door, broker, name):
    line = slips.Line(broker.channel(), name("line"), "one", "two")
    door = door({"pipelines": line.config()})
    run = "0f8fad5b-d9cb-469f-a165-70867728950e"
    door.direct.publish(line.name, "one", b"input", headers={"tenant": "acme", **slips.declared(line.steps, 0, run)}, content_type="text/plain",
                        correlation_id="c")
    first = receive(door, queue=line.queue("one"))
    assert json.loads(first.headers["bellhop-slip"]) == {"step": "one", "position": 0, "steps": ["one", "two"], "run": run}
    assert settle(door, first, "next", b"result", {"Content-Type": "application/json", "Amqp-Headers": '{"added":true}'}).status == 204
    second = receive(door, queue=line.queue("two"))
    assert (second.body, second.headers["content-type"], second.headers["amqp-correlation-id"]) == (b"result", "application/json", "c")
    headers = json.loads(second.headers["amqp-headers"])
    assert headers["tenant"] == "acme" and headers["added"] is True and headers[slips.POSITION] == {"$int64": 1}
    assert settle(door, second, "next").status == 204, "the end of the route"
    for step in line.steps:
        assert count(door.direct, line.queue(step)) == 0


def test_a_result_that_nobody_takes_leaves_the_lease(door, broker, name):
    line = slips.Line(broker.channel(), name("line"), "one")
    door = door({"pipelines": {line.name: {"advance": "publish", "steps": ["one", "gone"], "declare": False}}})
    door.direct.publish(line.name, "one", b"input", headers=slips.declared(["one", "gone"], 0))
    message = receive(door, queue=line.queue("one"))
    answer = settle(door, message, "next", b"result")
    assert answer.status == 404 and "next stop" in answer.problem
    assert settle(door, message, "ack").status == 204


def test_a_result_that_bellhop_refuses_leaves_the_lease(door, broker, name):
    line = slips.Line(broker.channel(), name("line"), "one", "two")
    door = door({"pipelines": line.config()})
    door.direct.publish(line.name, "one", b"input", headers=slips.declared(line.steps, 0))
    message = receive(door, queue=line.queue("one"))
    answer = settle(door, message, "next", b"result", {"Amqp-Headers": json.dumps({slips.ITINERARY: "{"})})
    assert answer.status == 400 and "slip" in answer.problem
    door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    for headers in ({}, {"Transfer-Encoding": "chunked"}):
        answer = settle(door, message, "next", pattern(5000 * KIB), headers)
        assert answer.status == 507 and "store" in answer.problem
    assert settle(door, message, "next", b"result").status == 204
    answer = receive(door, queue=line.queue("two"))
    assert answer.body == b"result"
    assert settle(door, answer, "ack").status == 204


@pytest.mark.parametrize("target, status, says", [
    ("/v1/queues/stream/receive", 404, "stream"),  # the broker refuses a stream with this word
    ("/v1/queues/no-such/receive", 404, "no-such"),
    ("/v1/queues/no-such/receive?wait=soon", 400, "wait"),
    ("/v1/queues/no-such/receive?lease=0", 400, "lease"),
    ("/v1/queues/no-such/receive?wiat=1s", 400, "wiat"),
    ("/v1/leases/0123456789abcdef0123456789abcdef/ack", 410, "ended"),
    ("/v1/leases/0123456789abcdef0123456789abcdef/eat", 404, "/ack"),
])
def test_a_request_that_is_wrong_is_told_what(door, target, status, says):
    answer = door().post(target)
    assert answer.status == status, answer
    assert says in answer.problem


def test_only_what_the_configuration_names_may_be_received_from(door):
    answer = receive(door(consume=["orders.*"]))
    assert answer.status == 403 and "http.consume" in answer.problem


def test_a_stream_is_not_served(door, name):
    door = door()
    door.direct.call("queue.declare", queue=name("stream"), durable=True, arguments={"x-queue-type": "stream"})
    answer = receive(door, queue=name("stream"))
    door.direct.call("queue.delete", queue=name("stream"))
    assert answer.status == 501 and "stream" in answer.problem


def test_another_connections_exclusive_queue_is_a_409(door, name):
    door = door()
    door.direct.call("queue.declare", queue=name("mine"), exclusive=True)
    assert receive(door, queue=name("mine")).status == 409


def test_a_receiver_that_gives_up_takes_no_message_along(door):
    door = door()
    waiting = subprocess.Popen(door.command("POST", f"/v1/queues/{door.queue}/receive?wait=1m"), stdout=subprocess.PIPE)
    wait_until(lambda: http.waiting(door) == 1, what="its wait")
    waiting.kill()
    waiting.communicate()
    wait_until(lambda: http.waiting(door) == 0, what="its end")
    door.direct.publish("", door.queue, b"x")
    wait_count(door, 1)
