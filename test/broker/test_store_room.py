"""What a directory holds and how much room it has: `bellhop stores`, the metrics, the warnings, and two ways in which
its payloads must not get lost."""

import json
import os
import pathlib
import re
import time

import pytest

from support import amqp, gate, packing
from support.admin import Admin
from support.bellhop import run_cli
from support.claims import body_of, put_object
from support.disks import Mount, needs_root
from support.fleet import directory
from support.rabbitmq import wait_until
from support.retries import publish

MIB, HOUR_S = 1 << 20, 3600
LARGE = body_of(200_000)
SUPPORT = pathlib.Path(gate.__file__).parent


def aged(path, seconds):
    os.utime(path, (time.time() - seconds,) * 2)


def store_with(folder, ages_s=(), size=1000, **keys):
    store = directory(folder, **keys)
    (folder / ".bellhop-store").touch()
    for age_s in ages_s:
        aged(folder / put_object(folder, bytes(size)), age_s)
    return store


def stores(daemon, *words, code=0):
    done = run_cli("stores", "--config", daemon.config_path, *words)
    assert done.returncode == code, done
    return [json.loads(line) for line in done.stdout.splitlines()] if "--json" in words else done.stdout + done.stderr


def findings(daemon):
    lines = map(json.loads, run_cli("doctor", "--json", "-c", daemon.config_path, timeout=90).stdout.splitlines())
    return [line for line in lines if line["check"] == "store"]


@pytest.fixture
def disk(tmp_path):
    with Mount.tmpfs(tmp_path / "claims", "20m") as mount:
        yield mount


def test_stores_counts_payloads_and_changes_nothing(bellhop, tmp_path):
    folder = tmp_path / "claims"
    daemon = bellhop({"stores": {"claims": store_with(folder, [60, 5 * HOUR_S], retention="1h"),
                                 "trial": {"type": "memory"}}, "claim_check": {"store": "claims"}}, start=False)
    (folder / "notes.txt").write_text("somebody else's")
    before = sorted(folder.iterdir())
    claims, trial = stores(daemon, "--json")
    assert (claims["objects"], claims["bytes"], claims["retention"]) == (2, 2000, "1h")
    assert claims["oldest_seconds"] // HOUR_S == 5 and 0 < claims["free_bytes"] <= claims["size_bytes"]
    assert {key for key, value in trial.items() if value is not None} == {"name", "type"}
    assert re.search(r"claims +filesystem +2 +2.0 KiB +5 h \d+ min .* % used.* 1h *\n +trial +memory( +unknown){6}",
                     stores(daemon))
    assert sorted(folder.iterdir()) == before
    assert [each["name"] for each in stores(daemon, "trial", "--json")] == ["trial"]
    assert "has no store 'other'" in stores(daemon, "other", code=2)
    (folder / ".bellhop-store").unlink()
    assert "marker gone" in stores(daemon, code=1)


@pytest.mark.parametrize("own, recorded, applies", [
    ("1h", "86400", "1d"), ("3d", "86400", "1d"), (None, "86400", "1d"), ("never", "86400", "1d"),
    ("1h", "never", "never"), (None, None, "never")])
def test_stores_shows_the_retention_that_applies(bellhop, tmp_path, own, recorded, applies):
    store = store_with(tmp_path / "claims", [60], **({"retention": own} if own else {}))
    if recorded:
        (tmp_path / "claims" / f".bellhop-retention.{recorded}").write_text("archive\n")
    [shown] = stores(bellhop({"stores": {"claims": store}}, start=False), "--json")
    assert shown["retention"] == applies
    assert shown["retention_note"] == ("recorded by service 'archive'" if recorded and applies != own else None)


def test_a_record_that_no_writer_renews_does_not_apply_to_new_payloads(bellhop, tmp_path):
    store = store_with(tmp_path / "claims", [90, 6 * HOUR_S], retention="30d")
    for length in "60", "never":
        (tmp_path / "claims" / f".bellhop-retention.{length}").write_text("shop\n")
    aged(tmp_path / "claims" / ".bellhop-retention.never", 5 * HOUR_S)
    assert "1m (recorded by service 'shop')" in stores(bellhop({"stores": {"claims": store}}, start=False))


@needs_root
@pytest.mark.parametrize("retention, hours", [("never", 8), ("30d", 8), ("9h", None), ("6h", None)])
def test_stores_says_when_the_disk_will_be_full(bellhop, disk, retention, hours):
    """2 MiB in each of the last two hours, and 16 MiB left. With a short retention it levels out below that."""
    store = store_with(disk.folder, [600, 1800, 4000, 2 * HOUR_S], MIB, retention=retention)
    daemon = bellhop({"stores": {"claims": store}}, start=False)
    [shown] = stores(daemon, "--json")
    assert shown["free_bytes"] == 16 * MIB
    assert shown["full_in_seconds"] == (hours and pytest.approx(hours * HOUR_S, rel=0.01))
    assert ("not at this rate" in stores(daemon)) == (hours is None)


@needs_root
def test_a_disk_that_fills_is_a_metric_then_a_warning_and_at_last_called_full(bellhop, disk):
    daemon = bellhop({"stores": {"claims": directory(disk.folder)}})
    admin = Admin(daemon.admin_socket)

    def fill_to(free_bytes):
        with open(disk.folder / "filler", "ab") as filler:
            room = os.statvfs(disk.folder)
            filler.write(bytes(room.f_bavail * room.f_frsize - free_bytes))
        wait_until(lambda: admin.metrics().get(("bellhop_store_free_bytes", "store=claims")) == free_bytes)
        return run_cli("status", "-c", daemon.config_path).stdout, findings(daemon)

    status, found = fill_to(3 * MIB)
    assert admin.metrics()["bellhop_store_size_bytes", "store=claims"] == 20 * MIB
    assert "LOW ON SPACE" not in status and [each["result"] for each in found] == ["ok"]
    status, [warning, _] = fill_to(2 * MIB)
    assert "LOW ON SPACE  the disk of store 'claims' is 90 % full, with 2.0 MiB left" in status
    assert warning["result"] == "warn" and "90 % full" in warning["text"]
    status, [failure] = fill_to(0)
    assert "100 % full" in status and re.search(r"\(100 % used\) +now", stores(daemon))
    assert "its disk is full" in failure["text"] and "enlarge" in failure["fix"] and "mount" not in failure["fix"]
    disk.undo()
    wait_until(lambda: ("bellhop_store_free_bytes", "store=claims") not in admin.metrics())


def test_a_disk_that_does_not_answer_holds_up_neither_metrics_nor_the_end(bellhop, tmp_path):
    daemon = bellhop(env=gate.preloaded(SUPPORT / "hanging_statvfs.c", tmp_path))
    for _ in range(3):
        metrics = Admin(daemon.admin_socket).metrics()
        assert ("bellhop_offload_bytes_total", "store=claims") in metrics
        assert ("bellhop_store_free_bytes", "store=claims") not in metrics
    daemon.stop()


@pytest.mark.parametrize("names", [1, 2], ids=["in place", "a hard link is replaced"])
def test_a_retention_record_is_renewed(bellhop, site, tmp_path, names):
    store = store_with(tmp_path / "claims", retention="1d")
    record, other = tmp_path / "claims" / ".bellhop-retention.86400", tmp_path / "other"
    record.write_text("a service with a long name\n")
    aged(record, 5 * HOUR_S)
    if names == 2:
        os.link(record, other)
    with open(record) as before:
        daemon = bellhop({"service": "shop", "stores": {"claims": store}})
        assert publish(site.channel(daemon.socket), "", site.queue(), LARGE) == "ack"
        assert record.read_text() == "shop\n" and record.stat().st_mtime > time.time() - HOUR_S
        assert before.read() == ("shop\n" if names == 1 else "a service with a long name\n")


def test_a_sweep_finds_a_record_that_one_listing_misses(bellhop, tmp_path):
    store = store_with(tmp_path / "claims", [5 * HOUR_S] * 3, retention="1h")
    (tmp_path / "claims" / ".bellhop-retention.never").write_text("archive\n")
    daemon = bellhop({"stores": {"claims": store}}, start=False)
    done = run_cli("sweep", "claims", "-c", daemon.config_path,
                   env=gate.preloaded(SUPPORT / "missed_record.c", tmp_path))
    assert "3 objects left" in done.stdout, done


def begin_delivery(bellhop, site, tmp_path, payload, **keys):
    """A client that has read a large delivery up to its header, and the payload's file."""
    daemon, queue = bellhop({"stores": {"claims": directory(tmp_path / "claims", **keys)}}), site.queue()
    assert publish(site.channel(daemon.socket), "", queue, payload) == "ack"
    client = amqp.connect(daemon.socket, vhost=site.vhost)
    client.channel().send("basic.consume", queue=queue)
    while client.read_frame().type != amqp.FRAME_HEADER:
        pass
    [path] = (tmp_path / "claims").glob("[!.]*")
    return daemon, client, path


def read_body(client, size):
    body = bytearray()
    while len(body) < size and (frame := client.read_frame()).type == amqp.FRAME_BODY:
        body += frame.payload
    return body


@pytest.mark.parametrize("marks", ["", "~age"], ids=["plain", "encrypted"])
def test_a_payload_whose_group_and_mode_change_during_its_delivery_arrives(bellhop, site, tmp_path, marks):
    payload, keys = body_of(24 * MIB), packing.settings(packing.Key.make(tmp_path), marks)
    _, client, path = begin_delivery(bellhop, site, tmp_path, payload, **keys)
    os.chown(path, -1, os.getgid())
    path.chmod(0o660)
    assert read_body(client, len(payload)) == payload
    client.abort()


def test_a_write_that_puts_the_old_time_back_is_still_noticed(bellhop, site, tmp_path):
    daemon, client, path = begin_delivery(bellhop, site, tmp_path, body_of(24 * MIB))
    before = path.stat()
    with open(path, "r+b") as file:
        file.seek(20 * MIB)
        file.write(b"!" * 100)
    os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
    with pytest.raises((amqp.SocketClosed, amqp.ProtocolError)):
        read_body(client, 24 * MIB)
    daemon.wait_log("somebody wrote to the object after it was verified")
    client.abort()
