"""The spools that `record_spools` has a release leave, one of each format version, and what they hold.

Each owes the broker an exchange, its queues and their bindings. They were declared by a client that has left, so the
messages reach a queue only if those declarations are made. One of the queues gets no message.
"""

import contextlib

from support import packing
from support.always import route

ARCHIVE = "spools.tar.gz"
VHOST = "releases-spools"
# The values of spool.when, by the format version that the spool needs. Only a waiting upload needs version 2.
WHEN = {1: "outage", 2: "always"}
EXCHANGE, PLAIN, SEALED, IDLE = "site", "plain", "sealed", "idle"
ARGUMENTS = {"x-max-length": 1000}
PROPERTIES = {"content_type": "application/json", "message_id": "order-1", "delivery_mode": 2}
HEADERS = {"tenant": "Zoë", "attempt": 3}
# It had waited for longer than spool.max_age when the others came.
SET_ASIDE = packing.orders(1200, seed=0)
WAITING = {PLAIN: [b"before a payload", packing.orders(2000, seed=1), b"behind it", packing.orders(1500, seed=2)],
           SEALED: [packing.orders(20_000, seed=3)]}


@contextlib.contextmanager
def empty_vhost(node, vhost=VHOST):
    node.add_vhost(vhost)
    try:
        node.set_permissions("guest", vhost=vhost)
        yield
    finally:
        node.delete_vhost(vhost)


def config(folder, url, key, version):
    def store(name, **keys):
        return {"type": "filesystem", "path": str(folder / name), **keys}

    return {"broker": {"url": url, "username": "guest", "password": "guest"},
            "spool": {"path": str(folder / "spool"), "when": WHEN[version], "max_age": "3650d"},
            "stores": {PLAIN: store(PLAIN), SEALED: store(SEALED, **packing.settings(key))},
            "claim_check": {"store": PLAIN, "threshold": "1KiB"},
            "routes": [route(PLAIN, PLAIN), route(SEALED, SEALED, claim_check={"store": SEALED})]}


def declare(channel):
    channel.call("exchange.declare", exchange=EXCHANGE, type="direct", durable=True)
    for queue in PLAIN, SEALED, IDLE:
        channel.declare(queue, durable=True, arguments=ARGUMENTS)
        channel.call("queue.bind", queue=queue, exchange=EXCHANGE, routing_key=queue)
