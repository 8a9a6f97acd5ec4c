"""The two ways in which an event starts a run (docs/routes.md, "Start a run from an event")."""

from support.retries import nack
from support.runs import Tracked, run_of


def test_a_route_takes_an_event_from_its_subscribers_and_a_binding_does_not(site, bellhop):
    subscriber = site.queue()
    site.direct.call("exchange.declare", exchange="orders", type="topic")
    site.direct.call("queue.bind", queue=subscriber, exchange="orders", routing_key="#")
    line = Tracked(site, bellhop, {"name": "reserve", "undo": True}, "charge", advance="ack", declare=True)
    line.start(b"routed")
    assert (line.take("reserve").body, site.count(subscriber)) == (b"routed", 0)

    line.channel = site.channel(line.sidecar("without-route", routes=[]).socket)
    site.direct.call("queue.bind", queue=line.queue("reserve"), exchange="orders", routing_key="#")
    line.start(b"bound")
    assert site.direct.get_wait(subscriber).body == b"bound"
    line.channel.ack(line.take("reserve").delivery_tag)
    failed = line.take("charge")
    nack(line.channel, failed, False)
    assert (failed.body, run_of(line.take("reserve.undo"))) == (b"bound", run_of(failed))
