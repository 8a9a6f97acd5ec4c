"""The pods of deploy/kubernetes run, with the manifests' own commands, users, groups, mounts and probes, in front of a real RabbitMQ: how they
start, that the example's programs work, that a changed ConfigMap is read, and in which order they end."""

import copy
import json
import re
import signal

import pytest

from example_pods import AS_ROOT, broker, metric, pods, started, vhost  # noqa: F401
from manifests import example, one, rendered
from support.publishing import count
from support.rabbitmq import free_port, wait_until
from support.stalls import health_answer

pytestmark = AS_ROOT

LATE = {"name": "late", "image": "late", "command": ["/usr/bin/python3", "-B", "/service/late_service.py"],
        "volumeMounts": [{"name": "bellhop-run", "mountPath": "/run/bellhop"}],
        "securityContext": {"runAsUser": 4711, "runAsGroup": 4711, "readOnlyRootFilesystem": True}}


def health(pod, *options):
    return health_answer(lambda: pod["bellhop"].run("/usr/bin/bellhop", "health", *options)).returncode


def test_the_example_publishes_and_works_and_ends(pods, broker):
    pod = started(pods(one(example(), "Deployment", "orders")))
    pod.wait_log("publisher", "published 2")
    pod.wait_log("worker", "validated 200000 bytes")
    assert metric(pod, "bellhop_offloads_total", "result=ok,store=claims") >= 2, "its claims are on the volume"
    assert len([each for each in pod.volumes["bellhop-store"].iterdir() if not each.name.startswith(".")]) >= 2
    codes = pod.terminate()
    assert codes == {"publisher": 0, "worker": 0, "bellhop": 0}, pod["worker"].log + pod["bellhop"].log
    left, channel = pod["publisher"].log.count("published") - pod["worker"].log.count("validated"), broker.channel()
    wait_until(lambda: count(channel, "fulfilment.validate") == left, what=f"{left} messages in the queue, with those that were put back")
    billing = started(pods(one(example(), "Deployment", "billing")))
    validated = pod["worker"].log.count("validated")
    wait_until(lambda: billing["worker"].log.count("invoiced 200000 bytes") == validated, 60, "an invoice for each")
    assert billing.terminate() == {"worker": 0, "bellhop": 0}, billing["worker"].log


@pytest.mark.parametrize("service", ["orders", "billing"])
def test_check_has_nothing_to_say_in_the_pod(pods, service):
    pod = started(pods(one(example(), "Deployment", service)))
    done = pod["bellhop"].run("/usr/bin/bellhop", "check", pod["bellhop"].spec["args"][-1])
    assert (done.returncode, done.stderr) == (0, "")
    assert health(pod) == 0
    assert health(pod, "--ready") in (0, 1)


def test_the_statefulset_keeps_a_spool_on_its_volume(pods):
    pod = started(pods(one(rendered("statefulset"), "StatefulSet", "ledger"), more="spool: {}\n"))
    assert pod["bellhop"].run("/usr/bin/bellhop", "spool", "list", "--config", pod["bellhop"].spec["args"][-1]).stdout == "0 messages\n"
    assert (pod.volumes["bellhop-state"] / "spool/messages-1.db").exists()


def test_a_broker_that_is_away_blocks_no_start(pods):
    pod = pods(one(example(), "Deployment", "orders"), url=f"amqp://127.0.0.1:{free_port()}").start()
    assert health(pod) == 0
    assert health(pod, "--ready") == 1
    assert metric(pod, "bellhop_broker_up") == 0


def test_a_changed_config_map_is_read(pods):
    pod = started(pods(one(example(), "Deployment", "orders")))
    pod.wait_log("publisher", "published 1")
    pod.write("bellhop-config", {"bellhop.yaml": pod.config.replace("threshold: 64KiB", "threshold: 1GiB")})
    wait_until(lambda: metric(pod, "bellhop_config_generation") == 2, 20, "the changed configuration")
    published = pod["publisher"].log.count("published")
    pod.wait_log("publisher", f"published {published + 1}")  # it may have begun under the old threshold
    before = metric(pod, "bellhop_offloads_total", "result=ok,store=claims")
    assert before >= 1
    pod.wait_log("publisher", f"published {published + 3}")
    assert metric(pod, "bellhop_offloads_total", "result=ok,store=claims") == before, "bodies of 200 kB are below the threshold now"
    assert set(pod.terminate().values()) == {0}


def test_a_bellhop_that_was_killed_is_started_again_beside_the_others(pods):
    pod = started(pods(one(example(), "Deployment", "orders")))
    pod.wait_log("publisher", "published 1")
    pod["bellhop"].process.kill()
    wait_until(lambda: pod["publisher"].process.poll() is not None, 20, "the end of the publisher, which has lost its connection")
    for each in (pod["bellhop"], pod["publisher"]):  # the kubelet starts each again
        each.process.wait()
        each.start()
        each.wait_started()
    published = pod["publisher"].log.count("published")
    wait_until(lambda: pod["publisher"].log.count("published") > published, 20, "another message")


def with_late_service(document, queue, late_s):
    """The same pod with another service: one that works for `late_s` seconds after SIGTERM."""
    document = copy.deepcopy(document)
    environment = [{"name": "LATE_S", "value": str(late_s)}, {"name": "QUEUE", "value": queue}]
    document["spec"]["template"]["spec"]["containers"] = [{**LATE, "env": environment}]
    return document


@pytest.mark.parametrize("kustomization, kind, late_s", [("example-1.29", "Deployment", 10), ("statefulset", "StatefulSet", 1)])
def test_the_service_ends_first_and_loses_nothing(pods, broker, name, kustomization, kind, late_s):
    queue = name("late")
    workload = {"Deployment": "orders", "StatefulSet": "ledger"}[kind]
    pod = started(pods(with_late_service(one(rendered(kustomization), kind, workload), queue, late_s)))
    pod.wait_log("late", "working")
    wait_until(lambda: metric(pod, "bellhop_offloads_total", "result=ok,store=claims") >= 5, 20, "some messages")
    codes = pod.terminate()
    assert codes == {"late": 0, "bellhop": 0}, pod["late"].log[-3000:] + pod["bellhop"].log[-3000:]
    done = json.loads(pod["late"].log.splitlines()[-1])
    assert done["late"] > 10 and done["wrong"] == 0
    assert done["taken"] == done["published"]
    channel = broker.channel()
    assert count(channel, queue) == 0
    channel.call("queue.delete", queue=queue)


def test_without_the_order_the_service_would_lose_its_broker(pods, broker, name):
    """What a preStop hook, or an ordinary container in place of the sidecar, would do: bellhop is told to end together with the service."""
    queue = name("cut")
    pod = started(pods(with_late_service(one(example(), "Deployment", "orders"), queue, 10)))
    pod.wait_log("late", "working")
    for each in (pod["late"], pod["bellhop"]):
        each.process.send_signal(signal.SIGTERM)
    wait_until(lambda: pod["late"].process.poll() is not None, 30, "the end of the service")
    assert pod["late"].process.returncode != 0
    assert re.search(r"ConnectionClosed|320|AMQPConnectionError|StreamLost", pod["late"].log)
    broker.channel().call("queue.delete", queue=queue)


def test_a_job_ends_with_its_container(pods, broker):
    pod = started(pods(one(rendered("job"), "Job", "import")))
    codes = pod.wait_completed(60)
    assert codes == {"import": 0, "bellhop": 0}, pod["import"].log[-3000:] + pod["bellhop"].log[-3000:]
    assert "published 100" in pod["import"].log
    channel = broker.channel()  # a busy quorum queue says 0
    wait_until(lambda: count(channel, "fulfilment.validate") == 100, what="100 messages in the queue")
