"""The histograms of a step's wait and work, and the header that waits are measured from."""

import time

from support import slips
from support.admin import Admin
from support.amqp import Typed
from support.retries import nack, publish
from support.stuck_shop import StuckShop, broker_of

SENT_AT = "bellhop-sent-at"


def now_ms():
    return int(time.time() * 1000)


def histogram(daemon, pipeline, step, kind):
    metrics = Admin(daemon.admin_socket).metrics()
    return [metrics[f"bellhop_step_{kind}_seconds_{part}", f"pipeline={pipeline},step={step}"]
            for part in ("count", "sum")]


def test_each_attempt_counts_one_wait_and_one_work(bellhop, site, name):
    shop = StuckShop(site, name("shop"))
    daemon = bellhop(shop.config)
    shop.connect(daemon)
    began = time.monotonic()
    shop.finished_run()
    shop.undone_run()
    for step, attempts in {"validate": 2, "reserve": 2, "charge": 3, "dispatch": 1, "reserve.undo": 1}.items():
        for kind in ("wait", "work"):
            count, seconds = histogram(daemon, shop.name, step, kind)
            assert count == attempts and seconds <= time.monotonic() - began, (step, kind)


def test_a_wait_runs_from_the_send_and_work_from_the_delivery(bellhop, site, name):
    shop = StuckShop(site, name("shop"))
    daemon = bellhop(shop.config)
    shop.connect(daemon)
    an_hour_ago = {SENT_AT: Typed("l", now_ms() - 3_600_000)}
    site.put(shop.queue("reserve"), b"old", headers=an_hour_ago)
    nack(shop.channel, shop.take("reserve"))  # it has no retries, so it is delivered again at once
    delivery = shop.take("reserve")
    time.sleep(0.2)  # the work
    before = now_ms()
    slips.hop(shop.channel, delivery, b"")
    assert before <= shop.take("charge").headers[SENT_AT] <= now_ms()
    waits, wait_s = histogram(daemon, shop.name, "reserve", "wait")
    works, work_s = histogram(daemon, shop.name, "reserve", "work")
    assert waits == 1 and wait_s >= 3600 and works == 2 and 0.19 <= work_s < 3600

    site.put(shop.queue("dispatch"), b"", headers={SENT_AT: Typed("l", 2**63 - 1)})
    site.put(shop.queue("dispatch"), b"", headers={SENT_AT: "soon"})
    shop.take("dispatch"), shop.take("dispatch")
    assert histogram(daemon, shop.name, "dispatch", "wait") == [1, 0]


def test_every_start_has_its_own_time(bellhop, site, name):
    """Starts without headers repeat a kept stamp."""
    shop = StuckShop(site, name("shop"))
    shop.connect(bellhop(shop.config))
    for properties in [{}] * 5 + [{"headers": {SENT_AT: Typed("l", 1)}}]:
        before = now_ms()
        assert publish(shop.channel, "", "order", b"x" * 10, **properties) == "ack"
        delivery = shop.take("validate")
        assert before <= delivery.headers[SENT_AT] <= now_ms() and delivery.headers_raw.count(SENT_AT.encode()) == 1


def test_a_plain_pipeline_gets_no_header_and_still_counts_work(bellhop, site, name):
    line = slips.Line(site.direct, name("line"), "only")
    daemon = bellhop({"broker": broker_of(site), "pipelines": {line.name: {"steps": line.steps}},
                      "routes": [{"name": "all", "slip": {"pipeline": line.name}}]})
    worker = site.channel(daemon.socket)
    assert publish(worker, "orders", "new", b"x") == "ack"
    job = worker.get_wait(line.queue("only"), no_ack=False)
    assert SENT_AT not in job.headers
    worker.ack(job.delivery_tag)
    worker.close()
    assert histogram(daemon, line.name, "only", "work")[0] == 1
