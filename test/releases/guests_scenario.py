"""The spool that `record_guests` has a release leave: publishes without confirms, on a spooling route and another."""

from support import packing
from support.always import route

ARCHIVE = "guests.tar.gz"
VHOST = "releases-guests"
ORDERS, READINGS = "orders", "readings"
HEADERS = {"tenant": "Zoë"}
# The second body of each becomes a claim.
WAITING = {queue: [queue.encode(), packing.orders(2000, seed=seed), b"behind a claim"]
           for seed, queue in enumerate((ORDERS, READINGS))}


def config(folder, url):
    return {"broker": {"url": url, "username": "guest", "password": "guest"},
            "spool": {"path": str(folder / "spool"), "max_age": "3650d"},
            "stores": {"claims": {"type": "filesystem", "path": str(folder / "claims")}},
            "claim_check": {"threshold": "1KiB"},
            "routes": [route(ORDERS, ORDERS)]}
