"""`payload: read` and `none`: what the worker gets, and what its hop may carry. The last hop stores nothing."""

import pytest

from support import amqp, slips
from support.claims import INLINE, MISSING, Consumer, Marker, Side, body_of, claim
from support.payloads import Run

LARGE = body_of(300_000)
BODIES = {"empty": b"", "two bytes": b"ab", "small": b"small payload", "framed": b"\xac\x01\x01no-key", "large": LARGE}
SIZE = "bellhop-payload-size"


@pytest.fixture
def pipeline(bellhop, broker, name):
    return lambda *modes, **options: Run(bellhop, broker, name, *modes, **options)


@pytest.mark.parametrize("payload", BODIES.values(), ids=BODIES)
def test_the_payload_and_its_type_pass_steps_that_send_no_body(pipeline, payload):
    run = pipeline("read", "none", "read", "change")
    run.start(payload, content_type="image/png", content_encoding="gzip")
    first = run.take("a")
    assert first.body == payload and SIZE not in first.headers
    run.hop(first, content_type="text/plain", headers={"checked": True})
    second = run.take("b")
    assert second.body == b"" and second.headers[SIZE] == len(payload)
    assert not [header for header in second.headers if header.startswith("bellhop-claim")]
    run.hop(second)
    run.hop(run.take("c"), payload)
    last = run.take("d")
    assert last.body == payload and last.headers["checked"] is True and SIZE not in last.headers
    assert (last.properties["content_type"], last.properties["content_encoding"]) == ("image/png", "gzip")
    run.hop(last)
    run.assert_nothing_left()
    assert len(run.daemon.objects()) == run.counted("offloads_total") == (payload == LARGE)


def test_a_hop_gives_no_content_type_to_an_input_that_had_none(pipeline):
    run = pipeline("none", "change")
    run.start(b"payload")
    run.hop(run.take("a"), content_type="text/plain", content_encoding="gzip")
    assert not {"content_type", "content_encoding"} & set(run.raw("b").properties)


@pytest.mark.parametrize("body", [INLINE + b"inline", INLINE, body_of(3 << 20)], ids=["inline", "empty", "3 MiB"])
@pytest.mark.parametrize("mode", ["read", "none"])
def test_a_body_that_was_never_stored_goes_on_as_the_broker_had_it(pipeline, mode, body):
    run = pipeline(mode, "change")
    payload = body.removeprefix(INLINE)
    run.side.send(body, queue=run.line.queue("a"), headers=run.slip())
    delivery = Consumer(run.daemon, run.line.queue("a"), client=run.client)
    got = delivery.deliver()
    assert got.body == (payload if mode == "read" else b"")
    assert got.headers.get(SIZE) == (len(payload) if mode == "none" else None)
    slips.hop(delivery.channel, got, got.body)
    assert run.raw("b").body == body and run.daemon.objects() == []


@pytest.mark.parametrize("payload", [b"small payload", LARGE], ids=["small", "large"])
@pytest.mark.parametrize("mode, changed", [("none", lambda body: body), ("read", lambda body: body + b"!"),
                                           ("read", lambda body: body[:-1] + b"!")], ids=["none", "size", "bytes"])
def test_another_body_is_refused_and_the_input_stays(pipeline, mode, changed, payload):
    run = pipeline(mode, "change")
    run.start(payload)
    delivery = run.take("a")
    run.hop(delivery, changed(payload), answer="basic.nack")
    run.daemon.wait_log(f"publish refused.*payload: {mode}")
    slips.wait_until(lambda: run.counted("hops_total", "outcome=refused") == 1, what="the count of refused hops")
    run.hop(delivery)
    assert run.take("b").body == payload and len(run.daemon.objects()) == (payload == LARGE)


def test_without_confirms_the_close_names_the_key(pipeline):
    run = pipeline("read", "none")
    run.start(b"payload", step="b")
    channel = run.client.channel()
    slips.hop(channel, channel.get_wait(run.line.queue("b"), no_ack=False), b"a result")
    assert "payload: none" in channel.expect_close(406).reply_text
    assert run.raw("b.dlq").body == b"payload"


@pytest.mark.parametrize("mode", ["read", "none"])
def test_the_hop_needs_bellhop_ack(pipeline, mode):
    run = pipeline(mode, "change")
    run.start(LARGE)
    delivery = run.take("a")
    run.hop(delivery, delivery.body, ack=False, answer="basic.nack")
    run.daemon.wait_log(f"publish refused.*payload: {mode}.*bellhop-ack")
    slips.wait_until(lambda: run.counted("hops_total", "outcome=refused") == 1, what="the count of refused hops")
    assert run.above.get(run.line.queue("b")) is None
    slips.wait_until(lambda: len(run.daemon.objects()) == 1, what="the input's object alone")


@pytest.mark.parametrize("by", ["consume", "get"])
def test_a_no_ack_consumer_of_a_step_gets_the_payload_and_sends_it_itself(pipeline, by):
    run = pipeline("none", "change")
    run.start(LARGE)
    queue = run.line.queue("a")
    consumer = Consumer(run.daemon, queue, no_ack=True, client=run.client) if by == "consume" else None
    delivery = consumer.deliver() if consumer else run.channel.get_wait(queue, no_ack=True)
    assert delivery.body == LARGE and SIZE not in delivery.headers
    run.hop(delivery, ack=False, answer="basic.nack")
    run.hop(delivery, LARGE, ack=False)
    assert run.take("b").body == LARGE


def test_the_mode_is_that_of_the_delivery_whatever_a_reload_does(pipeline):
    run = pipeline("none", None, None)
    run.start(LARGE)
    without = run.take("a")
    run.start(b"whole", step="b")
    whole = run.take("b")
    run.daemon.reconfigure(pipelines=run.pipelines(None, "none", None))
    run.hop(without, ack=False, answer="basic.nack")
    run.hop(without)
    run.hop(whole, b"changed")
    assert run.take("b").headers[SIZE] == len(LARGE) and run.take("c").body == b"changed"


@pytest.mark.parametrize("payload", [b"small payload", LARGE], ids=["small", "large"])
@pytest.mark.parametrize("again", [False, True], ids=["no body", "the input again"])
def test_a_returned_hop_comes_back_as_it_was_sent_and_removes_nothing(pipeline, payload, again):
    run = pipeline("read", "change")
    run.start(payload)
    delivery = run.take("a")
    run.above.call("queue.unbind", queue=run.line.queue("b"), exchange=run.line.name, routing_key="b")
    slips.hop(run.channel, delivery, payload if again else b"", mandatory=True)
    assert run.channel.expect("basic.return").body == (payload if again else b"")
    run.channel.expect("basic.nack")
    run.channel.close()
    run.reopen()
    assert run.take("a").body == payload
    run.client.close()
    run.daemon.sigterm()
    run.daemon.wait()  # for its removals too
    assert len(run.daemon.objects()) == (payload == LARGE)


@pytest.mark.parametrize("no_ack", [False, True], ids=["ack", "no_ack"])
def test_none_on_a_queue_that_is_no_step(bellhop, broker, name, no_ack):
    side = Side(broker, name("audit"))
    daemon = bellhop({"queues": [{"match": side.queue, "payload": "none"}]})
    with amqp.connect(daemon.socket) as client:
        channel = slips.confirming(client)
        for payload in BODIES.values():
            channel.publish("", side.queue, payload, headers={SIZE: 7, "app": 1})
        channel.confirms(len(BODIES))
        Marker(daemon).remove()
        (daemon.store_path / daemon.objects()[0]).unlink()
        consumer = Consumer(daemon, side.queue, no_ack=no_ack, client=client)
        for payload in BODIES.values():
            got = consumer.deliver()
            assert got.body == b"" and got.headers == {"app": 1, SIZE: len(payload)}
            assert got.headers_raw.count(SIZE.encode()) == 1


def test_a_large_body_that_a_no_ack_consumer_does_not_get_takes_no_memory(bellhop, broker, name):
    side = Side(broker, name("audit"))
    daemon = bellhop({"queues": [{"match": side.queue, "payload": "none"}]})
    consumer = Consumer(daemon, side.queue, no_ack=True)
    peak_kib = daemon.memory_kib("VmHWM")
    sizes = [15 << 20, 5]
    side.send(*map(bytes, sizes))
    got = [consumer.deliver() for _ in sizes]
    assert [(each.body, each.headers[SIZE]) for each in got] == [(b"", size) for size in sizes]
    daemon.assert_memory_below(12 * 1024, "VmHWM", beyond=peak_kib)


def test_a_no_ack_message_that_was_not_handed_over_is_parked_with_its_payload(bellhop, broker, name):
    side = Side(broker, name("audit"))
    daemon = bellhop({"queues": [{"match": side.queue, "payload": "none"}]})
    Marker(daemon).remove()
    bodies = [claim(MISSING), b"", b"ab", INLINE + b"inline", LARGE]
    side.send(*bodies, headers={"app": 1})
    consumer = Consumer(daemon, side.queue, no_ack=True)
    daemon.wait_log("delivery held")
    side.wait_count(0)
    consumer.channel.call("basic.cancel", consumer_tag=consumer.tag)
    parked = [side.take() for _ in bodies]
    assert sorted(each.body for each in parked) == sorted(bodies)
    assert not [each for each in parked if SIZE in each.headers]
    side.channel.call("queue.delete", queue=side.parked)


def test_a_hop_without_headers_goes_on_along_the_slip_of_its_input(pipeline):
    run = pipeline("none", "change", "change")
    run.side.send(b"payload", queue=run.line.queue("a"), headers=slips.declared(["a", "c"], 0, "run"))
    run.channel.publish("bellhop.next", "", headers={"bellhop-ack": run.take("a").delivery_tag})
    sent = run.raw("c")
    assert sent.body == b"payload" and sent.headers[slips.RUN] == "run"


@pytest.mark.parametrize("payload", [b"\0Su\xa0\2hi", b"\0Su\xb0" + len(LARGE).to_bytes(4, "big") + LARGE],
                         ids=["small", "large"])
def test_the_type_of_an_amqp_1_0_body_stays_with_it(pipeline, payload):
    run = pipeline("none", "change")
    run.start(payload, type="amqp-1.0")
    run.hop(run.take("a"))
    got = run.take("b")
    assert got.body == payload and got.properties["type"] == "amqp-1.0"


def test_inputs_whose_copies_are_in_scratch_files_are_sent_on_in_order(pipeline):
    run = pipeline("none", "change")
    bodies = [body_of(1 << 20, seed) for seed in range(40)]
    run.side.send(*bodies, queue=run.line.queue("a"), headers=run.slip())
    for delivery in [run.take("a") for _ in bodies]:
        slips.hop(run.channel, delivery, b"")
    run.channel.confirms(len(bodies))
    assert [run.raw("b").body == body for body in bodies] == [True] * len(bodies)


@pytest.mark.parametrize("slip", ["declared", "itinerary", "none"])
def test_the_last_hop_stores_nothing_and_needs_no_store(pipeline, slip):
    run = pipeline(None, None)
    headers = {"declared": run.slip("b"), "itinerary": slips.itinerary(*run.line.stops("b")), "none": {"app": 1}}[slip]
    run.side.send(b"input", queue=run.line.queue("b"), headers=headers)
    delivery = run.take("b")
    Marker(run.daemon).remove()
    run.hop(delivery, body_of(3 << 20))
    run.assert_nothing_left()
    assert run.counted("offloads_total") == 0 and run.counted("slips_finished_total") == 1


def test_a_large_last_hop_without_a_slip_waits_for_the_copy_in_a_scratch_file(pipeline):
    run = pipeline("change")
    run.side.send(*[bytes(1 << 20)] * 8, queue=run.line.queue("a"), headers=run.slip())
    tag = [run.take("a") for _ in range(8)][-1].delivery_tag
    run.channel.publish("bellhop.next", "", bytes(3 << 20), headers={"bellhop-ack": tag})
    run.channel.expect("basic.ack")
    assert run.counted("slips_finished_total") == 1


def test_the_last_hop_takes_no_memory_where_there_is_no_store(pipeline):
    run = pipeline(None, config={"limits": {"inflight_bytes": "1MiB"}}, store=None)
    run.start(b"input")
    run.hop(run.take("a"), body_of(3 << 20))
    run.assert_nothing_left()
