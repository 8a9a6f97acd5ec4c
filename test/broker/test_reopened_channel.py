"""A worker reopens its channel after an error, and restores its consumer tag as aio-pika does."""

import pytest

REPLIES = "amq.rabbitmq.reply-to"


@pytest.mark.parametrize("restores_reply_tag", [False, True])
@pytest.mark.parametrize("calls_per_job", [1, 2])
def test_a_direct_reply_hides_no_job(site, bellhop, calls_per_job, restores_reply_tag):
    """Before RabbitMQ 4.2 the next job has the reply's delivery tag, and from then on the following one."""
    jobs, calls, daemon = site.queue(), site.queue(word="calls"), bellhop()
    worker = site.worker(daemon, jobs)
    if restores_reply_tag:
        worker.call("basic.consume", queue=REPLIES, consumer_tag="caller", no_ack=True)
    worker.send("queue.declare", queue=site.name("absent"), passive=True)
    worker.expect_close(404)
    worker = worker.client.channel(worker.number)
    worker.call("basic.consume", queue=REPLIES, consumer_tag="caller", no_ack=True)
    worker.call("basic.consume", queue=jobs, consumer_tag="worker")
    for body in b"one", b"two", b"three":
        site.put(jobs, body)
        job = worker.deliver(consumer_tag="worker")
        assert job.body == body
        for _ in range(calls_per_job):
            worker.publish("", calls, b"call", reply_to=REPLIES)
            site.put(site.direct.get_wait(calls).properties["reply_to"], b"reply")
            assert worker.deliver(consumer_tag="caller").body == b"reply"
        worker.ack(job.delivery_tag)
    worker.close()
    assert site.count(jobs) == 0
