"""Frameworks as the step charge of reserve, charge and ship, by the recipes of docs/frameworks.md.

An order lists what its handler does at each try, and the workers in frameworks/ note each try in a ledger. Spring
and nameko are imitated with their client libraries; the others are real.
"""

import contextlib
import json
import os
import re
import signal
import subprocess
import uuid
from typing import Callable, NamedTuple

import pytest
import yaml
from programs import HERE
from supervisor import JAVA, Supervisor

from support.documents import ROOT, text_of
from support.rabbitmq import TIME_FACTOR, free_port, wait_until
from support.retries import REASON, TIMEOUT_S
from support.runs import Tracked, run_of

WORKERS = HERE / "frameworks"
PYTHON = "/usr/bin/python3"
CELERY_PYTHON = os.environ.get("BELLHOP_TEST_CELERY_PYTHON", PYTHON)
LARGE = os.urandom(1_500_000).hex()


def json_message(value, **properties):
    return {"body": json.dumps(value).encode(), "content_type": "application/json", **properties}


def celery_message(order):
    task = str(uuid.uuid4())
    limits = [order.get("time_limit"), None]
    return json_message([[order], {}, {}], content_encoding="utf-8", correlation_id=task,
                        headers={"lang": "py", "task": "charge", "id": task, "timelimit": limits})


def symfony_message(order):
    return {"body": subprocess.check_output(["php", WORKERS / "symfony_worker.php"], input=json.dumps(order).encode())}


def nest_message(order):
    return json_message({"pattern": "charge", "data": order, "id": order["name"]})


class Order(NamedTuple):
    acts: list  # of the handler, one for each try
    state: str = "finished"
    retries: int = 0  # that `runs` shows
    fields: dict = {}


class Framework(NamedTuple):
    command: list
    message: Callable = json_message
    orders: dict = {}  # beside ORDERS, or in their place
    copies: dict = {}  # how many messages the worker sends to queues with these suffixes
    polls: bool = False


ORDERS = {"good": Order(["charge"]),
          "late": Order(["fail", "fail", "charge"], retries=2),
          "never": Order(["fail"] * 3, "undone", retries=2),
          "killed": Order(["die", "charge"]),
          "large": Order(["fail", "charge"], retries=1, fields={"note": LARGE})}
SPAWNING = {"spawning": Order(["spawn"])}
# By their headings in the manual.
FRAMEWORKS = {
    "Celery": Framework([CELERY_PYTHON, "-B", WORKERS / "celery_worker.py"], celery_message,
                        {**SPAWNING, "orphaned": Order(["lose-child", "charge"], retries=1),
                         # As Celery 5.6 does after a time limit.
                         "requeued": Order(["requeue"] * 3, "undone", retries=2)}),
    # It does not handle a redelivery, but rejects it and then resends it.
    "Symfony Messenger": Framework(["php", WORKERS / "symfony_worker.php"], symfony_message,
                                   {**SPAWNING, "killed": Order(["die", "charge"], retries=1),
                                    "poison": Order(["die"] * 3, "undone", retries=2)}, {"failures": 2}, polls=True),
    "rascal": Framework(["node", WORKERS / "rascal_worker.js"], orders={**SPAWNING, "audited": Order(["audit"])},
                        copies={"audit": 1}),
    "NestJS": Framework(["node", WORKERS / "nest_worker.js"], nest_message),
    "golevelup": Framework(["node", WORKERS / "golevelup_worker.js"]),
    "aio-pika": Framework([PYTHON, "-B", WORKERS / "aio_pika_worker.py"]),
    "Spring AMQP": Framework([*JAVA[:-1], "SpringWorker"], orders={"refused": Order(["raise"], "undone")}),
    "nameko": Framework([PYTHON, "-B", WORKERS / "nameko_worker.py"]),
}
# A worker's option changes how it retries.
VARIANTS = {"--no-delay": ("Symfony Messenger", {name: ORDERS[name] for name in ("late", "never")}),
            "--retry": ("Spring AMQP", {"late": Order(["fail", "fail", "charge"]),
                                        "never": Order(["fail"] * 3, "undone")})}


def examples(heading, language):
    section = text_of(ROOT / "docs/frameworks.md").split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return re.findall(rf"^```(?:{language})\n(.*?)^```$", section, flags=re.M | re.S)


def recipe(heading, **changes):
    [step] = yaml.safe_load(examples(heading, "yaml")[0])
    return {**step, **changes}


def with_own_names(step, site):
    """Symfony's transport names its exchange as its queue."""
    text = json.dumps(step).replace(json.dumps(step["queue"]), json.dumps(site.name(step["queue"])))
    return json.loads(text)


class Shop(contextlib.ExitStack):
    """A pipeline with a framework's steps between reserve and ship. `seen` has the deliveries of the test's steps."""

    def __init__(self, site, bellhop, framework, *steps, undo=True):
        super().__init__()
        self.site, self.framework, self.workers = site, FRAMEWORKS[framework], {}
        self.line = Tracked(site, bellhop, {"name": "reserve", "advance": "ack", "undo": undo},
                            *(with_own_names(step, site) for step in steps),
                            {"name": "ship", "advance": "ack"}, declare=True,
                            config={"listen": [{"unix": "{socket}"},
                                               {"tcp": f"127.0.0.1:{free_port()}", "anonymous": True}]})
        self.seen = {step: [] for step in ["reserve", "ship", *["reserve.undo"] * undo]}
        self.ledger = self.line.daemon.folder / "ledger"
        self.ledger.touch()

    def start_worker(self, word, *options):
        """Returns its queue, which it has declared."""
        queue = self.site.name(word)
        url = f"amqp://guest:guest@{self.line.daemon.tcp}/{self.site.vhost}"
        # In a process group of its own, so that Celery's pool dies with it.
        worker = self.workers[queue] = self.enter_context(
            Supervisor("setsid", *self.framework.command, url, queue, self.ledger, *options))
        self.callback(self.kill_worker, queue)
        self.work_until(worker.has_printed if self.framework.polls else lambda: self.has_consumer(queue), "a worker")
        return queue

    def kill_worker(self, queue):
        if worker := self.workers.pop(queue, None):
            with contextlib.suppress(ProcessLookupError):
                os.killpg(worker.process.pid, signal.SIGKILL)
            wait_until(lambda: not self.has_consumer(queue), TIMEOUT_S, "the end of the consumer")

    def has_consumer(self, queue):
        return (self.site.count(queue) is not None
                and self.site.direct.call("queue.declare", queue=queue, passive=True).consumer_count > 0)

    def work_until(self, condition, what):
        def work():
            for worker in self.workers.values():
                worker.restart_if_ended()
                assert set(worker.exits) <= {-signal.SIGKILL}
            for step, deliveries in self.seen.items():
                if delivery := self.line.channel.get(self.line.queue(step)):
                    deliveries.append(delivery)
                    self.line.channel.ack(delivery.delivery_tag)
            return condition()
        wait_until(work, TIMEOUT_S, what, pause_s=0.2)

    def place(self, name, acts, **fields):
        """Returns the order's run."""
        count = len(self.seen["reserve"])
        self.line.start(**self.framework.message({"name": name, "acts": acts, **fields}))
        self.work_until(lambda: len(self.seen["reserve"]) > count, f"the reservation of {name}")
        return run_of(self.seen["reserve"][-1])

    def deliveries(self, step, run):
        return [each for each in self.seen.get(step, []) if run_of(each) == run]

    def wait_for_end(self, run):
        self.work_until(lambda: self.deliveries("ship", run) or self.deliveries("reserve.undo", run), "the run's end")

    def acts(self, name):
        return [act for order, act in map(str.split, self.ledger.read_text().splitlines()) if order == name]

    def check(self, name, order, run):
        is_charged = order.state == "finished"
        assert self.acts(name) == order.acts, name
        counts = [len(self.deliveries(step, run)) for step in ("ship", "reserve.undo")]
        assert counts == ([1, 0] if is_charged else [0, 1]), name
        outcomes = ["start", "hop", *["retry"] * order.retries, "hop" if is_charged else "undo", "end"]
        history = self.line.history(run, len(outcomes))
        assert history["state"] == order.state, (name, history)
        assert sorted(event["outcome"] for event in history["events"]) == sorted(outcomes), name


@pytest.mark.parametrize("heading, framework", [*((each, each) for each in FRAMEWORKS if each != "Spring AMQP"),
                                                ("Envelopes that do not chain", "NestJS")])
def test_a_worker_has_the_manuals_settings_and_knows_nothing_of_bellhop(heading, framework):
    source = text_of(FRAMEWORKS[framework].command[-1])
    assert not [text for text in examples(heading, "python|js") if text.strip() not in source]
    assert not re.search("bellhop|acemq", source, flags=re.I)


@pytest.mark.parametrize("framework", FRAMEWORKS)
def test_an_order_ships_once_if_charged_and_is_otherwise_undone_once(site, bellhop, framework):
    step = recipe(framework)
    with Shop(site, bellhop, framework, step) as shop:
        queue = shop.start_worker("billing")
        orders, runs = {**ORDERS, **shop.framework.orders}, {}
        # One at a time, because a kill would repeat the worker's other orders too.
        for name, order in orders.items():
            runs[name] = shop.place(name, order.acts, **order.fields)
            shop.wait_for_end(runs[name])
            if "spawn" in order.acts:
                shop.work_until(lambda: shop.acts("fee"), "the new task")

        for name, order in orders.items():
            shop.check(name, order, runs[name])
        assert len(shop.seen["ship"] + shop.seen["reserve.undo"]) == len(orders)
        assert any(path.stat().st_size > len(LARGE) for path in shop.line.daemon.store_path.rglob("*"))
        assert LARGE.encode() in shop.deliveries("ship", runs["large"])[0].body
        if "error_reply" in step:
            assert "the bank is away" in shop.deliveries("reserve.undo", runs["never"])[0].headers[REASON]
        for suffix, count in shop.framework.copies.items():
            site.wait_count(f"{queue}.{suffix}", count)
    assert not [each for each in (queue, f"{queue}.dlq", *map(shop.line.queue, shop.seen)) if site.count(each)]


@pytest.mark.parametrize("option", VARIANTS)
def test_an_order_ships_only_if_charged_with_other_retries_too(site, bellhop, option):
    framework, orders = VARIANTS[option]
    with Shop(site, bellhop, framework, recipe(framework)) as shop:
        shop.start_worker("billing", option)
        runs = {name: shop.place(name, order.acts) for name, order in orders.items()}
        for run in runs.values():
            shop.wait_for_end(run)
        for name, order in orders.items():
            shop.check(name, order, runs[name])


def test_a_celery_task_that_passes_its_time_limit_is_undone(site, bellhop):
    with Shop(site, bellhop, "Celery", recipe("Celery")) as shop:
        shop.start_worker("billing")
        run = shop.place("slow", ["hang"], time_limit=1)
        shop.wait_for_end(run)
        assert not shop.seen["ship"]
        # Celery 5.2 rejects the task, and 5.6 requeues it.
        assert shop.deliveries("reserve.undo", run)[0].headers[REASON] in ("rejected by its worker",
                                                                           "exhausted 3 attempts")


def test_the_manuals_table_has_each_recipes_line():
    rows = re.findall(r"^\| \[([^]]+)\]\(#[^|]*\| `([^|]*)` \|", text_of(ROOT / "docs/frameworks.md"), flags=re.M)
    lines = {heading: yaml.safe_load(f"{{{keys}}}") for heading, keys in rows}
    for heading in FRAMEWORKS:
        assert {"name": "charge", "queue": "billing", **lines[heading]} == recipe(heading)


def test_celery_tasks_that_raise_with_nothing_to_undo_are_kept(site, bellhop):
    with Shop(site, bellhop, "Celery", recipe("Celery"), undo=False) as shop:
        dlq = shop.start_worker("billing") + ".dlq"
        runs = [shop.place(f"order-{number}", ["raise"]) for number in range(5)]
        shop.work_until(lambda: site.count(dlq) == 5, "five dead letters")
        assert {shop.line.history(run, 3)["state"] for run in runs} == {"dead-lettered"}
        assert {run_of(site.direct.get_wait(dlq)) for _ in runs} == set(runs)
        assert not shop.seen["ship"]


def test_a_celery_countdown_may_exceed_the_timeout(site, bellhop):
    timeout_s = int(15 * TIME_FACTOR)
    order = Order(["postpone", "charge"], retries=1)
    with Shop(site, bellhop, "Celery", recipe("Celery", timeout=f"{timeout_s}s")) as shop:
        shop.start_worker("billing")
        run = shop.place("postponed", order.acts, countdown=timeout_s + 3)
        shop.wait_for_end(run)
        shop.check("postponed", order, run)


def test_a_second_nestjs_step_keeps_the_run_until_it_can_unwrap_it(site, bellhop):
    steps = recipe("NestJS"), recipe("NestJS", name="tip", queue="tips")
    with Shop(site, bellhop, "NestJS", *steps, undo=False) as shop:
        shop.start_worker("billing")
        queue = shop.start_worker("tips")
        run = shop.place("twice", ["charge"])
        shop.work_until(lambda: site.count(f"{queue}.dlq") == 1, "the dead letter")
        assert shop.line.history(run, 4)["state"] == "dead-lettered"
        assert (shop.acts("twice"), shop.seen["ship"]) == (["charge"], [])

        shop.kill_worker(queue)
        shop.start_worker("tips", "--unwrap")
        replay = shop.line.cli("replay", f"{queue}.dlq")
        assert replay.returncode == 0, replay
        shop.wait_for_end(run)
        assert shop.line.history(run, 7)["state"] == "finished"
        assert (shop.acts("twice"), len(shop.seen["ship"])) == (["charge"] * 2, 1)
