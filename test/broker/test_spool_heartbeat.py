"""Without a broker, a client is offered the heartbeat that the spool remembers."""

import pytest

from support import amqp


@pytest.mark.parametrize("has_had_a_client", [False, True])
def test_the_remembered_heartbeat_is_offered(spooling, broker, has_had_a_client):
    it = spooling()
    if has_had_a_client:
        it.publisher().client.close()
    else:
        it.daemon.wait_log("broker lets bellhop in")
    it.broker_leaves()
    assert amqp.connect(it.daemon.socket).tuned.heartbeat == broker.tuned.heartbeat == 60
