"""curl publishes through bellhop, and a direct client sees at the broker what came. Each row of the table of answers in
docs/http.md that is about publishing is run here."""

import json
import re

import pytest

from support import http, slips
from support.amqp import Typed
from support.bellhop import Bellhop
from support.publishing import CLAIM, KIB, count, declare, key_of, pattern


def test_a_message_is_at_the_broker_when_curl_has_its_204(door):
    door = door()
    answer = door.post(f"/v1/queues/{door.queue}", b"hello", {"Content-Type": "text/plain", "Amqp-Type": "Greeting", "Amqp-Headers": '{"n":1}'})
    assert (answer.status, answer.body) == (204, b"")
    message = door.direct.get(door.queue)
    assert message.body == b"hello"
    assert message.properties.pop("message_id") and message.properties.pop("delivery_mode") == 2  # as of any client that leaves them out
    assert message.properties == {"content_type": "text/plain", "type": "Greeting", "headers": {"n": 1}}


def test_names_come_percent_encoded_and_are_decoded_once(door, broker, name):
    door = door()
    exchange = name("a/b %2F+ü")
    door.direct.call("exchange.declare", exchange=exchange, type="topic", auto_delete=True)
    door.direct.call("queue.bind", queue=door.queue, exchange=exchange, routing_key="k/1?x")
    encoded = exchange.replace("%", "%25").replace("/", "%2F").replace(" ", "%20").replace("ü", "%C3%BC")
    assert door.post(f"/v1/exchanges/{encoded}/k%2F1%3Fx", b"here").status == 204
    message = door.direct.get(door.queue)
    assert (message.exchange, message.routing_key, message.body) == (exchange, "k/1?x", b"here")


def test_a_large_body_is_offloaded_as_any_clients(door):
    door = door()
    body = pattern(300 * KIB)
    assert door.post(f"/v1/queues/{door.queue}", body).status == 204
    assert door.daemon.object(key_of(door.direct.get(door.queue))) == body


def test_a_route_by_its_name_stamps_a_slip(door, broker, name):
    line = slips.Line(broker.channel(), name("line"), "one", "two")
    door = door({"pipelines": line.config(), "routes": [{"name": "orders", "slip": {"pipeline": line.name}}]}, publish=[])
    assert door.post("/v1/routes/orders", b"order").status == 204
    message = door.direct.get_wait(line.queue("one"))
    assert message.body == b"order" and message.headers[slips.ROUTE] == "one,two" and message.headers[slips.POSITION] == 0


@pytest.mark.parametrize("target", ["/v1/routes/orders", "/v1/exchanges/orders/new"])
def test_a_start_without_its_queue_blames_the_step_and_not_the_publishers_exchange(door, broker, name, target):
    line = slips.Line(broker.channel(), name("line"), "one", queues=False)
    route = {"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}
    answer = door({"pipelines": line.config(), "routes": [route]}, publish=["orders"]).post(target, b"order")
    assert answer.status == 404 and "first stop of its slip" in answer.problem


def test_a_virtual_host_is_asked_for_by_vhost(door, rabbit):
    answer = door().post("/v1/queues/x?vhost=nowhere")
    assert answer.status == 403 and "nowhere" in answer.problem


@pytest.mark.parametrize("target, headers, status, says", [
    ("/v1/queues/no-such-queue", {}, 404, "no-such-queue"),
    ("/v1/exchanges/amq.direct/nobody", {}, 404, "no queue for routing key 'nobody'"),
    ("/v1/exchanges/no-such/x", {}, 404, "no exchange 'no-such'"),
    ("/v1/routes/no-such", {}, 404, "no-such"),
    ("/v1/nothing", {}, 404, "/v1/queues/QUEUE"),
    ("/v1/queues/a%2", {}, 400, "%"),
    ("/v1/queues/a?mandatory=perhaps", {}, 400, "mandatory"),
    ("/v1/queues/a", {"Amqp-Priority": "high"}, 400, "Amqp-Priority"),
    ("/v1/queues/a", {"Amqp-Colour": "red"}, 400, "Amqp-Colour"),
    ("/v1/queues/a", {"Amqp-Headers": "{"}, 400, "Amqp-Headers"),
    ("/v1/exchanges/amq.rabbitmq.trace/x", {}, 403, "amq.rabbitmq.trace"),
])
def test_a_request_that_is_wrong_is_told_what(door, target, headers, status, says):
    answer = door().post(target, b"body", headers)
    assert answer.status == status, answer
    assert says in answer.problem


def test_what_nobody_takes_is_no_error_without_mandatory(door):
    assert door().post("/v1/queues/no-such-queue?mandatory=false").status == 204


def test_only_what_the_configuration_names_may_be_published_to(door):
    door = door(publish=["orders.*"])
    answer = door.post(f"/v1/queues/{door.queue}")
    assert answer.status == 403 and "http.publish" in answer.problem
    assert door.post("/v1/exchanges/audit/x").status == 403
    assert "no exchange 'orders.eu'" in door.post("/v1/exchanges/orders.eu/x").problem


def test_a_queue_that_refuses_is_a_502(door, name):
    door = door()
    slips.short_lived(door.direct, name("full"), **{"x-max-length": 0, "x-overflow": "reject-publish"})
    answer = door.post(f"/v1/queues/{name('full')}", b"x")
    assert answer.status == 502 and "refused" in answer.problem


def test_a_message_that_is_too_large_is_refused_before_its_body(door):
    answer = door({"limits": {"message_bytes": "1MiB"}}).post("/v1/queues/q", pattern(1024 * KIB + 1))
    assert answer.status == 413 and "limits.message_bytes" in answer.problem


def test_without_a_broker_it_is_a_503_that_says_when_to_come_back(bellhop):
    daemon = bellhop({"broker": {"url": "amqp://guest:guest@127.0.0.1:1", "connect_timeout": "300ms"}, "http": {"enabled": True, "publish": [""]}})
    answer = http.Door(daemon.socket).post("/v1/queues/q", b"x")
    assert answer.status == 503 and int(answer.headers["retry-after"]) > 0 and answer.problem


def test_a_store_that_takes_nothing_is_a_507(door):
    door = door()
    door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    answer = door.post(f"/v1/queues/{door.queue}", pattern(100 * KIB))
    assert answer.status == 507 and "claims" in answer.problem and int(answer.headers["retry-after"]) > 0
    assert count(door.direct, door.queue) == 0


def test_methods_and_places(door):
    door = door()
    for target in ("/v1/queues/q", "/v1/exchanges/e/k", "/v1/routes/r"):
        answer = door.ask("OPTIONS", target)
        assert (answer.status, answer.headers["allow"]) == (204, "POST, OPTIONS")
        for method in ("GET", "PUT", "DELETE", "HEAD"):
            answer = door.ask(method, target)
            assert (answer.status, answer.headers["allow"]) == (405, "POST, OPTIONS")


def test_amqp_and_http_share_the_socket_and_where_http_is_off_it_says_so(bellhop):
    answer = http.Door(bellhop().socket).post("/v1/queues/q")
    assert answer.status == 501
