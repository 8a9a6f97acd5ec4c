"""Which queues bellhop takes for exclusive. Those get no retries, and park in bellhop.parked."""

import pytest

from support.claims import MISSING, claim
from support.retries import ATTEMPT, nack, rule


def take_parked(site, queue):
    site.wait_count(queue, 1)
    assert site.direct.get_wait(queue).body == claim(MISSING)


@pytest.mark.parametrize("nowait", [False, True])
@pytest.mark.parametrize("passive", [True, False], ids=["passive", "refused"])
def test_a_flag_that_the_broker_does_not_accept_costs_no_retry(site, bellhop, passive, nowait):
    queue = site.queue()
    worker = site.channel(bellhop(rule(queue, "10ms")).socket)
    other = worker.client.channel()
    other.send("queue.declare", queue=queue, passive=passive, exclusive=True, auto_delete=True, nowait=nowait)
    if not passive:
        other.expect_close(405)
    elif not nowait:
        other.expect("queue.declare-ok")
    worker.call("basic.consume", queue=queue)
    site.put(queue, b"job")
    nack(worker, worker.deliver())
    assert worker.deliver().headers.get(ATTEMPT) == 2


def test_a_declaration_without_wait_counts_and_gets_no_answer(site, bellhop, name):
    channel = site.channel(bellhop().socket)
    channel.send("queue.declare", queue=name("mine"), exclusive=True, nowait=True)
    assert channel.declare(name("next"), exclusive=True) == name("next")
    channel.call("basic.consume", queue=name("mine"))
    site.put(name("mine"), claim(MISSING))
    take_parked(site, "bellhop.parked")


def test_old_reply_queues_are_forgotten_but_not_one_with_a_consumer(site, bellhop, name):
    channel = site.channel(bellhop().socket)
    channel.call("basic.consume", queue=channel.declare(name("lasting"), exclusive=True, auto_delete=True))
    for number in range(2048):
        channel.send("queue.declare", queue=name(f"reply{number}"), exclusive=True, auto_delete=True, nowait=True)
        channel.call("basic.consume", queue=name(f"reply{number}"), consumer_tag="caller")
        channel.call("basic.cancel", consumer_tag="caller")
    site.wait_count(name("reply0"), None)
    channel.call("basic.consume", queue=site.queue(word="reply0"))
    for queue, parked in (name("reply0"), name("reply0") + ".parked"), (name("lasting"), "bellhop.parked"):
        site.put(queue, claim(MISSING))
        take_parked(site, parked)
