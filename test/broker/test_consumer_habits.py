"""Consumers that take only text, nack in batches, recover only connections, or declare passively."""

import json

import pytest

from support import amqp
from support.claims import body_of
from support.fleet import status_of
from support.plain_steps import round_trip
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, TIMEOUT_S, nack, publish, rule


@pytest.mark.parametrize("payload", ["change", "none"])
@pytest.mark.parametrize("body", [b"order", body_of(200_000)], ids=["small", "claim"])
def test_every_header_is_text_and_the_dead_letter_keeps_the_types(site, bellhop, payload, body):
    queue = site.queue("quorum")
    daemon = bellhop({"queues": [{"match": queue, "retry": ["10ms"], "payload": payload, "text_headers": True}]})
    headers = {"count": -3, "paid": True, "note": "text", "items": [1, "a"], "to": {"zip": 7}}
    assert publish(site.channel(daemon.socket), "", queue, body, headers=headers) == "ack"
    worker = site.worker(daemon, queue)
    for attempt in "12":
        seen = worker.deliver()
        assert all(isinstance(value, str) for value in seen.headers.values()), seen.headers
        assert [seen.headers[name] for name in ("count", "paid", "note", ATTEMPT)] == ["-3", "true", "text", attempt]
        assert [json.loads(seen.headers[name]) for name in ("items", "to")] == [[1, "a"], {"zip": 7}]
        assert seen.body == (body if payload == "change" else b"")
        nack(worker, seen)
    site.wait_count(f"{queue}.dlq", 1)
    assert site.direct.get_wait(f"{queue}.dlq").headers.items() >= headers.items()


def test_a_reload_turns_text_headers_on(site, bellhop):
    daemon = bellhop({"pipelines": {"line": {"steps": ["a"]}}})
    queue = site.direct.declare("line.a", durable=True)
    worker = site.worker(daemon, queue)
    daemon.reconfigure(pipelines={"line": {"steps": ["a"], "text_headers": True}})
    round_trip(worker)
    site.put(queue, b"order", headers={"count": 3})
    assert worker.deliver().headers == {"count": "3"}


def test_a_batchs_retries_come_alone_at_another_sidecar(site, bellhop):
    queue = site.queue()
    first, second = (bellhop(rule(queue, "10ms", "10ms")) for _ in range(2))
    site.put(queue, b"1", b"2", b"3")
    channel = site.channel(first.socket)
    batch = [channel.get_wait(queue, no_ack=False) for _ in range(3)]
    site.put(queue, b"fresh")
    nack(channel, batch[-1], multiple=True)
    site.wait_count(queue, 4)
    worker, bodies = site.worker(second, queue), []
    for held in 3, 2, 1, 0:
        seen = worker.deliver()
        site.wait_count(queue, 0)
        if held:
            worker.expect_nothing()
        bodies.append(seen.body)
        worker.ack(seen.delivery_tag)
    assert sorted(bodies) == [b"1", b"2", b"3", b"fresh"]


@pytest.mark.parametrize("count, multiple", [(3, False), (101, True)], ids=["single nacks", "a large batch"])
def test_other_retries_carry_no_mark(site, bellhop, count, multiple):
    queue = site.queue()
    worker = site.channel(bellhop(rule(queue, "10ms")).socket)
    site.put(queue, *[b"order"] * count)
    seen = [worker.get_wait(queue, no_ack=False) for _ in range(count)]
    for each in seen[-1:] if multiple else seen:
        nack(worker, each, multiple=multiple)
    assert not any("batch" in site.direct.get_wait(queue).headers["bellhop-retry"] for _ in range(count))


def test_a_timeout_counts_before_it_closes_the_connection(site, bellhop):
    queue = site.queue()
    daemon = bellhop({"queues": [{"match": queue, "retry": ["1h"], "timeout": "200ms",
                                  "on_timeout": "close_connection"}]})
    worker = site.worker(daemon, queue)
    site.put(queue, b"order")
    worker.deliver()
    assert "timed out" in worker.client.expect_close(320).reply_text
    wait_until(lambda: not status_of(daemon)["sessions"], TIMEOUT_S, "the session's end")
    site.wait_count(f"bellhop.wait.1h.{queue}", 1)
    assert site.count(queue) == 0


def test_status_misses_a_consumer_until_it_is_back(site, bellhop):
    queue = site.queue()
    daemon = bellhop({"queues": [{"match": queue, "retry": ["1h"], "timeout": "200ms"}]})
    worker = site.worker(daemon, queue)
    site.put(queue, b"order")
    worker.expect_close(406)
    status = status_of(daemon)
    assert (status["timed_out_consumers"], status["waits_for"]) == ([queue], [])
    worker.client.channel().call("basic.consume", queue=queue)
    wait_until(lambda: not status_of(daemon)["timed_out_consumers"], TIMEOUT_S, "the consumer's return")


@pytest.mark.parametrize("has_published, is_java, stays", [(False, False, False), (True, True, False),
                                                           (True, False, True)])
def test_a_passive_declaration_in_an_outage_spares_only_a_publisher(spooling, has_published, is_java, stays):
    it = spooling()
    up = it.publisher()
    it.broker_leaves()
    if has_published:
        assert publish(up.channel, "", it.queue, b"order") == "ack"
    closed, code = (amqp.ChannelClosed, "541") if stays else (amqp.ConnectionClosed, "320")
    with it.daemon.impatient(), pytest.raises(closed, match=code):
        up.client.channel().declare(it.plain, passive=True, exclusive=is_java, auto_delete=is_java)
    if stays:
        assert publish(up.channel, "", it.queue, b"order") == "ack"
