"""Whatever bellhop writes can be read in both protocols, and comes back whole in the protocol that sent it."""

import decimal
import functools
import uuid

import pytest

from journeys import Course
from letters import V0, V1, letter
from support import slips
from support.amqp10 import Symbol, message
from support.retries import LONG, wait_queue
from workers import HTTP, NEXT

WITH_UUID = letter(V1, application={"order": uuid.UUID(int=9)}, fatal=("order",))


@pytest.fixture
def course(site, bellhop):
    return functools.partial(Course, site, bellhop)


@pytest.mark.parametrize("steps, move", [([], "1.0 retry"), (["ack"], "1.0 ack"), (["publish"], "1.0 forward")],
                         ids=["retry", "ack", "publish"])
def test_a_copy_of_a_null_header_closes_no_consumer(course, steps, move):
    assert course(*steps).travel(letter(V0, headers={"x-tenant": None}), [move], has_sidecar=bool(steps)) == {}


def test_a_decimal_header_closes_no_worker(course):
    sent = letter(V0, headers={"price": decimal.Decimal("1.50")}, fatal=("price",))
    assert course("ack").travel(sent, ["1.0 ack"]) == {}


def test_a_route_announces_1_0_workers_for_the_whole_run(course):
    line = course("ack", "reply", "publish", "ack", route={"headers": {"x-bellhop-amqp10": "yes"}})
    line.start(letter(V0, headers={"price": decimal.Decimal("1.50")}))
    line.expected.fatal = ("price",)
    for move in ("0-9-1 ack", "1.0 reply small", "0-9-1 retry", "0-9-1 forward", "1.0 ack"):
        line.move(move)
    assert line.finish() == {}


def test_a_decimal_that_a_worker_adds_to_a_run_of_1_0_closes_no_worker(course):
    line = course("publish", "ack")
    line.start(letter(V1, subject="s"))
    line.worker(V0).forward(headers={"price": decimal.Decimal("1.50")})
    line.worker(V1, 1).ack()
    assert line.clients.look(V0, line.queues[2]).headers["price"] == decimal.Decimal("1.50")


def test_a_large_table_passes_a_1_0_worker(course):
    sent = letter(V0, headers={"items": {f"n,%{number}": [number, b"\xff\0"] for number in range(110)}})
    assert course("ack", "publish").travel(sent, ["1.0 ack", "1.0 forward"]) == {}


@pytest.mark.parametrize("sent", [
    letter(V0, headers={"x-amqp-1.0-properties": "no section"}, fatal=("x-amqp-1.0-properties",)),
    letter(V1, annotations={"x-basic-type": 7}, fatal=("x-basic-type",))], ids=["section", "type"])
def test_a_malformed_field_of_the_brokers_own_closes_no_worker(course, sent):
    assert course("ack", "ack").travel(sent, ["1.0 ack", "0-9-1 ack"]) == {}


def test_a_waiting_retry_with_a_uuid_closes_no_other_worker(course, site):
    line = course(delay=LONG)
    line.start(WITH_UUID, has_sidecar=False)
    for count, kind in enumerate((V1, V0, HTTP), 1):
        line.worker(kind).retry()  # a connection's first retry renews the wait queue
        site.wait_count(wait_queue(line.queues[0], LONG), count)
        site.put(line.queues[0], b"ordinary")
    line.clients.close()
    site.wait_count(line.queues[0], 1)


def test_peek_and_replay_pass_a_dead_letter_with_a_uuid(course, site):
    line = course()
    line.start(WITH_UUID, has_sidecar=False)
    for _ in range(2):
        line.worker(V1).retry()
    site.wait_count(f"{line.queues[0]}.dlq", 1)
    assert "exhausted 2 attempts" in line.clients.cli("peek", f"{line.queues[0]}.dlq")
    line.move("replay")
    assert line.finish() == {}


@pytest.mark.parametrize("worker, sent", [
    (V1, letter(V0, headers={"table": {"a": 1}, "array": [1, "two"]})),
    (V0, letter(V1, subject="s", reply_to="/exchanges/amq.topic/answers", message_id=b"\xff", correlation_id=b"\xfe",
                application={"x-tenant": "acme"}))], ids=[V1, V0])
def test_an_ack_or_reject_in_the_other_protocol_loses_nothing(course, worker, sent):
    line = course("ack", declare=True)
    assert line.travel(sent, [f"{worker} ack"]) == {}
    line.start(sent)
    line.worker(worker).reject()
    assert line.differences(sent.protocol, line.clients.look(sent.protocol, f"{line.queues[0]}.dlq")) == {}


def test_a_replay_loses_nothing(course):
    sent = letter(V1, reply_to="/exchanges/amq.topic/answers", correlation_id=b"\xff", group_sequence=3,
                  application={"long": "t" * 5000, "CC": "boss"})
    assert course().travel(sent, ["1.0 retry", "1.0 retry", "replay"], has_sidecar=False) == {}


@pytest.mark.parametrize("header", ["CC", "BCC"])
def test_a_second_replay_writes_no_header_twice(course, header):
    sent = letter(V1, application={header: "boss"})
    assert course().travel(sent, ["1.0 retry", "1.0 retry", "replay"] * 2, has_sidecar=False) == {}


def test_a_change_by_a_0_9_1_worker_wins_over_the_original(course):
    line = course("publish")
    line.start(letter(V1, subject="s", reply_to="/exchanges/e/k", correlation_id=uuid.UUID(int=7),
                      application={"state": Symbol("new"), "kept": Symbol("k")}))
    line.worker(V0).forward(reply_to=None, correlation_id="c2", headers={"state": "paid"})
    line.expected = letter(V1, subject="s", correlation_id="c2", application={"state": "paid", "kept": Symbol("k")})
    assert line.finish() == {}


def test_a_worker_that_advances_its_own_slip_loses_nothing(course):
    line = course("publish")
    line.start(letter(V1, subject="s"))
    worker = line.worker(V0)
    headers = {**worker.input.headers, slips.POSITION: 1}
    letter(V0, headers=headers).send(line.clients, "", line.queues[1])
    worker.ack()
    assert line.finish() == {}


def test_a_change_by_a_1_0_worker_wins_over_the_original(course):
    line = course("publish")
    line.start(letter(V0, headers={"state": b"new", "dropped": b"d", "kept": [1]}))
    worker = line.worker(V1)
    worker.answer(NEXT, message(b"order", annotations=worker.input.annotations, application={"state": "paid"}))
    line.expected = letter(V0, headers={"state": "paid", "kept": [1]})
    assert line.finish() == {}


@pytest.mark.parametrize("sent", [
    letter(V0, headers={"x-tenant": None, "x-pages": [bytes(30_000)]}),
    letter(V0, headers={"price": decimal.Decimal("1.50"), "pages": [bytes(30_000)]}, fatal=("price",)),
    letter(V1, application={"order": uuid.UUID(int=9)}, annotations={"x-pages": [bytes(30_000)]}, fatal=("order",))],
    ids=["null", "decimal", "uuid"])
def test_fields_too_large_to_carry_close_no_consumer(course, sent):
    assert all(field.endswith("pages") for field in course("ack").travel(sent, ["1.0 ack"]))


@pytest.mark.parametrize("verb", ["ack", "retry", "reject"])
@pytest.mark.parametrize("declare", [True, False])
def test_properties_that_fit_no_0_9_1_frame_make_a_dead_letter(course, verb, declare):
    line = course("ack", declare=declare)
    line.start(letter(V1, application={"notes": "n" * 140_000}))
    line.move(f"0-9-1 {verb}")
    assert line.differences(V1, line.clients.look(V1, f"{line.queues[0]}.dlq")) == {}
