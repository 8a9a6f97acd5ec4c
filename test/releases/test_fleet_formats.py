"""Today's program reads a release's plans, marks, store id, retention record and carried fields."""

import json
import os
import pathlib
import subprocess
import time

import pytest
from fleet_scenario import CARRIED, FIELDS, PLACE, PLAN, RETENTION_RECORD, Site
from scenario import LARGE

from support.amqp.frames import decode_header
from support.bellhop import Bellhop, run_cli
from support.retries import ATTEMPT, REASON, publish

HERE = pathlib.Path(__file__).resolve().parent
RELEASES = sorted(path.parent for path in HERE.glob("*/fleet.json"))


@pytest.fixture(params=RELEASES, ids=lambda path: path.name)
def release(request):
    return request.param


@pytest.fixture
def messages(release):
    return json.loads((release / "fleet.json").read_text())["messages"]


@pytest.fixture
def site(release, rabbit, tmp_path):
    subprocess.run(["tar", "-xf", release / "fleet.tar.gz", "--no-same-owner", "-C", tmp_path], check=True)
    with Site(rabbit, tmp_path) as site:
        site.start()
        yield site


def stored_headers(message):
    return decode_header(bytes.fromhex(message["header"]))[1]["headers"]


def assert_whole(delivery):
    assert delivery.body == LARGE
    assert delivery.headers.items() >= FIELDS["headers"].items()
    assert {**delivery.properties, "headers": FIELDS["headers"]}.items() >= FIELDS.items()
    assert not delivery.headers.keys() & {CARRIED, PLACE, "bellhop-retry"}


def test_the_first_release_with_these_formats_has_each():
    messages = json.loads((HERE / "6d508ee8" / "fleet.json").read_text())["messages"]
    for headers in map(stored_headers, messages.values()):
        assert headers.keys() >= {PLAN, PLACE, CARRIED}
        assert isinstance(headers["price"], str) and "x-amqp-1.0-note" not in headers
    assert stored_headers(messages["marked"])["bellhop-retry"]["suspect"] == 1
    run = json.loads((HERE / "6d508ee8" / "amqp10.json").read_text())["messages"]["run"]
    assert CARRIED.encode().hex() in run["sections"]


def test_carried_fields_are_restored_at_every_step(site, messages):
    site.put_back(messages["started"])
    channel = site.channel()
    for queue in ("orders.pick", "packing", "orders.ship"):
        delivery = channel.get_wait(queue, no_ack=False)
        assert_whole(delivery)
        channel.ack(delivery.delivery_tag)


def test_a_plan_holds_its_run_at_a_sidecar_that_lacks_the_step(site, messages):
    site.daemon.restart({**site.config(), "pipelines": {}, "routes": []})
    site.put_back(messages["started"])
    worker = site.worker("orders.pick")
    site.daemon.wait_log("delivery held .*step 'pick'")
    site.daemon.reconfigure(pipelines=site.config()["pipelines"])
    worker.ack(worker.deliver().delivery_tag)
    assert_whole(worker.get_wait("packing", no_ack=False))


def test_a_marked_suspect_fails_its_attempt_at_the_next_crash(site, messages):
    exchange = messages["marked"]["exchange"]
    site.direct.call("exchange.declare", exchange=exchange, type="fanout", durable=True)
    site.direct.call("queue.bind", queue="packing", exchange=exchange)
    site.put_back(messages["marked"])
    worker = site.worker("packing")
    marked = worker.deliver()
    assert_whole(marked)
    assert (marked.exchange, marked.routing_key, marked.headers[ATTEMPT]) == ("orders", "pack", 1)
    worker.close()
    again = site.channel().get_wait("packing", no_ack=False)
    assert (again.headers[ATTEMPT], again.headers[REASON]) == (2, "worker lost")


def test_the_store_keeps_its_id(site, messages):
    assert publish(site.channel(), "shop", "new", LARGE) == "ack"
    assert site.direct.get_wait("orders.pick").headers[PLACE] == stored_headers(messages["started"])[PLACE]


def test_a_retention_record_protects_payloads_from_a_shorter_retention(site):
    payloads, store = site.daemon.objects(), site.folder / "claims"
    site.daemon.stop()
    shorter = Bellhop(site.config(retention="3d"), folder=site.folder / "other", start=False).config_path
    then = time.time() - 10 * 86400  # the same for all, so that no payload is older than the marker
    for path in store.iterdir():
        os.utime(path, (then, then))
    assert run_cli("sweep", "claims", "--config", shorter).returncode == 0
    assert site.daemon.objects() == payloads and payloads
    (store / RETENTION_RECORD).unlink()
    assert run_cli("sweep", "claims", "--config", shorter).returncode == 0
    assert not site.daemon.objects()
