"""What a threshold would do: the sizes of publishes in /metrics and in `status`."""

import re

import pytest

from support.admin import Admin
from support.bellhop import run_cli
from support.retries import publish


@pytest.mark.parametrize("has_claims", [True, False])
def test_sizes_are_counted_with_and_without_claims(bellhop, site, has_claims):
    daemon = bellhop({"claim_check": {"enabled": has_claims}, "limits": {"message_bytes": "2MiB"},
                      "routes": [{"name": "scans", "match": {"routing_key": "scan"}}]})
    channel, admin = site.channel(daemon.socket), Admin(daemon.admin_socket)
    sent = [("note", 0), ("note", 100), ("note", 65536), ("scan", 65537), ("scan", (1 << 20) + 1)]
    for key, size in sent:
        assert publish(channel, "", key, bytes(size)) == "ack"
    channel.publish("", "scan", bytes(3 << 20))  # refused, so not counted
    channel.wait_for(("basic.nack", "channel.close"))

    metrics = admin.metrics()
    buckets = [count for (name, _), count in metrics.items() if name == "bellhop_publish_size_bytes_bucket"]
    assert buckets == [2, 3, 4, 4, 5, 5, 5]
    assert metrics["bellhop_publish_size_bytes_sum", ""] == sum(size for _, size in sent)
    assert metrics["bellhop_store_info", f"id={admin.status()['stores'][0]['id']},store=claims"] == 1
    said = re.sub(" +", " ", run_cli("status", "-c", daemon.config_path).stdout)
    assert ("above 64 KiB above 1 MiB above 16 MiB\n all publishes 40.0 % / 94.4 % 20.0 % / 88.9 % none\n"
            " by scans 100.0 % / 100.0 % 50.0 % / 94.1 % none\n by (no route) none none none\n") in said
