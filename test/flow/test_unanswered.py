"""What the broker leaves unanswered shows as a wait."""

from support.admin import Admin
from support.bellhop import short_waits
from support.rabbitmq import wait_until


def test_confirms_and_gets(stage):
    here = stage(env=short_waits(long_wait=300))

    def waits():
        return {each["kind"]: each["count"] for each in Admin(here.daemon.admin_socket).status()["long_waits"]}

    here.client.send(1, "confirm.select")
    here.leg.answer("confirm.select", 1)
    for _ in range(3):
        here.client.publish(1, "", "q", b"small")
    here.client.send(2, "basic.get", queue="q")
    wait_until(lambda: waits() == {"publish": 3, "request": 1}, 30, "both waits")
    here.leg.send(1, "basic.ack", delivery_tag=3, multiple=True)
    here.leg.send(2, "basic.get-empty")
    wait_until(lambda: not waits(), 30, "their end")
