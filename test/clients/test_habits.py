"""Real client libraries with the habits of Spring, Watermill and NestJS. The programs are in habits/."""

import json
import os

import pytest
from programs import BUILD, HERE
from supervisor import JAVA, Supervisor

from support.bellhop import run_cli
from support.claims import body_of
from support.fleet import status_of
from support.rabbitmq import free_port, wait_until
from support.retries import ATTEMPT, TIMEOUT_S, verdict


def printed(program):
    return os.pread(program.output.fileno(), 1 << 20, 0).decode().splitlines()


def java(*arguments):
    return Supervisor(*JAVA[:-1], *arguments)


def test_a_spring_listener_outlasts_an_outage_with_a_spool(spooling):
    address = f"127.0.0.1:{free_port()}"
    it = spooling({"listen": [{"unix": "{socket}"}, {"tcp": address, "anonymous": True}]})
    it.publisher().client.close()  # so that bellhop knows the broker
    it.broker_leaves()
    with java("Container", f"amqp://guest:guest@{address}", it.plain, "1") as listener:
        with it.daemon.impatient():
            wait_until(listener.has_printed, TIMEOUT_S, "the answer to its declaration")
        assert printed(listener)[0] == "recovering"
        it.daemon.wait_log("a consumer needs one")
        it.broker_returns(wait=False)
        it.direct.publish("", it.plain, b"order")
        wait_until(lambda: "order" in printed(listener), TIMEOUT_S, "the order")


def test_a_bad_order_costs_the_rest_of_its_batch_one_attempt(answering, site):
    line = answering({"retry": ["50ms", "50ms"]}, {}, advance="ack", result="discard")
    good = [f"good{number}" for number in range(5)]
    for body in *good[:2], "bad", *good[2:]:
        line.start(body.encode())
    with java("Container", line.url(), line.queue("a"), "6") as listener:
        site.wait_count(line.queue("b"), 5)
        assert line.take("a.dlq").body == b"bad"
        batches = printed(listener)
    assert sorted(line.take("b").body.decode() for _ in good) == good
    assert batches.count("bad") == 2


def test_java_recovers_from_a_timeout_that_closes_its_connection(answering):
    line = answering({"timeout": "2s", "on_timeout": "close_connection", "retry": ["50ms"] * 5}, {}, advance="ack")
    line.start(b"order")
    with java("Forgetful", line.url(), line.queue("a")):
        assert line.take("b").body == b"order"
        assert not status_of(line.daemon)["timed_out_consumers"]


def test_status_names_the_key_while_java_has_no_consumer(answering):
    line = answering({"timeout": "200ms", "retry": ["50ms"]}, advance="ack")
    line.start()
    with java("Forgetful", line.url(), line.queue("a")):
        wait_until(lambda: status_of(line.daemon)["timed_out_consumers"] == [line.queue("a")], TIMEOUT_S, "the timeout")
        assert "on_timeout: close_connection" in run_cli("status", "--config", line.daemon.config_path).stdout
    wait_until(lambda: not status_of(line.daemon)["timed_out_consumers"], TIMEOUT_S, "the connection's end")


@pytest.mark.parametrize("text_headers, stop", [(True, "b"), (False, "a.dlq")])
def test_a_go_worker_that_takes_only_text_needs_text_headers(answering, text_headers, stop):
    line = answering({"text_headers": text_headers, "retry": ["50ms"]}, {}, advance="ack")
    with Supervisor(BUILD / "go_text_only", line.url(), line.queue("a")):
        for body in b"order", body_of(200_000):
            line.start(body, headers={"count": 3})
            line.site.wait_count(line.queue(stop), 1)
            arrived = line.take(stop)
            assert (arrived.body, arrived.headers["count"]) == (body, 3)
            assert text_headers or arrived.headers[ATTEMPT] == 2


@pytest.mark.parametrize("framework, outcome", [("nest", {"error": "no card"}),
                                                ("golevelup", {"result": {"err": "no card"}})])
def test_a_nestjs_caller_can_tell_a_failure(answering, framework, outcome):
    line = answering({}, failure_reply={"json": "err"}, route={"match": {"exchange": "", "routing_key": "calls"}})
    with Supervisor("node", HERE / "habits" / "caller.js", framework, line.url(), "calls") as caller:
        line.site.wait_count(line.queue("a"), 1)
        assert verdict(line.channel, "bellhop.fail", line.take("a"), "no card") == "ack"
        wait_until(caller.has_printed, TIMEOUT_S, "the call's outcome")
        assert json.loads(printed(caller)[0]) == outcome
