"""An HTTP receive has no side effects on its queue: it deletes none, uses up no delivery limit, and passes no single
active consumer."""

import concurrent.futures
import contextlib
import sqlite3
import time

import pytest

from support import http
from support.admin import Admin
from support.amqp import Typed
from support.bellhop import run_cli, short_waits
from support.drains import SHORT_DRAIN
from support.proxy import Proxy
from support.publishing import KIB, MIB, count, pattern, publisher
from support.rabbitmq import TIME_FACTOR, version, wait_until

QUORUM = {"x-queue-type": "quorum"}
SINGLE = {"x-single-active-consumer": True}


@pytest.fixture
def queue(broker, name):
    """queue(arguments, **flags) declares the test's own durable queue, and returns its name."""
    def declare(arguments=None, **flags):
        broker.channel().call("queue.declare", queue=name("own"), durable=True, arguments=arguments or {}, **flags)
        return name("own")
    yield declare
    broker.channel().call("queue.delete", queue=name("own"))


@pytest.fixture
def connect():
    """connect(door) opens an HTTP connection that ends with the test."""
    with contextlib.ExitStack() as stack:
        yield lambda door: stack.enter_context(contextlib.closing(http.Wire(door.address)))


def receive(wire, queue, wait="0s"):
    return wire.ask("POST", f"/v1/queues/{queue}/receive?wait={wait}")


def settle(wire, message, action):
    assert wire.ask("POST", f"/v1/leases/{message.headers['bellhop-lease']}/{action}").status == 204


def held(door):
    return Admin(door.daemon.admin_socket).metrics()["bellhop_held_deliveries", ""]


def receive_by_consumer(door, wire, queue):
    wire.send(http.request("POST", f"/v1/queues/{queue}/receive?wait=1m"))
    wait_until(lambda: door.direct.call("queue.declare", queue=queue, passive=True).consumer_count == 1,
               what="the receive's consumer")
    door.direct.publish("", queue, b"job")
    settle(wire, wire.answer(), "ack")


@pytest.mark.parametrize("kind", [{}, QUORUM], ids=["classic", "quorum"])
def test_a_queue_that_is_declared_anew_as_auto_delete_outlives_a_plain_receive(door, queue, connect, kind):
    door, jobs = door(), queue(kind)
    wire = connect(door)
    receive_by_consumer(door, wire, jobs)
    door.direct.call("queue.delete", queue=jobs)
    queue(auto_delete=True)
    assert [receive(wire, jobs, wait).status for wait in ("1s", "0s")] == [204, 204]


@pytest.mark.parametrize("kind", [{}, {**QUORUM, "x-delivery-limit": 5, "x-quorum-initial-group-size": 1}],
                         ids=["classic", "quorum"])
def test_further_consumers_leave_no_error_in_the_brokers_log(door, queue, connect, rabbit, name, kind):
    door, jobs = door(), queue(kind)
    wire = connect(door)

    def errors(mark):
        assert receive(wire, name(mark)).status == 404
        wait_until(lambda: name(mark) in rabbit.log_path.read_text(errors="replace"), what="the log up to now")
        return rabbit.log_path.read_text(errors="replace").count(f"for queue '{jobs}'")

    receive_by_consumer(door, wire, jobs)
    of_probe = errors("before")
    for _ in range(3):
        receive_by_consumer(door, wire, jobs)
    assert errors("after") == of_probe > 0


def test_a_receive_takes_no_place_among_the_declarations_that_a_spool_remembers(door, queue, connect, tmp_path):
    door, jobs = door({"spool": {"path": str(tmp_path / "spool")}}), queue()
    receive_by_consumer(door, connect(door), jobs)
    up = publisher(door.daemon)
    up.channel.declare(door.queue)
    up.client.close()
    door.daemon.stop()
    with contextlib.closing(sqlite3.connect(tmp_path / "spool" / "messages-1.db")) as database:
        remembered = b"".join(row[0] for row in database.execute("SELECT value FROM fact WHERE name LIKE 'accepted%'"))
    assert door.queue.encode() in remembered and jobs.encode() not in remembered


def test_an_auto_delete_queue_outlives_its_receives(door, queue, connect):
    door, jobs = door(), queue(auto_delete=True)
    wire = connect(door)
    assert [receive(wire, jobs, wait).status for wait in ("0s", "50ms")] == [204, 204]
    for _ in range(5):
        assert wire.ask("POST", f"/v1/queues/{jobs}", body=b"x").status == 204
    settle(wire, receive(wire, jobs), "nack")
    door.daemon.stop()
    wait_until(lambda: count(door.direct, jobs) == 5, what="all messages in their queue")


@pytest.mark.parametrize("kind", [{}, QUORUM], ids=["classic", "quorum"])
def test_a_queue_does_not_expire_under_a_lease(door, queue, connect, name, kind):
    door, expiring = door(SHORT_DRAIN), {**kind, "x-expires": int(12_000 * TIME_FACTOR)}
    wire, jobs = connect(door), queue(expiring)
    for body in (b"first", b"second"):
        assert wire.ask("POST", f"/v1/queues/{jobs}", body=body).status == 204
    first = wire.ask("POST", f"/v1/queues/{jobs}/receive?lease=10m")
    # A queue that is declared later and that nobody uses shows when the time is over.
    door.direct.call("queue.declare", queue=name("clock"), durable=True, arguments=expiring)
    wait_until(lambda: wire.ask("POST", f"/v1/queues/{name('clock')}").status != 204 or time.sleep(0.2), 90,
               "the other queue's expiry")
    settle(wire, first, "ack")
    assert receive(wire, jobs).body == b"second"


def test_a_policy_does_not_expire_a_queue_under_a_lease(door, queue, connect, name, rabbit):
    door, jobs, clock = door(SHORT_DRAIN), queue(), name("clock")
    wire = connect(door)
    for body in (b"first", b"second"):
        assert wire.ask("POST", f"/v1/queues/{jobs}", body=body).status == 204
    first = wire.ask("POST", f"/v1/queues/{jobs}/receive?lease=10m")
    door.direct.call("queue.declare", queue=clock, durable=True)
    rabbit.eval(f"""ok = rabbit_policy:set(<<"/">>, <<"{jobs}">>, <<"^({jobs}|{clock})$">>,
        [{{<<"expires">>, {int(12_000 * TIME_FACTOR)}}}], 0, <<"queues">>, <<"test">>).""")
    try:
        wait_until(lambda: wire.ask("POST", f"/v1/queues/{clock}").status != 204 or time.sleep(0.2), 90,
                   "the other queue's expiry")
    finally:
        rabbit.eval(f'ok = rabbit_policy:delete(<<"/">>, <<"{jobs}">>, <<"test">>).')
    settle(wire, first, "ack")
    assert receive(wire, jobs).body == b"second"


@pytest.mark.parametrize("wait", ["0s", "3ms"])
def test_short_polls_use_up_no_delivery_limit(door, queue, connect, wait):
    door, jobs = door(), queue({**QUORUM, "x-delivery-limit": 1})
    bodies, got, ended = [b"%02d" % number for number in range(30)], [], []

    def work(wire):
        while not ended:
            answer = receive(wire, jobs, wait)
            if answer.status != 204:
                settle(wire, answer, "ack")
                got.append((answer.body, answer.headers["bellhop-redelivered"]))

    with concurrent.futures.ThreadPoolExecutor(3) as threads:
        workers = [threads.submit(work, connect(door)) for _ in range(3)]
        try:
            publisher = connect(door)
            for number, body in enumerate(bodies, 1):
                assert publisher.ask("POST", f"/v1/queues/{jobs}", body=body).status == 204
                wait_until(lambda: len(got) == number, what="the message at a worker")
        finally:
            ended.append(True)
        for worker in workers:
            worker.result()
    assert sorted(got) == [(body, "false") for body in bodies]


def test_polling_through_a_store_outage_parks_nothing_and_counts_nothing(door, queue, connect):
    door, jobs = door(SHORT_DRAIN), queue({**QUORUM, "x-delivery-limit": 1})
    wire, bodies = connect(door), [pattern(70 * KIB, seed) for seed in range(3)]
    for body in bodies:
        assert wire.ask("POST", f"/v1/queues/{jobs}", body=body).status == 204
    gone = door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    assert [receive(wire, jobs, wait).status for wait in ("0s", "10ms") * 10] == [204] * 20
    wait_until(lambda: held(door) == 1, what="the held claim")
    gone.rename(door.daemon.store_path)
    for body in bodies:
        answer = receive(wire, jobs, "20s")
        assert (answer.body, answer.headers["bellhop-redelivered"]) == (body, "false")


def test_a_plain_receives_consumer_keeps_a_claim_whose_store_is_away(door, queue, connect):
    door, jobs = door(SHORT_DRAIN), queue({**QUORUM, "x-delivery-limit": 0})
    wire, body = connect(door), pattern(70 * KIB)
    assert wire.ask("POST", f"/v1/queues/{door.queue}", body=body).status == 204
    claim = door.direct.get_wait(door.queue)
    gone = door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    with contextlib.closing(http.Wire(door.address)) as leaving:
        leaving.send(http.request("POST", f"/v1/queues/{jobs}/receive?wait=1m"))
        wait_until(lambda: door.direct.call("queue.declare", queue=jobs, passive=True).consumer_count == 1,
                   what="the receive's consumer")
        door.direct.publish("", jobs, claim.body)
        wait_until(lambda: held(door) == 1, what="the held claim")
    wait_until(lambda: http.waiting(door) == 0 and door.daemon.rests(), what="the receive's end")
    gone.rename(door.daemon.store_path)
    answer = receive(wire, jobs, "20s")
    assert (answer.body, answer.headers["bellhop-redelivered"]) == (body, "false")


def test_a_claim_whose_store_is_away_holds_up_one_receive_only(door, connect):
    door = door(SHORT_DRAIN)
    first, second = connect(door), connect(door)
    for body in (pattern(70 * KIB), b"small"):
        assert first.ask("POST", f"/v1/queues/{door.queue}", body=body).status == 204
    gone = door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    first.send(http.request("POST", f"/v1/queues/{door.queue}/receive?wait=1m"))
    wait_until(lambda: held(door) == 1, what="the held claim")
    second.send(http.request("POST", f"/v1/queues/{door.queue}/receive?wait=1m"))
    assert first.answer().body == b"small"
    gone.rename(door.daemon.store_path)
    assert second.answer().body == pattern(70 * KIB)


def leave_unclaimed(door, wire, queue, body):
    """A receive takes a claim while its store is away, and is over when the payload is there."""
    assert wire.ask("POST", f"/v1/queues/{queue}", body=body).status == 204
    gone = door.daemon.store_path.rename(door.daemon.store_path.with_name("gone"))
    assert receive(wire, queue).status == 204
    gone.rename(door.daemon.store_path)
    wait_until(lambda: held(door) == 0, what="the restored payload")


@pytest.mark.parametrize("size", [70 * KIB, 3 * MIB], ids=["whole at the door", "larger than its buffer"])
def test_a_message_that_nobody_comes_for_goes_back_where_that_counts_no_delivery(door, queue, connect, size):
    door, jobs = door(SHORT_DRAIN, env=short_waits(unclaimed=2000)), queue({**QUORUM, "x-delivery-limit": 0})
    wire, body = connect(door), pattern(size)
    for each in (jobs, door.queue):
        leave_unclaimed(door, wire, each, body)
    wait_until(lambda: count(door.direct, door.queue) == 1, what="the classic queue's message back")
    if version() >= (4, 3):
        wait_until(lambda: count(door.direct, jobs) == 1, what="the quorum queue's message back")
    assert receive(wire, jobs, "10s").body == body


def test_a_shutdown_counts_no_delivery_where_a_nack_counts_none(door, queue, connect):
    door, jobs = door(), queue({**QUORUM, "x-delivery-limit": 0 if version() >= (4, 3) else 1})
    wire = connect(door)
    leave_unclaimed(door, wire, jobs, pattern(70 * KIB))
    admin = Admin(door.daemon.admin_socket)
    wait_until(lambda: admin.metrics()["bellhop_deliveries_total", "kind=restored"] == 1, what="the payload sent")
    for _ in range(5):  # each turn of the door's loop reads some of it
        assert wire.ask("OPTIONS", "*").status == 204
    wire.close()
    door.daemon.stop()
    assert door.direct.get_wait(jobs)


def test_a_quorum_queues_message_that_nobody_comes_for_goes_back_after_hold_max(door, queue, connect):
    door, jobs = door({"consume": {"hold_max": "15s"}}, env=short_waits(unclaimed=2000)), queue(QUORUM)
    leave_unclaimed(door, connect(door), jobs, pattern(70 * KIB))
    wait_until(lambda: count(door.direct, jobs) == 1, 60, "the message in its queue")


def test_a_message_that_is_parked_hides_none_behind_it(door, connect):
    door = door(SHORT_DRAIN)
    wire = connect(door)
    for body in (pattern(70 * KIB), b"sound"):
        assert wire.ask("POST", f"/v1/queues/{door.queue}", body=body).status == 204
    (door.daemon.store_path / door.daemon.objects()[0]).unlink()
    assert receive(wire, door.queue).body == b"sound"
    assert count(door.direct, door.queue + ".parked") == 1


@pytest.mark.parametrize("arguments, flags", [
    ({}, {}),
    (QUORUM, {}),
    ({"x-message-ttl": Typed("s", 30000), "x-dead-letter-exchange": "", "x-max-length": 9}, {"auto_delete": True}),
], ids=["classic", "quorum", "with other arguments"])
def test_a_queue_with_a_single_active_consumer_is_refused(door, queue, arguments, flags):
    door, jobs = door(), queue({**arguments, **SINGLE}, **flags)
    assert door.post(f"/v1/queues/{jobs}", b"x").status == 204
    answer = door.post(f"/v1/queues/{jobs}/receive")
    assert answer.status == 409 and "single active consumer" in answer.problem
    wait_until(lambda: count(door.direct, jobs) == 1, what="the message in its queue")
    assert queue(arguments={**arguments, **SINGLE}, **flags), "the queue is as it was declared"


def test_a_queue_that_switches_the_single_active_consumer_off_is_served(door, queue):
    door = door()
    assert door.post(f"/v1/queues/{queue({'x-single-active-consumer': False})}/receive").status == 204
    assert "cannot tell" not in door.daemon.log


def test_a_user_who_may_only_read_is_served(door, queue, rabbit, name):
    rabbit.add_user(name("reader"), "secret", configure="", write="")
    door = door({"broker": {"username": name("reader"), "password": "secret"}, **SHORT_DRAIN})
    jobs = queue({**QUORUM, **SINGLE})
    door.direct.publish("", door.queue, b"x")
    assert door.post(f"/v1/queues/{door.queue}/receive?wait=20s").body == b"x"
    door.daemon.wait_log("cannot tell whether a queue has a single active consumer")
    answer = door.post(f"/v1/queues/{jobs}/receive")
    assert answer.status == 409 and "single active consumer" in answer.problem
    door.direct.call("queue.declare", queue=name("stream"), durable=True, arguments={"x-queue-type": "stream"})
    answer = door.post(f"/v1/queues/{name('stream')}/receive")
    door.direct.call("queue.delete", queue=name("stream"))
    assert answer.status == 501 and "stream" in answer.problem


def test_a_shutdown_answers_those_who_wait(door, connect):
    door = door()
    wire = connect(door)
    wire.send(http.request("POST", f"/v1/queues/{door.queue}/receive?wait=10m"))
    wait_until(lambda: http.waiting(door) == 1, what="the wait")
    door.daemon.stop()
    assert wire.answer().status == 503


def reload_with(door, old, new):
    file = door.daemon.config_path
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))
    assert run_cli("reload", "--config", file).returncode == 0


def test_requests_follow_a_reloaded_broker_url_and_leases_stay(door, rabbit, connect):
    with Proxy(rabbit.address) as old, Proxy(rabbit.address) as new:
        door = door({"broker": {"url": f"amqp://{old.address}"}, **SHORT_DRAIN})
        wire, bodies = connect(door), [b"small", pattern(70 * KIB)]
        for body in bodies:
            assert wire.ask("POST", f"/v1/queues/{door.queue}", body=body).status == 204
        leases = [receive(wire, door.queue) for _ in bodies]
        reload_with(door, old.address, new.address)
        for lease in leases:
            settle(wire, lease, "ack")
        old.stall()
        for body in bodies:
            assert wire.ask("POST", f"/v1/queues/{door.queue}", body=body).status == 204
            assert receive(wire, door.queue).body == body
        old.resume()
        door.daemon.stop()


def test_requests_follow_reloaded_virtual_hosts(door, connect):
    door = door({"broker": {"vhosts": ["/", "elsewhere"]}})
    wire, waiter = connect(door), connect(door)
    assert wire.ask("POST", "/v1/queues/nobody?mandatory=false", body=b"x").status == 204
    waiter.send(http.request("POST", f"/v1/queues/{door.queue}/receive?wait=10m"))
    wait_until(lambda: http.waiting(door) == 1, what="the wait")
    reload_with(door, '"/"', '"other"')
    assert wire.ask("POST", "/v1/queues/nobody?mandatory=false", body=b"x").status == 403
    assert waiter.answer().status == 403
