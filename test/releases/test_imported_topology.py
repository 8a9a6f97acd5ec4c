"""The definitions and permissions that a release printed serve today's program, without another import."""

import base64
import json
import pathlib

import pytest
from old_configurations import with_advance
from scenario import LARGE
from topology_scenario import OWN_QUEUES

from support import slips
from support.claims import MISSING, claim
from support.fleet import directory
from support.locked_broker import PASSWORD, LockedBroker, command, complaints, findings
from support.rabbitmq import wait_until
from support.retries import ATTEMPT, TIMEOUT_S, nack, publish

RECORDINGS = sorted(pathlib.Path(__file__).resolve().parent.glob("*/topology.json"))


def start_service(shop, recorded):
    definitions = {kind: [{**item, "vhost": shop.vhost} for item in items]
                   for kind, items in recorded["definitions"].items()}
    text = base64.b64encode(json.dumps(definitions).encode()).decode()
    shop.node.eval(f'ok = rabbit_definitions:import_raw(base64:decode(<<"{text}">>)).', timeout=240)
    user = shop.add_user()
    shop.node.set_permissions(user, vhost=shop.vhost, **recorded["permissions"])
    broker = {"url": f"{shop.node.url}/{shop.vhost}", "username": user, "password": PASSWORD, "topology": "external"}
    return shop.bellhop({**with_advance(recorded["configuration"]), "broker": broker,
                         "stores": {"claims": directory(shop.folder / "claims")}})


@pytest.fixture(params=RECORDINGS, ids=lambda path: path.parent.name)
def shop(request, rabbit, bellhop, tmp_path):
    with LockedBroker(rabbit, bellhop, tmp_path) as made:
        for queue in OWN_QUEUES:
            made.queue(word=queue)
        made.sidecars = {service: start_service(made, recorded)
                         for service, recorded in json.loads(request.param.read_text()).items()}
        yield made
        assert [line for daemon in made.sidecars.values() for line in complaints(daemon.log)] == []


def fail_both_attempts(worker):
    nack(worker, worker.deliver())
    again = worker.deliver()
    assert again.headers[ATTEMPT] == 2
    nack(worker, again)


def test_the_first_release_that_printed_topology_has_a_recording():
    assert "e2a81e71" in [path.parent.name for path in RECORDINGS]


def test_runs_are_finished_retried_undone_and_tracked(shop):
    web, stock, office, _ = shop.sidecars.values()
    reserve, undo = shop.worker(stock, "loans.reserve"), shop.worker(stock, "loans.reserve.undo")
    scan, pay = shop.worker(office, "loans.scan"), shop.worker(office, "till")
    answers = shop.queue(word="answers")

    def run_to_the_last_step():
        assert publish(shop.channel(web.socket), "applications", "", LARGE, reply_to=answers) == "ack"
        reserve.ack(reserve.deliver().delivery_tag)
        slips.hop(scan, scan.deliver(), LARGE[::-1])
        scan.wait_for("basic.ack")

    run_to_the_last_step()
    last = pay.deliver()
    assert last.body == LARGE[::-1]
    pay.ack(last.delivery_tag)
    shop.wait_count(answers, 1)

    run_to_the_last_step()
    fail_both_attempts(pay)
    undo.ack(undo.deliver().delivery_tag)
    shop.wait_count("loans.failed", 1)
    shop.wait_count(answers, 2)
    wait_until(lambda: '"loans.failed"' in command(stock, "runs", "--json").stdout, TIMEOUT_S, "the run's end",
               pause_s=0.3)
    assert [findings(daemon, "fail") for daemon in shop.sidecars.values()] == [[]] * 4


def test_failed_messages_are_kept_and_the_commands_handle_them(shop):
    for daemon, queue in (shop.sidecars["mailer"], "jobs.mail"), (shop.sidecars["office"], "loans.scan"):
        shop.put(queue, claim(MISSING), b"job", message_id="first-job")
        worker = shop.worker(daemon, queue)
        fail_both_attempts(worker)
        shop.wait_count(f"{queue}.parked", 1)
        shop.wait_count(f"{queue}.dlq", 1)
        assert "first-job" in command(daemon, "peek", f"{queue}.dlq", "--json").stdout
        command(daemon, "replay", f"{queue}.dlq")
        assert worker.deliver().body == b"job"
        command(daemon, "discard", f"{queue}.parked", "--all", "--yes")
        shop.wait_count(f"{queue}.parked", 0)
