"""The network drops every packet to the broker. The spool takes over long before the heartbeats would notice."""

from support import http
from support.backlog import bodies, state, wait_for
from support.cable import Cable

BEFORE_HEARTBEATS_S = 30


def test_a_publisher_is_confirmed_from_the_spool_unless_that_would_nack_another_publish(spooling):
    it = spooling()
    up, mixed = it.publisher(), it.publisher()
    cable = Cable(it.proxy)
    cable.pull()
    mixed.channel.publish("", it.plain, b"plain")
    mixed.channel.publish("", it.queue, b"mixed")
    up.channel.publish("", it.queue, b"spooled")
    up.channel.expect("basic.ack", timeout=BEFORE_HEARTBEATS_S)
    mixed.channel.expect_nothing(1.5)  # each session looks at its socket once a second
    assert state(it.daemon)["appended"] == 1

    cable.plug()
    assert mixed.channel.confirms(2, timeout=60) == {1: "ack", 2: "ack"}
    wait_for(it.daemon, waiting=0)
    assert sorted(bodies(it.direct, it.queue)) == [b"mixed", b"spooled"]
    assert bodies(it.direct, it.plain) == [b"plain"]


def test_requests_that_the_broker_never_got_are_answered_from_memory(spooling):
    it = spooling()
    requests = [("channel.open", 2, {}), ("basic.qos", 1, {"prefetch_count": 1}), ("confirm.select", 1, {}),
                ("queue.declare", 1, {"queue": it.queue, "durable": True}), ("channel.close", 1, {"reply_code": 200})]
    ups = [it.publisher() for _ in requests]
    for up in ups:
        up.channel.declare(it.queue, durable=True)
        up.channel.publish("", it.queue, b"before")
        up.channel.expect("basic.ack")
    Cable(it.proxy).pull()
    for up, (method, channel, arguments) in zip(ups, requests):
        up.client.send(channel, method, **arguments)
    for up, (method, channel, _) in zip(ups, requests):
        up.client.expect(method + "-ok", channel, timeout=BEFORE_HEARTBEATS_S)
        up.client.channel(3).publish("", it.queue, b"after")
    wait_for(it.daemon, waiting=len(ups))
    it.broker_leaves()


def test_an_http_publish_gets_202(spooling):
    it = spooling({"http": {"enabled": True, "publish": [""]}})
    door = http.Door(it.daemon.socket)
    assert door.post(f"/v1/queues/{it.queue}", b"before").status < 300
    cable = Cable(it.proxy)
    cable.pull()
    assert door.post(f"/v1/queues/{it.queue}", b"during", timeout=90).status == 202
    cable.plug()
    wait_for(it.daemon, waiting=0, forwarded=1)
    assert bodies(it.direct, it.queue) == [b"before", b"during"]
