"""go-amqp interleaves the frames of all senders of a session, and RabbitMQ allows 256 links in one."""

from common import LARGE, at
from support.amqp10 import message


def test_every_link_of_a_session_may_be_within_a_message(site, begin, bellhop):
    queue, daemon, sent = site.queue(), bellhop(), message(LARGE[:70_000])
    for session in begin(), begin(daemon):
        senders = [session.sender(at(queue), wait=False) for _ in range(256)]
        transfers = [sender.begin().write(sent[:60_000]) for sender in senders]
        session.wait_sent()
        for transfer in transfers:
            transfer.write(sent[60_000:], more=False)
        assert {transfer.outcome() for transfer in transfers} == {"accepted"}
    assert site.count(queue) == 2 * 256
