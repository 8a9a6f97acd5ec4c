"""What a queue's `timeout` means for the other jobs on a worker's channel."""

import pytest

from support import amqp
from support.bellhop import short_waits
from support.calls import DIRECT
from support.claims import MISSING, Marker, body_of, claim, put_object
from support.fleet import directory, wait_held
from support.plain_steps import round_trip
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, LONG, TIMEOUT_S, wait_queue


def test_a_handler_gets_its_reply_while_a_later_job_waits_for_its_store(bellhop, site):
    jobs, requests = site.queue(), site.queue(word="requests")
    daemon = bellhop({"queues": [{"match": jobs, "retry": [LONG], "timeout": "1m"}]})
    marker = Marker(daemon)
    marker.remove()
    site.put(jobs, b"first", b"second", claim(MISSING), b"last")
    worker = site.worker(daemon, jobs)
    worker.call("basic.consume", queue=DIRECT, no_ack=True)
    first, second = worker.deliver(), worker.deliver()
    wait_held(daemon)

    worker.publish("", requests, first.body, reply_to=DIRECT)
    site.direct.publish("", site.direct.get_wait(requests).properties["reply_to"], b"answer")
    answer = worker.deliver()
    assert answer.body == b"answer"
    worker.ack(second.delivery_tag, multiple=True)

    put_object(daemon, b"payload", MISSING)
    marker.restore()
    held, last = worker.deliver(), worker.deliver()
    assert (held.body, last.body) == (b"payload", b"last")
    assert held.delivery_tag < answer.delivery_tag and held.headers[ATTEMPT] == 1
    worker.ack(last.delivery_tag, multiple=True)
    worker.close()
    assert site.count(jobs) == 0 and not site.count(wait_queue(jobs, LONG))


def bodies_until_timeout(worker):
    """What a worker that answers nothing gets before bellhop's close."""
    bodies = []
    with pytest.raises((amqp.ChannelClosed, amqp.ConnectionClosed), match="timed out"):
        while True:
            bodies.append(worker.deliver().body)
    worker.client.abort()
    return bodies


def test_timeouts_in_a_row_hand_no_job_to_the_closing_channel(bellhop, site):
    """After three requeues, bellhop withholds the other jobs until the first is answered. After five it does so for
    32 s, so that only the timeout ends that wait."""
    queue, job_count, timeout_count = site.queue("quorum"), 10, 6
    daemon = bellhop({"queues": [{"match": queue, "retry": [LONG], "timeout": "100ms"}]})
    site.put(queue, *[b"job %d" % number for number in range(job_count)])
    for count in range(1, timeout_count + 1):
        bodies = bodies_until_timeout(site.worker(daemon, queue))
        site.wait_count(wait_queue(queue, LONG), count)
        site.wait_count(queue, job_count - count)
    assert len(bodies) == 1, bodies


def test_a_timeout_hands_no_job_to_the_closing_connection(bellhop, site, gate, tmp_path):
    """The close waits for the dead letter, and that waits for its payload's copy in failed_store."""
    queue, payload = site.queue(), body_of(300_000)
    daemon = bellhop({"queues": [{"match": queue, "retry": ["10ms"], "timeout": "100ms",
                                  "on_timeout": "close_connection"}],
                      "stores": {each: directory(tmp_path / each) for each in ("claims", "failed")},
                      "claim_check": {"store": "claims", "failed_store": "failed"}},
                     env={**gate.env, **short_waits(silent_store=80_000)})
    gate.close(len(payload))
    site.put(queue, claim(put_object(tmp_path / "claims", payload)))
    bodies_until_timeout(site.worker(daemon, queue))  # the first attempt
    worker = site.worker(daemon, queue)
    assert worker.deliver().body == payload
    wait_until(lambda: any(each.stat().st_size == len(payload) for each in (tmp_path / "failed").rglob("*")),
               TIMEOUT_S, "the payload's copy")
    site.put(queue, b"next job")
    site.wait_count(queue, 0)
    round_trip(worker)

    gate.open()
    assert bodies_until_timeout(worker) == []
    site.wait_count(f"{queue}.dlq", 1)
    assert site.direct.get_wait(queue).body == b"next job"
