"""All that an operator sees in an incident: the problems of `status`, and the alerts of deploy/prometheus/rules.yaml.

Each row is rehearsed once, side by side with the others. incidents.py explains the timelines.
"""

import concurrent.futures
import contextlib
import dataclasses
import itertools
import re
from collections.abc import Callable

import pytest

from incidents import ALERTS, ONSET_S, TIMEOUT_S, Broker, Service, Timeline, Worker
from support import amqp
from support.amqp.errors import AmqpError
from support.rabbitmq import wait_until
from support.s3 import S3rver
from support.s3_proxy import Answer, Delay, Hang

HOUR = Timeline(lasting_s=1500, end_s=3600)
# A minute of trouble pages nobody. The others end about when a rule's `for` is over.
BRIEF = [Timeline(lasting_s, end_s=ONSET_S + lasting_s + 420) for lasting_s in (60, 120, 270)]
DENIED = Answer(403, "AccessDenied")


# -- what becomes of one message

def passes(service):
    service.publish()
    service.await_archive()


def is_nacked(service):
    service.publish()
    service.await_confirms("basic.nack")


def is_queued(service):
    service.publish()
    service.await_confirms()


def is_unconfirmed(service):
    service.publish()


def is_queued_while(name, label):
    """The worker's sidecar tries again by itself, so this counter rises."""
    def send(service):
        before = service.count("worker", name, label)
        is_queued(service)
        wait_until(lambda: service.count("worker", name, label) > before, TIMEOUT_S, f"a rise of {name}", 0.2)
    return send


def arrives_faster_than_work(service):
    worker = service.workers["ocr"]
    for _ in range(3):
        is_queued(service)
    wait_until(lambda: worker.taken > len(service.archived), TIMEOUT_S, "a job")
    done = len(service.archived)
    worker.permits.release()
    wait_until(lambda: len(service.archived) > done, TIMEOUT_S, "one more archived message")


def nothing(service):
    pass


# -- faults and remedies

def bucket_answers(method, answer):
    def begin(service):
        service.bucket.rule = lambda request: answer if request.method == method else None
    return begin


def repair_bucket(service):
    service.bucket.rule = None
    service.bucket.hang_over()


def fail_one_upload(service):
    bucket_answers("PUT", DENIED)(service)
    is_nacked(service)
    repair_bucket(service)


def stop_broker(service):
    service.broker.node.shutdown()


def start_broker(service):
    service.broker.node.launch()
    service.disconnect()
    wait_until(lambda: not service.problems(), TIMEOUT_S, "both sidecars at the broker", 0.4)
    service.connect()


def raise_alarm(service):
    """The worker publishes nothing itself, so only the connection for its hop is blocked."""
    worker = service.workers["ocr"]
    worker.pause()
    taken = worker.taken
    is_queued(service)
    wait_until(lambda: worker.taken > taken, TIMEOUT_S, "the job")
    service.broker.node.block()
    worker.resume()
    wait_until(lambda: any(each["waits_for"]["publish"] == "broker_alarm"
                           for each in service.status("worker")["sessions"]), TIMEOUT_S, "a hop's alarm", 0.2)


def stop_worker(service):
    service.workers["ocr"].stop()


def restart_worker(service):
    stop_worker(service)
    service.start_worker("ocr")


def hang_worker(service):
    service.workers["ocr"].pause()
    is_queued(service)


def send_poison(service):
    service.fails = lambda body: body.startswith(b"poison")
    service.publish(b"poison")
    service.await_confirms()
    [service.poison] = [body for body in service.confirmed if service.fails(body)]
    service.confirmed.remove(service.poison)


def replay_poison(service):
    service.fails = lambda body: False
    service.confirmed.add(service.poison)
    service.run("replay", service.queue("ocr") + ".dlq")


def add_retry(service):
    service.change_steps([{**service.steps[0], "retry": ["100ms"]}, "archive"])
    wait_until(lambda: service.problems().get("worker") == {"dead letters"}, TIMEOUT_S, "the dead letter", 0.4)
    replay_poison(service)


def change_password(service):
    service.broker.node.eval(
        f'ok = rabbit_auth_backend_internal:change_password(<<"{service.name}">>, <<"changed">>, <<"test">>).')


def is_refused_beside_old_connections(service):
    passes(service)
    for sidecar in service.sidecars.values():
        with pytest.raises(AmqpError):
            amqp.connect(sidecar.socket, TIMEOUT_S)


def grant_printed_permissions(service):
    patterns = [line.split("\t")[1] for line in service.run("topology", "--permissions").splitlines()]
    service.broker.node.set_permissions(service.name, *patterns)


def add_step(service):
    grant_printed_permissions(service)
    service.change_steps([service.steps[0], "redact", "archive"])


def permit_step(service):
    grant_printed_permissions(service)
    service.reconfigure()
    wait_until(lambda: all("not declared" not in kinds for kinds in service.problems().values()), TIMEOUT_S,
               "the step's queues", 0.4)
    service.workers["redact"] = Worker(service, "redact")


def deploy(service):
    """The new pods start before the old ones stop, and the old workers finish their jobs."""
    old_workers, old_publisher, old_sides = dict(service.workers), service.publisher, list(service.sidecars)
    service.publisher_side, service.worker_side = "new-publisher", "new-worker"
    for side in service.publisher_side, service.worker_side:
        service.start_sidecar(side)
    for _ in range(3):
        is_queued(service)
    service.connect()
    old_publisher.client.close()
    old_sidecars = [service.sidecars.pop(side) for side in old_sides]
    for sidecar in old_sidecars:
        sidecar.sigterm()
    for sidecar in old_sidecars:
        assert sidecar.wait(TIMEOUT_S) == 0
    for worker in old_workers.values():
        worker.stop()


@dataclasses.dataclass
class Incident:
    name: str
    begin: Callable = nothing
    message: Callable = passes  # while the incident lasts
    remedy: Callable = nothing
    problems: dict = dataclasses.field(default_factory=dict)  # all kinds, by sidecar
    says: str = r"\Aready\n"  # in the text of `status`
    alerts: set = dataclasses.field(default_factory=set)  # all, without "Bellhop"
    filled: tuple = ()  # the queues with ready messages
    is_busy: bool = True
    disturbs_broker: bool = False
    options: dict = dataclasses.field(default_factory=dict)  # of Service


def on_both(*kinds):
    return {"publisher": set(kinds), "worker": set(kinds)}


def also_sparse(incident, **changes):
    return incident, dataclasses.replace(incident, name=incident.name + "-sparse", is_busy=False, **changes)


INCIDENTS = [
    Incident("broker-restarts", stop_broker, nothing, start_broker, on_both("not ready"), "no broker can be reached",
             {"BrokerDown"}, disturbs_broker=True),
    Incident("broker-has-alarm", raise_alarm, is_unconfirmed, lambda service: service.broker.node.unblock(),
             on_both("blocked", "waiting"), "memory or disk alarm", {"BrokerBlocks", "Waits"}, disturbs_broker=True),
    *also_sparse(Incident("healthy-hour")),
    *also_sparse(Incident("bucket-refuses-writes", bucket_answers("PUT", DENIED), is_nacked, repair_bucket,
                          {"publisher": {"not ready"}}, "latest upload of store claims failed .*AccessDenied",
                          {"StoreFails", "PublishesFail"}), problems={}),
    Incident("bucket-refuses-reads", bucket_answers("GET", DENIED),
             is_queued_while("bellhop_restores_total", "unavailable"), repair_bucket,
             {"worker": {"not ready", "held", "waiting"}}, "answered a read with 403",
             {"StoreUnavailable", "Holds", "StepStalls"}, ("ocr",)),
    Incident("bucket-is-silent", bucket_answers("PUT", Hang()), is_unconfirmed, repair_bucket,
             {"publisher": {"waiting"}}, r"claims +SILENT for \d+ s", {"Waits"}, options={"store": {"timeout": "1h"}}),
    Incident("bucket-is-slow", bucket_answers("PUT", Delay(0.3)), passes, repair_bucket),
    *also_sparse(Incident("one-upload-fails", fail_one_upload)),
    *also_sparse(Incident("worker-is-absent", stop_worker, is_queued, restart_worker, on_both("no worker"),
                          r"NO WORKER +\S+\.ocr has", {"StepStalls"}, ("ocr",))),
    Incident("worker-hangs", hang_worker, is_queued, restart_worker, {"worker": {"stalled"}},
             r"STALLED +\S+\.ocr has a backlog", {"StepStalls"}, ("ocr",), options={"waits": {"stalled_step": 1000}}),
    Incident("worker-is-slow", lambda service: service.workers["ocr"].pause(), arrives_faster_than_work,
             lambda service: service.workers["ocr"].resume(), says=r"backlog +\S+\.ocr: \d+ waiting; consumers: 1",
             filled=("ocr",)),
    Incident("poison-is-retried", send_poison, passes, replay_poison, on_both("dead letters"), "holds 1 dead letter",
             {"RetriesExhausted", "RunsEndEarly", "KeepsMessages"}, ("ocr.dlq",)),
    # A classic queue puts the message back at its head, so nothing passes it. The remedy dead-letters it.
    Incident("poison-loops", send_poison, is_queued, add_retry, {"worker": {"looping"}}, "give the step `retry`",
             {"StepStalls", "RetriesExhausted", "RunsEndEarly"}, ("ocr",),
             options={"first_step": {"name": "ocr", "queue": "poison-loops"}}),
    Incident("password-changes", change_password, is_refused_beside_old_connections,
             lambda service: service.reconfigure(broker={"password": "changed"}), on_both("locked out"),
             "new connections fail", {"LockedOut"}),
    Incident("permission-is-missing", add_step, is_queued_while("bellhop_hops_total", "returned"), permit_step,
             {"publisher": {"not declared"}, "worker": {"not declared", "waiting"}},
             r"refuses to declare queue \S+\.redact", {"HopsFail", "Waits", "StepStalls"}, ("ocr",)),
    Incident("rolling-deployment", deploy),
]


def rehearse(incident, broker, s3):
    def send(service, message):
        for _ in range(3 if incident.is_busy else 1):
            message(service)

    with contextlib.ExitStack() as stack:
        service = Service(incident.name, broker, s3, stack, **incident.options)
        service.record()
        send(service, passes)
        service.record()
        incident.begin(service)
        for _ in "onset", "lasting":
            send(service, incident.message)
            service.record(incident.problems, incident.filled)
        wait_until(lambda: re.search(incident.says, service.text()), TIMEOUT_S, f"{incident.says} in status", 0.5)
        incident.remedy(service)
        for _ in "remedied", "healthy again":
            send(service, passes)
            service.record()
    return service


@pytest.fixture(scope="module")
def selected(request):
    return [item.callspec.params["incident"] for item in request.session.items if item.module is request.module]


@pytest.fixture(scope="module")
def rehearsals(selected, tmp_path_factory):
    """A future of each incident's Service. Those that disturb their broker take turns at a second one."""
    with contextlib.ExitStack() as stack:
        s3 = stack.enter_context(S3rver(tmp_path_factory.mktemp("bucket")))
        futures = {}
        for disturbs_broker, incidents in itertools.groupby(selected, lambda each: each.disturbs_broker):
            broker = Broker()
            stack.callback(broker.stop)
            pool = stack.enter_context(concurrent.futures.ThreadPoolExecutor(1 if disturbs_broker else 6))
            futures |= {each.name: pool.submit(rehearse, each, broker, s3) for each in incidents}
        concurrent.futures.wait(futures.values())
    return futures


@pytest.fixture(scope="module")
def fired(selected, rehearsals, tmp_path_factory):
    """For each timeline's lasting_s, the alerts of each incident that was rehearsed to its end."""
    folder = tmp_path_factory.mktemp("timelines")
    whole = [(rehearsals[each.name].result(), each.is_busy) for each in selected
             if rehearsals[each.name].exception() is None]
    busy = [each for each in whole if each[1]]
    return {each.lasting_s: each.alerts(whole if each is HOUR else busy, folder) for each in [HOUR, *BRIEF]}


@pytest.mark.parametrize("incident", INCIDENTS, ids=lambda each: each.name)
def test_an_incident_causes_exactly_its_problems_and_alerts(incident, rehearsals, fired):
    rehearsals[incident.name].result()
    alerts = fired[HOUR.lasting_s][incident.name]
    print({lasting_s: each.get(incident.name) for lasting_s, each in fired.items()})
    assert {name.removeprefix("Bellhop") for name, _, _ in alerts} == incident.alerts
    assert all(last_s < HOUR.end_s for _, _, last_s in alerts), "an alert outlasts its incident"
    if alerts:
        # A sparse incident's second message comes in its middle.
        counted_from_s = ONSET_S if incident.is_busy or incident.filled else ONSET_S + HOUR.lasting_s / 2
        assert min(first_s for _, first_s, _ in alerts) <= counted_from_s + 600
    for timeline in [HOUR, *BRIEF] if incident.is_busy else []:
        pages = [(name, first_s) for name, first_s, _ in fired[timeline.lasting_s][incident.name]
                 if ALERTS[name]["labels"]["severity"] == "page"]
        assert {name.removeprefix("Bellhop") for name, _ in pages} <= incident.alerts
        assert all(first_s <= timeline.recovery_s + 60 for _, first_s in pages), "a page began after the recovery"
        assert timeline.lasting_s > 60 or not pages
