"""What a directory's sweep leaves, however old it is."""

import json
import os
import shutil
import uuid

import pytest

from support.bellhop import run_cli
from support.claims import body_of, claim, put_object
from support.fleet import directory
from support.payloads import DAY_S
from support.rabbitmq import wait_until
from support.retries import nack, publish, rule, verdict

LARGE = body_of(100_000)


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "claims").mkdir()
    return tmp_path / "claims"


@pytest.fixture
def sidecar(bellhop, site, folder):
    def start(config=None, start=True, **keys):
        broker = {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}
        return bellhop({"broker": broker, "stores": {"claims": directory(folder, **keys)}, **(config or {})},
                       start=start)
    return start


def payloads(folder):
    return sorted(each.name for each in folder.glob("[!.]*"))


def let_pass(folder, days):
    for path in folder.iterdir():
        os.utime(path, (path.stat().st_mtime - days * DAY_S,) * 2)


def command(daemon, *words):
    done = run_cli(*words, "--config", daemon.config_path)
    assert done.returncode == 0, done
    return done.stdout + done.stderr


def test_a_sweep_leaves_names_that_bellhop_never_gives(sidecar, folder):
    foreign = [uuid.uuid4().hex, uuid.uuid4().hex + ".partial", uuid.uuid4().hex + ".zst", str(uuid.uuid4()).upper(),
               str(uuid.uuid5(uuid.NAMESPACE_URL, "a report"))]
    for name in foreign:
        put_object(folder, b"somebody's", name)
    (folder / ".bellhop-store").touch()
    put_object(folder, b"expired")
    let_pass(folder, 40)
    daemon = sidecar(retention="30d")
    daemon.wait_log("retention store=claims removed=1 ")
    command(daemon, "sweep", "claims", "--older-than", "30d")
    assert payloads(folder) == sorted(foreign)


def test_files_that_are_older_than_the_store_stay_until_older_than_is_given(sidecar, folder):
    foreign = sorted([str(uuid.uuid4()), f"{uuid.uuid4()}.zst", f"{uuid.uuid4()}.partial"])
    for name in foreign:
        put_object(folder, b"somebody's", name)
    let_pass(folder, 40)
    daemon = sidecar(retention="30d")
    daemon.wait_log("retention store=|old files stay")
    assert payloads(folder) == foreign

    put_object(folder, b"expired")
    said = sweep_after(daemon, folder, 40)
    assert payloads(folder) == foreign and "1 objects older than 30d" in said and "--older-than" in said
    command(daemon, "sweep", "claims", "--older-than", "30d")
    assert payloads(folder) == []


@pytest.mark.parametrize("change", ["the marker is touched", "the store is copied with its dates"])
def test_one_date_before_the_markers_spares_no_payload(sidecar, folder, change):
    daemon, marker = sidecar(retention="30d", start=False), folder / ".bellhop-store"
    marker.touch()
    key = put_object(folder, b"expired")
    let_pass(folder, 40)
    if "touched" in change:
        marker.touch()
    else:
        original = folder.rename(folder.with_name("original"))
        folder.mkdir()
        shutil.copy2(original / key, folder)
        (original / "clock").touch()
        wait_until(lambda: (original / "clock").touch() or
                   (original / "clock").stat().st_mtime_ns > (folder / key).stat().st_ctime_ns, what="a later time")
        shutil.copy2(original / marker.name, folder)
    command(daemon, "sweep", "claims")
    assert payloads(folder) == []


def test_a_neighbour_leaves_the_payloads_of_a_writer_without_a_retention(sidecar, site, folder):
    queue, writer, neighbour = site.queue(), sidecar(), sidecar(retention="1d")
    assert publish(site.channel(writer.socket), "", queue, LARGE) == "ack"
    [lasting] = payloads(folder)
    assert publish(site.channel(neighbour.socket), "", site.queue(), LARGE) == "ack"
    let_pass(folder, 40)
    neighbour.restart().wait_log("old payloads stay, because their writer had no retention")
    assert payloads(folder) == [lasting] and uuid.UUID(lasting).version == 8
    assert "keeps it for ever" in command(neighbour, "where", lasting)
    assert site.channel(neighbour.socket).get_wait(queue).body == LARGE
    command(neighbour, "sweep", "claims", "--older-than", "30d")
    assert payloads(folder) == []


def records(folder, kind="failed"):
    return list(folder.glob(f".bellhop-{kind}.*"))


def sweep_after(daemon, folder, days, *words):
    let_pass(folder, days)
    return command(daemon, "sweep", "claims", *words)


def fail(site, daemon, folder, queue, count, how="fail"):
    """Returns the queue in which the messages wait."""
    worker, before = site.worker(daemon, queue), len(records(folder))
    for _ in range(count * (2 if how == "retries" else 1)):
        if how == "retries":
            nack(worker, worker.deliver())
        else:
            assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    site.wait_count(f"{queue}.dlq", count)
    worker.close()
    wait_until(lambda: len(records(folder)) == before + count, what="the records")
    return f"{queue}.dlq"


@pytest.mark.parametrize("how", ["fail", "retries"])
def test_a_failed_payload_stays_until_its_replay_and_then_for_one_retention(sidecar, site, folder, how):
    queue = site.queue()
    daemon = sidecar(rule(queue, "10ms"), retention="30d")
    for target in queue, queue, site.queue(word="other"):
        assert publish(site.channel(daemon.socket), "", target, LARGE) == "ack"
    dead = fail(site, daemon, folder, queue, 2, how)
    assert "unless bellhop keeps it for a failed message" in command(daemon, "where", "--queue", dead)
    assert "spared for failed messages: 2 objects" in sweep_after(daemon, folder, 400, "--older-than", "30d")
    listed = json.loads(command(daemon, "stores", "--json"))
    assert (listed["objects"], listed["failed_objects"]) == (2, 2)

    command(daemon, "replay", dead)
    sweep_after(daemon, folder, 29)
    reader = site.channel(daemon.socket)
    assert [reader.get_wait(queue).body for _ in range(2)] == [LARGE, LARGE]
    sweep_after(daemon, folder, 2)
    assert payloads(folder) == records(folder) == records(folder, "replayed") == []


def test_a_replay_begins_the_writers_longer_retention_anew(sidecar, site, folder):
    queue = site.queue()
    writer, reader = sidecar(retention="30d"), sidecar(rule(queue, "10ms"), retention="1d")
    assert publish(site.channel(writer.socket), "", queue, LARGE) == "ack"
    dead = fail(site, reader, folder, queue, 1)
    let_pass(folder, 400)
    command(reader, "replay", dead)
    sweep_after(reader, folder, 29)
    assert len(payloads(folder)) == 1
    sweep_after(reader, folder, 2)
    assert payloads(folder) == []


def test_a_payload_in_two_queues_stays_until_both_messages_are_discarded(sidecar, site, folder):
    queues = site.queue(word="one"), site.queue(word="two")
    daemon = sidecar({"queues": [{"match": "#", "retry": ["1h"]}]}, retention="30d")
    key = put_object(folder, LARGE)
    for queue in queues:
        site.put(queue, claim(key))
    for dead in [fail(site, daemon, folder, queue, 1) for queue in queues]:
        sweep_after(daemon, folder, 40)
        assert payloads(folder) == [key]
        command(daemon, "discard", dead, "--all", "--yes")
    sweep_after(daemon, folder, 0)
    assert payloads(folder) == records(folder) == []


def test_a_message_that_is_parked_while_its_store_is_away_keeps_its_payload(sidecar, site, folder):
    queue, daemon = site.queue(), sidecar({"consume": {"hold_max": "1s"}}, retention="30d")
    site.put(queue, claim(put_object(folder, LARGE)))
    away = folder.rename(folder.with_name("away"))
    site.worker(daemon, queue)
    site.wait_count(f"{queue}.parked", 1)
    away.rename(folder)
    wait_until(lambda: records(folder), what="the record")
    sweep_after(daemon, folder, 40)
    assert len(payloads(folder)) == 1

    site.direct.call("queue.purge", queue=f"{queue}.parked")
    command(daemon, "sweep", "claims", "--include-failed")
    assert payloads(folder) == records(folder) == []


def test_the_payload_of_an_undone_run_stays_until_it_is_discarded(fleet, site, folder):
    line = fleet({"undo": True}, {}, retry=["1h"], config={"stores": {"claims": directory(folder, retention="30d")}})
    line.start(LARGE)
    line.finish("a")
    worker = line.worker(step="b")
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    line.finish("a.undo")
    line.wait("failed")
    wait_until(lambda: records(folder), what="the record")
    sweep_after(line.daemon, folder, 40)
    assert len(payloads(folder)) == 1
    command(line.daemon, "discard", line.queue("failed"), "--all", "--yes")
    sweep_after(line.daemon, folder, 0)
    assert payloads(folder) == []


@pytest.mark.parametrize("failed_store", [False, True])
def test_check_says_that_a_bucket_needs_a_failed_store(bellhop, failed_store):
    bucket = {"type": "s3", "endpoint": "http://127.0.0.1:1", "bucket": "claims", "retention": "30d"}
    stores = {"claims": {**bucket, "prefix": "claims/"}, "failed": {**bucket, "prefix": "failed/"}}
    claim_check = {"store": "claims", **({"failed_store": "failed"} if failed_store else {})}
    daemon = bellhop(rule("jobs", "1s", stores=stores, claim_check=claim_check), start=False)
    assert ("a failed message loses its payload after 30d" in command(daemon, "check")) != failed_store
