"""Without a broker, a client is offered the heartbeat that the spool remembers."""

import pytest

from support import amqp
from support.rabbitmq import wait_until


@pytest.mark.parametrize("has_had_a_client", [False, True])
def test_the_remembered_heartbeat_is_offered(spooling, broker, has_had_a_client):
    it = spooling()
    if has_had_a_client:
        it.publisher().client.close()
    else:
        wait_until(lambda: it.admin.get("/readyz").status == 200, what="bellhop's own login")
    it.broker_leaves()
    assert amqp.connect(it.daemon.socket).tuned.heartbeat == broker.tuned.heartbeat == 60
