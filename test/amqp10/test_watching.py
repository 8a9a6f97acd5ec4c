"""Metrics, the status and `bellhop tap` show clients of AMQP 1.0 as they show the others."""

import json

from common import LARGE, MIB, at, send
from support.admin import Admin, Changes
from support.amqp10 import message
from support.claims import MISSING, claim
from support.rabbitmq import wait_until

SECRET = "the-payload-of-a-customer"
TRACE = "4bf92f3577b34da6a3ce929d0e0e4736"


def test_publishes_claims_and_deliveries_are_counted(site, begin, bellhop):
    queue = site.queue()
    daemon = bellhop({"routes": [{"name": "orders", "match": {"routing_key": queue}}]})
    admin, session = Admin(daemon.admin_socket), begin(daemon)
    changes = Changes(admin)
    site.put(queue, claim(MISSING))
    send(session, at(queue), message(b"small"), message(LARGE))
    receiver = session.receiver(at(queue), credit=2)
    for _ in range(2):
        receiver.receive().accept()
    wanted = {("bellhop_publishes_total", "outcome=confirmed,route=orders"): 2,
              ("bellhop_offloads_total", "result=ok,store=claims"): 1,
              ("bellhop_offload_bytes_total", "store=claims"): len(LARGE),
              ("bellhop_deliveries_total", "kind=restored"): 1, ("bellhop_deliveries_total", "kind=relayed"): 1}
    wait_until(lambda: wanted.items() <= changes("bellhop_").items(), what=f"the counters {wanted}")
    wait_until(lambda: sum(changes("bellhop_parked_total").values()) == 1, what="the park's count")
    assert admin.metrics()["bellhop_sessions", "door=unix"] == 1
    session.connection.close()
    wait_until(lambda: admin.metrics()["bellhop_sessions", "door=unix"] == 0, what="the session's end")


def test_tap_shows_each_message_and_no_content(site, begin, bellhop, tap):
    queue, daemon = site.queue(), bellhop()
    watched, session = tap(daemon, "--json"), begin(daemon)
    application = {"traceparent": f"00-{TRACE}-00f067aa0ba902b7-01", "note": SECRET}
    send(session, at(queue), message(SECRET.encode(), subject=SECRET, application=application), message(LARGE))
    session.receiver(at(queue), credit=2)
    lines, [key] = watched.lines(4), daemon.objects()
    assert [(line["direction"], line["routing_key"], line["size"], line.get("key"), line.get("trace_id"))
            for line in lines] == [(direction, queue, *facts) for direction in ("publish", "delivery")
                                   for facts in ((len(SECRET), None, TRACE), (len(LARGE), key, None))]
    assert not any(line.get("message_id") for line in lines)
    assert lines[2]["queue"] == queue and SECRET not in json.dumps(lines) + daemon.log


def test_a_publish_too_large_for_the_broker_is_logged_and_counted_once(site, begin, bellhop):
    queue = site.queue()
    daemon = bellhop({"routes": [{"name": "whole", "match": {"routing_key": queue},
                                  "claim_check": {"enabled": False}}]})
    changes = Changes(Admin(daemon.admin_socket))
    # Only a link without a target may take more than the broker does, though this route stores nothing.
    transfer = begin(daemon).sender(None).send(message(bytes(17 * MIB), to=at(queue), message_id="huge"))
    assert transfer.outcome() == "rejected"
    daemon.wait_log(f"publish refused.* routing_key={queue} message_id=huge .*max_message_size")
    assert sum(changes("bellhop_publishes_total").values()) == 1
