"""For the tests of publishes without confirms that the spool takes. `it` is a spool.Spooling."""


def drops(it):
    return it.admin.status()["publishes_dropped"]


def consumed(it, queue, number):
    it.direct.call("basic.consume", queue=queue, no_ack=True)
    return [it.direct.expect("basic.deliver").body for _ in range(number)]


def flood(it, sent):
    """Returns when the client is blocked. bellhop reads 4 MiB beyond that."""
    up = it.publisher(confirm=False)
    for body in sent:
        up.channel.publish("", it.plain, body)
    assert "no room" in up.client.expect("connection.blocked").reason
    return up
