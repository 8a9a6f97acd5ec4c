"""Long traces of real programs keep their exceptions, and fall into one group for each cause."""

import json
import pathlib
import random
import shlex
import subprocess

import pytest

from support.admin import Admin
from support.bellhop import run_cli
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, verdict
from support.runs import Tracked

HERE = pathlib.Path(__file__).resolve().parent / "raising"
COUNTS = {"duplicate": 8, "stock": 7, "bug": 6, "503": 5, "422": 4}
PROGRAMS = {"python": ["/usr/bin/python3", HERE / "shop.py"], "node": ["node", HERE / "shop.js"],
            "java": ["java", "-XX:TieredStopAtLevel=1", HERE / "Shop.java"], "ruby": ["ruby", HERE / "shop.rb"],
            "php": ["php", "-d", "log_errors=1", HERE / "shop.php"]}
TITLES = {
    "python": ["ValueError: Duplicate entry '#' for key 'address'", "OutOfStock: item # for #",
               "ValueError: invalid literal for int() with base #: '#'",
               *(f"RuntimeError: order # failed <- urllib.error.HTTPError: HTTP Error {status}: refused"
                 for status in (503, 422))],
    "java": ["java.sql.SQLException: Key (address)=(#) already exists.", "Shop$OutOfStock: item # for #",
             'java.lang.NumberFormatException: For input string: "#"',
             *("java.lang.IllegalStateException: order # failed <- java.io.IOException: Server returned HTTP "
               f"response code: {status} for URL: http://bank/#" for status in (503, 422))],
    "node": ['RangeError: # duplicate key: { address: "#" }', "StockError: item # for #",
             "Error: ENOENT: no such file or directory, open '#'",
             *(f"Error: order # failed <- Error: Request failed with status code {status}" for status in (503, 422))],
    "ruby": ['RuntimeError: duplicate key violates constraint "address"', "OutOfStock: item # for #",
             'ArgumentError: invalid value for Integer(): "#"',
             "RuntimeError: order # failed <- Net::HTTPFatalError: 503",
             "RuntimeError: order # failed <- Net::HTTPClientException: 422"],
    "php": ["PDOException: SQLSTATE[23000]: # Duplicate entry '#' for key 'address'", "OutOfStock: item # for #",
            "DivisionByZeroError: Division by zero",
            *(f'RuntimeException: order # failed <- Exception: HTTP/# {status} returned for "#".'
              for status in (503, 422))]}


def orders():
    dice = random.Random(1)
    for cause, count in COUNTS.items():
        for _ in range(count):
            name = "".join(dice.choices("aeiouklmnrst", k=dice.randrange(3, 12)))
            street = dice.choice(["7 Mill Lane", "Kerkstraat (rear)", "High Street, Leeds"])
            yield f"{cause}|{name} {street}|{dice.randrange(1000)}\n"


def groups_in(line, queue):
    return json.loads(line.cli("peek", queue, "--summary", "--json").stdout)["groups"]


def titles_of(groups):
    # Ruby 3.2 renamed this class.
    return [group["reason"].replace("HTTPServerException", "HTTPClientException") for group in groups]


@pytest.mark.parametrize("language", PROGRAMS)
def test_each_cause_is_one_group_in_the_queue_and_on_the_page(site, bellhop, language):
    traces = subprocess.run(PROGRAMS[language], input="".join(orders()), capture_output=True, text=True,
                            check=True).stdout.split("\0")[:-1]
    assert min(map(len, traces)) > 1500
    line, uncut = Tracked(site, bellhop, "charge", retry=["1ms"]), site.queue()
    dead = line.queue("charge.dlq")
    for order, trace in zip(orders(), traces, strict=True):
        site.put(uncut, b"", headers={"x-acemq-error": trace})
        line.start(order.encode())
        for _ in range(2):
            assert verdict(line.channel, "bellhop.retry", line.take("charge"), trace) == "ack"
    line.wait_written(3 * len(traces))
    site.wait_count(dead, len(traces))

    groups = groups_in(line, dead)
    assert titles_of(groups) == TITLES[language] == titles_of(groups_in(line, uncut))
    assert [group["count"] for group in groups] == list(COUNTS.values())
    page = wait_until(lambda: Admin(line.daemon.admin_socket).get("/runs").json().get("groups"), TIMEOUT_S, "groups")
    assert [(each["group"], each["count"]) for each in page if each["queue"] == dead] == [
        (each["group"], each["count"]) for each in groups]
    text = line.cli("peek", dead, "--summary").stdout
    assert " 503" in text and " 422" in text and "exhausted" not in text
    assert TITLES[language][1] in line.cli("runs", "--pipeline", line.name).stdout

    assert line.cli("replay", dead, *shlex.split(groups[3]["selector"])).stdout.startswith("5 messages replayed")
    assert [line.take("charge").body[:3] for _ in range(5)] == [b"503"] * 5
    kept = site.direct.get_wait(dead).headers["x-acemq-error"]
    assert kept.startswith("exhausted 2 attempts: " + traces[0][:30]) and kept.endswith(traces[0][-30:])
    assert len(kept) <= 1024


@pytest.mark.parametrize("language", PROGRAMS)
def test_work_finds_an_uncaught_exception_behind_a_long_log(site, bellhop, language):
    line = Tracked(site, bellhop, "charge", config={"http": {"enabled": True, "consume": ["#"]}})
    for cause in "stock", "503":
        line.start(f"{cause}|Ana Silva|7\n".encode())
    command = ["sh", "-c", 'seq 9000 >&2; exec "$@" uncaught', "sh", *PROGRAMS[language]]
    done = run_cli("work", line.queue("charge"), "--socket", line.daemon.socket, "--vhost", site.vhost, "--limit", 2,
                   "--", *command, timeout=6 * TIMEOUT_S)
    assert done.returncode == 0, done.stderr[-500:]
    assert set(titles_of(groups_in(line, line.queue("charge.parked")))) == {TITLES[language][1], TITLES[language][3]}
