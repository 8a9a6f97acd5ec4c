"""Each publish that bellhop neither passes on nor nacks is counted and logged."""

import re

from support.admin import Admin
from support.bellhop import short_waits
from support.rabbitmq import wait_until

LARGE = b"x" * 70_000


def assert_dropped(here, count):
    admin = Admin(here.daemon.admin_socket)
    here.client.abort()
    here.fake.close()
    wait_until(lambda: not admin.status()["sessions"], 30, "the session's end")
    metrics = admin.metrics()
    assert metrics["bellhop_publishes_dropped_total", ""] == admin.status()["publishes_dropped"] == count
    assert metrics["bellhop_publishes_total", "outcome=refused,route=(no route)"] == count
    here.daemon.sigterm()
    here.daemon.wait()
    assert sum(int(times or 1) for times in re.findall(r"publish dropped(?:.* times=(\d+))?", here.daemon.log)) == count


def wait_until_read(here):
    here.client.publish(2, "", "q", b"on another channel")
    here.leg.expect("basic.publish", 2)


def test_the_refused_one_those_behind_it_and_those_that_cross_the_close(stage, gate):
    here = stage(env=gate.env)
    gate.close()
    here.client.publish(1, "", "q", LARGE)
    here.client.publish(1, "bellhop.route", "unknown", b"refused")
    for body in b"small", LARGE, b"":
        here.client.publish(1, "", "q", body)
    wait_until_read(here)
    gate.open()
    here.leg.expect("basic.publish", 1)
    here.leg.expect("channel.close", 1)
    for body in b"late", LARGE:
        here.client.publish(1, "", "q", body)
    wait_until_read(here)
    assert_dropped(here, 6)


def test_those_that_are_queued_stalled_or_unread_when_the_broker_is_lost(stage, gate):
    here = stage({"limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}},
                 env={**gate.env, **short_waits(broker_outage=500)})
    gate.close()
    for body in LARGE, b"queued":
        here.client.publish(1, "", "q", body)
    wait_until_read(here)
    for body in LARGE, b"unread", b"unread":
        here.client.publish(1, "", "q", body)
    here.fake.close()
    here.client.expect("connection.close")
    gate.open()
    assert_dropped(here, 5)
