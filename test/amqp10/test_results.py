"""`result: reply` and `bellhop-end` where the caller, the workers or both speak AMQP 1.0."""

import concurrent.futures
import pathlib
import subprocess
import urllib.parse
import uuid

import pytest

from common import LARGE, at, send, take
from support import rabbitmq, slips
from support.amqp10 import ULong, message
from support.calls import END, FAILED_STEP
from support.claims import body_of
from support.retries import REASON, TIMEOUT_S
from support.runs import path_of

START = "/exchanges/orders/new"
PROTON = ["/usr/bin/python3", pathlib.Path(__file__).parent / "programs" / "proton_rpc.py"]
ADVANCES = pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
WORKERS = pytest.mark.parametrize("workers", ["1.0", "0-9-1"])


def serve(line, session, *steps, **application):
    """Like Service.serve."""
    for step in steps:
        receiver = session.receiver(at(line.queue(step)), credit=1)
        delivery = receiver.receive()
        result = delivery.body + b" " + step.encode()
        if line.steps[step]["advance"] == "reply":
            send(session, delivery.properties.reply_to, message(result, application=application))
        elif line.steps[step]["advance"] == "publish":
            send(session, "/exchanges/bellhop.next",
                 message(result, annotations=delivery.annotations, application=application))
        delivery.accept()
        receiver.detach()


def reject(line, session, step):
    receiver = session.receiver(at(line.queue(step)), credit=1)
    receiver.receive().settle("rejected")
    receiver.detach()


@pytest.mark.parametrize("way", ["queue", "direct"])
def test_proton_calls_three_servers_as_one(answering, site, request, way):
    if rabbitmq.version() < (4, 2):
        pytest.skip("needs the dynamic sources of RabbitMQ 4.2")
    line = answering({}, {"retry": ["50ms"]}, {}, track=True, config={"claim_check": {"replies": True}})
    proton = [*PROTON, line.daemon.tcp, site.vhost]
    for step in "abc":
        server = subprocess.Popen([*proton, "serve", line.queue(step), step, *["flaky"] * (step == "b")])
        request.addfinalizer(server.wait)
        request.addfinalizer(server.kill)
    for body in body_of(1000), body_of(30_000_000):
        answer = subprocess.check_output([*proton, "call", way], input=body, timeout=TIMEOUT_S * rabbitmq.TIME_FACTOR)
        assert (answer.startswith(body), answer[len(body):]) == (True, b"abc")
    line.wait_written(10)
    assert [path_of(line.history(run, 5))[2:] for run in line.runs()] == [
        [("retry", "b", 1), ("hop", "b", 2), ("end", "c", 1)]] * 2


@ADVANCES
@WORKERS
def test_the_answer_goes_to_the_address_of_a_queue_or_an_exchange(answering, site, begin, advance, workers):
    line, answers = answering({}, {}, advance=advance), site.queue(word="my answers/1")
    session, encoded = begin(line.daemon), urllib.parse.quote(answers, safe="")
    site.direct.call("queue.bind", queue=answers, exchange="amq.direct", routing_key=answers)
    for address, body in (at(encoded), LARGE), (f"/exchanges/amq.direct/{encoded}", b"order"):
        send(session, START, message(body, reply_to=address, correlation_id="c1"))
        serve(line, session, "a", "b") if workers == "1.0" else line.serve("a", "b")
        answer = take(session, encoded)
        assert answer.body == body + (b"" if advance == "ack" else b" a b")
        assert (answer.properties.correlation_id, answer.properties.reply_to) == ("c1", None)
        assert not [name for name in answer.headers if name.startswith((slips.ROUTE, "x-bellhop"))]
        assert len(answer.application["bellhop-run"]) == 36


@ADVANCES
def test_a_caller_of_0_9_1_gets_results_and_failures(answering, begin, advance):
    line = answering({}, {}, advance=advance)
    session = begin(line.daemon)
    for way in "queue", "direct":
        caller = line.caller(way)
        caller.call(LARGE)
        serve(line, session, "a", "b")
        assert caller.answer().body == LARGE + (b"" if advance == "ack" else b" a b")
        caller.call(LARGE)
        reject(line, session, "a")
        answer = caller.answer()
        assert (answer.body, answer.headers[FAILED_STEP]) == (b"", "a")


@ADVANCES
def test_results_and_failures_keep_the_type_of_the_correlation_id(answering, site, begin, advance):
    line, answers = answering({}, advance=advance), site.queue()
    session = begin(line.daemon)
    for sent in uuid.UUID(int=7), ULong(8), b"\xff":
        for end in serve, reject:
            send(session, START, message(b"order", reply_to=at(answers), correlation_id=sent))
            end(line, session, "a")
            got = take(session, answers).properties.correlation_id
            assert (type(got), got) == (type(sent), sent)


@WORKERS
@pytest.mark.parametrize("undo", [False, True], ids=["dead letter", "undo"])
def test_the_caller_hears_of_a_failure(answering, site, begin, workers, undo):
    line, answers = answering({"undo": undo}, {}, retry=[]), site.queue()
    session = begin(line.daemon)
    send(session, START, message(LARGE, reply_to=at(answers), correlation_id="c1"))
    serve(line, session, "a")
    reject(line, session, "b") if workers == "1.0" else line.reject("b")
    answer = take(session, answers)
    assert (answer.body, answer.properties.correlation_id, answer.application[FAILED_STEP]) == (b"", "c1", "b")
    assert (answer.application["bellhop-outcome"] == "undone") == undo
    assert answer.application[REASON] and slips.ROUTE not in answer.headers


@ADVANCES
@WORKERS
def test_an_answer_that_nobody_takes_holds_nothing_up(answering, site, begin, advance, workers):
    line, answers = answering({}, advance=advance), site.queue()
    session, full = begin(line.daemon), site.queue(word="full", **{"x-max-length": 0, "x-overflow": "reject-publish"})
    for address in at("gone"), at(full), "/exchanges/gone/key", "/nowhere", None, at(answers):
        send(session, START, message(b"order", reply_to=address))
        serve(line, session, "a") if workers == "1.0" else line.serve("a")
    assert take(session, answers).body.startswith(b"order")
    line.wait_dropped(4)
    session.connection.close()
    line.assert_settled()


@pytest.mark.parametrize("advance", ["reply", "publish"])
def test_a_worker_ends_the_run(answering, begin, advance):
    line = answering({}, {}, advance=advance, track=True)
    caller = line.caller()
    caller.call()
    serve(line, begin(line.daemon), "a", **{END: True})
    assert caller.answer().body == b"order a"
    line.wait_written(2)
    assert [run["state"] for run in line.runs().values()] == ["finished"]


def test_a_direct_answer_after_an_ack_step_keeps_its_value_body(answering, site):
    if rabbitmq.version() < (4, 2):
        pytest.skip("needs the dynamic sources of RabbitMQ 4.2")
    line = answering({}, advance="ack")
    with concurrent.futures.ThreadPoolExecutor(1) as pool:
        answer = pool.submit(subprocess.check_output, [*PROTON, line.daemon.tcp, site.vhost, "call", "direct"],
                             input=LARGE, timeout=TIMEOUT_S * rabbitmq.TIME_FACTOR)
        line.serve("a")
    assert answer.result() == LARGE
