"""A step's key `queue`: a queue that somebody else declares is a step."""

import json
import re

import pytest

from support import amqp, slips
from support.bellhop import run_cli
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, TIMEOUT_S, nack, publish, verdict
from support.runs import run_of

OWN_ARGUMENTS = {"x-queue-type": "classic", "x-max-priority": 3}


class Line:
    """The steps scan and book, with `advance: ack`, on the queues `scans` and `books`. Exchange "orders" starts it."""

    def __init__(self, site, bellhop, exist=True, login=True, **keys):
        self.site, self.name = site, site.name("line")
        self.scans, self.books = site.name("scans"), site.name("books")
        for queue in (self.scans, self.books) if exist else ():
            self.declare(queue)
        self.keys = {"advance": "ack", **keys,
                     "steps": [{"name": "scan", "queue": self.scans}, {"name": "book", "queue": self.books}]}
        credentials = {"username": "guest", "password": "guest"} if login else {}
        self.daemon = bellhop({
            "broker": {"url": f"{site.node.url}/{site.vhost}", **credentials}, "pipelines": {self.name: self.keys},
            "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": self.name}}]})
        self.channel = site.channel(self.daemon.socket)

    def declare(self, queue):
        self.site.direct.declare(queue, durable=True, arguments=OWN_ARGUMENTS)

    def start(self):
        assert publish(self.channel, "orders", "new", b"order") == "ack"

    def take(self, queue):
        return self.channel.get_wait(queue, no_ack=False)

    def finish(self, queue):
        delivery = self.take(queue)
        self.channel.ack(delivery.delivery_tag)
        return delivery

    def assert_booked(self):
        booked = self.finish(self.books)
        assert (booked.body, booked.headers[slips.POSITION]) == (b"order", 1)
        return booked

    def cli(self, *args):
        return run_cli(*args, "--config", self.daemon.config_path, timeout=TIMEOUT_S)


def is_routed(site, exchange, key):
    """Publishes at the broker, where no returned start makes bellhop declare the pipeline again."""
    site.direct.publish(exchange, key, b"", mandatory=True)
    if site.direct.wait_for(("basic.return", "basic.ack")).name == "basic.ack":
        return True
    site.direct.wait_for("basic.ack")
    return False


@pytest.fixture
def line_with(site, bellhop):
    return lambda **keys: Line(site, bellhop, **keys)


def test_declare_binds_the_queues_and_declares_nothing_for_them(line_with, site):
    line = line_with(declare=True)
    line.start()
    line.finish(line.scans)
    booked = line.assert_booked()
    assert (booked.exchange, booked.routing_key) == (line.name, "book")
    line.declare(line.scans)  # the broker would refuse this if the arguments had changed
    assert [site.count(queue) for queue in (f"{line.name}.scan", f"{line.scans}.dlq")] == [None, None]
    assert "other arguments" not in line.daemon.log


def test_a_missing_queue_is_bound_whenever_its_owner_declares_and_consumes_it(line_with, site):
    line = line_with(declare=True, exist=False)
    line.daemon.wait_log(f"queue is missing.*{re.escape(line.scans)}")
    assert site.count(line.scans) is None
    for _ in range(2):
        line.declare(line.scans)
        worker = site.worker(line.daemon, line.scans)
        wait_until(lambda: is_routed(site, line.name, "scan"), TIMEOUT_S, "the binding")
        assert worker.deliver().routing_key == "scan"
        worker.close()
        site.direct.call("queue.delete", queue=line.scans)


def test_without_an_exchange_starts_and_hops_go_to_the_queues(line_with):
    line = line_with()
    line.start()
    assert line.finish(line.scans).routing_key == line.scans
    booked = line.assert_booked()
    assert (booked.exchange, booked.routing_key) == ("", line.books)


@pytest.mark.parametrize("headers", [{}, slips.declared(["pick", "pack"])], ids=["no slip", "another pipeline's"])
def test_a_message_without_the_pipelines_slip_is_an_ordinary_delivery(line_with, site, headers):
    line = line_with(declare=True, retry=["1h"], payload="none")
    site.put(line.scans, b"plain", headers=headers)
    nack(line.channel, line.take(line.scans))
    again = line.finish(line.scans)
    assert again.body == b"plain" and again.redelivered
    line.channel.close()
    assert (site.count(line.scans), site.count(line.books)) == (0, 0)


@pytest.mark.parametrize("declare", [True, False], ids=["exchange", "no exchange"])
def test_a_retry_and_a_replay_come_back_to_the_queue(line_with, site, declare):
    line = line_with(declare=declare, retry=["50ms"])
    line.start()
    nack(line.channel, line.take(line.scans))
    second = line.take(line.scans)
    assert second.headers[ATTEMPT] == 2
    assert verdict(line.channel, "bellhop.fail", second) == "ack"
    site.wait_count(f"{line.scans}.dlq", 1)
    done = line.cli("replay", f"{line.scans}.dlq")
    assert done.returncode == 0, done
    line.finish(line.scans)
    line.assert_booked()


def test_runs_names_the_queue_in_which_a_run_waits(line_with):
    line = line_with(declare=True, track=True)
    line.start()
    run = run_of(line.finish(line.scans))

    def at_book():
        done = line.cli("runs", run, "--json")
        return done.returncode == 0 and json.loads(done.stdout)["step"] == "book" and json.loads(done.stdout)
    assert wait_until(at_book, TIMEOUT_S, "the hop's event")["queue"] == line.books


def test_check_and_doctor_name_a_missing_queue(line_with, site):
    line = line_with(declare=True)
    done = line.cli("check", "--broker")
    assert done.returncode == 0, done
    assert f"scan: on the existing queue '{line.scans}'" in done.stdout
    assert f"scan {line.scans} ack " in " ".join(done.stdout.split())
    assert "bellhop-steps" not in done.stdout, "no policy is advised for somebody else's queues"
    site.direct.call("queue.delete", queue=line.books)
    for command in (("check", "--broker"), ("doctor",)):
        done = line.cli(*command)
        assert done.returncode == 1, done
        assert f"queue {line.books}: not there, and bellhop does not declare the `queue` of step 'book'" in done.stdout
    assert site.count(line.books) is None


def test_check_and_doctor_name_the_bindings_that_are_the_operators(line_with, site):
    line = line_with()
    site.direct.call("exchange.declare", exchange=line.name, type="direct", durable=True)
    for command in (("check", "--broker"), ("doctor",)):
        done = line.cli(*command)
        assert f"queue '{line.scans}' needs a binding to exchange '{line.name}' with key 'scan'" in done.stdout, done


def test_a_reload_makes_a_queue_with_a_consumer_a_step(line_with, site):
    line = line_with(declare=True)
    checks = site.queue(word="checks")
    worker = site.worker(line.daemon, checks)
    steps = [{"name": "check", "queue": checks}, line.keys["steps"][1]]
    line.daemon.reconfigure(pipelines={line.name: {**line.keys, "steps": steps}})
    line.start()
    worker.ack(worker.deliver().delivery_tag)
    line.assert_booked()
    line.daemon.reconfigure(pipelines={line.name: {"advance": "publish",
                                                   "steps": [{"name": "check", "queue": line.scans}, steps[1]]}})
    line.daemon.wait_log("step 'check' .* no longer has advance: ack")
    line.daemon.wait_log("step 'check' .* has moved from queue")


def test_a_worker_needs_only_to_read_its_queue_and_write_to_the_exchange(line_with, site, rabbit):
    line = line_with(login=False)
    assert f"needs write permission on exchange '{line.name}'" in line.cli("check").stdout
    site.direct.call("exchange.declare", exchange=line.name, type="direct", durable=True)
    site.direct.call("queue.bind", queue=line.books, exchange=line.name, routing_key="book")
    site.put(line.scans, b"order", headers=slips.declared(["scan", "book"]))
    user = site.name("user")
    rabbit.add_user(user, "secret", configure="^$", write=f"^{line.name}$", read=f"^{line.scans}$", vhost=site.vhost)
    try:
        worker = site.worker(line.daemon, line.scans, username=user, password="secret")
        worker.ack(worker.deliver().delivery_tag)
        line.assert_booked()
    finally:
        rabbit.delete_user(user)


def test_the_pipeline_that_init_writes_runs_when_it_is_uncommented(site, bellhop, tmp_path):
    url = f"{site.node.url}/{site.vhost}".replace("://", "://guest:guest@")
    done = run_cli("init", "--config", tmp_path / "bellhop.yaml", "--broker", url)
    assert done.returncode == 0, done
    before, example = (tmp_path / "bellhop.yaml").read_text().split("\n# pipelines:")
    daemon = bellhop(before + "\npipelines:" + example.replace("\n# ", "\n"), folder=tmp_path)
    channel = slips.confirming(amqp.connect(daemon.socket, TIMEOUT_S))
    assert publish(channel, "", "orders", b"order") == "ack"
    for step in ("validate", "charge", "ship"):
        got = channel.get_wait(f"orders.{step}", no_ack=False)
        assert got.body == b"order"
        channel.ack(got.delivery_tag)
    channel.client.close()
