"""RabbitMQ's own RPC clients send no correlation id, and expect their message id as that of the answer."""

import uuid

import pytest

from common import LARGE, at, send, take
from support.amqp10 import ULong, message
from support.calls import FAILED_STEP
from test_results import ADVANCES, START, WORKERS, reject, serve

IDS = ["call-1", uuid.UUID(int=7), ULong(8), b"\xff", "long" * 100]


@ADVANCES
@WORKERS
def test_results_and_failures_have_the_id_with_its_type(answering, site, begin, advance, workers):
    line, answers = answering({}, {}, advance=advance, retry=[]), site.queue()
    session = begin(line.daemon)
    for number, sent in enumerate(IDS):
        for fails in False, True:
            send(session, START, message(LARGE if number == 1 else b"order", reply_to=at(answers), message_id=sent))
            serve(line, session, "a") if workers == "1.0" else line.serve("a")
            if workers == "1.0":
                (reject if fails else serve)(line, session, "b")
            else:
                (line.reject if fails else line.serve)("b")
            answer = take(session, answers)
            got = answer.properties.correlation_id
            assert (type(got), got, FAILED_STEP in answer.application) == (type(sent), sent, fails)


def test_each_of_many_similar_calls_gets_its_own_id(answering, site, begin):
    line, answers = answering({}, advance="ack"), site.queue()
    session, ids = begin(line.daemon), [f"call-{number:03}" for number in range(100)]
    send(session, START, *[message(b"order", reply_to=at(answers), message_id=each) for each in ids])
    worker, caller = (session.receiver(at(queue), credit=len(ids)) for queue in (line.queue("a"), answers))
    for _ in ids:
        worker.receive().accept()
    assert [caller.receive().properties.correlation_id for _ in ids] == ids


@pytest.mark.parametrize("fields, keys, expected", [
    ({"reply_to": "/queues/answers", "message_id": "m", "correlation_id": "own"}, {}, "own"),
    ({"reply_to": "/queues/answers", "message_id": "m", "correlation_id": b"own"}, {}, b"own"),
    ({"reply_to": "/queues/answers"}, {}, None),
    ({"message_id": "m"}, {}, None),
    ({"reply_to": "/queues/answers", "message_id": "m"}, {"result": "discard"}, None)],
    ids=["its own", "its own binary", "no message id", "no reply-to", "no answering pipeline"])
def test_other_starts_keep_their_correlation_id(answering, begin, fields, keys, expected):
    line = answering({}, advance="ack", **keys)
    session = begin(line.daemon)
    send(session, START, message(b"order", **fields))
    assert take(begin(), line.queue("a")).properties.correlation_id == expected


def test_a_call_of_0_9_1_gets_none(answering):
    line = answering({}, advance="ack")
    caller = line.caller()
    caller.call(correlation_id=None, message_id="m")
    line.serve("a")
    assert caller.answer(None).body == b"order"
