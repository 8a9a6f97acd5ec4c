"""`check --broker` and `doctor` with a user who has only the permissions of the file's role."""

import pytest

from support.locked_broker import LockedBroker, command, findings

OTHERS = {"pipelines": {"p": {"advance": "publish",
                              "steps": [{"name": "a", "undo": True}, {"name": "b", "queue": "theirs"}, "c"],
                              "retry": ["1s"]}},
          "queues": [{"match": "mine", "retry": ["1s"]}, {"match": "other", "retry": ["1s"]}]}


@pytest.fixture
def shop(rabbit, bellhop, tmp_path):
    with LockedBroker(rabbit, bellhop, tmp_path) as made:
        yield made


def test_check_excuses_only_refusals_outside_the_role(shop):
    shop.direct.call("exchange.declare", exchange="p", type="direct", durable=True)
    for queue in ("p.a", "theirs", "p.c", "mine", "other"):
        shop.direct.call("queue.declare", queue=queue, durable=True)
    daemon = shop.sidecar({"serves": ["mine"]}, topology="declared", start=False, **OTHERS)
    said = command(daemon, "check", "--broker").stdout
    assert "ACCESS_REFUSED" not in said and "outside the file's role" in said
    assert "queue mine.dlq: not there yet" in said

    shop.grant(daemon, configure="^$")
    refusals = [line for line in command(daemon, "check", "--broker", code=1).stdout.splitlines()
                if "ACCESS_REFUSED" in line]
    assert any("queue mine.dlq: " in line for line in refusals) and not any("other" in line for line in refusals)


@pytest.mark.parametrize("topology", ["declared", "external"])
def test_doctor_tries_the_exchanges_of_routes_and_publishes_nothing(shop, topology):
    shop.direct.call("exchange.declare", exchange="orders", type="fanout")
    shop.direct.call("queue.declare", queue="seen", durable=True)
    shop.direct.call("queue.bind", queue="seen", exchange="orders")
    stops = [{"exchange": name, "routing_key": "k"} for name in ("first", "second")]
    routes = [{"name": "plain", "match": {"exchange": "orders"}},
              {"name": "led", "match": {"exchange": "old"}, "to": {"exchange": ""}},
              {"name": "tour", "match": {"exchange": "tour"}, "slip": {"itinerary": stops}},
              {"name": "theirs", "match": {"exchange": "loans"}, "slip": {"pipeline": "q"}}]
    daemon = shop.sidecar({"starts": []}, topology=topology, start=False, routes=routes,
                          pipelines={"q": {"steps": ["a"]}}, http={"enabled": True, "publish": ["web"]})
    if topology == "declared":
        shop.direct.call("queue.declare", queue="q.a", durable=True, arguments={"x-queue-type": "quorum"})
        shop.direct.call("exchange.declare", exchange="q", type="direct", durable=True)
    [warning] = findings(daemon, "warn")
    assert "may not publish to amq.default, first, orders, web, so" in warning

    shop.grant(daemon, write="^(amq.default|first|orders|web)$")
    assert findings(daemon, "warn") == []
    assert shop.direct.call("queue.declare", queue="seen", passive=True).message_count == 0
