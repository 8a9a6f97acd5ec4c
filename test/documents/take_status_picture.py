"""Takes docs/status-page.png: a shop runs for the ten minutes that the page's graphs show, and loses its last worker.

    PYTHONPATH=test /usr/bin/python3 test/documents/take_status_picture.py

It needs RabbitMQ, Chromium and a built bellhop (or BELLHOP_BIN).
"""

import math
import random
import tempfile
import threading
import time

from support import slips
from support.amqp import ConnectionClosed
from support.bellhop import Bellhop
from support.browser import Browser, forwarded
from support.documents import ROOT
from support.rabbitmq import Node
from support.retries import Site, publish, verdict

DURATION_S, DISPATCH_ENDS_S = 600, 480
BAD_ORDERS = {170: b"postcode", 300: b"card", 420: b"card"}  # by the second at which they are placed
PIPELINE = {"declare": True, "advance": "ack", "track": True, "retry": ["1s"],
            "steps": ["validate", {"name": "reserve", "undo": True}, "charge", "dispatch"]}
# The version would date the picture, and the tables at the page's end would double its height.
TRIM = """document.head.insertAdjacentHTML('beforeend',
    '<style>#about, #waits ~ * { display: none !important }</style>')"""


def work(channel, step, work_s, until, undone):
    while time.monotonic() < until:
        try:
            order = channel.deliver(timeout=DURATION_S)
        except ConnectionClosed:  # the picture is taken
            return
        time.sleep(work_s * random.uniform(0.5, 1.5))
        if (step, order.body) == ("validate", b"postcode"):
            verdict(channel, "bellhop.fail", order, 'no such postcode: "N1 9ZZ"')
        elif (step, order.body) == ("charge", b"card"):
            verdict(channel, "bellhop.retry", order, "card declined")
        else:
            channel.ack(order.delivery_tag)
        if step == "reserve.undo":
            undone.append(order.headers[slips.RUN])
            return
    channel.close()


def run_shop(site, daemon):
    """The id of a run that was undone."""
    began, undone, bad = time.monotonic(), [], dict(BAD_ORDERS)
    workers = [("validate", 0.06), ("reserve", 0.1), ("charge", 0.4), ("charge", 0.4), ("dispatch", 0.15),
               ("reserve.undo", 0.15), ("reserve.undo", 0.15)]
    for step, work_s in workers:
        channel = site.worker(daemon, f"fulfilment.{step}", prefetch=1)
        until = began + (DISPATCH_ENDS_S if step == "dispatch" else math.inf)
        threading.Thread(target=work, args=(channel, step, work_s, until, undone), daemon=True).start()
    publisher = site.channel(daemon.socket)
    while (second := int(time.monotonic() - began)) < DURATION_S:
        due = [each for each in bad if each <= second]
        assert publish(publisher, "orders", "new", bad.pop(due[0]) if due else bytes(900)) == "ack"
        time.sleep(random.uniform(0.5, 1.5) / (2.2 + math.sin(second / 55)))
    return undone[-1]


def main():
    node = Node.start()
    config = {"service": "orders", "broker": {"url": node.url, "username": "guest", "password": "guest"},
              "pipelines": {"fulfilment": PIPELINE},
              "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": "fulfilment"}}]}
    with Bellhop(config, expect_exit=None) as daemon, forwarded(daemon.admin_socket) as url, \
            tempfile.TemporaryDirectory() as folder, Browser(folder) as browser:
        daemon.wait_log("pipelines declared", 90)
        browser.open(url)  # bellhop notes the queues' depths only while somebody looks
        run = run_shop(Site(node, "/", None), daemon)
        browser.value(f"location.hash = 'run={run}'")
        browser.wait("['.step.stuck', '#runs td', '#run-now'].every((each) => document.querySelector(each))")
        browser.value(TRIM)
        (ROOT / "docs/status-page.png").write_bytes(browser.screenshot())


if __name__ == "__main__":
    main()
