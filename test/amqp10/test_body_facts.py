"""What describes a body goes when the body goes: the type `amqp-1.0`, and the kind of a JMS message."""

import pytest

from common import LARGE, send, take
from journeys import RESULTS, Course
from letters import V0, V1, fields_of, letter
from support.amqp import Typed
from support.amqp10 import Raw, message, section
from support.runs import Tracked
from workers import HTTP, WORK

JMS_TYPE = "x-opt-jms-msg-type"
MAP, BYTES, STREAM, TEXT = 2, 3, 4, 5
TEXT_BODY = section("amqp-value", "invoice 42")


def jms(kind):
    return {JMS_TYPE: Raw(bytes([0x51, kind]))}


@pytest.mark.parametrize("step", ["publish", "reply"])
@pytest.mark.parametrize("worker", [V0, HTTP, WORK])
def test_bytes_that_replace_a_text_message_arrive_as_bytes(site, bellhop, step, worker):
    line = Course(site, bellhop, step)
    for size, result in RESULTS.items():
        line.start(letter(V1, TEXT_BODY, annotations=jms(TEXT)))
        line.move(f"{worker} {step} {size}")
        assert "type" not in line.clients.look(V0, line.queues[1]).properties
        got = take(line.clients.session, line.queues[1])
        assert (got.body, got.annotations.get(JMS_TYPE, BYTES)) == (result, BYTES)


@pytest.mark.parametrize("change", [lambda body: body + b", signed", bytes.swapcase, lambda body: body[:-1]],
                         ids=["longer", "as long", "shorter"])
def test_a_result_that_only_begins_like_sections_arrives_as_bytes(site, bellhop, change):
    """The manual's pika worker appends to its input, and copies its properties."""
    line = Course(site, bellhop, "publish")
    for text in ("invoice 42", LARGE.hex()):
        line.start(letter(V1, section("amqp-value", text)))
        worker = line.worker(V0)
        worker.forward(change(worker.input.body))
        assert take(line.clients.session, line.queues[1]).body == change(worker.input.body)


def test_a_text_message_that_is_published_unchanged_stays_one(site, bellhop):
    line = Course(site, bellhop, "publish")
    for body in (TEXT_BODY, section("amqp-value", LARGE.hex())):
        assert line.travel(letter(V1, body, annotations=jms(TEXT)), ["0-9-1 forward"]) == {}


def test_a_jms_type_that_a_worker_widened_is_a_byte_again(site, bellhop):
    line = Course(site, bellhop, "publish")
    line.start(letter(V1, annotations=jms(BYTES)))
    line.worker(V0).forward(headers={JMS_TYPE: Typed("I", BYTES)})
    assert fields_of(take(line.clients.session, line.queues[1]))[f"annotation:{JMS_TYPE}"] == ("byte", BYTES)


def test_the_type_does_not_survive_in_copied_annotations(site, bellhop):
    line = Course(site, bellhop, "ack", "publish", "ack")
    assert line.travel(letter(V1, TEXT_BODY), ["0-9-1 ack", "1.0 publish small", "0-9-1 ack"]) == {}


def test_a_reply_has_its_own_jms_type_or_none(site, bellhop):
    line = Course(site, bellhop, "reply")
    for kind in (None, TEXT):
        line.start(letter(V1, section("amqp-value", {"pages": 2}), annotations=jms(MAP)))
        worker = line.worker(V1)
        worker.answer(worker.input.properties.reply_to, message(sections=TEXT_BODY, annotations=kind and jms(kind)))
        got = take(line.clients.session, line.queues[1])
        assert (got.body_raw, got.annotations.get(JMS_TYPE)) == (TEXT_BODY, kind)


@pytest.mark.parametrize("payload", [b"scan", LARGE], ids=["inline", "claim"])
def test_a_step_without_payload_gets_no_map_or_stream_message_with_a_data_section(site, bellhop, payload):
    """Qpid JMS cannot decode one."""
    line = Course(site, bellhop, "none")
    for kind, body in ((MAP, section("amqp-value", {"scan": payload})), (STREAM, section("amqp-sequence", [payload]))):
        line.start(letter(V1, body, annotations=jms(kind)))
        worker = line.worker(V1)
        assert JMS_TYPE not in worker.input.annotations or worker.input.body_raw == section("amqp-value", None)
        worker.ack()
        assert line.finish() == {}


@pytest.mark.parametrize("worker", [V1, V0])
def test_an_undo_does_not_expire(site, begin, bellhop, worker):
    line = Tracked(site, bellhop, {"name": "a", "undo": True}, "b", advance="ack", track=False)
    session = begin(line.daemon)
    send(session, "/exchanges/orders/new",
         message(header={"ttl": 3_600_000}, absolute_expiry_time=1 << 42, subject="s"))
    assert take(session, line.queue("a")).properties.absolute_expiry_time == 1 << 42
    if worker == V1:
        session.receiver(f"/queues/{line.queue('b')}", credit=1).receive().settle("rejected")
    else:
        line.channel.send("basic.reject", delivery_tag=line.take("b").delivery_tag, requeue=False)
    for stop in ("a.undo", "failed"):
        got = take(session, line.queue(stop))
        assert (got.header.ttl, got.properties.absolute_expiry_time, got.properties.subject) == (None, None, "s")
