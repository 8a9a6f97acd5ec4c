"""What bellhop parks for a receiver of a stream, and for a pre-settled receiver that detaches."""

from common import at
from support.amqp10 import Described, Symbol
from support.claims import MISSING, body_of, claim, put_object
from support.payloads import claim_headers

OFFSET = Symbol("rabbitmq:stream-offset-spec")


def test_a_streams_unreadable_event_is_parked_before_the_next_arrives(site, begin, bellhop):
    daemon, stream = bellhop({"consume": {"hold_max": "1ms"}}), site.queue("stream")
    site.put(stream, claim(MISSING), headers=claim_headers(MISSING, store="removed"))
    site.put(stream, claim(put_object(daemon, b"stored")))
    receiver = begin(daemon).receiver(at(stream), credit=10, filter={OFFSET: Described(OFFSET, "first")})
    assert receiver.receive().body == b"stored"
    assert site.count(f"{stream}.parked") == 1


def test_a_detach_parks_a_presettled_backlog_in_order(site, begin, bellhop):
    """The 4 MiB that follow the cancel of AMQP 0-9-1 would be lost here. They are 20 of these messages."""
    daemon, queue, payload = bellhop(), site.queue(), body_of(200_000)
    key, count = put_object(daemon, payload), 40
    for number in range(count):
        site.put(queue, claim(key), message_id=str(number), headers=claim_headers(key, len(payload)))
    receiver = begin(daemon, window=0, renews=False).receiver(at(queue), credit=count, settled=True)
    site.wait_count(queue, 0)
    receiver.detach()
    taken = iter(lambda: site.direct.get(f"{queue}.parked", no_ack=True), None)
    parked = [int(each.properties["message_id"]) for each in taken]
    assert len(parked) > count - 20 and parked == list(range(count - len(parked), count))
