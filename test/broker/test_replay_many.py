"""Commands that take many messages leave the queue as they report, however the broker handles their last words."""

import json
import time

import pytest

from support.bellhop import Bellhop, run_cli
from support.rabbitmq import version, wait_until
from support.retries import TIMEOUT_S, fill


@pytest.fixture
def broker_keys(site):
    return {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}


@pytest.fixture
def config(broker_keys, tmp_path):
    return Bellhop({"broker": broker_keys}, folder=tmp_path / "commands", start=False).config_path


@pytest.fixture
def command(config):
    def run(*arguments):
        done = run_cli(*arguments, "--config", config, timeout=4 * TIMEOUT_S)
        assert done.returncode == 0, done
        return done.stdout
    return run


def counts(site, queue):
    """Of ready messages and consumers. A quorum queue counts each unsettled get as a consumer."""
    def prompt_answer():  # a leader that takes 250 ms counts as empty
        asked_at = time.monotonic()
        found = site.direct.call("queue.declare", queue=queue, passive=True)
        return (found.message_count or time.monotonic() - asked_at < 0.25) and found

    found = wait_until(prompt_answer, TIMEOUT_S, "the queue's counts")
    return found.message_count, found.consumer_count


def take_all(site, queue, count):
    return [site.direct.get_wait(queue) for _ in range(count)]


@pytest.mark.parametrize("count", [100, 600])
def test_a_replay_leaves_nothing_in_a_quorum_queue(site, command, count):
    dead, target = site.queue("quorum", "dead"), site.queue()
    fill(site, dead, count, 20)
    command("replay", dead, "--to", f"/{target}")
    assert (counts(site, dead), counts(site, target)) == ((0, 0), (count, 0))


def test_a_replay_keeps_exactly_what_it_passes_over(site, command):
    dead, target = site.queue("quorum", "dead"), site.queue()
    for tenant in ("other", "acme", "other", "acme"):
        fill(site, dead, 60, 20, headers={"tenant": tenant})
    command("replay", dead, "--to", f"/{target}", "--match", "tenant=acme")
    assert (counts(site, dead), counts(site, target)) == ((120, 0), (120, 0))
    assert {message.headers["tenant"] for message in take_all(site, dead, 120)} == {"other"}


def test_a_replay_ends_well_beside_another_reader(site, command):
    dead, target = site.queue("quorum", "dead"), site.queue()
    fill(site, dead, 101, 20)
    site.direct.get_wait(dead, no_ack=False)
    command("replay", dead, "--to", f"/{target}")
    assert (counts(site, dead), counts(site, target)) == ((0, 1), (100, 0))


@pytest.mark.parametrize("kind, count", [("classic", 6000), ("quorum", 300)])
@pytest.mark.parametrize("look", ["replay QUEUE --dry-run --to /TARGET", "peek QUEUE -n 6000 --json"],
                         ids=["dry run", "peek"])
def test_all_is_back_when_a_look_ends(site, command, look, kind, count):
    dead, target = site.queue(kind, "dead"), site.queue()
    fill(site, dead, count, 20)
    command(*look.replace("QUEUE", dead).replace("TARGET", target).split())
    assert counts(site, dead) == (count, 0)


def test_a_look_at_many_counts_no_delivery(site, command):
    if version() < (4, 3):
        pytest.skip("before RabbitMQ 4.3 every return counts")
    dead = site.queue("quorum", "dead", **{"x-delivery-limit": 1})
    fill(site, dead, 200, 20)
    for _ in range(3):
        assert len(json.loads(command("peek", dead, "-n", "200", "--json"))["shown"]) == 200
    assert counts(site, dead) == (200, 0)


def test_a_worker_leaves_nothing_in_a_quorum_queue(site, bellhop, broker_keys):
    jobs, daemon = site.queue("quorum"), bellhop({"broker": broker_keys, "http": {"enabled": True, "consume": ["#"]}})
    fill(site, jobs, 100, 20)
    done = run_cli("work", jobs, "-n", "100", "--concurrency", "40", "--vhost", site.vhost, "--socket", daemon.socket,
                   "--", "true", timeout=4 * TIMEOUT_S)
    assert done.returncode == 0, done
    wait_until(lambda: counts(site, jobs)[1] == 0, TIMEOUT_S, "the end of the leases")
    assert counts(site, jobs) == (0, 0)
