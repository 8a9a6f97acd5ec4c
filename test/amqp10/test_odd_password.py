"""A session of AMQP 1.0 also logs what is odd about a configured password that the broker refuses."""

import pytest

from support import amqp10


def test_a_line_break_is_named(bellhop):
    daemon = bellhop({"broker": {"username": "guest", "password": "${WORD}"}}, env={"WORD": "hush\n"})
    with pytest.raises(amqp10.Ended):
        amqp10.connect(daemon.socket)
    daemon.wait_log("the broker has refused the login.*the password ends in a line break")
    assert "hush" not in daemon.log
