"""A sidecar whose file lacks a run's step keeps the run."""

import pytest

from support import slips
from support.amqp import Typed
from support.bellhop import run_cli
from support.claims import body_of
from support.fleet import PLAN, status_of, wait_held
from support.http import Door
from support.plain_steps import TICKET, finish
from support.retries import ATTEMPT, ERROR, nack, publish

LARGE = body_of(300_000)


def test_the_plan_names_the_steps_that_bellhop_advances(fleet, name):
    line = fleet({}, {"advance": "publish"}, {"advance": "reply", "queue": name("a,b=ü")}, {"retired": True})
    line.start(b"order", headers={PLAN: "stale,x"})
    assert line.raw("a").headers[PLAN] == f"{line.name},a,c={name('a%2Cb%3D%C3%BC')}"


def test_workers_that_all_publish_need_no_plan(fleet):
    line = fleet({}, {}, advance="publish")
    line.start(b"order", headers={PLAN: "stale,x"})
    assert PLAN not in line.raw("a").headers


def test_the_plan_survives_a_forgetful_worker_a_retry_an_undo_and_a_restart(fleet):
    line = fleet({"advance": "publish", "undo": True}, {}, retry=["10ms"])
    line.start(b"order")
    first = line.take("a")
    slip = slips.declared(["a", "b"], 0, first.headers[slips.RUN])
    assert publish(line.channel, "bellhop.next", "", b"result",
                   headers={**slip, "bellhop-ack": Typed("l", first.delivery_tag)}) == "ack"
    for _ in range(2):
        nack(line.channel, line.take("b"))
    undo = line.take("a.undo")
    assert undo.headers[PLAN] == f"{line.name},b"
    slips.hop(line.channel, undo, b"")
    line.wait("failed")
    line.steps[0]["advance"] = "ack"
    done = run_cli("replay", line.queue("failed"), "--step", "a", "--config", line.sidecar().config_path)
    assert done.returncode == 0, done
    assert line.raw("a").headers[PLAN] == f"{line.name},a,b"


@pytest.mark.parametrize("advance", ["ack", "reply"])
@pytest.mark.parametrize("knows", ["nothing", "the other step"])
def test_a_reload_releases_held_runs_in_order_and_under_the_new_rules(fleet, site, name, knows, advance):
    line = fleet({"queue": name("scans"), "advance": advance}, {}, retry=["1h"])
    late = line.sidecar(pipelines={} if knows == "nothing" else {line.name: {"steps": ["b"]}},
                        queues=[{"match": name("scans"), "timeout": "1h"}])
    bodies = [b"small", b"", LARGE, b"\xac\x01\x01 looks framed"]
    line.start(*bodies)
    site.put(line.queue("a"), b"no run")
    worker = line.worker(late)
    wait_held(late, 4)
    worker.expect_nothing(0.1)
    lacking = f"step 'a' of pipeline '{line.name}'"
    late.wait_log(f"delivery held .*{lacking}")
    assert lacking in run_cli("status", "--socket", late.admin_socket).stdout

    late.reconfigure(consume={"hold_max": "9m"})
    line.teach(late)
    for body in bodies:
        got = worker.deliver()
        assert (got.body, got.redelivered, got.headers[ATTEMPT]) == (body, False, 1)
        assert got.properties.get("reply_to", "").startswith(TICKET) == (advance == "reply")
        finish(worker, got)
        assert line.take("b").body == body
    assert worker.deliver().body == b"no run"
    assert (status_of(late)["held"], status_of(late)["waits_for"]) == (0, [])


def test_an_http_client_gets_the_run_after_the_reload(fleet):
    line = fleet({}, {})
    late = line.sidecar(pipelines={})
    line.start(LARGE)
    assert line.receive(late, query="wait=100ms").status == 204
    wait_held(late)
    line.teach(late)
    got = line.receive(late)
    assert (got.body, got.headers["bellhop-advance"]) == (LARGE, "ack")
    assert Door(late.socket).post(f"/v1/leases/{got.headers['bellhop-lease']}/ack").status == 204
    assert line.take("b").body == LARGE


@pytest.mark.parametrize("no_ack", [False, True])
def test_after_hold_max_the_run_is_parked_and_can_be_replayed(fleet, site, no_ack):
    line = fleet({}, {})
    late = line.sidecar(pipelines={}, consume={"hold_max": "100ms", "undeliverable": "reject"})
    line.start(b"small", LARGE)
    worker = site.channel(late.socket)
    worker.call("basic.consume", queue=line.queue("a"), no_ack=no_ack)
    line.wait("a.parked", 2)
    late.wait_log(f"message parked .*lacks step 'a' of pipeline '{line.name}'")
    worker.close()
    assert status_of(late)["parked"]["unknown step"] == 2
    assert run_cli("replay", line.queue("a.parked"), "--config", line.daemon.config_path).returncode == 0
    again = [line.take("a") for _ in range(2)]
    assert {(each.body, each.headers[PLAN]) for each in again} == {
        (body, f"{line.name},a,b") for body in (b"small", LARGE)}


def test_a_delivery_count_does_not_end_the_hold_and_a_cancel_gives_the_run_back(fleet):
    line = fleet({}, {}, arguments={"x-queue-type": "quorum"})
    line.start(b"order")
    line.wear(8)
    late = line.sidecar(pipelines={})
    worker = line.worker(late)
    wait_held(late)
    worker.call("basic.cancel", consumer_tag="worker")
    assert line.take("a").body == b"order"


def test_an_undo_step_is_held_too(fleet):
    line = fleet({"undo": True}, {})
    late = line.sidecar(pipelines={line.name: {"steps": ["a", "b"], "advance": "ack"}})
    line.start(b"order")
    line.finish("a")
    nack(line.channel, line.take("b"), requeue=False)
    worker = line.worker(late, "a.undo")
    wait_held(late)
    line.teach(late)
    finish(worker, worker.deliver())
    assert line.raw("failed").body == b"order"


def test_a_last_step_works_with_a_warning_and_its_reject_parks(fleet):
    line = fleet({})
    late = line.sidecar(pipelines={})
    line.start(b"good", LARGE)
    worker = line.worker(late)
    finish(worker, worker.deliver())
    nack(worker, worker.deliver(), requeue=False)
    parked = line.take("a.parked")
    assert parked.body == LARGE and f"lacks step 'a' of pipeline '{line.name}'" in parked.headers[ERROR]
    late.wait_log("lacks a run's last step")
    worker.close()
    line.wait("a", 0)


def test_other_queues_pass_and_a_file_with_the_step_wins(fleet, site):
    line, audit = fleet({}, {}), site.queue()
    site.direct.call("queue.bind", queue=audit, exchange=line.name, routing_key="a")
    line.start(b"order")
    assert site.worker(line.sidecar(pipelines={}), audit).deliver().body == b"order"
    assert line.worker(line.sidecar(pipelines={line.name: {"steps": ["a"]}})).deliver().body == b"order"


def test_a_damaged_plan_is_ignored_with_a_warning(fleet, site):
    line = fleet({}, {})
    late = line.sidecar(pipelines={})
    worker = line.worker(late)
    for plan in (7, "", "alone", "%zz,a", f"{line.name},a,\n", f"{line.name},a," + "x" * 20000, {"a": 1}):
        site.put(line.queue("a"), b"order", headers={**slips.declared(["a", "b"], 0, "run"), PLAN: plan})
        assert worker.deliver().body == b"order"
    late.wait_log(f"a header is damaged .*{PLAN}")


def test_a_held_get_without_acknowledgement_is_refused_at_the_reload(fleet, site):
    line = fleet({}, {})
    late = line.sidecar(pipelines={})
    line.start(b"order")
    channel = site.channel(late.socket)
    channel.send("basic.get", queue=line.queue("a"), no_ack=True)
    wait_held(late)
    line.teach(late)
    assert "needs a consumer that acknowledges" in channel.wait_for("channel.close").reply_text
    assert line.raw("a").body == b"order"


def assert_kept(line, late, other_pipelines):
    worker = line.worker(late)
    wait_held(late)
    late.wait_log(f"delivery held .*lacks step 'a' of pipeline '{line.name}' on queue '{line.queue('a')}'")
    late.reconfigure(pipelines={line.name: line.pipeline, **other_pipelines})
    finish(worker, worker.deliver())
    assert line.take("b").body == b"order"


@pytest.mark.parametrize("has_queue, files_has_queue", [(True, True), (True, False), (False, True)])
def test_a_run_is_held_where_the_file_has_its_step_on_another_queue(fleet, name, has_queue, files_has_queue):
    line = fleet({"queue": name("scans")} if has_queue else {}, {})
    moved = {"name": "a", **({"queue": name("other")} if files_has_queue else {})}
    late = line.sidecar(pipelines={line.name: {**line.pipeline, "steps": [moved, "b"]}})
    line.start(b"order")
    assert_kept(line, late, {})


def test_a_file_with_the_step_on_this_queue_wins_over_a_plan_that_names_another(fleet, site):
    line, moved = fleet({}, {}), site.queue()
    site.direct.call("queue.bind", queue=moved, exchange=line.name, routing_key="a")
    newer = line.sidecar(pipelines={line.name: {**line.pipeline, "steps": [{"name": "a", "queue": moved}, "b"]}})
    line.start(b"order")
    worker = site.worker(newer, moved)
    finish(worker, worker.deliver())
    assert line.take("b").body == b"order"


def test_the_plan_decides_although_only_another_pipeline_fits_the_slip(fleet, name):
    line = fleet({"queue": name("scans")}, {})
    late = line.sidecar(pipelines={line.name: {**line.pipeline, "steps": line.steps[:1]},
                                   name("other"): {"advance": "publish", "steps": ["a", "b"]}})
    line.start(b"order")
    worker = line.worker(late)
    finish(worker, worker.deliver())
    assert line.take("b").body == b"order"


@pytest.mark.parametrize("advance", ["ack", "publish"])
@pytest.mark.parametrize("queue", ["scans", "other.a"])
def test_a_run_never_enters_the_pipeline_that_the_file_has_on_its_queue(fleet, name, queue, advance):
    other = name("other")
    line = fleet({"queue": name("scans") if queue == "scans" else f"{other}.a", "advance": advance}, {})
    step = {"name": "a", **({"queue": name("scans")} if queue == "scans" else {})}
    late = line.sidecar(pipelines={other: {"advance": "ack", "steps": [step, "b"]}})
    line.start(b"order")
    line.steps[0]["advance"] = "ack"
    assert_kept(line, late, {other: {"steps": ["z"]}})
