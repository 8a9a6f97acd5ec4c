"""A client leaves while its publishes wait for a store or the broker. They arrive all the same."""

import select

import pytest

from support import amqp
from support.bellhop import short_waits
from support.proxy import Proxy
from support.publishing import KIB, open_payloads, pattern
from support.rabbitmq import free_port, wait_until
from support.retries import LONG, nack, rule, wait_queue

LARGE = pattern(70 * KIB)


@pytest.fixture
def slow(bellhop, gate):
    """Starts a daemon whose uploads wait for gate.open()."""
    def start(config=None):
        listen = [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}]
        daemon = bellhop({"listen": listen, **(config or {})}, env={**gate.env, **short_waits(linger=1000)})
        gate.close()
        return daemon
    yield start
    gate.open()


def channel_at(site, address, **options):
    """Without confirms."""
    site.clients.append(amqp.connect(address, vhost=site.vhost, **options))
    return site.clients[-1].channel()


def consumers(site, queue):
    return site.direct.call("queue.declare", queue=queue, passive=True).consumer_count


def bodies(site, daemon, queue, count):
    site.wait_count(queue, count)
    channel = site.channel(daemon.socket)
    return [channel.get_wait(queue).body for _ in range(count)]


def leave(channel, how):
    if how == "channel.close":
        channel.send(how, reply_code=200)
    elif how == "connection.close":
        channel.client.send(0, how, reply_code=200)
    channel.client.abort()


@pytest.mark.parametrize("kind", ["classic", "quorum"])
@pytest.mark.parametrize("how", ["exit", "channel.close", "connection.close"])
def test_acks_keep_their_place_and_other_deliveries_go_back(site, slow, gate, how, kind):
    jobs, results = site.queue(kind), site.queue(word="results")
    site.put(jobs, b"1", b"2", b"3", b"4", b"5")
    daemon = slow({"limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}})
    worker = channel_at(site, daemon.socket)
    worker.call("basic.consume", queue=jobs)
    assert [worker.deliver().delivery_tag for _ in range(5)] == [1, 2, 3, 4, 5]
    for body in (LARGE, LARGE, b"small"):  # the second finds no place, so the rest stays in the socket
        worker.publish("", results, body)
    worker.ack(2, multiple=True)
    worker.ack(4)
    leave(worker, how)
    assert sorted(bodies(site, daemon, jobs, 2)) == [b"3", b"5"]
    site.direct.expect_nothing(1.2)
    assert (site.count(results), site.count(jobs)) == (0, 0)
    gate.open()
    assert bodies(site, daemon, results, 3) == [LARGE, LARGE, b"small"]
    daemon.wait_log("session closed session=1 ")
    assert site.count(jobs) == 0


def test_an_ack_is_not_sent_before_its_publish(site, slow):
    jobs, daemon = site.queue(), slow()
    site.put(jobs, b"acknowledged", b"other")
    worker = site.worker(daemon, jobs)
    first, _ = worker.deliver(), worker.deliver()
    worker.publish("", jobs, LARGE)
    worker.ack(first.delivery_tag)
    worker.client.abort()
    site.wait_count(jobs, 1)
    daemon.expect_exit = None
    daemon.kill()
    site.wait_count(jobs, 2)


def test_payloads_that_it_never_read_go_back(site, slow, gate):
    jobs, daemon = site.queue(), slow()
    gate.open()
    sender = site.channel(daemon.socket)
    for body in (pattern(8 << 20), LARGE, b"small"):
        sender.publish("", jobs, body)
    sender.confirms(3)
    gate.close()
    worker = channel_at(site, daemon.socket)
    worker.client.channel().publish("", site.queue(word="results"), LARGE)
    worker.call("basic.consume", queue=jobs)
    site.wait_count(jobs, 0)
    worker.client.read_frame()
    worker.client.abort()
    site.wait_count(jobs, 3)


def test_a_consumer_without_acks_gets_no_more(site, slow):
    jobs, daemon = site.queue(), slow()
    worker = channel_at(site, daemon.socket)
    worker.call("basic.consume", queue=jobs, no_ack=True)
    worker.publish("", site.queue(word="results"), LARGE)
    worker.client.abort()
    wait_until(lambda: consumers(site, jobs) == 0, what="the consumer's end")
    site.put(jobs, b"for the next one")
    assert site.count(jobs) == 1


def test_the_reader_of_a_stream_keeps_its_publishes(site, slow, gate):
    stream, jobs, results, daemon = site.queue("stream", "log"), site.queue(), site.queue(word="results"), slow()
    reader = site.worker(daemon, stream, prefetch=5)
    site.put(stream, b"unacknowledged")
    reader.deliver()
    site.put(jobs, b"its return shows that the client's end is handled")
    reader.client.channel().get_wait(jobs, no_ack=False)
    reader.publish("", results, LARGE)
    reader.client.abort()
    site.wait_count(jobs, 1)
    gate.open()
    assert bodies(site, daemon, results, 1) == [LARGE]


def test_a_nack_behind_a_publish_still_costs_its_attempt(site, bellhop, gate):
    jobs = site.queue()
    daemon = bellhop(rule(jobs, LONG), env=gate.env)
    site.put(jobs, b"declares the wait queue", b"fails", b"other")
    worker = site.worker(daemon, jobs)
    first, failing, _ = (worker.deliver() for _ in range(3))
    nack(worker, first)
    site.wait_count(wait_queue(jobs, LONG), 1)
    gate.close()
    worker.publish("", site.queue(word="results"), LARGE)
    nack(worker, failing)
    worker.client.abort()
    site.wait_count(jobs, 1)
    gate.open()
    site.wait_count(wait_queue(jobs, LONG), 2)
    assert bodies(site, daemon, jobs, 1) == [b"other"]


@pytest.mark.parametrize("on_second_channel", [False, True])
def test_a_hop_keeps_its_input(site, fleet, bellhop, gate, on_second_channel):
    line = fleet({}, {}, advance="publish")
    daemon = bellhop(line.config, env=gate.env)
    line.start(b"done", b"other")
    worker = line.worker(daemon)
    done, _ = worker.deliver(), worker.deliver()
    gate.close()
    sender = worker.client.channel() if on_second_channel else worker
    sender.publish("bellhop.next", "", LARGE, headers={**done.headers, "bellhop-ack": done.delivery_tag})
    worker.client.abort()
    assert line.raw("a").body == b"other"
    gate.open()
    assert line.take("b").body == LARGE
    daemon.wait_log("session closed session=1 ")
    assert site.count(line.queue("a")) == 0


def test_what_is_still_in_the_clients_own_tcp_socket_arrives(site, slow, gate):
    """A heartbeat to the closed socket would discard it."""
    queue = site.queue()
    daemon = slow({"limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}})
    channel = channel_at(site, daemon.tcp, heartbeat=6)
    count = 0
    while select.select([], [channel.client.sock], [], 0.2)[1]:
        channel.publish("", queue, LARGE)
        count += 1
    assert channel.client.read_frame().type == amqp.FRAME_HEARTBEAT  # unread bytes would make the close a reset
    channel.client.abort()
    site.direct.expect_nothing(5)
    gate.open()
    site.wait_count(queue, count)


def test_they_lock_out_no_client_and_are_bounded(site, slow, gate):
    queue, daemon = site.queue(), slow({"limits": {"sessions": 1}})

    def connected():
        try:
            return channel_at(site, daemon.socket)
        except amqp.AmqpError:  # it has not seen the last one's end yet
            return None

    for _ in range(66):
        channel = wait_until(connected, what="a place")
        channel.publish("", queue, LARGE)
        channel.client.abort()
    daemon.wait_log("session=1 .*more than 64 clients have left publishes behind")
    daemon.wait_log("publish dropped session=1 ")
    gate.open()
    site.wait_count(queue, 65)


def test_a_silent_client_is_cut_off_while_its_publish_waits(site, slow, gate):
    queue, daemon = site.queue(), slow()
    channel = channel_at(site, daemon.socket, heartbeat=2)
    channel.publish("", queue, LARGE)
    channel.client.expect_closed(30)
    assert open_payloads(daemon, len(LARGE)) == 1
    gate.open()
    site.wait_count(queue, 1)


@pytest.mark.parametrize("closes", [False, True])
def test_the_connection_to_a_broker_that_reads_late_stays(site, bellhop, rabbit, closes):
    queue = site.queue()
    with Proxy(rabbit.upstream) as proxy:
        daemon = bellhop({"broker": {"url": proxy.url}}, env=short_waits(close=100, linger=100, long_wait=500))
        channel = channel_at(site, daemon.socket)
        proxy.stall("up")
        channel.publish("", queue, b"small")
        channel.client.close() if closes else channel.client.abort()
        daemon.wait_log("still waiting .*kind=publish")
        assert "session closed" not in daemon.log
        proxy.resume()
        site.wait_count(queue, 1)
        daemon.wait_log("session closed")
