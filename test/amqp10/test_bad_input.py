"""In a container of 256 MiB, bad input ends only the link, session or connection that it came on."""

import struct

import pytest

from common import KIB, LARGE, MIB, at, send, take
from support.amqp10 import Composite, Ended, Raw, data, data_head, encode, frame, message, section
from support.rabbitmq import TIME_FACTOR

FRAMING, DECODE = "amqp:connection:framing-error", "amqp:decode-error"


def nested_lists(depth):
    return Raw(b"".join(struct.pack("!BII", 0xd0, 9 * level - 4, 1) for level in range(depth, 0, -1)) + b"\x45")


def raw_frame(body, size=None, offset=2, kind=0):
    return struct.pack("!IBBH", 8 + len(body) if size is None else size, offset, kind, 0) + body


BAD_FRAMES = {
    "4 GiB": raw_frame(b"", size=2**32 - 1),
    "shorter than its header": raw_frame(b"", size=4),
    "an offset in its header": raw_frame(b"\x45", offset=1),
    "an offset behind its end": raw_frame(b"\x45", offset=200),
    "an unknown type": raw_frame(encode(Composite("end")), kind=7),
}
BAD_PERFORMATIVES = {
    "no described list": raw_frame(encode("hello")),
    "an unknown descriptor": raw_frame(b"\x00\x53\x99\x45"),
    "cut short": raw_frame(encode(Composite("detach", handle=0, closed=True))[:-2]),
    "a field of another type": raw_frame(b"\x00\x53\x16" + encode(["zero"])),
    "four billion fields": raw_frame(b"\x00\x53\x13\xd0\0\0\0\4\xff\xff\xff\xff"),
    "nested descriptors": raw_frame(b"\x00" * 100_000),
    "nested lists": raw_frame(b"\x00\x53\x15" + nested_lists(10_000)),
}
BAD_MESSAGES = {
    "no section": b"plain text",
    "a cut section": data(b"x" * 100)[:-1],
    "a section of 4 GiB": b"\x00\x53\x74\xd1\xff\xff\xff\xff\0\0\0\2" + b"x" * 100,
    "sections out of order": data(b"x") + encode(Composite("properties", subject="late")),
    "two kinds of body": data(b"x") + section("amqp-value", 1),
    "nested annotations": message(b"x", annotations={"x-deep": nested_lists(20_000)}),
    "four billion nulls": message(b"x", annotations={"x-many": Raw(b"\xf0\0\0\0\5\xff\xff\xff\xff\x40")}),
    "300 KiB of properties": message(b"x", application={"long": "x" * 300 * KIB}),
    "400 KiB of properties": message(b"x", application={"long": "x" * 400 * KIB}),
    "30 MiB of properties": message(b"x", application={"long": "x" * 30 * MIB}),
}


@pytest.fixture
def start(request):
    """A sanitizer's own memory does not fit the container."""
    return request.getfixturevalue("small" if TIME_FACTOR == 1 else "bellhop")


@pytest.fixture
def daemon(site, begin, start):
    """Another client's session is open during the test, and must work afterwards."""
    daemon, queue = start({"limits": {"message_bytes": "320MiB"}}), site.queue(word="bystander")
    bystander = begin(daemon)
    yield daemon
    send(bystander, at(queue), message(LARGE))
    assert take(bystander, queue).body == LARGE
    site.close()


def test_a_bad_frame_closes_its_connection(begin, daemon):
    for cases, conditions in ((BAD_FRAMES, {FRAMING}), (BAD_PERFORMATIVES, {FRAMING, DECODE})):
        for name, bad in cases.items():
            connection = begin(daemon).connection
            connection.send_raw(bad)
            ended = connection.wait_ended()
            assert ended.how == "close" and ended.condition in conditions and ended.description, (name, ended)


def test_a_frame_out_of_place_is_an_error(site, begin, daemon):
    address = at(site.queue())
    for channel, performative in (
            (9, Composite("detach", handle=0)), (0, Composite("open", container_id="again")),
            (0, Composite("begin", next_outgoing_id=0, incoming_window=1, outgoing_window=1)),
            (0, Composite("transfer", handle=7, delivery_id=0, delivery_tag=b"t", message_format=0)),
            (0, Composite("transfer", handle=0)),
            (0, Composite("attach", name="twin", handle=0, role=False, initial_delivery_count=0,
                          source=Composite("source"), target=Composite("target", address=address)))):
        sender = begin(daemon).sender(address)
        sender.session.connection.send_raw(frame(channel, performative))
        with pytest.raises(Ended) as ended:
            sender.wait(lambda: False, f"an error after {performative}")
        assert ended.value.condition, performative


def test_a_disposition_of_two_billion_deliveries_takes_no_time(site, begin, daemon):
    queue, session = site.queue(), begin(daemon)
    site.put(queue, b"job")
    first = session.receiver(at(queue), credit=1).receive().id
    for _ in range(1000):
        session.send("disposition", role=True, first=first, last=first + 2**31 - 2, settled=True,
                     state=Composite("accepted"))
    session.connection.close()
    assert site.count(queue) == 0


def test_unreadable_sections_detach_their_link(site, begin, daemon):
    queue, session = site.queue(), begin(daemon)
    for name, bad in BAD_MESSAGES.items():
        sender = session.sender(at(queue))
        sender.send(bad)
        ended = sender.wait_ended()
        assert ended.condition == DECODE and ended.description, (name, ended)
    assert site.count(queue) == 0


def test_a_delivery_with_too_many_properties_passes_in_order(site, begin, daemon):
    queue, sent = site.queue(), [message(b"before"), BAD_MESSAGES["400 KiB of properties"], message(b"after")]
    send(begin(daemon), at(queue), message(LARGE))
    send(begin(), at(queue), *sent)
    receiver = begin(daemon).receiver(at(queue), credit=4)
    deliveries = [receiver.receive() for _ in range(4)]
    assert [each.bare for each in deliveries] == [message(LARGE), *sent]
    daemon.wait_log("a delivery cannot be read.* channel=.* reason=")
    receiver.session.settle(deliveries[0], deliveries[-1], "accepted")
    receiver.session.connection.close()
    assert site.count(queue) == 0


def test_an_endless_message_ends_its_session(site, begin, daemon):
    session = begin(daemon)
    transfer = session.sender(at(site.queue())).begin().write(data_head(2**32 - 1))
    with pytest.raises(Ended) as ended:
        for _ in range(400):
            transfer.write(bytes(MIB))
            session.wait_sent()
        session.wait(lambda: False, "the session's end")
    assert (ended.value.how, ended.value.condition) == ("end", "amqp:link:message-size-exceeded")
    assert daemon.objects() == []


def test_unfinished_messages_are_limited_and_kept_on_disk(site, begin, daemon):
    address, session = at(site.queue()), begin(daemon)
    for _ in range(256):
        session.sender(address).begin().write(data_head(6 * MIB) + bytes(5 * MIB // 4))
        session.wait_sent()
    session = session.connection.session()
    session.sender(address).begin().write(data_head(10))
    assert session.wait_ended().condition == "amqp:resource-limit-exceeded"


def test_a_large_outcome_for_many_deliveries_is_kept_once(site, begin, daemon):
    queue, session, count = site.queue(), begin(daemon), 3000
    send(session, at(queue), *[message(b"x")] * count)
    receiver = session.receiver(at(queue), credit=count)
    deliveries = [receiver.receive() for _ in range(count)]
    session.settle(deliveries[0], deliveries[-1], "rejected",
                   error=Composite("error", condition="app:long", description="x" * 120 * KIB))
    session.connection.close()
    assert site.count(queue) == 0


def test_a_client_that_ignores_its_window_and_does_not_read_loses_its_session(site, begin, daemon):
    session = begin(daemon)
    sender = session.sender("/exchanges/bellhop.next")  # which refuses each message, so the broker holds nothing up
    sender.wait(lambda: sender.credit_left, "credit")
    transfers = (frame(0, Composite("transfer", handle=sender.handle, delivery_id=number, delivery_tag=b"%d" % number,
                                    message_format=0), message(b"x"))
                 for number in range(0, 100_000, 2))  # with gaps, so that the refusals form no range
    session.connection.sock.settimeout(90)
    while "window-violation" not in daemon.log:
        session.connection.sock.sendall(b"".join(next(transfers) for _ in range(1000)))
    session.connection.abort()


def test_too_many_links_end_their_session(site, begin, start):
    address, session = at(site.queue()), begin(start({"limits": {"channels_per_session": 10}}))
    for _ in range(10):
        session.sender(address)
    with pytest.raises(Ended) as ended:
        session.sender(address)
    assert (ended.value.how, ended.value.condition) == ("end", "amqp:resource-limit-exceeded")
    site.close()
