"""RabbitMQ 3 has no AMQP 1.0 of its own. The label amqp10 has the tests with RabbitMQ 4."""

import pytest

from support import amqp, amqp10
from support.rabbitmq import version


@pytest.mark.skipif(version() >= (4, 0), reason="this broker speaks AMQP 1.0")
@pytest.mark.parametrize("login", [{}, {"username": "guest", "password": "guest"}], ids=["relayed", "configured"])
def test_a_client_is_refused_and_the_log_names_the_version(bellhop, login):
    daemon = bellhop({"broker": login})
    with pytest.raises(amqp10.Ended) as refused:
        amqp10.connect(daemon.socket).session()
    assert refused.value.condition == "amqp:not-implemented" and "RabbitMQ 4.0" in refused.value.description
    daemon.wait_log(r"RabbitMQ 4\.0")
    amqp.connect(daemon.socket).close()
