"""The descriptor of a connection that never opened may be a client's later."""

import socket

from support.claims import Side
from support.publishing import publisher


def test_a_stall_after_failed_connects_closes_no_client(bellhop, broker, name):
    # While its one place in the backlog is taken, the kernel ignores further connections.
    with socket.create_server(("127.0.0.1", 0), backlog=0) as bucket, socket.create_connection(bucket.getsockname()):
        daemon = bellhop({"stores": {"archive": {
            "type": "s3", "endpoint": f"http://127.0.0.1:{bucket.getsockname()[1]}", "bucket": "claims",
            "access_key": "key", "secret_key": "secret", "probe": False, "timeout": "1s", "retries": 0}}})
        queue, up = Side(broker, name()).queue, publisher(daemon)
        for _ in range(8):
            up.channel.publish("", queue, bytes(100_000))
        assert set(up.channel.confirms(8).values()) == {"nack"}

        others = [publisher(daemon) for _ in range(4)]
        bucket.listen(16)  # it now takes connections, and never answers
        up.channel.publish("", queue, bytes(100_000))
        up.channel.expect("basic.nack", delivery_tag=9)
        for other in others:
            other.channel.publish("", queue, b"small")
            other.channel.expect("basic.ack")
