"""HTTP requests within a broker's own limits of channels and connections."""

import contextlib
import subprocess

import pytest

from support import rabbitmq
from support.bellhop import binary
from support.drains import SHORT_DRAIN
from support.http import Wire, request
from support.proxy import Proxy
from support.publishing import count
from support.rabbitmq import wait_until


@pytest.fixture(scope="module")
def own_rabbit():
    node = rabbitmq.Node.start(config="channel_max = 24\n")
    yield node
    node.stop()


def burst(door, publishes):
    publish = request("POST", f"/v1/queues/{door.queue}", body=b"x")
    with contextlib.ExitStack() as stack:
        with door.daemon.frozen():
            wires = [stack.enter_context(contextlib.closing(Wire(door.address))) for _ in range(publishes)]
            for wire in wires:
                wire.send(publish)
        assert [wire.answer().status for wire in wires] == [204] * publishes


def test_a_burst_of_publishes_stays_within_channel_max(own_rabbit, door):
    door = door()
    for publishes in (60, 150):  # before and after a connection has learned the limit
        burst(door, publishes)
    assert count(door.direct, door.queue) == 210


@pytest.mark.parametrize("channels, connections_max", [(24, 5), (1000, 1)])
def test_a_first_burst_opens_no_more_connections_than_it_fills(own_rabbit, door, channels, connections_max):
    own_rabbit.eval(f"application:set_env(rabbit, channel_max, {channels}).")
    with Proxy(own_rabbit.address) as proxy:
        door = door({"broker": {"url": proxy.url}})
        before = proxy.accepted
        burst(door, 115)  # a session keeps one channel for itself, so 24 leaves 23
        assert proxy.accepted - before <= connections_max
        door.daemon.stop()
    assert count(door.direct, door.queue) == 115


def test_the_limit_of_connections_is_a_503_that_work_outlasts(own_rabbit, door, name):
    user = name("user")
    own_rabbit.add_user(user, "secret")

    def allow(connections):
        own_rabbit.eval(f'ok = rabbit_auth_backend_internal:set_user_limits(<<"{user}">>, '
                        f'#{{<<"max-connections">> => {connections}}}, <<"test">>).')

    allow(0)
    door = door({"broker": {"username": user, "password": "secret"}})
    door.direct.publish("", door.queue, b"job")
    for target in (f"/v1/queues/{door.queue}", f"/v1/queues/{door.queue}/receive"):
        answer = door.post(target)
        assert answer.status == 503 and "connection limit" in answer.problem and "retry-after" in answer.headers
    with subprocess.Popen([binary(), "work", door.queue, "--socket", door.address, "--limit", "1", "--", "cat"],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE) as worker:
        try:
            assert b"(503)" in worker.stderr.readline()
            allow(100)
            assert (worker.communicate(timeout=60)[0], worker.returncode) == (b"job", 0)
        finally:
            worker.kill()


def limited_door(own_rabbit, door, user, limit, most):
    own_rabbit.add_user(user, "secret")
    own_rabbit.eval(f'ok = rabbit_auth_backend_internal:set_user_limits(<<"{user}">>, '
                    f'#{{<<"{limit}">> => {most}}}, <<"test">>).')
    return door({"broker": {"username": user, "password": "secret"}, **SHORT_DRAIN})


@pytest.mark.parametrize("workers", [12, 40], ids=["within channel_max", "beyond it"])
def test_many_workers_fit_into_few_connections(own_rabbit, door, name, workers):
    own_rabbit.eval("application:set_env(rabbit, channel_max, 24).")
    door = limited_door(own_rabbit, door, name("user"), "max-connections", 3)
    command = [binary(), "work", door.queue, "--socket", door.address, "--concurrency", str(workers), "--", "cat"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as worker:
        try:
            wait_until(lambda: door.direct.call("queue.declare", queue=door.queue, passive=True).consumer_count
                       == workers, what="each worker's consumer")
            door.direct.publish("", door.queue, b"job\n")
            assert worker.stdout.readline() == b"job\n"
        finally:
            worker.terminate()


def test_a_limit_of_channels_ends_other_leases_only_once(own_rabbit, door, name):
    door = limited_door(own_rabbit, door, name("user"), "max-channels", 4)
    for _ in range(10):
        door.direct.publish("", door.queue, b"job")

    def receive_until_refused():
        leases = []
        while (answer := door.post(f"/v1/queues/{door.queue}/receive?wait=20s")).status == 200:
            leases.append(answer.headers["bellhop-lease"])
        assert answer.status == 503 and "number of channels" in answer.problem
        return leases

    receive_until_refused()
    door.daemon.wait_log("limit of channels is reached")
    leases = wait_until(receive_until_refused, what="leases within the limit")
    assert {door.post(f"/v1/leases/{each}/ack").status for each in leases} == {204}


@pytest.mark.xfail(strict=True, raises=AssertionError,
                   reason="RabbitMQ does not announce the limit, and ends the connection that the leases share")
def test_a_first_receive_beyond_the_limit_of_channels_ends_no_lease(own_rabbit, door, name):
    door = limited_door(own_rabbit, door, name("user"), "max-channels", 4)
    for _ in range(10):
        door.direct.publish("", door.queue, b"job")
    answers = [door.post(f"/v1/queues/{door.queue}/receive") for _ in range(5)]
    leases = [each.headers["bellhop-lease"] for each in answers if each.status == 200]
    assert {door.post(f"/v1/leases/{each}/ack").status for each in leases} == {204}


def test_a_503_says_why_the_broker_cannot_be_reached(door):
    answer = door({"broker": {"url": f"amqp://127.0.0.1:{rabbitmq.free_port()}"}}).post("/v1/queues/any", b"x")
    assert answer.status == 503 and "refused" in answer.problem.lower(), answer.problem
