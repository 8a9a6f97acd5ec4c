"""The example's manifests, configurations and programs work together, in imitated pods. Whatever depends on a kubelet is
in ../pods, which is too slow for CI."""

import pytest

from example_pods import AS_ROOT, broker, metric, pods, started, vhost  # noqa: F401
from manifests import example, one
from support.publishing import count
from support.rabbitmq import free_port, wait_until
from support.stalls import health_answer

pytestmark = AS_ROOT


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


def test_a_broker_that_is_away_blocks_no_start(pods):
    pod = pods(one(example(), "Deployment", "orders"), url=f"amqp://127.0.0.1:{free_port()}").start()
    assert health(pod) == 0
    assert health(pod, "--ready") == 1
    assert metric(pod, "bellhop_broker_up") == 0
