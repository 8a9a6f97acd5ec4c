"""What a stop of the sidecar costs a publisher that ignores its outcomes, and one that awaits each."""

import contextlib
import itertools

from common import at, with_tcp
from default_programs import COMMANDS, running
from support.amqp10 import Ended, message
from support.stalls import repeated_after_stall


@repeated_after_stall(0.12)
def test_a_steady_publisher_loses_at_most_one_message(site, bellhop):
    daemon = bellhop(with_tcp())
    queue = site.queue(word=f"events{daemon.pid}")
    with running(COMMANDS["proton"], daemon.tcp, site.vhost, "stream", at(queue), 20) as publisher:
        for _ in range(5):
            publisher.stdout.readline()
        daemon.sigterm()
        sent = int(publisher.stdout.read().split()[-1])
    assert daemon.wait() == 0
    assert sent - site.count(queue) in (0, 1)


def test_a_publisher_that_awaits_each_outcome_has_nothing_to_repeat(site, begin, bellhop):
    queue, daemon, accepted = site.queue(), bellhop(), 0
    sender = begin(daemon).sender(at(queue))
    with contextlib.suppress(Ended):
        for number in itertools.count():
            if number == 5:
                daemon.sigterm()
            accepted += sender.send(message(b"event")).outcome() == "accepted"
            sender.session.connection.listen(0.02)
    assert daemon.wait() == 0
    assert site.count(queue) == accepted
