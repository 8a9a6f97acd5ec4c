"""Frameworks that copy a failed message and then acknowledge, as the step charge of reserve, charge and ship.

Each step has its line from docs/frameworks.md. The workers are in copying/.
"""

import collections
import json
import os
import re
import signal
import subprocess
from typing import Callable, NamedTuple

import pytest
import yaml
from programs import BUILD, HERE, JAVA_CLASSES, NODE_MODULES

from support.documents import ROOT, text_of
from support.rabbitmq import free_port, wait_until
from support.retries import REASON, TIMEOUT_S
from support.runs import Tracked, fresh_site, run_of

WORKERS = HERE / "copying"
IMITATION = ["/usr/bin/python3", "-B", WORKERS / "imitations.py"]
ENVIRONMENT = {"NODE_PATH": str(NODE_MODULES), "GO111MODULE": "off", "GOPATH": "/usr/share/gocode",
               "GOCACHE": str(BUILD / "go-cache")}
EXCEPTION = "the bank is away"
# A step has three attempts. `fatal` chooses between a framework's two destinations.
ORDERS = [{"name": "good", "fails": 0, "fatal": False}, {"name": "late", "fails": 2, "fatal": False},
          {"name": "large", "fails": 2, "fatal": False, "note": os.urandom(750_000).hex()},
          {"name": "never", "fails": 3, "fatal": True}]


class Framework(NamedTuple):
    command: list
    destinations: list  # of its copies; each is an exchange and a queue
    reason: str = EXCEPTION
    wrap: Callable = lambda order: order
    queue: str = "billing"
    audits: int = 0


FRAMEWORKS = {
    "Spring AMQP": Framework(["java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-cp", JAVA_CLASSES,
                              WORKERS / "Spring.java"], ["billing_error"]),
    "MassTransit": Framework([*IMITATION, "masstransit"], ["billing_error", "billing_delay"],
                             wrap=lambda order: {"message": order}),
    "NServiceBus": Framework([*IMITATION, "nservicebus"], ["error", "nsb.v2.delay-level-03"], audits=3),
    "Watermill": Framework(["go", "run", WORKERS / "watermill.go"], ["billing_poison"]),
    "Kicks": Framework(["ruby", WORKERS / "kicks.rb"], ["billing-error"], "exchange 'billing-error'"),
    "Moleculer": Framework(["node", WORKERS / "moleculer.js"], [], "queue 'billing.orders'", queue="billing.orders"),
    "Laravel": Framework(["php", WORKERS / "laravel.php"], ["billing.delay.5000"], "queue 'billing'"),
    "dramatiq": Framework([*IMITATION, "dramatiq"], ["billing.DQ"], "queue 'billing.DQ'",
                          lambda order: {"queue_name": "billing", "args": [order], "message_id": order["name"]}),
    "taskiq": Framework([*IMITATION, "taskiq"], ["taskiq"], "exchange 'taskiq'",
                        lambda order: {"task_id": order["name"], "task_name": "charge", "labels": {}, "args": [order]}),
}


def line_of(framework, queue):
    section = text_of(ROOT / "docs/frameworks.md").split(f"# {framework}\n")[1].split("\n#")[0]
    [keys] = re.findall(r"`([^`\n]*fails_to: [^`]*)`", section)
    return {"name": "charge", "queue": queue, "retry": ["20ms", "20ms"],
            **yaml.safe_load("{" + keys.replace("billing", queue) + "}")}


@pytest.fixture
def own_site(rabbit, name, bellhop):
    """The frameworks' names are fixed, so each has a virtual host of its own."""
    with fresh_site(rabbit, name) as site:
        yield site


def declare(site, framework, has_delay_loop):
    for each in "audit", *framework.destinations:
        declare_bound(site, each)
    if has_delay_loop:
        declare_bound(site, "billing-retry", **{"x-message-ttl": 20, "x-dead-letter-exchange": "",
                                                "x-dead-letter-routing-key": framework.queue})
    site.direct.declare(framework.queue, durable=True,
                        arguments={"x-dead-letter-exchange": "billing-retry"} if has_delay_loop else {})


def declare_bound(site, name, **arguments):
    site.direct.call("exchange.declare", exchange=name, type="fanout")
    site.direct.declare(name, durable=True, arguments=arguments)
    site.direct.call("queue.bind", queue=name, exchange=name)


@pytest.mark.parametrize("heading", FRAMEWORKS)
def test_an_order_ships_only_after_its_charge(own_site, bellhop, tmp_path, heading):
    site, framework = own_site, FRAMEWORKS[heading]
    step = line_of(heading, framework.queue)
    declare(site, framework, "own_retries" in step)
    line = Tracked(site, bellhop, {"name": "reserve", "undo": True}, step, "ship", advance="ack", declare=True,
                   config={"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}", "anonymous": True}]})
    bodies = {order["name"]: json.dumps(framework.wrap(order)).encode() for order in ORDERS}
    for order, body in bodies.items():
        line.start(body, message_id=order)
        line.channel.ack(line.take("reserve").delivery_tag)

    with open(tmp_path / "tries", "w") as tries:
        worker = subprocess.Popen([*framework.command, f"amqp://guest:guest@{line.daemon.tcp}/{site.vhost}",
                                   framework.queue], stdout=tries, env={**os.environ, **ENVIRONMENT},
                                  start_new_session=True)
    try:
        def have_ended():
            assert worker.poll() is None
            return sum(site.count(line.queue(stop)) or 0 for stop in ("ship", "reserve.undo")) >= len(ORDERS)
        wait_until(have_ended, 4 * TIMEOUT_S, "the end of each order's charge", pause_s=0.1)
    finally:
        if worker.poll() is None:
            os.killpg(worker.pid, signal.SIGKILL)
        worker.wait()

    assert collections.Counter((tmp_path / "tries").read_text().split()) == dict(good=1, late=3, large=3, never=3)
    assert {line.take("ship").body for _ in range(3)} == {bodies[order] for order in ("good", "late", "large")}
    undone = line.take("reserve.undo")
    assert undone.body == bodies["never"] and framework.reason in undone.headers[REASON]
    line.channel.ack(undone.delivery_tag)
    assert line.history(run_of(undone), 6)["state"] == "undone"
    assert not [each for each in (framework.queue, *framework.destinations) if site.count(each)]
    assert site.count("audit") == framework.audits
