"""With `spool.when: always`, the broker's alarm holds up no publisher."""

from support import http
from support.always import LARGE, Always
from support.backlog import numbered, state


def test_a_publisher_is_confirmed_during_an_alarm(spooling, own_rabbit, tmp_path):
    it = Always(spooling, tmp_path, {"http": {"enabled": True, "publish": [""]}})
    own_rabbit.block()
    try:
        it.send(it.events, *numbered(20), LARGE)
        assert http.Door(it.daemon.socket).post(f"/v1/queues/{it.events}", b"by http").status == 202
        it.up.client.channel().declare(it.events, durable=True)
        assert state(it.daemon)["waiting"] == 22
    finally:
        own_rabbit.unblock()
    it.expect(it.events, *numbered(20), LARGE, b"by http")
    it.wait_drained()
