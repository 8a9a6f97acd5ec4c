"""A drain has no time to copy a parked message's payload to claim_check.failed_store."""

from support.bellhop import short_waits
from support.claims import body_of, claim, put_object
from support.fleet import directory


def test_a_payload_that_a_drain_parks_without_a_copy_is_logged(bellhop, site, gate, tmp_path):
    queue = site.queue()
    daemon = bellhop({"stores": {each: directory(tmp_path / each) for each in ("claims", "failed")},
                      "claim_check": {"store": "claims", "failed_store": "failed"}},
                     env={**gate.env, **short_waits(silent_store=300)})
    key = put_object(tmp_path / "claims", body_of(300_000))
    gate.close(300_000, "pread")
    site.put(queue, claim(key))
    consumer = site.channel(daemon.socket)
    consumer.call("basic.consume", queue=queue, no_ack=True)
    daemon.wait_log("delivery held")

    daemon.sigterm()
    consumer.client.expect_close(320)
    site.wait_count(f"{queue}.parked", 1)
    gate.open()
    assert daemon.wait() == 0
    assert site.direct.get_wait(f"{queue}.parked").body == claim(key)
    daemon.wait_log(f"payload not copied.*{key}")
