"""No header leads an HTTP client to an exchange or a queue that http.publish forbids."""

import json

import pytest

from support import slips
from support.drains import SHORT_DRAIN
from support.publishing import count

STEPS = ["check", "pay"]


@pytest.fixture
def shop(door, broker, name):
    """shop(*publish): a door with routes to its queue and to a pipeline. The exchange `payroll` feeds step `pay`."""
    def start(*publish):
        line = slips.Line(broker.channel(), name("line"), *STEPS)
        payroll = slips.Line(broker.channel(), name("payroll")).name
        made = door({"pipelines": line.config(), "routes": [
            {"name": "inbox", "match": {"exchange": "front"}, "to": {"exchange": "", "routing_key": name()}},
            {"name": "start", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}},
            {"name": "other", "match": {"exchange": "internal", "routing_key": "#"}, "to": {"exchange": payroll}},
        ]}, publish=list(publish))
        made.direct.call("queue.bind", queue=line.queue("pay"), exchange=payroll, routing_key="k")
        made.line, made.payroll = line, payroll
        return made
    return start


def post(door, target, headers):
    return door.post(target, b"x", {"Amqp-Headers": json.dumps(headers)})


def declared(steps, position=0):
    return {slips.ROUTE: ",".join(steps), slips.POSITION: position}


def test_headers_that_lead_past_http_publish_are_refused(shop):
    door = shop("front", "amq.direct")
    pay, to_payroll = door.line.queue("pay"), slips.stop(door.payroll, "k")
    harmless = slips.itinerary(slips.stop("amq.direct", "k"))[slips.ITINERARY]
    twice = [[slips.ITINERARY, harmless], *slips.itinerary(to_payroll).items()]
    for target, headers, says in [
        ("routes/inbox", {"CC": [pay]}, "CC"),
        ("routes/inbox", {"CC": [], "BCC": [pay]}, "BCC"),
        ("exchanges/front/k", {"CC": [pay]}, "CC"),
        ("routes/start", {"CC": ["pay"]}, door.line.name),
        ("routes/start", slips.itinerary(*door.line.stops("check"), to_payroll), door.line.name),
        ("routes/start", declared(["check", "removed"], 1), door.line.name),
        ("routes/start", {**declared(["copied"]), "CC": ["pay"]}, door.line.name),
        ("routes/inbox", slips.itinerary(slips.stop("", door.queue), to_payroll), door.payroll),
        ("routes/inbox", {"$table": twice}, "twice"),
        ("routes/start", declared(STEPS, 1), door.line.name),
        ("routes/start", declared(["pay"]), door.line.name),
        ("routes/inbox", declared(["first", "pay"]), door.line.name),
    ]:
        answer = post(door, f"/v1/{target}", headers)
        assert answer.status == 403 and says in answer.problem, (target, headers, str(answer))
    assert [count(door.direct, queue) for queue in (door.queue, door.line.queue("check"), pay)] == [0, 0, 0]


def test_headers_that_stay_within_http_publish_are_taken(shop, name):
    door = shop("amq.direct", name("payroll"))
    door.direct.call("queue.bind", queue=door.queue, exchange="amq.direct", routing_key=door.queue)
    for target, headers, queue in [
        ("exchanges/amq.direct/nobody", {"CC": [door.queue]}, door.queue),
        ("routes/inbox", {"CC": []}, door.queue),
        ("routes/inbox", slips.itinerary(slips.stop("", door.queue), slips.stop("amq.direct", "k")), door.queue),
        ("routes/start", declared(STEPS), door.line.queue("check")),
        ("routes/inbox", slips.itinerary(slips.stop("", door.queue), slips.stop(door.payroll, "k")), door.queue),
        # Copied slips, which the route replaces.
        ("routes/start", slips.itinerary(slips.stop("amq.fanout", "k")), door.line.queue("check")),
        ("routes/start", declared(["copied", "pay", "elsewhere"]), door.line.queue("check")),
    ]:
        assert post(door, f"/v1/{target}", headers).status == 204, (target, headers)
        assert door.direct.get_wait(queue).body == b"x"


def test_a_result_may_follow_its_input_but_not_turn_elsewhere(shop):
    door = shop()
    itinerary = slips.itinerary(*door.line.stops())
    door.direct.publish(door.line.name, "check", b"input", headers=itinerary)
    lease = door.post(f"/v1/queues/{door.line.queue('check')}/receive?wait=20s").headers["bellhop-lease"]
    elsewhere = slips.itinerary(*door.line.stops("check"), slips.stop(door.payroll, "k"))
    answer = post(door, f"/v1/leases/{lease}/next", elsewhere)
    assert answer.status == 403 and door.payroll in answer.problem
    assert post(door, f"/v1/leases/{lease}/next", itinerary).status == 204
    assert door.direct.get_wait(door.line.queue("pay")).exchange == door.line.name


def test_a_result_cannot_name_another_pipeline_with_the_same_step(door, broker, name):
    own, other = (slips.Line(broker.channel(), name(each), *STEPS) for each in ("own", "other"))
    door = door(SHORT_DRAIN | {"pipelines": {**own.config(), **other.config()}}, publish=[])

    def hop(queue, headers, pipeline):
        door.direct.publish("", queue, b"input", headers=headers)
        lease = door.post(f"/v1/queues/{queue}/receive?wait=20s").headers["bellhop-lease"]
        return door.post(f"/v1/leases/{lease}/next?pipeline={pipeline.name}", b"result")

    for headers in (declared(STEPS), {}):
        answer = hop(own.queue("check"), headers, other)
        assert answer.status == 403 and other.name in answer.problem
    assert hop(door.queue, declared(["check", "pay.parked"]), other).status == 403
    assert count(door.direct, other.queue("pay")) == 0
    # A queue that is no step's does not say which pipeline its messages are in.
    for queue, pipeline in ((own.queue("check"), own), (door.queue, other)):
        assert hop(queue, declared(STEPS), pipeline).status == 204
        assert door.direct.get_wait(pipeline.queue("pay")).body == b"result"
    assert hop(door.queue, declared(STEPS, 1), other).status == 204
