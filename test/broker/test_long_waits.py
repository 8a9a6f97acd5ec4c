"""A wait for the broker or a store shows in status, the gauges and the log, and goes when it is over."""

import pytest

from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.browser import Browser
from support.claims import MISSING, Consumer, Side, body_of, claim
from support.plain_steps import Steps
from support.publishing import publisher
from support.rabbitmq import free_port, wait_until
from support.retries import nack, rule, wait_queue

LARGE = body_of(70_000)
SOON = short_waits(long_wait=300)
FULL = {"max-length": 0, "overflow": "reject-publish"}


def waits(daemon):
    return Admin(daemon.admin_socket).status()["long_waits"]


def shown(daemon, kind, count, awaited, queue="", reason=""):
    """Waits until this is the only wait, and returns the output of `status`."""
    def facts():
        return [(each["kind"], each["count"], each["for"], each["queue"], reason in each["reason"])
                for each in waits(daemon)]

    wait_until(lambda: facts() == [(kind, count, awaited, queue, True)], 60, f"a wait of the kind {kind}")
    metrics = Admin(daemon.admin_socket).metrics()
    assert metrics["bellhop_held_messages", f"kind={kind}"] == count
    assert metrics["bellhop_longest_wait_seconds", f"kind={kind}"] >= 0.3
    daemon.wait_log(f"still waiting .*kind={kind}")
    return run_cli("status", "--config", daemon.config_path).stdout


def wait_until_over(daemon):
    wait_until(lambda: not waits(daemon), 60, "the end of the wait")


def test_an_upload_that_hangs(publishing, gate, tmp_path):
    port = free_port()
    queue, _, daemon, up = publishing({"admin": {"tcp": f"127.0.0.1:{port}"}}, env={**gate.env, **SOON})
    gate.close()
    for body in LARGE, b"behind":
        up.channel.publish("", queue, body)
    assert shown(daemon, "publish", 2, "store 'claims'").startswith("WAITING       publish: 2 held for ")
    assert Admin(daemon.admin_socket).status()["ready"]
    with Browser(tmp_path) as browser:
        browser.open(f"http://127.0.0.1:{port}/")
        browser.wait("/publish: 2 held .* store 'claims'/.test(document.querySelector('#trouble')?.textContent)")
    gate.open()
    wait_until_over(daemon)
    daemon.wait_log("no longer waiting")


def test_refused_dead_letters_but_neither_a_retrys_delay_nor_the_workers_time(bellhop, site):
    queue = site.queue()
    daemon = bellhop(rule(queue, "1h"), env=SOON)
    site.put(queue, b"later", b"bad", b"bad", b"slow")
    site.set_policy("[.]dlq$", FULL)
    site.direct.declare(queue + ".dlq", durable=True)
    worker = site.worker(daemon, queue)
    nack(worker, worker.deliver())
    site.wait_count(wait_queue(queue, "1h"), 1)
    for _ in range(2):
        worker.publish("bellhop.fail", "", headers={"bellhop-ack": worker.deliver().delivery_tag})
    assert shown(daemon, "retry", 2, "the broker", queue, "nacked").startswith(f"WAITING       retry from {queue}: 2 ")
    site.clear_policy()
    site.wait_count(queue + ".dlq", 2)
    wait_until_over(daemon)


def test_a_hop_to_a_full_queue(bellhop, site):
    line = Steps(site, lambda config: bellhop(config, env=SOON), {"advance": "ack"}, {})
    site.set_policy(f"^{line.queue('b')}$", FULL)
    line.put(b"order")
    worker = line.worker()
    worker.ack(worker.deliver().delivery_tag)
    shown(line.daemon, "hop", 1, "the broker", line.queue("a"), "full")
    site.clear_policy()
    wait_until_over(line.daemon)


@pytest.fixture
def reader_url(rabbit, name):
    user = name("reader").replace(".", "")
    rabbit.add_user(user, "secret", configure="^$", write="^$")
    yield f"amqp://{user}:secret@{rabbit.address}/"
    rabbit.delete_user(user)


def test_a_consumer_that_may_not_park(reader_url, bellhop, broker, name):
    daemon = bellhop({"broker": {"url": reader_url}}, env=SOON)
    side = Side(broker, name())
    side.send(*[claim(MISSING)] * 3)
    consumer = Consumer(daemon, side.queue)
    shown(daemon, "park", 3, "the broker", side.queue, "ACCESS_REFUSED")
    consumer.channel.close()
    wait_until_over(daemon)


def test_a_held_delivery_and_those_behind_it(bellhop, broker, name):
    daemon = bellhop(env=SOON)
    side = Side(broker, name())
    (daemon.store_path / ".bellhop-store").unlink()
    side.send(claim(MISSING), b"behind")
    consumer = Consumer(daemon, side.queue)
    shown(daemon, "delivery", 2, "a store", side.queue, "claims")
    consumer.client.close()
    wait_until_over(daemon)


def test_a_timeout_pauses_while_its_worker_is_not_read(bellhop, broker, name, gate):
    jobs, results = Side(broker, name()), Side(broker, name())
    daemon = bellhop({"queues": [{"match": jobs.queue, "timeout": "4s"}],
                      "limits": {"transfers_per_session": 1, "small_transfers_per_session": 1}},
                     env={**gate.env, **SOON})
    up = publisher(daemon, confirm=False)
    worker = Consumer(daemon, jobs.queue, client=up.client)
    gate.close()
    jobs.send(b"done", b"hangs")
    done, _ = worker.deliver(), worker.deliver()
    for _ in range(2):
        up.channel.publish("", results.queue, LARGE)
    worker.ack(done.delivery_tag)
    wait_until(lambda: any(each["seconds"] >= 6 for each in waits(daemon)), 60, "a wait beyond the timeout")
    gate.open()
    worker.channel.expect_close(406, timeout=60)
    assert jobs.take(jobs.queue + ".dlq").body == b"hangs"


def test_the_wait_of_an_upload_names_its_remedy(publishing, gate):
    queue, _, daemon, up = publishing({}, env={**gate.env, **SOON})
    gate.close()
    up.channel.publish("", queue, LARGE)
    said = shown(daemon, "publish", 1, "store 'claims'")
    gate.open()
    assert "claim_check.inline_fallback" in said.splitlines()[0]
