"""What an operator sees of a spool's room, and of a spool that has gone. The alerts get real sidecars' metrics."""

import json
import os

import pytest

from support.admin import Admin
from support.alert_rules import firings
from support.backlog import NO_BROKER, command, config_for, message, write_spool
from support.bellhop import run_cli
from support.disks import Mount, needs_root
from support.rabbitmq import wait_until

MIB = 1 << 20
SCRAPE_S, END_S = 30, 3600


@pytest.fixture
def start(bellhop):
    def run(path, max_bytes="1GiB"):
        return bellhop(config_for(path, {"url": NO_BROKER}, {"max_bytes": max_bytes}))
    return run


def scrape(daemon):
    return {key: value for key, value in Admin(daemon.admin_socket).metrics().items() if "_spool_" in key[0]}


def series(metrics, target, first_s=0, last_s=END_S):
    """promtool's input for a target that shows these metrics in that time, and is then removed."""
    for (name, labels), value in metrics.items():
        pairs = {"job": "bellhop", **target, **dict(each.split("=") for each in labels.split(",") if each)}
        words = ["_"] * (first_s // SCRAPE_S) + [repr(value)] * ((last_s - first_s) // SCRAPE_S + 1) + ["stale"]
        yield {"series": name + "{" + ",".join(f'{key}="{text}"' for key, text in pairs.items()) + "}",
               "values": " ".join(words)}


def spool_problems(daemon):
    return {each["kind"] for each in Admin(daemon.admin_socket).status()["problems"] if each["subject"] == "spool"}


def doctor(daemon):
    lines = map(json.loads, run_cli("doctor", "--json", "-c", daemon.config_path, timeout=120).stdout.splitlines())
    return [(each["result"], each["text"]) for each in lines if each["check"] == "spool"]


def room(daemon):
    return Admin(daemon.admin_socket).status()["spool"]["room_bytes"]


def leave_free(folder, free_bytes):
    """Another program takes the rest of the disk."""
    disk = os.statvfs(folder)
    with (folder / "other").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, disk.f_bavail * disk.f_frsize - free_bytes)


@pytest.fixture
def disk(tmp_path):
    with Mount.tmpfs(tmp_path / "disk", "160m") as mount:
        yield mount.folder


@needs_root
def test_status_doctor_and_the_alert_judge_by_the_room_on_the_disk(disk, start, tmp_path):
    write_spool(disk / "spool", [message("key", bytes(4 * MIB))] * 15)
    daemon, seen = start(disk / "spool"), {}
    assert 75 * MIB < room(daemon) < 85 * MIB and spool_problems(daemon) == {"spooled"}
    assert "but its disk has room for only" in run_cli("status", "--socket", daemon.admin_socket).stdout
    [(result, text)] = doctor(daemon)
    assert result == "warn" and "at most 14" in text
    seen["roomy"] = scrape(daemon)

    leave_free(disk, 34 * MIB)  # the spool is idle meanwhile, and keeps a reserve of 16 MiB
    wait_until(lambda: room(daemon) == 18 * MIB, what="the new room")
    assert spool_problems(daemon) == {"spooled", "low on space"}
    assert [result for result, _ in doctor(daemon)] == ["warn", "warn"]
    seen["filling"] = scrape(daemon)

    for number in range(1, 9):
        command(daemon, "drop", str(number))  # the file keeps its size
    wait_until(lambda: room(daemon) > 45 * MIB, what="the file's free pages in the room")
    assert spool_problems(daemon) == {"spooled"}
    seen["drained"] = scrape(daemon)

    batch = [each for name, metrics in seen.items() for each in series(metrics, {"instance": name})]
    alerts = firings([batch], SCRAPE_S, END_S, tmp_path / "test.json")
    assert [(each.name, each.labels["instance"]) for each in alerts] == [("SpoolFills", "filling")]


@needs_root
def test_an_empty_spool_is_well_until_somebody_else_fills_its_disk(disk, start, tmp_path):
    daemon = start(disk / "spool", "64MiB")
    assert room(daemon) == 64 * MIB and spool_problems(daemon) == set()
    assert [result for result, _ in doctor(daemon)] == ["ok"]
    batch = list(series(scrape(daemon), {"instance": "well"}))

    leave_free(disk, 10 * MIB)
    wait_until(lambda: room(daemon) == 0, what="no room")
    assert spool_problems(daemon) == {"low on space"}
    assert {result for result, _ in doctor(daemon)} == {"warn"}
    batch += series(scrape(daemon), {"instance": "full"})
    alerts = firings([batch], SCRAPE_S, END_S, tmp_path / "test.json")
    assert [(each.name, each.labels["instance"]) for each in alerts] == [("SpoolFills", "full")]


@needs_root
@pytest.mark.parametrize("when, offloads", [("always", True), ("always", False), ("outage", True)])
def test_only_a_file_with_local_payloads_is_warned_at_64_mib(disk, bellhop, when, offloads):
    route = {"name": "all", "durability": "spool", "claim_check": {"enabled": offloads}}
    daemon = bellhop(config_for(disk / "spool", {"url": NO_BROKER}, {"when": when}, routes=[route]))
    for free_bytes, is_refusing in (65 * MIB, False), (64 * MIB, when == "always" and offloads):
        (disk / "other").unlink(missing_ok=True)
        leave_free(disk, free_bytes)
        wait_until(lambda: abs(room(daemon) - (free_bytes - 16 * MIB)) < MIB / 2, what="the new room")
        assert spool_problems(daemon) == ({"low on space"} if is_refusing else set())
        assert scrape(daemon)["bellhop_spool_payloads_refused", ""] == is_refusing


def test_doctor_repeats_why_status_sent_you_there(start, tmp_path):
    write_spool(tmp_path / "spool", [message("key", bytes(100_000))] * 10)
    (tmp_path / "spool" / "messages-9.db.damaged").touch()
    daemon = start(tmp_path / "spool", "1MiB")
    assert spool_problems(daemon) == {"not ready", "spooled", "damaged"}
    [(first, full), (second, damaged)] = doctor(daemon)
    assert first == second == "warn" and "nearly full" in full and "damaged file" in damaged


def test_a_spool_that_goes_with_its_messages_raises_a_ticket_and_a_restart_does_not(start, tmp_path):
    write_spool(tmp_path / "spool", [message("key", b"body")] * 1000)
    daemon = start(tmp_path / "spool")
    full = scrape(daemon)
    daemon.restart()
    restarted = scrape(daemon)
    command(daemon, "drop", "--waiting")
    emptied, neighbour = scrape(daemon), scrape(start(tmp_path / "neighbour"))

    def fired(*lives):
        batch = [each for metrics, pod, address, first_s, last_s in [(neighbour, "shop-0", "0", 0, END_S), *lives]
                 for each in series(metrics, {"pod": pod, "instance": address}, first_s, last_s)]
        return firings([batch], SCRAPE_S, END_S, tmp_path / "test.json")

    old_life = full, "shop-1", "1", 0, 300
    [ticket] = fired(old_life)
    assert (ticket.name, ticket.is_page, ticket.labels["pod"], ticket.last_s) == ("SpoolGone", False, "shop-1", END_S)
    assert ticket.first_s <= 300 + 11 * 60
    [ticket] = fired(old_life, (restarted, "shop-1", "2", 1800, END_S))
    assert ticket.last_s < 1800, "scaling up again ends the ticket"
    [ticket] = fired(old_life, (restarted, "shop-1", "2", 420, 900))
    assert ticket.labels["instance"] == "2"
    assert fired(old_life, (restarted, "another-name", "2", 600, END_S)) == []
    assert fired(old_life, (emptied, "shop-1", "2", 420, 900)) == []
