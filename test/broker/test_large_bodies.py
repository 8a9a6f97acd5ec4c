"""`status` names where the large bodies go."""

import json
import re

import pytest

from support.bellhop import run_cli
from support.retries import publish

LARGE = bytes(64 << 10)


def table(daemon):
    status = json.loads(run_cli("status", "--json", "-c", daemon.config_path).stdout)
    return [(each["exchange"], each["queue"], each["messages"], each["bytes"]) for each in status["large_bodies"]]


@pytest.mark.parametrize("offloads", [False, True])
def test_it_names_exchanges_and_queues_by_their_bytes(site, bellhop, offloads):
    daemon = bellhop({"claim_check": {"enabled": offloads}})
    channel = site.channel(daemon.socket)
    for each in [("amq.direct", "small", LARGE[1:]), ("", "jobs\x1b[2J", LARGE), ("amq.topic", "a", LARGE * 4),
                 ("amq.topic", "b", LARGE), ("", "amq.gen-1", LARGE), ("", "amq.gen-2", LARGE)]:
        assert publish(channel, *each) == "ack"
    assert table(daemon) == [("amq.topic", "", 2, 5 << 16), ("", "amq.gen-*", 2, 2 << 16),
                             ("", "jobs\x1b[2J", 1, 1 << 16)]
    text = run_cli("status", "-c", daemon.config_path).stdout
    assert re.search(rf"exchange amq.topic +{site.vhost} +2 +320", text) and "queue jobs" in text and "\x1b" not in text


def test_a_busy_queue_gets_into_a_full_table(site, bellhop):
    daemon = bellhop({"claim_check": {"enabled": False}})
    channel = site.channel(daemon.socket)
    for number in range(150):
        assert publish(channel, "", f"reply-{number}", LARGE * 2) == "ack"
        if number >= 100:
            assert publish(channel, "", "late", LARGE) == "ack"
    found = table(daemon)
    assert len(found) == 10 and found[0] == ("", "late", 50, 50 << 16)
