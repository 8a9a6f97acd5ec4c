"""The alert about kept queues, on what RabbitMQ's own Prometheus plugin reports."""

import http.client
import re
import subprocess

import pytest
import yaml

from support import amqp
from support.documents import ROOT, blocks
from support.rabbitmq import Node, free_port, wait_until

KEPT = {"jobs.parked": "classic", "shop.charge.dlq": "quorum", "shop.failed": "classic"}
OTHERS = {"jobs": "classic", "bellhop.wait.1s.jobs": "classic", "jobs.dlq.bellhop-lock": "classic"}


@pytest.fixture
def node():
    port = free_port()
    made = Node.start(plugins=["rabbitmq_prometheus"], config=(
        f"prometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = {port}\ncollect_statistics_interval = 200\n"))
    made.metrics_port = port
    yield made
    made.kill()
    made.stop()


def path_of_the_manual():
    [text] = [each for each in blocks(ROOT / "docs/operations.md", "yaml") if "scrape_configs" in each]
    job = yaml.safe_load(text)["scrape_configs"][1]
    return f"{job['metrics_path']}?family={job['params']['family'][0]}"


def scrape_when(node, path, depth):
    """The series of all queues, once each has this depth."""
    def scrape():
        connection = http.client.HTTPConnection("127.0.0.1", node.metrics_port, timeout=60)
        connection.request("GET", path)
        series = dict(re.findall(r'(?m)^(\w+\{.*queue=".*\}) (\d+)$', connection.getresponse().read().decode()))
        connection.close()
        depths = [int(value) for name, value in series.items() if "queue_messages{" in name]
        return depths == [depth] * len(KEPT | OTHERS) and series
    return wait_until(scrape, 60, f"depths of {depth}", pause_s=1)


def test_it_stays_on_until_the_queues_are_empty(node, tmp_path):
    channel, paths = amqp.connect(node.address, 60).channel(), [path_of_the_manual(), "/metrics/per-object"]
    for queue, kind in (KEPT | OTHERS).items():
        channel.declare(queue, durable=True, arguments={"x-queue-type": kind})
        channel.publish("", queue, b"kept")
    full = [scrape_when(node, path, 1) for path in paths]
    for queue in KEPT | OTHERS:
        channel.call("queue.purge", queue=queue)
    empty = [scrape_when(node, path, 0) for path in paths]
    firing = 'sum by (queue) (ALERTS{alertname="BellhopKeepsMessages", alertstate="firing"})'
    tests = [{"interval": "1m",
              "input_series": [{"series": name, "values": f"{value}x60 {after.get(name, 0)}x9"}
                               for name, value in before.items()],
              "promql_expr_test": [{"expr": firing, "eval_time": time,
                                    "exp_samples": [{"labels": f'{{queue="{each}"}}', "value": 1} for each in queues]}
                                   for time, queues in (("10m", KEPT), ("60m", KEPT), ("62m", []))]}
             for before, after in zip(full, empty)]
    (tmp_path / "test.yaml").write_text(
        yaml.safe_dump({"rule_files": [str(ROOT / "deploy/prometheus/rules.yaml")], "tests": tests}))
    subprocess.run(["promtool", "test", "rules", tmp_path / "test.yaml"], check=True)
