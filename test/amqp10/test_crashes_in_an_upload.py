"""A session outlives its client for an upload. The broker must count that client's deliveries as it does directly."""

import pytest

from common import LARGE, QUIET_S, at
from support import rabbitmq
from support.amqp10 import message


@pytest.mark.parametrize("ending", ["crash", "close", "end", "detach"])
def test_a_delivery_count_is_the_same_as_directly(site, begin, bellhop, gate, ending):
    if rabbitmq.version() < (4, 3):
        pytest.skip("earlier brokers count every return")

    def count_after_leaving(daemon, word):
        jobs, results, session = site.queue("quorum", word), site.queue(word=f"{word}-results"), begin(daemon)
        site.put(jobs, b"job")
        worker = session.receiver(at(jobs), credit=1)
        worker.receive()
        gate.close()
        session.sender(at(results)).send(message(LARGE))
        session.wait_sent()
        if ending == "detach":
            session.send("detach", handle=worker.handle, closed=True)
        elif ending == "end":
            session.send("end")
        elif ending == "close":
            session.connection._send_close()
        site.direct.expect_nothing(QUIET_S)
        session.connection.abort()
        site.direct.expect_nothing(QUIET_S)
        gate.open()
        site.wait_count(results, 1)
        return begin().receiver(at(jobs), credit=1).receive().header.delivery_count or 0

    direct = count_after_leaving(None, "direct")
    assert count_after_leaving(bellhop(env=gate.env), "jobs") == direct
    assert direct == (ending != "detach")
