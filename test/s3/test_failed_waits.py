"""With `inline_fallback: 0`, a failed wait costs a publisher without confirms only the bodies that needed the store."""

import threading

import pytest

from support import slips
from support.admin import Admin
from support.bellhop import short_waits
from support.claims import body_of
from support.plain_steps import Steps, round_trip
from support.rabbitmq import TIME_FACTOR, free_port, wait_until
from support.s3_proxy import UNAVAILABLE, Hang, Reply
from support.stalls import repeated_after_stall

LARGE = body_of(3000)
SMALL = [b"%04d" % number for number in range(40)]
ONE_AT_A_TIME = {"transfers_per_session": 1, "small_transfers_per_session": 1}


@pytest.fixture
def config(plain_s3rver, proxy):
    def make(limits=None, claim_check=None, **keys):
        return {"stores": {"archive": plain_s3rver.store(endpoint=proxy.endpoint, probe=False, **keys)},
                "listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                "claim_check": {"threshold": "2KiB", "inline_fallback": 0, **(claim_check or {})},
                "limits": limits or {}}
    return make


@pytest.fixture
def answer(proxy):
    """The bucket holds its requests. answer(first, later) ends that; None passes a request on."""
    answers, given = [], threading.Event()
    proxy.rule = lambda request: given.wait(120) and (answers.pop(0) if len(answers) > 1 else answers[0])
    yield lambda *each: (answers.extend(each), given.set())
    answers.append(None)
    given.set()


def unconfirmed(site, address):
    return site.channel(address).client.channel()


def assert_has(site, queue, bodies):
    site.wait_count(queue, len(bodies))
    assert [site.direct.get_wait(queue).body for _ in bodies] == bodies


@pytest.mark.parametrize("door, size", [("socket", 100), ("tcp", 2000)])
def test_publishes_in_the_socket_follow_in_order(site, bellhop, config, answer, door, size):
    daemon, queue = bellhop(config(ONE_AT_A_TIME), env=short_waits(store_outage=500)), site.queue("quorum")
    channel, bodies = unconfirmed(site, getattr(daemon, door)), [(b"%d" % each).ljust(size) for each in range(300)]
    # 30 waits of their own would outlast the test's patience.
    channel.client.send_raw(b"".join(frame for at in range(0, 300, 10) for body in [LARGE, *bodies[at:at + 10]]
                                     for frame in channel.publish_frames("", queue, body)))
    answer(UNAVAILABLE)
    assert "503" in channel.expect_close(541, timeout=30).reply_text
    assert_has(site, queue, bodies)
    assert Admin(daemon.admin_socket).status()["publishes_dropped"] == 30


def test_a_later_body_that_the_store_takes_arrives_in_a_queue_declared_behind(site, bellhop, config, answer, name):
    daemon, queue = bellhop(config(ONE_AT_A_TIME)), name("late")
    channel = unconfirmed(site, daemon.socket)
    channel.publish("", queue, LARGE[::-1])
    channel.send("queue.declare", queue=queue, durable=True, nowait=True)
    channel.publish("", queue, LARGE)
    channel.send("queue.declare", queue=queue, passive=True)
    answer(Reply(400), None)
    assert channel.expect("channel.close").reply_code == 541  # and no declare-ok, which would mean success
    assert site.channel(daemon.socket).get_wait(queue).body == LARGE


@pytest.mark.parametrize("ending", ["none", "channel.close", "exit"])
def test_acks_behind_the_dropped_publish_do_not_pass(site, bellhop, config, answer, ending):
    daemon, jobs, results = bellhop(config()), site.queue(), site.queue(word="results")
    site.put(jobs, b"1", b"2", b"3")
    worker = unconfirmed(site, daemon.socket)
    worker.call("basic.consume", queue=jobs)
    for result in b"first", LARGE, b"third":
        tag = worker.deliver().delivery_tag
        worker.publish("", results, result)
        worker.ack(tag)
    if ending == "exit":
        worker.client.abort()
    elif ending != "none":
        worker.send(ending, reply_code=200)
    answer(Reply(400))
    if ending != "exit":
        worker.expect_close(541)
    assert_has(site, results, [b"first", b"third"])
    assert_has(site, jobs, [b"2", b"3"])


@pytest.mark.parametrize("names_tag", [False, True])
def test_a_hop_behind_it_leaves_its_input(site, bellhop, config, answer, names_tag):
    line, results = Steps(site, bellhop, {}, {}, config=config()), site.queue(word="results")
    line.put(b"order")
    worker = line.worker()
    got = worker.deliver()
    worker.publish("", results, LARGE)
    slips.hop(worker, got, b"done", ack=names_tag)
    answer(Reply(400))
    worker.expect_close(541)
    line.assert_left(line.channel(), a=1)


def test_runs_go_on_whose_hops_wait_on_another_connection(site, bellhop, config, answer):
    line = Steps(site, bellhop, {}, {}, config=config(), retry=["50ms"])
    line.put(b"1", b"2", b"3")
    worker, sender = line.worker(), line.channel()
    beside = sender.client.channel()
    for result in LARGE, b"small", b"small":
        got = worker.deliver()
        slips.hop(sender, got, result, ack=False)
        round_trip(beside)
        worker.ack(got.delivery_tag)
    answer(Reply(400))
    sender.expect_close(541)
    assert sorted(worker.deliver().body for _ in range(3)) == [b"1", b"2", b"3"]
    line.assert_left(worker, a=3)


@pytest.mark.parametrize("begins", ["before", "behind"])
def test_a_transaction_is_whole_or_nothing(site, bellhop, config, answer, begins):
    daemon, queue = bellhop(config()), site.queue()
    channel = unconfirmed(site, daemon.socket)
    if begins == "behind":
        channel.publish("", queue, LARGE)
    channel.send("tx.select")
    for body in b"one", LARGE, b"two":
        channel.publish("", queue, body)
    channel.send("tx.commit")
    answer(Reply(400))
    assert channel.wait_for(("channel.close", "tx.commit-ok")).name == "channel.close"
    assert site.count(queue) == 0


def stop_while_it_waits(site, daemon, proxy):
    queue, channel = site.queue(word=f"jobs{daemon.pid}"), unconfirmed(site, daemon.socket)
    for body in LARGE, *SMALL[:20], LARGE, *SMALL[20:]:
        channel.publish("", queue, body)
    wait_until(lambda: proxy.seen("PUT"), what="the upload")
    daemon.sigterm()
    return queue


@repeated_after_stall(0.5)
def test_a_drain_stops_waiting_for_a_failing_store_before_its_last_closes(site, bellhop, config, proxy):
    proxy.rule = lambda request: UNAVAILABLE if request.method == "PUT" else None
    daemon = bellhop(config({"drain_timeout": "10s", **ONE_AT_A_TIME}), expect_exit=None)
    queue = stop_while_it_waits(site, daemon, proxy)
    assert daemon.wait() == 0 and "closes what is left" not in daemon.log
    assert_has(site, queue, SMALL)


@pytest.mark.parametrize("falls_back", [False, True])
@repeated_after_stall(0.2)
def test_the_last_deadline_forwards_what_waits_behind_a_hung_upload(site, bellhop, config, proxy, falls_back):
    proxy.rule = lambda request: Hang()
    daemon = bellhop(config({"drain_timeout": "4s", **ONE_AT_A_TIME}, falls_back and {"inline_fallback": "1MiB"}),
                     expect_exit=None)
    queue = stop_while_it_waits(site, daemon, proxy)
    daemon.wait()
    assert_has(site, queue, [LARGE, *SMALL[:20], LARGE, *SMALL[20:]] if falls_back else SMALL)


@repeated_after_stall(0.2)
def test_a_slow_upload_keeps_all_the_time_of_a_drain(site, bellhop, config, proxy):
    daemon = bellhop(config({"drain_timeout": "8s"}), expect_exit=None)
    late = threading.Event()
    proxy.rule = lambda request: late.wait(60) and None
    queue = stop_while_it_waits(site, daemon, proxy)
    site.direct.expect_nothing(4.5 / TIME_FACTOR)  # real seconds, like the drain: a failing one has been given up
    late.set()
    assert daemon.wait() == 0
    site.wait_count(queue, 42)
