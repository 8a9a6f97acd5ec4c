"""A worker's own retry takes the run over. clients/test_frameworks.py has the real frameworks."""

import pytest

from support import amqp, slips
from support.claims import body_of
from support.fleet import PLAN
from support.plain_steps import finish, round_trip
from support.retries import ATTEMPT, REASON, nack, publish

LARGE = body_of(300_000)
TASK = {"task": "charge", "id": "t-1"}


def resend(channel, got, exchange=None, key=None, **changes):
    exchange = got.exchange if exchange is None else exchange
    return publish(channel, exchange, key or got.routing_key, got.body, **{**got.properties, **changes})


def assert_goes_on_once(line, worker, got, body):
    finish(worker, got)
    worker.close()
    result = line.take("b")
    assert result.body == body
    assert [line.site.count(line.queue(stop)) or 0 for stop in ("a", "a.dlq", "b")] == [0, 0, 0]
    return result


@pytest.mark.parametrize("keys, body", [({}, b"\xac\x01\x01 looks framed"), ({}, LARGE), ({"payload": "none"}, LARGE),
                                        ({"advance": "reply", "routing_key": "order.new"}, b"small")],
                         ids=["framed", "large", "withheld", "reply"])
def test_a_resend_from_any_connection_replaces_its_input_whatever_the_settlement(fleet, keys, body):
    line = fleet(keys, {})
    line.start(body, reply_to="caller")
    worker = line.worker()
    for channel, to, requeue in ((worker, (), None), (line.channel, ("", line.queue("a")), False), (worker, (), True)):
        got = worker.deliver()
        assert resend(channel, got, *to, headers={**got.headers, "tries": got.headers.get("tries", 0) + 1}) == "ack"
        worker.ack(got.delivery_tag) if requeue is None else nack(worker, got, requeue)
    result = assert_goes_on_once(line, worker, worker.deliver(), body)
    assert (result.headers["tries"], result.properties["reply_to"]) == (3, "caller")


def test_a_task_without_its_slip_gets_the_inputs_headers_and_attempt_back(fleet):
    line = fleet({}, {}, retry=["10ms"])
    line.start(b"order", headers={**TASK, "tenant": "acme"})
    worker = line.worker()
    nack(worker, worker.deliver())
    got = worker.deliver()
    assert publish(line.channel, "", line.queue("a"), b"again", headers=TASK) == "ack"
    worker.ack(got.delivery_tag)
    again = worker.deliver()
    assert all(again.headers[name] == got.headers[name] for name in (slips.RUN, PLAN, "tenant", ATTEMPT))
    assert (again.headers[ATTEMPT], again.redelivered) == (2, False)
    assert_goes_on_once(line, worker, again, b"again")


@pytest.mark.parametrize("is_cut_off", [False, True])
def test_a_settlement_waits_for_a_resend_that_is_arriving(fleet, site, is_cut_off):
    line = fleet({}, {}, retry=["10ms"])
    line.start(LARGE)
    worker, other = line.worker(), site.channel(line.daemon.socket)
    got, beside = worker.deliver(), other.client.channel()
    *first, last = other.publish_frames("", line.queue("a"), got.body, **got.properties)
    other.client.send_raw(b"".join(first))
    round_trip(beside)
    worker.ack(got.delivery_tag)
    round_trip(worker)
    other.client.abort() if is_cut_off else other.client.send_raw(last)
    again = worker.deliver()
    assert again.headers[ATTEMPT] == 1 + is_cut_off
    assert_goes_on_once(line, worker, again, LARGE)


def test_a_rejected_redelivery_waits_for_its_resend_to_a_delay_exchange(fleet, site):
    line, delay = fleet({"own_retries": {"exchanges": ["amq.direct"]}, "queue": site.name("own")}, {}), site.queue()
    site.direct.call("queue.bind", queue=delay, exchange="amq.direct", routing_key=delay)
    line.start(b"order")
    nack(line.channel, line.take("a"))
    got = line.take("a")
    nack(line.channel, got, requeue=False)
    assert resend(line.channel, got, "amq.direct", delay) == "ack"
    line.channel.close()
    assert [site.count(each) or 0 for each in (delay, line.queue("a"), line.queue("a.dlq"))] == [1, 0, 0]


@pytest.mark.parametrize("exchange, retry", [("amq.direct", ["10ms"]), ("missing", ["10ms"]), ("amq.direct", [])])
def test_after_a_refused_resend_the_input_keeps_the_run(fleet, exchange, retry):
    line = fleet({"own_retries": {"exchanges": [exchange]}}, {}, retry=retry)
    line.start(b"order")
    worker = line.worker()
    got = worker.deliver()
    assert resend(worker, got, exchange, "unbound") == "nack"
    nack(worker, got, requeue=False)
    again = worker.deliver()
    assert again.headers.get(REASON, "").startswith("resend refused") == bool(retry)
    assert_goes_on_once(line, worker, again, b"order")


@pytest.mark.parametrize("what", ["audit", "new task", "new message", "own slip"])
def test_other_publishes_with_copied_headers_leave_the_run_alone(fleet, site, what):
    line = fleet({}, {})
    line.start(b"order", headers=TASK if what == "new task" else {})
    got, queue = line.take("a"), site.queue() if what == "audit" else line.queue("a")
    changes = {"new task": {"headers": {**got.headers, "id": "t-2"}}, "new message": {"message_id": "other"},
               "own slip": {"headers": slips.declared(["a", "b"], 0, got.headers[slips.RUN]), "message_id": ""}}
    assert resend(line.channel, got, "", queue, **changes.get(what, {})) == "ack"
    line.channel.ack(got.delivery_tag)
    line.channel.client.close()
    assert (line.raw("b").body, site.count(queue)) == (b"order", 1)


def test_a_copy_before_a_reject_names_the_key_once(fleet, site):
    line, delay = fleet({"undo": True}, {}), site.queue()
    for _ in range(2):
        line.start(b"order")
        line.finish("a")
        got = line.take("b")
        resend(line.channel, got, "", delay)
        nack(line.channel, got, requeue=False)
    line.wait("a.undo", 2)
    line.daemon.assert_logged("own_retries: { exchanges")


@pytest.mark.parametrize("failures", [0, 1])
def test_a_worker_that_counts_in_the_attempt_header_keeps_its_count(fleet, failures):
    line = fleet({}, {}, retry=["10ms"])
    line.start(b"order")
    worker = line.worker()
    for _ in range(failures):
        nack(worker, worker.deliver())
    got = worker.deliver()
    assert resend(worker, got, headers={**got.headers, ATTEMPT: 5}) == "ack"
    worker.ack(got.delivery_tag)
    assert worker.deliver().headers[ATTEMPT] == 5


@pytest.mark.parametrize("first, second", [(b"page 1", b"page 2"), (b"page 1", b""), (b"page 1", b"\xac\x01\x01 2"),
                                           (LARGE[:60_000], LARGE[:59_999] + b"!"), (LARGE, LARGE[:-1] + b"!")],
                         ids=["same size", "empty", "framed", "last byte", "last byte of a claim"])
@pytest.mark.parametrize("elsewhere", [False, True], ids=["same channel", "another connection"])
def test_a_next_page_with_the_inputs_properties_is_a_new_message(fleet, first, second, elsewhere):
    line = fleet({}, {})
    line.start(first)
    worker = line.worker()
    got = worker.deliver()
    assert publish(line.channel if elsewhere else worker, "", line.queue("a"), second, **got.properties) == "ack"
    worker.ack(got.delivery_tag)
    worker.ack(worker.deliver().delivery_tag)
    assert [line.take("b").body for _ in range(2)] == [first, second]


def test_the_default_exchange_among_own_retries_lets_a_resend_change_the_body(fleet, site):
    line, audit = fleet({"own_retries": {"exchanges": [""]}}, {}), site.queue()
    line.start(b"try 1")
    worker = line.worker()
    got = worker.deliver()
    for queue in audit, line.queue("a"):
        assert publish(worker, "", queue, b"try 2", **got.properties) == "ack"
    worker.ack(got.delivery_tag)
    assert_goes_on_once(line, worker, worker.deliver(), b"try 2")
    assert site.count(audit) == 1


@pytest.mark.parametrize("product, goes_on", [("py-amqp", b"again"), ("Pika Python Client Library", b"order")])
def test_only_a_library_of_celery_has_its_ack_wait_for_a_resend(fleet, site, product, goes_on):
    line = fleet({}, {})
    line.start(b"order", headers=TASK)
    worker = site.worker(line.daemon, line.queue("a"), client_properties={"product": product})
    got = worker.deliver()
    worker.client.send_raw(amqp.method_frame(worker.number, "basic.ack", delivery_tag=got.delivery_tag) +
                           b"".join(worker.publish_frames("", line.queue("a"), b"again", headers=TASK)))
    worker.ack(worker.deliver().delivery_tag)
    assert line.raw("b").body == goes_on


def test_a_celery_task_keeps_the_run_through_celerys_delay_exchanges(fleet, site):
    line, delay, key = fleet({}, {}), site.queue(word="delay"), "0.0.1.billing"
    site.direct.call("exchange.declare", exchange="celery_delayed_27", type="topic")
    site.direct.call("queue.bind", queue=delay, exchange="celery_delayed_27", routing_key=key)
    line.start(b"order", headers=TASK)
    worker = line.worker()
    got = worker.deliver()
    assert publish(line.channel, "celery_delayed_27", key, b"again", headers=TASK) == "ack"
    worker.ack(got.delivery_tag)
    worker.close()
    assert site.direct.get_wait(delay).headers[slips.RUN] == got.headers[slips.RUN]
    assert [site.count(line.queue(stop)) for stop in "ab"] == [0, 0]
