"""Many sessions on a few loops: what an idle one costs."""

import contextlib
import os

import pytest

from support.bellhop import short_waits
from support.rabbitmq import TIME_FACTOR, wait_until

SESSION_KIB = 48
measures_memory = pytest.mark.skipif(TIME_FACTOR != 1, reason="a sanitizer's own memory says nothing of the daemon's")


@pytest.fixture
def crowd(stage, request):
    """A stage whose loops all run; .more(count) opens sessions with channel 1 and gives each (client, leg)."""
    here = stage({"limits": {"sessions": 1000}}, env=getattr(request, "param", None))
    with contextlib.ExitStack() as ends:
        def more(count):
            pairs = [here.fake.connect(here.daemon.socket, channels=(1,), heartbeat=0) for _ in range(count)]
            for client, _ in pairs:
                ends.callback(client.abort)
            return pairs

        here.more = more
        for pair in more(16):
            exchange(*pair, 1, b"what is made once")
        yield here


def exchange(client, leg, tag, body, count=1):
    """Messages go up in one write, and one as large as all of them comes down."""
    client.send_raw(b"".join(client.publish_frames(1, "", "q", body)) * count)
    for _ in range(count):
        assert leg.published(1).body == body
    leg.deliver(1, "c", tag, body * count)
    assert client.wait_for("basic.deliver").body == body * count


@measures_memory
def test_each_idle_session_costs_the_same_little_memory_and_no_thread(crowd):
    def threads():
        return len(os.listdir(f"/proc/{crowd.daemon.pid}/task"))

    threads_before, each_kib = threads(), []
    for _ in range(3):
        before = crowd.daemon.memory_kib("RssAnon")
        crowd.more(140)
        each_kib.append((crowd.daemon.memory_kib("RssAnon") - before) / 140)
    assert max(each_kib) <= SESSION_KIB and each_kib[-1] <= each_kib[0] + 4, each_kib
    assert threads() <= threads_before


@measures_memory
@pytest.mark.parametrize("crowd", [short_waits(session_tick=1000, housekeeping=1000)], indirect=True, ids=["soon"])
def test_sessions_that_were_busy_give_their_buffers_back_and_go_on(crowd):
    before = crowd.daemon.memory_kib("RssAnon")
    pairs = crowd.more(150)
    for pair in pairs:
        exchange(*pair, 1, b"x" * 2000, count=30)
    wait_until(lambda: crowd.daemon.memory_kib("RssAnon") - before <= SESSION_KIB * len(pairs), timeout=60,
               what="the buffers of idle sessions are given back")
    for pair in pairs:
        exchange(*pair, 2, b"again")


@measures_memory
@pytest.mark.parametrize("crowd", [short_waits(session_tick=1000, housekeeping=1000)], indirect=True, ids=["soon"])
def test_a_few_sessions_give_their_buffers_back_too(crowd):
    pairs = crowd.more(15)
    before = crowd.daemon.memory_kib("RssAnon")
    for pair in pairs:
        exchange(*pair, 1, b"x" * 2000, count=30)
    wait_until(lambda: crowd.daemon.memory_kib("RssAnon") - before <= 2 * SESSION_KIB * len(pairs), timeout=30,
               what="the buffers of idle sessions are given back")
