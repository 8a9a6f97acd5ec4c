"""Slips, the three kinds of `advance`, retries, lost workers and undo for workers that speak AMQP 1.0."""

import time

import pytest

from common import LARGE, QUIET_S, RICH, assert_same_properties, at, bodies_of, send, take
from support import slips
from support.amqp10 import Message, message, section
from support.gate import Gate
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, ERROR, LONG, REASON, rule, wait_queue
from support.runs import Tracked, path_of

START = "/exchanges/orders/new"
NEXT = "/exchanges/bellhop.next"
BODIES = pytest.mark.parametrize("body", [b"small", LARGE], ids=["small", "large"])


class Shop:
    """A pipeline of the steps a, b, ..., which a route starts, and a session of its sidecar."""

    def __init__(self, site, begin, bellhop, *steps, **keys):
        self.site, names = site, "abc"[:len(steps)]
        undos = [f"{name}.undo" for name, step in zip(names, steps) if step.get("undo")]
        line = slips.Line(site.direct, site.name("line"), *names, *undos, *["failed"] * bool(undos))
        self.name, self.queue = line.name, line.queue
        self.daemon = bellhop({
            "pipelines": {line.name: {"advance": "publish",
                                      "steps": [{"name": name, **step} for name, step in zip(names, steps)], **keys}},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}]})
        self.session = begin(self.daemon)

    def start(self, *messages):
        send(self.session, START, *messages)

    def worker(self, step):
        return self.session.receiver(at(self.queue(step)), credit=20)

    def assert_empty(self, *steps):
        self.session.connection.close()
        assert [self.site.count(self.queue(step)) for step in steps] == [0] * len(steps)


@pytest.fixture
def shop(site, begin, bellhop):
    return lambda *steps, **keys: Shop(site, begin, bellhop, *steps, **keys)


def hop_of(delivery, body):
    return message(body, annotations=delivery.annotations, application=delivery.application)


@pytest.mark.parametrize("kind, payload", [("data", b"small"), ("data", LARGE), ("map value", b"small"),
                                           ("sequences", LARGE)], ids=["data", "large data", "map", "large sequences"])
def test_an_accept_advances_the_message_as_it_is(shop, kind, payload):
    line = shop({}, {"payload": "none"}, {}, advance="ack")
    sent = Message(message(sections=bodies_of(payload)[kind], **RICH))
    line.start(sent.raw)
    runs = set()
    for position, step in enumerate("abc"):
        delivery = line.worker(step).receive()
        assert (delivery.annotations[slips.ROUTE], delivery.annotations[slips.POSITION]) == ("a,b,c", position)
        assert_same_properties(delivery, sent)
        if step == "b":
            assert (delivery.body, delivery.value) == (b"", None)
            assert delivery.headers["bellhop-payload-size"] == len(sent.body or sent.body_raw)
        else:
            assert delivery.body_raw == sent.body_raw
        runs.add(delivery.annotations[slips.RUN])
        delivery.accept()
    line.assert_empty(*"abc")
    assert (len(runs), len(line.daemon.objects())) == (1, payload is LARGE)


@pytest.mark.parametrize("accepts_first", [False, True], ids=["reply first", "accept first"])
@pytest.mark.parametrize("link", ["anonymous", "to the ticket"])
def test_a_reply_is_the_next_steps_body(shop, link, accepts_first):
    line = shop({"advance": "reply"}, {})
    worker, next_worker = line.worker("a"), line.worker("b")
    for given, result in ((bodies_of(b"order")["map value"], bodies_of(LARGE)["data"]),
                          (bodies_of(LARGE)["data"], section("amqp-value", "done"))):
        line.start(message(sections=given, **RICH))
        delivery = worker.receive()
        ticket = delivery.properties.reply_to
        assert ticket.startswith("/queues/bellhop.reply.")
        if accepts_first:
            delivery.accept()
        fields = {"to": ticket} if link == "anonymous" else {}
        send(line.session, None if fields else ticket,
             message(sections=result, correlation_id=delivery.properties.correlation_id, content_type="text/plain",
                     application={"checked": True}, **fields))
        if not accepts_first:
            delivery.accept()
        arrived = next_worker.receive()
        assert arrived.body_raw == result and arrived.application["checked"] is True
        assert_same_properties(arrived, Message(message(**{**RICH, "content_type": "text/plain"})))
        arrived.accept()
    line.assert_empty("a", "b")


@BODIES
def test_a_publish_to_bellhop_next_is_a_hop(shop, body):
    line = shop({}, {})
    line.start(message(b"order"))
    delivery = line.worker("a").receive()
    send(line.session, NEXT, hop_of(delivery, body))
    delivery.accept()
    arrived = line.worker("b").receive()
    assert (arrived.body, arrived.annotations[slips.POSITION]) == (body, 1)
    assert arrived.annotations[slips.RUN] == delivery.annotations[slips.RUN]
    send(line.session, NEXT, hop_of(arrived, b"the last result is dropped"))
    arrived.accept()
    line.assert_empty("a", "b")


def test_hops_cost_the_sender_no_credit(shop):
    line = shop({}, {})
    hop = message(b"result", annotations={slips.ROUTE: "a,b", slips.POSITION: 0})
    send(line.session, NEXT, *[hop] * 700)
    assert line.site.count(line.queue("b")) == 700


def test_a_refused_hop_is_rejected_with_its_reason(shop):
    session = shop({}, {}).session
    broken = message(b"result", application={slips.ITINERARY: "{"})
    transfer = session.sender(NEXT).send(broken)
    assert (transfer.outcome(), transfer.state.error.condition) == ("rejected", "amqp:precondition-failed")
    assert "slip" in transfer.state.error.description
    presettled = session.sender(NEXT, settled=True)
    presettled.send(broken)
    assert presettled.wait_ended().condition == "amqp:precondition-failed"


def test_a_hop_that_is_refused_for_now_costs_no_attempt(shop, site):
    line = shop({}, {}, retry=["50ms"])
    site.direct.call("queue.delete", queue=line.queue("b"))
    line.start(message(b"order"))
    worker, hops = line.worker("a"), line.session.sender(NEXT)
    for _ in range(3):
        delivery = worker.receive()
        assert delivery.annotations[ATTEMPT] == 1
        assert hops.send(hop_of(delivery, b"result")).outcome() != "accepted"
        delivery.settle("modified", delivery_failed=True)


@pytest.mark.parametrize("waits", ["its hop", "its outcome"])
def test_the_timeout_waits_while_a_store_delays_the_answer(site, begin, bellhop, tmp_path, waits):
    gate = Gate(tmp_path)
    line = Shop(site, begin, lambda config: bellhop(config, env=gate.env), {"timeout": "3s"}, {}, {"timeout": "4s"})
    sender = line.session.sender(NEXT if waits == "its hop" else at(line.queue("b")))
    line.start(message(b"order"))
    gate.close(len(LARGE))
    delivery = line.worker("a").receive()
    transfer = sender.send(hop_of(delivery, LARGE))
    if waits == "its outcome":
        delivery.accept()
    site.put(line.queue("c"), b"hangs")
    hung = line.worker("c")
    hung.receive()
    hung.wait_ended()
    gate.open()
    assert transfer.outcome() == "accepted"
    if waits == "its hop":
        delivery.accept()
    line.assert_empty("a")
    assert not site.count(line.queue("a.dlq"))


def test_a_hop_to_a_missing_queue_is_held(shop, site):
    line = shop({}, {}, advance="ack")
    site.direct.call("queue.delete", queue=line.queue("b"))
    line.start(message(b"order"))
    line.worker("a").receive().accept()
    line.daemon.wait_log("held")
    slips.Line(site.direct, line.name, "b")
    delivery = line.worker("b").receive()
    assert delivery.body == b"order"
    delivery.accept()
    line.assert_empty("a", "b")


def test_a_start_without_a_queue_is_not_accepted_and_repairs_its_pipeline(site, begin, bellhop):
    name = site.name("line")
    session = begin(bellhop({"broker": {"username": "guest", "password": "guest"},
                             "pipelines": {name: {"declare": True, "steps": ["a"]}},
                             "routes": [{"name": "all", "slip": {"pipeline": name}}]}))
    send(session, START, message(b"declared for a client of AMQP 1.0"))
    assert site.direct.call("queue.delete", queue=f"{name}.a").message_count == 1
    assert session.sender(START).send(message(b"lost")).outcome() in ("released", "rejected")
    site.wait_count(f"{name}.a", 0)


@pytest.mark.parametrize("kind, body, outcome, fields", [
    ("classic", b"small", "released", {}), ("quorum", LARGE, "modified", {"delivery_failed": True})],
    ids=["released", "modified"])
def test_a_failed_message_is_retried_and_then_a_dead_letter(site, begin, bellhop, kind, body, outcome, fields):
    queue = site.queue(kind)
    site.direct.call("queue.bind", queue=queue, exchange="amq.direct", routing_key=queue)
    session, sent = begin(bellhop(rule(queue, "50ms", "50ms"))), Message(message(body, **RICH))
    send(session, f"/exchanges/amq.direct/{queue}", sent.raw)
    worker = session.receiver(at(queue))
    for attempt in (1, 2, 3):
        worker.credit(1)
        delivery = worker.receive()
        assert (delivery.body, delivery.annotations.get(ATTEMPT, 1)) == (body, attempt)
        assert (delivery.header.delivery_count or 0) == attempt - 1
        assert bool(delivery.header.first_acquirer) == (attempt == 1)
        assert (delivery.annotations["x-exchange"], delivery.annotations["x-routing-key"]) == ("amq.direct", queue)
        assert_same_properties(delivery, sent)
        assert delivery.properties.to is None
        assert not {"x-bellhop-retry", "x-bellhop-to", "x-opt-deaths"} & delivery.annotations.keys()
        delivery.settle(outcome, **fields)
    site.wait_count(f"{queue}.dlq", 1)
    dead = take(session, f"{queue}.dlq")
    assert (dead.body, dead.annotations[ERROR]) == (body, "exhausted 3 attempts")
    assert_same_properties(dead, sent)


def test_a_retry_that_expires_in_its_queue_fails_and_costs_no_credit(site, begin, bellhop):
    queue = site.queue()
    session = begin(bellhop(rule(queue, "200ms")))
    worker = session.receiver(at(queue), credit=1)
    site.put(queue, b"job", expiration="4000")
    worker.receive().settle("modified", delivery_failed=True)
    end = time.monotonic() + 4.2
    site.wait_count(queue, 1)
    site.put(queue, b"fresh")
    wait_until(lambda: time.monotonic() > end, what="the end of the expiration")
    assert take(session, queue).body == b"fresh"
    site.wait_count(f"{queue}.dlq", 1)
    assert take(session, f"{queue}.dlq").headers[ERROR] == "expired"


def test_workers_of_both_protocols_share_the_attempts(site, begin, bellhop):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms", "50ms"))
    session, channel = begin(daemon), site.channel(daemon.socket)
    site.put(queue, b"job")
    channel.send("basic.nack", delivery_tag=channel.get_wait(queue, no_ack=False).delivery_tag, requeue=True)
    delivery = session.receiver(at(queue), credit=1).receive()
    assert delivery.annotations[ATTEMPT] == 2
    delivery.settle("released")
    assert channel.get_wait(queue).headers[ATTEMPT] == 3


def test_a_dead_letter_does_not_reach_the_queues_of_cc_again(site, begin, bellhop):
    queue, copies = site.queue(), site.queue(word="copies")
    session = begin(bellhop(rule(queue, "50ms")))
    for each in (queue, copies):
        site.direct.call("queue.bind", queue=each, exchange="amq.direct", routing_key=each)
    send(session, f"/exchanges/amq.direct/{queue}", message(b"job", annotations={"x-cc": [copies]}))
    worker = session.receiver(at(queue), credit=2)
    for _ in range(2):
        worker.receive().settle("released")
    site.wait_count(f"{queue}.dlq", 1)
    assert site.count(copies) == 1


def test_modified_gives_a_reason_for_a_retry_or_a_failure(site, begin, bellhop):
    queue = site.queue()
    site.put(queue, b"job")
    worker = begin(bellhop(rule(queue, "50ms", LONG))).receiver(at(queue), credit=2)
    worker.receive().settle("modified", message_annotations={"x-bellhop-reason": "printer is busy"})
    again = worker.receive()
    assert (again.annotations[ATTEMPT], again.headers[REASON]) == (2, "printer is busy")
    again.settle("modified", undeliverable_here=True, message_annotations={"x-bellhop-reason": "no such printer"})
    site.wait_count(f"{queue}.dlq", 1)
    assert "no such printer" in site.direct.get_wait(f"{queue}.dlq").headers[ERROR]


def test_without_a_rule_the_broker_gets_the_workers_own_outcome(site, begin, bellhop):
    def second_delivery(session, word):
        queue = site.queue("quorum", word)
        site.put(queue, b"job")
        worker = session.receiver(at(queue), credit=2)
        worker.receive().settle("modified", delivery_failed=True, message_annotations={"x-opt-why": "busy"})
        again = worker.receive()
        return again.header.fields, again.annotations["x-opt-why"]

    assert second_delivery(begin(bellhop()), "through") == second_delivery(begin(), "direct")


def test_the_habits_of_qpid_jms(site, begin, bellhop):
    """It counts from 1, omits the header of a NON_PERSISTENT message, releases a message when its listener throws, and
    releases its prefetch after a drain when its consumer closes."""
    queue = site.queue()
    session = begin(bellhop(rule(queue, LONG)), first_id=1, window=2047)
    send(session, at(queue), *(message(sections=section("amqp-value", text), message_id=f"ID:{text}",
                                       annotations={"x-opt-jms-msg-type": 5}, to=at(queue))
                               for text in ("throws", "prefetched", "also prefetched")))
    worker = session.receiver(at(queue), credit=1000)
    throws, *prefetched = (worker.receive() for _ in range(3))
    assert not throws.header.durable
    throws.settle("released")
    site.wait_count(wait_queue(queue, LONG), 1)
    assert worker.drain() == []
    for delivery in prefetched:
        delivery.settle("released")
    worker.detach()
    site.wait_count(queue, 2)
    for delivery in prefetched:
        again = take(session, queue)
        assert (again.value, again.annotations.get(ATTEMPT, 1)) == (delivery.value, 1)


@pytest.mark.parametrize("ending", ["detach", "end", "close"])
def test_a_prefetch_that_is_released_at_a_stop_costs_no_attempt(site, begin, bellhop, ending):
    """As Proton does, without a drain. One write has all the frames, so no pause can come between them."""
    queue = site.queue("quorum")
    daemon = bellhop(rule(queue, LONG))
    site.put(queue, *[b"job"] * 5)
    for left in (4, 3, 2):
        session = begin(daemon)
        worker = session.receiver(at(queue), credit=10)
        done, *prefetched = (worker.receive() for _ in range(left + 1))
        with session.connection.corked():
            done.accept()
            for delivery in prefetched:
                delivery.settle("released")
            getattr({"detach": worker, "end": session}.get(ending, session.connection), ending)()
        site.wait_count(queue, left)
    assert "message retried" not in daemon.log


def test_the_second_lost_worker_costs_an_attempt(site, begin, bellhop):
    queue = site.queue()
    daemon = bellhop(rule(queue, "50ms"))
    send(begin(daemon), at(queue), message(LARGE, **RICH))
    for _ in range(2):
        session = begin(daemon)
        assert session.receiver(at(queue), credit=1).receive().annotations.get(ATTEMPT, 1) == 1
        session.connection.abort()
        site.wait_count(queue, 1)
    delivery = begin(daemon).receiver(at(queue), credit=1).receive()
    assert (delivery.body, delivery.annotations[ATTEMPT], delivery.headers[REASON]) == (LARGE, 2, "worker lost")


def test_a_hung_worker_is_detached(site, begin, bellhop):
    queue = site.queue()
    site.put(queue, b"job")
    session = begin(bellhop({"queues": [{"match": queue, "retry": ["50ms"], "timeout": "1s"}]}))
    worker = session.receiver(at(queue), credit=1)
    worker.receive()
    assert worker.wait_ended().condition == "amqp:precondition-failed"
    again = session.receiver(at(queue), credit=1).receive()
    assert (again.annotations[ATTEMPT], again.headers[REASON]) == (2, "timeout")


@pytest.mark.parametrize("outcome, fields", [("rejected", {}), ("modified", {"undeliverable_here": True})],
                         ids=["rejected", "undeliverable here"])
def test_a_final_failure_undoes_the_earlier_steps(shop, outcome, fields):
    line = shop({"undo": True}, {"undo": True}, {}, advance="ack")
    sent = Message(message(LARGE, **{**RICH, "header": None}))
    line.start(sent.raw)
    for step in "ab":
        line.worker(step).receive().accept()
    line.worker("c").receive().settle(outcome, **fields)
    for step in ("b.undo", "a.undo", "failed"):
        delivery = line.worker(step).receive()
        assert (delivery.body, delivery.headers["bellhop-failed-step"], delivery.header.durable) == (LARGE, "c", True)
        assert_same_properties(delivery, sent)
        delivery.accept()
    line.assert_empty(*"abc", "b.undo", "a.undo")


def test_a_worker_without_permission_to_hop_keeps_its_connection_and_its_input(shop, site, connect):
    line, user = shop({}, {}, advance="ack"), site.name("reader")
    site.node.add_user(user, "secret", configure="^$", write="^$", vhost=site.vhost)
    line.start(message(b"order"))
    session = connect(line.daemon, username=user, password="secret").session()
    session.receiver(at(line.queue("a")), credit=1).receive().accept()
    line.daemon.wait_log("403|ACCESS_REFUSED|refused")
    session.connection.listen(QUIET_S)
    assert session.connection.ended is None
    session.connection.abort()
    site.wait_count(line.queue("a"), 1)
    assert site.count(line.queue("b")) == 0


def test_a_run_is_tracked_and_traced(site, begin, bellhop, collector):
    line = Tracked(site, bellhop, {"name": "pick", "advance": "ack"}, "pack", {"name": "ship", "advance": "ack"},
                   retry=["50ms"], config={"traces": {"endpoint": collector.url}})
    session = begin(line.daemon)
    send(session, START, message(LARGE))
    pick, pack, ship = (session.receiver(at(line.queue(step)), credit=2) for step in ("pick", "pack", "ship"))
    pick.receive().settle("released")
    pick.receive().accept()
    delivery = pack.receive()
    send(session, NEXT, hop_of(delivery, b"packed"))
    delivery.accept()
    ship.receive().accept()
    history = line.history(delivery.annotations[slips.RUN], events=5)
    assert path_of(history) == [("start", "pick", 1), ("retry", "pick", 1), ("hop", "pick", 2), ("hop", "pack", 1),
                                ("end", "ship", 1)]
    spans = [span for span in collector.wait_spans(13) if span.name.split()[0] in ("wait", "step")]
    assert [span.name.replace(f"{line.name}.", "") for span in spans] == [
        f"{kind} {step}" for step in ("pick", "pick", "pack", "ship") for kind in ("wait", "step")]
    assert {span.trace for span in spans} == set(history["trace_ids"])
