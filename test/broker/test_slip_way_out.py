"""A run that is settled at the broker is somewhere: further on, kept, or ended by its worker."""

import time

import pytest

from support import amqp, slips
from support.admin import Admin
from support.amqp import Typed
from support.calls import FAILED_STEP
from support.claims import body_of
from support.plain_steps import reply, round_trip
from support.rabbitmq import version, wait_until
from support.retries import ATTEMPT, ERROR, LONG, REASON, TIMEOUT_S, Site, nack, publish, rule, wait_queue

LARGE = body_of(200_000)
FULL = {"x-max-length": 0, "x-overflow": "reject-publish"}


def early_ends(daemon):
    metrics = Admin(daemon.admin_socket).metrics()
    return {labels: count for (name, labels), count in metrics.items()
            if name == "bellhop_runs_ended_early_total" and count}


def test_runs_that_end_early_are_counted_by_reason(fleet):
    line = fleet({"undo": True}, {}, {}, advance="publish", retry=[])
    line.start(*[b"order"] * 5)
    line.finish("a")
    assert publish(line.channel, "bellhop.fail", "", headers={"bellhop-ack": line.take("a").delivery_tag}) == "ack"
    nack(line.channel, line.take("a"), requeue=False)
    for stops in "a", "abc":
        for stop in stops:
            slips.hop(line.channel, line.take(stop), b"result")
        if stops == "a":
            nack(line.channel, line.take("b"), requeue=False)
    expected = {f"reason={reason}": 1 for reason in ("acknowledged", "kept", "rejected", "undone")}
    wait_until(lambda: early_ends(line.daemon) == expected, TIMEOUT_S, "one run for each reason")


# --- a file that has the step with `advance: publish`, while the starter's has `ack`

def late_sidecar(line, **sections):
    return line.sidecar(pipelines={line.name: {**line.pipeline, "advance": "publish"}}, **sections)


@pytest.mark.parametrize("body", [b"order", LARGE], ids=["small", "claim"])
def test_an_ack_under_an_old_file_is_held_and_hops_after_the_reload(fleet, body):
    line = fleet({}, {})
    late = late_sidecar(line)
    line.start(body)
    worker = line.worker(late)
    worker.ack(worker.deliver().delivery_tag)
    late.wait_log("the run is held until a reload")
    line.teach(late)
    assert line.take("b").body == body
    worker.close()
    assert line.site.count(line.queue("a")) == 0


@pytest.mark.parametrize("end", ["hold_max", "close", "abort"])
def test_without_a_reload_it_is_parked(fleet, end):
    line = fleet({}, {})
    late = late_sidecar(line, consume={"hold_max": "1s" if end == "hold_max" else "10m"})
    line.start(b"order")
    worker = line.worker(late)
    worker.ack(worker.deliver().delivery_tag)
    round_trip(worker)
    {"hold_max": lambda: None, "close": worker.close, "abort": worker.client.abort}[end]()
    assert "acknowledged without a hop" in line.raw("a.parked").headers[ERROR]


@pytest.mark.parametrize("acks_first", [False, True])
def test_a_worker_that_hops_itself_still_follows_its_own_file(fleet, acks_first):
    line = fleet({}, {})
    line.start(b"order")
    worker = line.worker(late_sidecar(line), prefetch=1)
    got = worker.deliver()
    if acks_first:
        worker.ack(got.delivery_tag)
    slips.hop(worker, got, b"result", ack=False)
    if not acks_first:
        worker.ack(got.delivery_tag)
    assert line.raw("b").body == b"result"
    line.start(b"next")
    assert worker.deliver().body == b"next"
    assert not line.site.count(line.queue("a.parked"))


@pytest.mark.parametrize("is_named", [False, True])
def test_a_hop_enters_another_pipeline_only_by_its_routing_key(fleet, site, is_named):
    line, other = fleet({}, {}), slips.Line(site.direct, site.name("other"), "b", "c")
    line.start(b"order")
    got = line.raw("a")
    daemon = line.sidecar(pipelines={other.name: {"steps": ["b", "c"], "advance": "ack"}})
    channel = site.channel(daemon.socket)
    confirm = publish(channel, "bellhop.next", other.name * is_named, b"result", headers=got.headers)
    assert confirm == ("ack" if is_named else "nack")
    if is_named:
        assert site.direct.get_wait(other.queue("b")).headers["x-bellhop-plan"].startswith(other.name)


# --- rejects

def loop_by_policy(site, queue):
    """A rejected message comes straight back."""
    site.set_policy(f"^{queue}$", {"dead-letter-exchange": "", "dead-letter-routing-key": queue})


@pytest.mark.parametrize("has_file", [True, False], ids=["step", "last step without a file"])
def test_a_delay_loop_by_policy_is_copied_only_until_it_is_proved(fleet, site, has_file):
    queue = site.name("own")
    line = fleet({"queue": queue})
    daemon = line.daemon if has_file else line.sidecar(pipelines={})
    loop_by_policy(site, queue)
    try:
        line.start(b"order")
        worker = line.worker(daemon)
        for _ in range(4):
            nack(worker, worker.deliver(), requeue=False)
        assert worker.deliver().headers["x-death"][0]["count"] == 4
    finally:
        site.clear_policy()
    assert site.count(queue + (".dlq" if has_file else ".parked")) == 1
    if has_file:
        daemon.assert_logged("own_retries: dead_letter")


def test_a_delay_loop_by_argument_works_at_a_last_step_without_a_file(fleet, site):
    queue = site.name("own")
    line = fleet({"queue": queue}, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue})
    line.start(b"order")
    worker = line.worker(line.sidecar(pipelines={}))
    nack(worker, worker.deliver(), requeue=False)
    assert worker.deliver().body == b"order"
    assert not site.count(queue + ".parked")


@pytest.mark.parametrize("has_argument", [False, True])
def test_the_log_warns_of_own_retries_without_a_dead_letter_exchange(fleet, site, has_argument):
    line = fleet({"queue": site.name("own"), "own_retries": "dead_letter"}, {}, retry=["10ms"],
                 arguments={"x-dead-letter-exchange": "amq.direct"} if has_argument else {})
    line.start(b"order")
    worker = line.worker()
    nack(worker, worker.deliver())  # a retry waits for all questions about its queue
    line.daemon.wait_log("message retried", TIMEOUT_S)
    assert ("has no x-dead-letter-exchange" in line.daemon.log) != has_argument


def test_a_run_that_fits_no_retry_is_kept_although_its_dead_letters_go_nowhere(fleet, site):
    if version() < (4, 0):
        pytest.skip("on RabbitMQ 3 such a run is held and requeued")
    line = fleet({"queue": site.name("own")}, {}, retry=["10ms"], arguments={"x-dead-letter-exchange": "amq.direct"})
    site.put(line.queue("a"), b"order", headers={**slips.declared("ab"), "notes": "n" * 130_850})
    worker = line.worker()
    nack(worker, worker.deliver())
    assert len(line.raw("a.dlq").headers["notes"]) == 130_850


# --- expiration

def wait_ms(count):
    """Only the clock shows that a time is over."""
    time.sleep(count / 1000)


@pytest.mark.parametrize("own_queue", [False, True])
def test_a_run_that_expires_between_two_steps_is_undone(fleet, site, own_queue):
    line = fleet({"undo": True}, {"queue": site.name("own")} if own_queue else {})
    worker = line.worker()
    line.start(b"order", expiration="1500")
    worker.ack(worker.deliver().delivery_tag)
    line.wait("b")
    wait_ms(1600)
    late = line.worker(step="b")
    assert line.raw("a.undo").headers[REASON] == "expired"
    late.expect_nothing()


def test_the_caller_hears_of_a_run_that_has_expired(answering):
    line = answering({}, {})
    caller, worker = line.caller(), line.site.worker(line.daemon, line.queue("a"))
    caller.call(expiration="1500")
    line.finish("a", worker.deliver(), worker)
    line.site.wait_count(line.queue("b"), 1)
    wait_ms(1600)
    line.site.worker(line.daemon, line.queue("b"))
    assert caller.answer().headers[FAILED_STEP] == "b"


@pytest.mark.parametrize("undo", [False, True])
def test_each_worker_sees_the_expiration_and_only_an_undo_takes_it_from_the_broker(fleet, undo):
    line = fleet({"undo": undo}, {}, {})
    line.start(b"order", expiration="600000")
    line.finish("a")
    got = line.take("b")
    assert got.properties["expiration"] == "600000" and "bellhop-expiration" not in got.headers
    line.channel.ack(got.delivery_tag)
    assert ("expiration" in line.raw("c").properties) != undo


# --- results

@pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
def test_a_result_for_a_full_queue_is_parked_beside_it(answering, site, advance):
    line = answering({}, advance=advance)
    full = site.queue(**FULL)
    line.start(LARGE, reply_to=full, correlation_id="c1")
    line.serve("a")
    site.wait_count(f"{full}.parked", 1)
    result = line.channel.get_wait(f"{full}.parked")
    assert result.body.startswith(LARGE) and result.properties["correlation_id"] == "c1"
    assert slips.RUN not in result.headers and "full" in result.headers[ERROR]
    line.assert_settled()


@pytest.mark.parametrize("advance", ["ack", "reply", "publish"])
@pytest.mark.parametrize("limit", ["broker", "inflight_bytes"])
def test_a_direct_reply_that_is_too_large_is_parked_and_its_run_finishes(answering, site, advance, limit):
    if limit == "broker" and version() < (4, 0):
        pytest.skip("RabbitMQ 3 takes 128 MiB")
    config = {"limits": {"inflight_bytes": "8MiB"}} if limit == "inflight_bytes" else {}
    line = answering({"advance": "ack", "undo": True}, {}, advance=advance, retry=["10ms"], config=config)
    caller, body = line.caller("direct"), body_of(17 << 20)
    caller.call(body)
    line.serve("a", "b")
    assert "the run is finished" in caller.answer().headers[REASON]
    assert line.channel.get_wait("bellhop.parked").body.startswith(body)
    line.assert_settled()
    assert not site.count(line.queue("a.undo")) and early_ends(line.daemon) == {}


# --- replies

@pytest.mark.parametrize("keys, product", [({"own_retries": {"exchanges": ["delays"]}}, "any"), ({}, "py-amqp")])
def test_a_reply_may_follow_an_ack_that_waits_for_a_resend(fleet, site, keys, product):
    line = fleet({"advance": "reply", **keys}, {})
    line.start(b"order", headers={"task": "resize", "id": "1"})
    worker = site.worker(line.daemon, line.queue("a"), client_properties={"product": product})
    got = worker.deliver()
    worker.client.send_raw(amqp.method_frame(worker.number, "basic.ack", delivery_tag=got.delivery_tag) +
                           b"".join(worker.publish_frames("", got.properties["reply_to"], b"result")))
    assert worker.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"
    assert line.raw("b").body == b"result"


def test_a_server_that_acks_first_loses_an_attempt_to_the_consumer_timeout(own_rabbit, bellhop, name):
    site, pipeline = Site(own_rabbit, "/", name), name("line")
    own_rabbit.eval("application:set_env(rabbit, consumer_timeout, 500).")
    queue = site.queue("quorum", **({"x-consumer-timeout": Typed("l", 3000)} if version() >= (4, 3) else {}))
    steps = [{"name": "a", "queue": queue, "advance": "reply", "retry": [LONG]}, "b"]
    daemon = bellhop({"pipelines": {pipeline: {"advance": "publish", "steps": steps}}})
    worker = site.worker(daemon, queue, prefetch=1)
    site.wait_count(f"{queue}.dlq", 0)
    site.put(queue, b"order", headers=slips.declared("ab"))
    worker.ack(worker.deliver().delivery_tag)
    if version() >= (4, 3):
        worker.expect("basic.cancel")
    else:
        own_rabbit.eval("timer:sleep(600), [Channel ! tick || Channel <- rabbit_channel:list_local()].")
        worker.expect_close(406)
    site.worker(daemon, queue)
    site.wait_count(wait_queue(queue, LONG), 1)
    note = site.direct.get_wait(wait_queue(queue, LONG)).headers["bellhop-retry"]
    assert (note["attempt"], note["reason"]) == (2, "timeout")
    site.close()


def test_each_reply_that_cannot_be_stored_takes_the_next_delay_and_no_attempt(fleet, site, tmp_path):
    line = fleet({"advance": "reply"}, {}, retry=["10ms", "20ms", LONG])
    line.start(b"order")
    worker = line.worker()
    got = worker.deliver()
    (tmp_path / "claims").rename(tmp_path / "away")
    for _ in range(2):
        reply(worker, got, LARGE)
        got = worker.deliver()
        assert got.headers[ATTEMPT] == 1
    reply(worker, got, LARGE)
    site.wait_count(wait_queue(line.queue("a"), LONG), 1)
    assert site.direct.get_wait(wait_queue(line.queue("a"), LONG)).headers["bellhop-retry"]["attempt"] == 1


# --- orderly stops

@pytest.mark.parametrize("kind", ["classic", "quorum"])
@pytest.mark.parametrize("way", ["reject, cancel", "nack of all, cancel", "cancel, nack"])
def test_requeues_around_a_cancel_never_cost_an_attempt(site, bellhop, kind, way):
    queue = site.queue(kind)
    daemon = bellhop(rule(queue, LONG))
    site.put(queue, b"order")
    for _ in range(12):
        worker = site.worker(daemon, queue)
        got = worker.deliver()
        assert got.headers[ATTEMPT] == 1
        frames = {"cancel": amqp.method_frame(worker.number, "basic.cancel", consumer_tag="worker"),
                  "nack of all": amqp.method_frame(worker.number, "basic.nack", delivery_tag=0, multiple=True,
                                                   requeue=True),
                  **{word: amqp.method_frame(worker.number, f"basic.{word}", delivery_tag=got.delivery_tag,
                                             requeue=True) for word in ("nack", "reject")}}
        worker.client.send_raw(b"".join(frames[word] for word in way.split(", ")))
        worker.wait_for("basic.cancel-ok")
        worker.client.close()
    site.wait_count(queue, 1)
    assert not site.count(wait_queue(queue, LONG))
