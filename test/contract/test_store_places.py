"""Every kind of store has an id, and can take or give the copy of a dead letter's payload."""

import pytest

from support.bellhop import short_waits
from support.claims import body_of
from support.fleet import directory, wait_held
from support.retries import ERROR, publish, rule, verdict

LARGE = body_of(1_500_000)


def test_the_odd_reader_holds_and_the_odd_writers_message_is_parked(store, bellhop, site, tmp_path):
    elsewhere = {"prefix": store.prefix + "other/"} if store.prefix else directory(tmp_path / "other")
    writer, reader, odd = (bellhop({"stores": {"claims": {**store.config(), **keys}}}, env={**store.env, **waits})
                           for keys, waits in (({}, {}), ({}, {}), (elsewhere, short_waits(wrong_store=600_000))))
    queue = site.queue()
    assert publish(site.channel(writer.socket), "", queue, LARGE) == "ack"
    worker = site.worker(odd, queue)
    wait_held(odd)
    worker.close()
    assert site.worker(reader, queue).deliver().body == LARGE
    assert publish(site.channel(odd.socket), "", queue, LARGE) == "ack"
    site.wait_count(f"{queue}.parked", 1)
    assert "use different stores" in site.direct.get_wait(f"{queue}.parked").headers[ERROR]


@pytest.mark.parametrize("main, failed", [("this", "folder"), ("folder", "this")])
def test_a_dead_letters_payload_is_copied_between_kinds(store, bellhop, site, tmp_path, main, failed):
    queue, stores = site.queue(), {"this": store.config(), "folder": directory(tmp_path / "folder")}
    daemon = bellhop(rule(queue, stores=stores, claim_check={"store": main, "failed_store": failed}), env=store.env)
    worker = site.worker(daemon, queue)
    assert publish(worker, "", queue, LARGE) == "ack"
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    reader = bellhop({"stores": {failed: stores[failed]}}, env=store.env)
    assert site.worker(reader, f"{queue}.dlq").deliver().body == LARGE
