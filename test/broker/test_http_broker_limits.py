"""HTTP requests within a broker's own limits of channels and connections."""

import contextlib

import pytest

from support import rabbitmq
from support.http import Wire, request
from support.publishing import count


@pytest.fixture(scope="module")
def own_rabbit():
    node = rabbitmq.Node.start(config="channel_max = 24\n")
    yield node
    node.stop()


def test_a_burst_of_publishes_stays_within_channel_max(own_rabbit, door):
    door = door()
    publish = request("POST", f"/v1/queues/{door.queue}", body=b"x")
    for burst_count in (60, 150):  # before and after a connection has learned the limit
        with contextlib.ExitStack() as stack:
            with door.daemon.frozen():
                wires = [stack.enter_context(contextlib.closing(Wire(door.address))) for _ in range(burst_count)]
                for wire in wires:
                    wire.send(publish)
            assert [wire.answer().status for wire in wires] == [204] * burst_count
    assert count(door.direct, door.queue) == 210
