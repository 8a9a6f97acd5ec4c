"""The scenario for releases since 6d508ee8: plans, marks, store ids, retention records and carried fields.

`record_fleet` has a release write them on RabbitMQ 4, and test_fleet_formats.py gives them to today's program.
"""

import decimal

import rules_scenario
from rules_scenario import DELAY
from scenario import PROPERTIES

from support.retries import TIMEOUT_S

PLAN, PLACE, CARRIED = "x-bellhop-plan", "bellhop-claim-place", "x-bellhop-fields"
RETENTION_RECORD = f".bellhop-retention.{30 * 86400}"
# RabbitMQ's conversion to AMQP 1.0 would change or lose each of these, or fail at it.
FIELDS = {**PROPERTIES, "cluster_id": "north",
          "headers": {"price": decimal.Decimal("12.50"), "items": {"nails": [1, 2]}, "x-amqp-1.0-note": "hello",
                      "x-total": {"net": decimal.Decimal("2.5")}, "x-tenant": None}}


class Site(rules_scenario.Site):
    """`folder` has the store."""

    def config(self, retention="30d"):
        steps = ["pick", {"name": "pack", "queue": "packing"}, "ship"]
        return {"service": "shop", "broker": {"url": self.url, "username": "guest", "password": "guest"},
                "stores": {"claims": {"type": "filesystem", "path": str(self.folder / "claims"),
                                      "retention": retention}},
                "claim_check": {"threshold": "1KiB"},
                "pipelines": {"orders": {"declare": True, "advance": "ack", "retry": [DELAY], "steps": steps}},
                "routes": [{"name": "orders", "match": {"exchange": "shop"}, "slip": {"pipeline": "orders"}}]}

    def start(self):
        self.direct.declare("packing", durable=True)
        super().start().wait_log("pipelines declared .* refused=0 different=0", TIMEOUT_S)

    def worker(self, queue):
        channel = self.channel()
        channel.call("basic.consume", queue=queue)
        return channel
