"""The afternoon of docs/on-call.md: each command of the page runs in a shell, and prints what the page says."""

import json
import os
import re
import subprocess

import pytest

from support.bellhop import binary
from support.documents import ROOT, blocks
from support.rabbitmq import wait_until
from support.retries import REASON, TIMEOUT_S, Typed
from support.runs import fresh_site

ORDERS = 2000
AGE = r"\d+ (?:s|min|h)(?: \d+ min)?"


@pytest.fixture
def site(rabbit, name, bellhop):
    with fresh_site(rabbit, name) as made:
        yield made


def reason_of(number):
    if number % 10 < 6:
        return "KeyError: 'postcode'"
    if number % 10 < 9:
        return f"timeout after {30 + number % 7} s calling bank-{number % 3}"
    return f"unknown test card 4000-{number}"


def fail_all(site, daemon):
    publisher = site.channel(daemon.socket)
    for number in range(ORDERS):
        publisher.publish("orders", "new", b'{"zip": "1012"}'.ljust(1024), message_id=f"order-{number}")
    while publisher.wait_for("basic.ack").delivery_tag < ORDERS:
        pass
    worker = site.worker(daemon, "fulfilment.charge", prefetch=200)
    for _ in range(ORDERS):
        delivery = worker.deliver()
        reason = reason_of(int(delivery.properties["message_id"].removeprefix("order-")))
        worker.publish("bellhop.fail", "", b"",
                       headers={"bellhop-ack": Typed("l", delivery.delivery_tag), REASON: reason})
    site.wait_count("fulfilment.charge.dlq", ORDERS)
    worker.call("basic.cancel", consumer_tag="worker")


def comparable(text):
    """Without ages, the broker's address and the columns' widths."""
    text = re.sub(rf"{AGE}(?: to {AGE})? ago", "AGE", re.sub(r"amqps?://\S+", "BROKER", text))
    return "".join(" ".join(line.split()) + "\n" for line in text.splitlines())


def test_the_page_word_for_word(site, bellhop, tmp_path):
    site.direct.declare("orders.legacy", durable=True)
    daemon = bellhop({
        "broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
        "pipelines": {"fulfilment": {"advance": "publish",
                                     "declare": True, "track": True, "steps": ["charge", "dispatch"]}},
        "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": "fulfilment"}}]})
    wait_until(lambda: site.count("fulfilment.dispatch.dlq") == 0, TIMEOUT_S, "the pipeline's queues")
    fail_all(site, daemon)
    (tmp_path / "bellhop").symlink_to(os.path.abspath(binary()))
    env = {**os.environ, "PATH": f"{tmp_path}:{os.environ['PATH']}", "BELLHOP_CONFIG": str(daemon.config_path)}

    def shell(command):
        done = subprocess.run(["bash", "-o", "pipefail", "-c", command], cwd=tmp_path, env=env, text=True,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=4 * TIMEOUT_S)
        assert (done.returncode, done.stderr) == (0, ""), command
        return done.stdout

    wait_until(lambda: json.loads(shell("bellhop runs --failed --json"))["matched"] == ORDERS, TIMEOUT_S, "all events")
    steps = re.findall(r"^\$ (.*)\n((?:(?!\$ ).*\n)*)", "".join(blocks(ROOT / "docs/on-call.md", "console")), re.M)
    assert len(steps) > 10
    for command, shown in steps:
        said = comparable(shell(command))
        assert re.fullmatch("(?:.*\n)*".join(map(re.escape, comparable(shown).split("...\n"))), said), (command, said)

    assert [site.count(queue) for queue in ("fulfilment.charge.dlq", "fulfilment.charge", "orders.legacy")] == [
        0, 601, 1199]
    assert [len(list((tmp_path / folder).iterdir())) for folder in ("evidence", "test-orders")] == [2, 400]
    corrected = site.direct.get_wait("fulfilment.charge")
    assert (json.loads(corrected.body), corrected.headers["corrected-by"]) == ({"postcode": "1012"}, "ana")
    listing = json.loads(shell("bellhop runs --json"))
    assert listing["unreadable"] == 0 and not [run for run in listing["runs"] if run["gap"] or run["duplicates"]]
    assert json.loads(shell("bellhop runs --failed --json"))["matched"] == 0
