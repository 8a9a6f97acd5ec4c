"""The tables of docs/http.md are what is tested here: each row is run, and what bellhop does must be what the row says. A row
that nobody can run fails, and so does a case without a row."""

import re

import pytest

from support import http, slips
from support.bellhop import version_text
from support.drains import SHORT_DRAIN
from support.http import rows
from support.proxy import Proxy
from support.publishing import KIB, count, declare, pattern
from support.rabbitmq import wait_until

CASES = {}


def row(section, first):
    """The function runs the row of that section whose first cell is `first`, and returns the answer that the row is about."""
    def keep(function):
        assert CASES.setdefault((section, first), function) is function, f"{section}: {first} has two cases"
        return function
    return keep


class Setting:
    """What a case has: fixtures by their names, and a door that is made when it is first asked for."""

    def __init__(self, request):
        self._request = request

    def __getattr__(self, name):
        return self._request.getfixturevalue(name)

    def door(self, config=(), **options):
        config = dict(config)
        config["limits"] = SHORT_DRAIN["limits"] | config.get("limits", {})
        return self._request.getfixturevalue("door")(config, **options)

    def proxy(self):
        """A way to the broker that the case can cut or stall."""
        proxy = Proxy(self.rabbit.address)
        self._request.addfinalizer(proxy.close)
        return proxy

    def receive(self, door, queue=None, query="wait=10s"):
        return door.post(f"/v1/queues/{queue or door.queue}/receive?{query}")

    def leased(self, door, body=b"x", **properties):
        """The path of a lease on a message."""
        door.direct.publish("", door.queue, body, **properties)
        return f"/v1/leases/{self.receive(door).headers['bellhop-lease']}"

    def on_a_line(self):
        """A door, its pipeline of two steps, and the answer that has the first step's input."""
        line = slips.Line(self.broker.channel(), self.name("line"), "one", "two")
        door = self.door({"pipelines": line.config()})
        door.direct.publish(line.name, "one", b"input", headers=slips.declared(line.steps, 0))
        return door, line, self.receive(door, line.queue("one"))

    def failing(self):
        """A pipeline whose first step can be undone, and the answer that has the second step's input."""
        shop = self.http_shop({"name": "one", "undo": True}, {"name": "two", "payload": "none"}, retry=["50ms"])
        shop.start()
        shop.settle(shop.receive("one"), "next", b"result")
        return shop, shop.receive("two")


def test_every_row_has_a_case_and_every_case_a_row():
    assert list(rows()) == sorted(set(rows()), key=list(rows()).index), "a row is there twice"
    assert set(rows()) == set(CASES)


@pytest.mark.parametrize("section, first", list(rows()), ids=lambda text: text.replace("/", ":"))
def test_a_row_is_true(request, section, first):
    answer = CASES[section, first](Setting(request))
    if re.fullmatch(r"\d{3}", first):
        assert answer.status == int(first), answer
        assert answer.status < 400 or answer.problem
    elif first.startswith(("POST", "GET")):
        assert answer.status in (200, 204), answer


# ---------------------------------------------------------------- Publish

@row("Publish", "POST /v1/exchanges/EXCHANGE/ROUTING_KEY")
def _(it):
    door = it.door()
    answer = door.post(f"/v1/exchanges/amq.direct/{door.queue}?mandatory=false", b"x")
    door.direct.call("queue.bind", queue=door.queue, exchange="amq.direct", routing_key=door.queue)
    door.post(f"/v1/exchanges/amq.direct/{door.queue}", b"x")
    assert door.direct.get_wait(door.queue).exchange == "amq.direct"
    return answer


@row("Publish", "POST /v1/queues/QUEUE")
@row("Publish", "204")
def _(it):
    door = it.door()
    answer = door.post(f"/v1/queues/{door.queue}", b"x")
    assert door.direct.get(door.queue).body == b"x"
    return answer


@row("Publish", "POST /v1/routes/ROUTE")
def _(it):
    line = slips.Line(it.broker.channel(), it.name("line"), "one")
    answer = it.door({"pipelines": line.config(), "routes": [{"name": "orders", "slip": {"pipeline": line.name}}]}).post("/v1/routes/orders", b"x")
    assert count(it.broker.channel(), line.queue("one")) == 1
    return answer


@row("Publish", "202")
def _(it):
    proxy = it.proxy()
    door = it.door({"broker": {"url": f"amqp://{proxy.address}"}, "spool": {"path": str(it.tmp_path / "spool")},
                    "routes": [{"name": "kept", "match": {"exchange": "amq.direct"}, "durability": "spool"}]})
    assert door.post("/v1/exchanges/amq.direct/x?mandatory=false", b"x").status == 204
    proxy.refuse()
    proxy.cut()
    return door.post("/v1/exchanges/amq.direct/x?mandatory=false", b"x")


@row("Publish", "400")
def _(it):
    return it.door().post("/v1/queues/q", b"x", {"Amqp-Priority": "high"})


@row("Publish", "403")
def _(it):
    return it.door(publish=["orders"]).post("/v1/exchanges/audit/x")


@row("Publish", "404")
def _(it):
    return it.door().post("/v1/queues/no-such-queue")


@row("Publish", "413")
def _(it):
    return it.door({"limits": {"message_bytes": "1MiB"}}).post("/v1/queues/q", pattern(1024 * KIB + 1))


@row("Publish", "502")
def _(it):
    door = it.door()
    slips.short_lived(door.direct, it.name("full"), **{"x-max-length": 0, "x-overflow": "reject-publish"})
    return door.post(f"/v1/queues/{it.name('full')}", b"x")


@row("Publish", "503")
def _(it):
    daemon = it.bellhop({"broker": {"url": "amqp://guest:guest@127.0.0.1:1", "connect_timeout": "300ms"}, "http": {"enabled": True, "publish": [""]}})
    answer = http.Door(daemon.socket).post("/v1/queues/q", b"x")
    assert int(answer.headers["retry-after"]) > 0
    return answer


@row("Publish", "504")
def _(it):
    proxy = it.proxy()
    door = it.door({"broker": {"url": f"amqp://{proxy.address}"}}, confirm_timeout="1s")
    wait_until(lambda: door.post("/v1/queues/nobody?mandatory=false", b"x").status == 204, what="an open session")
    proxy.stall()
    try:
        return door.post("/v1/queues/nobody?mandatory=false", b"x")
    finally:
        proxy.resume()


@row("Publish", "507")
def _(it):
    door = it.door()
    door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    return door.post(f"/v1/queues/{door.queue}", pattern(100 * KIB))


# ---------------------------------------------------------------- Receive

@row("Receive", "200")
def _(it):
    door = it.door()
    door.direct.publish("", door.queue, b"hello", type="Greeting")
    answer = it.receive(door)
    assert (answer.body, answer.headers["amqp-type"]) == (b"hello", "Greeting")
    return answer


@row("Receive", "204")
def _(it):
    return it.receive(it.door(), query="wait=100ms")


@row("Receive", "403")
def _(it):
    return it.receive(it.door(consume=["orders.*"]))


@row("Receive", "404")
def _(it):
    return it.receive(it.door(), "no-such-queue")


@row("Receive", "409")
def _(it):
    door = it.door()
    door.direct.call("queue.declare", queue=it.name("mine"), exclusive=True)
    return it.receive(door, it.name("mine"))


@row("Receive", "501")
def _(it):
    door = it.door()
    door.direct.call("queue.declare", queue=it.name("stream"), durable=True, arguments={"x-queue-type": "stream"})
    answer = it.receive(door, it.name("stream"))
    door.direct.call("queue.delete", queue=it.name("stream"))
    return answer


@row("Receive", "503")
def _(it):
    door = it.door(connections=2)
    for _ in range(2):
        it.leased(door)
    return it.receive(door)


@row("Receive", "Bellhop-Lease")
def _(it):
    door = it.door()
    assert door.post(f"{it.leased(door)}/ack").status == 204


@row("Receive", "Bellhop-Redelivered")
def _(it):
    door = it.door()
    lease = it.leased(door)
    assert door.post(f"{lease}/nack").status == 204
    assert it.receive(door).headers["bellhop-redelivered"] == "true"


@row("Receive", "Bellhop-Exchange, Bellhop-Routing-Key")
def _(it):
    door = it.door()
    exchange = it.name("topic")
    door.direct.call("exchange.declare", exchange=exchange, type="topic", auto_delete=True)
    door.direct.call("queue.bind", queue=door.queue, exchange=exchange, routing_key="#")
    door.direct.publish(exchange, "order.new", b"x")
    door.direct.publish(exchange, "", b"x")
    said = it.receive(door).headers
    assert (said["bellhop-exchange"], said["bellhop-routing-key"]) == (exchange, "order.new")
    assert "bellhop-routing-key" not in it.receive(door).headers


@row("Receive", "Bellhop-Slip")
def _(it):
    _, _, message = it.on_a_line()
    assert message.headers["bellhop-slip"].startswith('{"step":"one","position":0,"steps":["one","two"],"run":"')


@row("Receive", "Bellhop-Attempt, Bellhop-Attempts-Max")
@row("Receive", "Bellhop-On-Fail")
@row("Receive", "Bellhop-Payload")
@row("Receive", "Bellhop-Payload-Size")
def _(it):
    said = it.failing()[1].headers
    wanted = {"attempt": "1", "attempts-max": "2", "on-fail": "undo", "payload": "none", "payload-size": "6"}
    assert {name: said[f"bellhop-{name}"] for name in wanted} == wanted


@row("Receive", "Bellhop-Starts-Run")
def _(it):
    shop = it.http_shop("one", "two")
    shop.start()
    shop.direct.publish(shop.name, "one", b"event")
    assert [shop.receive("one").headers.get("bellhop-starts-run") for _ in range(2)] == [None, "true"]


@row("Receive", "Bellhop-Step-Follows")
def _(it):
    shop = it.http_shop("one", "two")
    for step in "one", "two":
        shop.direct.publish(shop.name, step, b"event")
    assert [shop.receive(step).headers.get("bellhop-step-follows") for step in ("one", "two")] == ["true", None]


@row("Receive", "Bellhop-Advance")
def _(it):
    shop = it.http_shop({"name": "one", "advance": "ack"}, "two")
    shop.start()
    assert shop.receive("one").headers["bellhop-advance"] == "ack"


@row("Receive", "Bellhop-Reason")
@row("Settle", "POST /v1/leases/ID/retry?reason=TEXT")
def _(it):
    shop, message = it.failing()
    answer = shop.ask(message, "retry?reason=100%25")
    assert shop.receive("two").headers["bellhop-reason"] == "100%25"
    return answer


@row("Receive", "Bellhop-Failed-Step")
@row("Settle", "POST /v1/leases/ID/fail?reason=TEXT")
def _(it):
    shop, message = it.failing()
    answer = shop.ask(message, "fail?reason=broken")
    said = shop.receive("one.undo").headers
    assert (said["bellhop-failed-step"], said["bellhop-reason"]) == ("two", "broken")
    return answer


@row("Receive", "Bellhop-Result-Bytes-Max")
def _(it):
    door = it.door({"limits": {"message_bytes": "1MiB"}})
    door.direct.publish("", door.queue, b"x")
    assert it.receive(door).headers["bellhop-result-bytes-max"] == str(1024 * KIB)


@row("Receive", "Bellhop-More")
def _(it):
    door = it.door()
    door.direct.publish("", door.queue, b"x", headers={"big": "x" * 9000})
    assert b"x" * 9000 in door.get(it.receive(door).headers["bellhop-more"]).body


# ---------------------------------------------------------------- Settle

@row("Settle", "POST /v1/leases/ID/ack")
@row("Settle", "204")
def _(it):
    door = it.door()
    answer = door.post(f"{it.leased(door)}/ack")
    door.daemon.stop()
    assert count(door.direct, door.queue) == 0
    return answer


@row("Settle", "POST /v1/leases/ID/nack")
def _(it):
    door = it.door()
    answer = door.post(f"{it.leased(door)}/nack")
    wait_until(lambda: count(door.direct, door.queue) == 1, what="the message in its queue")
    return answer


@row("Settle", "POST /v1/leases/ID/reject")
def _(it):
    door = it.door()
    dead = declare(it.broker, it.name("dead"))
    slips.short_lived(door.direct, it.name("work"), **{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": it.name("dead")})
    door.direct.publish("", it.name("work"), b"x")
    answer = door.post(f"/v1/leases/{it.receive(door, it.name('work')).headers['bellhop-lease']}/reject")
    assert dead.get_wait(it.name("dead")).body == b"x"
    return answer


@row("Settle", "POST /v1/leases/ID/next")
def _(it):
    door, line, message = it.on_a_line()
    answer = door.post(f"/v1/leases/{message.headers['bellhop-lease']}/next", b"result")
    assert door.direct.get_wait(line.queue("two")).body == b"result"
    return answer


@row("Settle", "POST /v1/leases/ID/pass")
def _(it):
    shop = it.http_shop("one", "two", retry=["50ms"])
    shop.start(b"input")
    answer = shop.ask(shop.receive("one"), "pass")
    assert shop.receive("two").body == b"input"
    return answer


@row("Settle", "POST /v1/leases/ID/park?reason=TEXT")
def _(it):
    door = it.door()
    lease = it.leased(door, b"payload")
    assert "Content-Length: 7" in door.post(f"{lease}/park").problem
    answer = door.post(f"{lease}/park?reason=no%20stock", b"payload")
    parked = door.direct.get(door.queue + ".parked")
    assert (parked.body, parked.headers) == (b"payload", {"x-acemq-error": "no stock"})
    return answer


@row("Settle", "POST /v1/leases/ID/extend?lease=60s")
def _(it):
    door = it.door()
    answer = door.post(f"{it.leased(door)}/extend?lease=60s")
    assert 59_000 <= int(answer.headers["bellhop-lease-ms"]) <= 60_000
    return answer


@row("Settle", "GET /v1/leases/ID")
def _(it):
    door = it.door()
    answer = door.get(it.leased(door, headers={"n": 1}))
    assert b'"headers":{"n":{"$int64":1}}' in answer.body or b'"headers":{"n":1}' in answer.body, answer
    return answer


@row("Settle", "409")
def _(it):
    door = it.door()
    lease = it.leased(door)
    with http.begun(door.address, f"{lease}/next"):
        return door.post(f"{lease}/ack")


@row("Settle", "410")
def _(it):
    door = it.door()
    lease = it.leased(door)
    assert door.post(f"{lease}/ack").status == 204
    return door.post(f"{lease}/ack")


# ---------------------------------------------------------------- Always

def on_tcp(it, **listener):
    door = it.door({"listen": [{"unix": "{socket}"}, {"tcp": "127.0.0.1:0", "users": {"app": "s3cret"}, **listener}]})
    return door.daemon.wait_log(r"listening address=tcp:(\S+)").group(1)


@row("Always", "400")
def _(it):
    address = it.door().address
    both = http.Wire(address).ask("POST", "/v1/queues/q", {"Content-Length": 1, "Transfer-Encoding": "chunked"})
    assert both.status == 400
    if "libmicrohttpd 0." in version_text():
        assert "not both" in both.problem
    else:  # the library answers before bellhop sees the request
        assert both.body.startswith(b"<html>") and b"both Transfer-Encoding and Content-Length" in both.body
    return http.Wire(address).ask("POST", "/v1/queues/q", {"Content-Length": 0, "content-length": "0"})


@row("Always", "401")
def _(it):
    address = on_tcp(it)
    assert http.Door(address, user="app:s3cret").get("/v1/nothing").status == 404
    return http.Door(address, user="app:guess").get("/v1/nothing")


@row("Always", "403")
def _(it):
    address = on_tcp(it)
    assert http.Door(address).post("/v1/queues/q", headers={"Host": "evil.example"}).status == 403
    return http.Door(address, user="app:s3cret").post("/v1/queues/q", headers={"Origin": "http://evil.example"})


@row("Always", "404")
def _(it):
    return it.door().get("/v1/nothing")


@row("Always", "405")
def _(it):
    door = it.door()
    answer = door.get("/v1/queues/q")
    assert answer.headers["allow"] == door.ask("OPTIONS", "/v1/queues/q").headers["allow"] == "POST, OPTIONS"
    return answer


@row("Always", "431")
def _(it):
    return http.Wire(it.door().address).ask("GET", "/", {"X-Padding": "x" * 17 * KIB})


@row("Always", "501")
def _(it):
    return http.Door(it.bellhop().socket).get("/")


@row("Always", "503")
def _(it):
    door = it.door(connections=1)
    wire = http.Wire(door.address)
    wire.send(http.request("POST", f"/v1/queues/{door.queue}/receive?wait=1m"))
    wait_until(lambda: http.waiting(door) == 1, what="the one connection at work")
    return door.get("/")
