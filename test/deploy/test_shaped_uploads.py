"""The recipe for `tc` in docs/many-sites.md limits the uploads, and leaves the broker's traffic alone."""

import os
import re

import pytest

from support import amqp
from support.s3 import S3rver
from support.sites import TIMEOUT_S, block_with, replaced
from support.thin_link import ThinLink, current_namespace, run_in

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can shape a link")

SCAN_BYTES = 300_000


def run_at_site(link, script):
    with link.site(), current_namespace() as namespace:
        return run_in(namespace, script)


def test_only_the_upload_is_limited(bellhop, rabbit, broker, name, tmp_path):
    (tmp_path / "bucket").mkdir()
    direct = broker.channel()
    queue = direct.declare(name(), durable=True, arguments={"x-expires": 600_000})
    with S3rver(tmp_path / "bucket") as s3, ThinLink(1000) as link:
        run_at_site(link, replaced(block_with("sh", "tc qdisc"), {"eth0": "wan", "443": str(s3.port)}))
        config = {"broker": {"url": f"amqp://guest:guest@{link.across(rabbit.port)}"},
                  "stores": {"oslo": s3.store(endpoint=f"http://{link.across(s3.port)}", probe=False)},
                  "spool": {"path": str(tmp_path / "spool"), "when": "always"},
                  "routes": [{"name": "all", "durability": "spool"}]}
        with link.site():
            site = bellhop(config)

        def limited_bytes_after(body):
            with amqp.connect(site.socket, TIMEOUT_S) as client:
                client.channel().publish("", queue, body)
                direct.get_wait(queue, timeout=TIMEOUT_S)
            return int(re.search(r"Sent (\d+) bytes", run_at_site(link, "tc -statistics class show dev wan"))[1])

        assert limited_bytes_after(b"an event") == 0
        assert limited_bytes_after(os.urandom(SCAN_BYTES)) > SCAN_BYTES
        site.stop()
