"""AMQP 1.0 refuses a sender's link instead of its publish. `status` reports that in the same way."""

import pytest

from common import at, send
from support.admin import Admin
from support.amqp10 import Ended, message


def test_a_refused_sender_is_a_problem_and_a_refused_receiver_is_none(site, begin, bellhop, name):
    user, queue = name("user"), site.queue()
    site.node.add_user(user, "secret", write="^$", read="^$", vhost=site.vhost)
    daemon = bellhop({"broker": {"url": site.node.url, "username": user, "password": "secret"}})
    admin = Admin(daemon.admin_socket)
    with pytest.raises(Ended, match="unauthorized"):
        begin(daemon).receiver(at(queue), credit=1).receive()
    assert admin.status()["problems"] == []
    with pytest.raises(Ended, match="unauthorized"):
        send(begin(daemon), "/exchanges/amq.direct/key", message(b"hello"))
    assert [(each["kind"], each["subject"]) for each in admin.status()["problems"]] == [
        ("forbidden", "exchange 'amq.direct'")]
