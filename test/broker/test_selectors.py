"""Selectors, `peek --summary`, `discard` and `replay --body`: each takes exactly what it says, and loses nothing."""

import contextlib
import json
import os
import pty
import subprocess
import time

import pytest

from support import slips
from support.bellhop import Bellhop, binary, run_cli
from support.browser import Browser, forwarded
from support.claims import MISSING, body_of, claim
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, fill, nack, verdict
from support.runs import Tracked, fresh_site, run_of

ERROR = "x-acemq-error"
KINDS = pytest.mark.parametrize("kind", ["classic", "quorum"])


class Desk:
    """A queue with its dead letters, and a configuration with a store."""

    def __init__(self, site, folder, kind="classic", limit=2**31 - 1):
        self.site, self.queue, self.store = site, site.queue(), folder / "claims"
        arguments = {"x-queue-type": kind, **({"x-delivery-limit": limit} if kind == "quorum" else {})}
        self.dead = site.direct.declare(self.queue + ".dlq", durable=True, arguments=arguments)
        self.store.mkdir()
        (self.store / ".bellhop-store").write_text("a store\n")
        self.keys = {"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                     "stores": {"claims": {"type": "filesystem", "path": str(self.store)}}}
        self.config = Bellhop(self.keys, folder=folder / "etc", start=False).config_path

    def put(self, body, reason="no stock", headers=None, **properties):
        self.site.put(self.dead, body, headers={ERROR: reason, **(headers or {})}, **properties)

    def run(self, command, *words, code=0):
        place = ["--queue"] if command == "where" else []
        done = run_cli(command, *place, self.dead, *words, "--config", self.config, timeout=4 * TIMEOUT_S)
        assert done.returncode == code, done
        return done

    def json(self, *words, code=0):
        return json.loads(self.run(*words, "--json", code=code).stdout)

    def start(self, command, *words, **options):
        return subprocess.Popen([binary(), command, self.dead, *map(str, words), "--config", self.config], **options)

    def bodies(self, queue=None):
        """Empties the queue."""
        return [each.body for each in iter(lambda: self.site.direct.get(queue or self.dead, no_ack=True), None)]


@pytest.fixture
def desk(site, tmp_path):
    return Desk(site, tmp_path)


@KINDS
def test_each_lines_selector_takes_exactly_its_count_in_a_shell(site, tmp_path, kind):
    desk = Desk(site, tmp_path, kind)
    reasons = ["no stock", "no stock", "no stock at all", "exhausted 3 attempts: refused", "refused2",
               "it's $(touch hit) `touch hit` \"x\" \\ !", "it's; touch hit", "-n", "\x1b[2J", "", "took 1.5 s",
               "took 20 s", "job 0f8fad5b-abcd-469f-a165-70867728950e", "job 11111111-2222-4333-8444-555555555555",
               "Traceback:\n  line 7\nKeyError: 'a'\n"]
    for reason in reasons:
        desk.put(b"12345", reason)
    groups = desk.json("peek", "--summary")["groups"]
    assert {each["reason"]: each["count"] for each in groups if each["count"] > 1} == {
        "no stock": 2, "took # s": 2, "job #": 2}
    assert sum(each["payload_bytes"] for each in groups) == 5 * len(reasons)
    text = desk.run("peek", "--summary").stdout
    assert "\x1b" not in text and "--reason 'no stock at all'" in text and "age unknown" in text
    for group in groups:
        assert group["selector"] in text
        done = subprocess.run(f'"$B" peek {desk.dead} -n 99 --json -c {desk.config} {group["selector"]}', shell=True,
                              env={**os.environ, "B": os.path.abspath(binary())}, cwd=tmp_path, capture_output=True)
        assert len(json.loads(done.stdout)["shown"]) == group["count"], (group, done)
    assert not (tmp_path / "hit").exists() and len(desk.bodies()) == len(reasons)


@pytest.mark.parametrize("selector, wanted", [
    (["--id", "x"], [b"message", b"correlation", b"run"]), (["--older-than", "1h"], [b"message"]),
    (["--reason", "stock", "--match", "tenant=a"], [b"correlation"])])
def test_all_commands_select_the_same(desk, selector, wanted):
    now = int(time.time())
    desk.put(b"message", message_id="x", timestamp=now - 7200)
    desk.put(b"correlation", headers={"tenant": "a"}, correlation_id="x", timestamp=now)
    desk.put(b"run", "other", {slips.RUN: "x", "tenant": "a", "bellhop-sent-at": now * 1000}, timestamp=now - 7200)
    desk.put(b"ageless", message_id="xy")
    shown = desk.json("peek", "-n", 9, "--body", *selector)["shown"]
    assert [each["payload"]["text"].encode() for each in shown] == wanted
    assert desk.json("where", *selector)["looked_at"] == len(wanted)
    assert desk.json("discard", "--dry-run", *selector)["discarded"] == len(wanted)
    assert all(selector[-1] in each["selector"] for each in desk.json("peek", "--summary", *selector)["groups"])
    desk.run("replay", *selector)
    assert desk.bodies(desk.queue) == wanted and len(desk.bodies()) == 4 - len(wanted)


@pytest.mark.parametrize("command", [["replay"], ["discard", "--yes"]])
def test_a_few_leave_a_long_queue_and_the_rest_keep_their_order(desk, command):
    bodies = [b"%d" % number for number in range(2000)]
    for number, body in enumerate(bodies):
        desk.put(body, "timeout" if number % 7 else "no stock")
    desk.run(*command, "--reason", "no stock")
    assert desk.bodies() == [body for number, body in enumerate(bodies) if number % 7]
    assert desk.bodies(desk.queue) == (bodies[::7] if command == ["replay"] else [])


@pytest.mark.parametrize("words, code", [
    ("discard --yes", 2), ("discard --all", 2), ("discard --all --id m --yes", 2), ("discard --yes --reason ", 2),
    ("discard --yes --group 7f3a", 2), ("discard --yes --older-than soon", 2), ("discard --yes --id other", 1),
    ("peek --reason other", 1), ("peek --summary -n 1", 2), ("replay --id other", 1), ("replay --body absent", 2),
    ("replay --header x-acemq-route=a", 2), ("replay --header CC=a", 2), ("replay --header name", 2),
    ("replay --id ", 2), ("replay --match ", 2), ("replay --body ", 2), ("discard --all --yes --save ", 2)])
def test_a_wrong_or_vain_command_fails_and_changes_nothing(desk, words, code):
    desk.put(b"kept", message_id="m")
    assert desk.run(*words.split(" "), code=code).stderr
    assert desk.bodies() == [b"kept"]


@pytest.mark.parametrize("answer, code, left", [(b"y\n", 0, [b"other", b"later"]),
                                                (b"\n", 1, [b"first", b"other", b"later"])])
def test_discard_asks_on_a_terminal_and_takes_no_more_than_it_said(desk, answer, code, left):
    desk.put(b"first")
    desk.put(b"other", "no money")
    ours, theirs = pty.openpty()
    with desk.start("discard", "--reason", "stock", stdin=theirs, stderr=theirs) as process:
        os.close(theirs)
        asked = b""
        while b"[y/N]" not in asked:
            asked += os.read(ours, 4096)
        desk.put(b"later")
        os.write(ours, answer)
    os.close(ours)
    assert b"Discard 1 message " in asked and process.returncode == code and desk.bodies() == left


def test_discard_keeps_what_it_cannot_save(desk, tmp_path):
    desk.put(claim(MISSING))
    desk.put(b"whole")
    said = desk.json("discard", "--all", "--yes", "--save", tmp_path / "out", code=1)
    assert (said["discarded"], said["staying"]) == (1, 1) and desk.bodies() == [claim(MISSING)]
    assert [each.read_bytes() for each in (tmp_path / "out").glob("*.payload")] == [b"whole"]


@KINDS
def test_a_killed_discard_loses_nothing_and_a_second_one_ends_the_work(site, tmp_path, kind):
    desk, out = Desk(site, tmp_path, kind), tmp_path / "out"
    fill(site, desk.dead, 20, 30, headers={ERROR: "keep"})
    fill(site, desk.dead, 600, 20, headers={ERROR: "drop"})
    words = ["discard", "--match", f"{ERROR}=drop", "--yes", "--save", out]
    with desk.start(*words) as process:
        wait_until((out / "0020.json").exists, TIMEOUT_S, "some saved messages")
        process.kill()

    def is_all_back():
        found = site.direct.call("queue.declare", queue=desk.dead, passive=True)
        return found.consumer_count == 0 and found.message_count + len(list(out.glob("*.json"))) >= 620
    wait_until(is_all_back, TIMEOUT_S, "the rest")
    desk.run(*words)
    saved = {each.with_suffix(".payload").read_bytes() for each in out.glob("*.json")}
    assert saved == {(b"%08d" % number).ljust(20, b".") for number in range(600)}
    assert [len(body) for body in desk.bodies()] == [30] * 20


def test_searches_never_use_up_a_delivery_limit(site, tmp_path):
    desk = Desk(site, tmp_path, "quorum", limit=3)
    for body in b"a", b"b", b"c":
        desk.put(body)
    for _ in range(6):
        assert desk.json("discard", "--id", "none", "--yes", "--force", code=1)["discarded"] == 0
    assert sorted(desk.bodies()) == [b"a", b"b", b"c"]


@pytest.mark.parametrize("body, objects", [(b"", 0), (claim(MISSING), 0), (body_of(3 << 20), 1)],
                         ids=["empty", "looks framed", "large"])
def test_a_new_body_reaches_the_consumer_as_it_is(desk, bellhop, tmp_path, body, objects):
    desk.put(claim(MISSING), headers={"n": 1, "text": "old", "bellhop-claim-key": MISSING, "bellhop-claim-size": 7},
             message_id="m", content_type="a/b")
    desk.put(b"other")
    (tmp_path / "new").write_bytes(body)
    assert "exactly one message, not 2" in desk.run("replay", "--body", tmp_path / "new", code=1).stderr
    words = ["replay", "--id", "m", "--body", tmp_path / "new", "--header", "n=2", "--header", "text=3"]
    desk.run(*words, "--dry-run")
    assert desk.site.count(desk.queue) == 0 and not list(desk.store.glob("*-*-*"))
    desk.run(*words)
    assert len(list(desk.store.glob("*-*-*"))) == objects and desk.bodies() == [b"other"]
    got = desk.site.channel(bellhop(desk.keys).socket).get_wait(desk.queue)
    assert got.body == body and got.properties["content_type"] == "a/b"
    assert (got.headers["n"], got.headers["text"]) == (2, "3")


def test_a_body_that_cannot_be_stored_leaves_the_message(desk, tmp_path):
    desk.put(b"old")
    (desk.store / ".bellhop-store").unlink()
    (tmp_path / "new").write_bytes(body_of(3 << 20))
    assert "cannot be stored" in desk.run("replay", "--body", tmp_path / "new", code=1).stdout
    assert desk.bodies() == [b"old"]


# -- runs

def test_runs_takes_a_correlation_id_and_follows_a_message_out_and_back(site, bellhop):
    line, aside, runs = Tracked(site, bellhop, "pick", retry=["10ms"]), site.queue(), []
    for _ in range(2):
        line.start(correlation_id="cart/7")
        nack(line.channel, line.take("pick"))
        delivery = line.take("pick")
        assert verdict(line.channel, "bellhop.fail", delivery, "no stock") == "ack"
        runs.append(run_of(delivery))
    line.wait_written(6)
    found = line.cli("runs", "cart/7", "--json")
    assert json.loads(found.stdout)["run"] == runs[1] and runs[0] in found.stderr
    assert line.cli("runs", "cart").returncode == 1

    def states():
        return [(line.runs()[run]["state"], line.runs()[run]["gap"]) for run in runs]
    assert line.cli("replay", line.queue("pick.dlq"), "--to", f"/{aside}").returncode == 0
    assert states() == [("moved", False)] * 2
    assert line.cli("replay", aside, "--id", runs[0], "--to", "/" + line.queue("pick")).returncode == 0
    assert line.cli("discard", aside, "--all", "--yes").returncode == 0
    assert states() == [("waiting", False), ("discarded", False)]


def test_discarding_a_listeners_copy_leaves_the_run_and_an_undone_run_can_be_discarded(site, bellhop):
    line, audit = Tracked(site, bellhop, {"name": "reserve", "undo": True}, "ship"), site.queue()
    site.direct.call("queue.bind", queue=audit, exchange=line.name, routing_key="reserve")
    line.start()
    assert line.cli("discard", audit, "--all", "--yes").stdout == "1 message discarded\n"
    run = line.hop("reserve")
    assert verdict(line.channel, "bellhop.fail", line.take("ship"), "no such street") == "ack"
    line.hop("reserve.undo", b"")
    assert len(line.history(run, 4)["events"]) == 4
    assert line.cli("discard", line.queue("failed"), "--reason", "street", "--yes").returncode == 0
    history = line.history(run, 5)
    assert (history["state"], history["gap"], history["duplicates"]) == ("discarded", False, 0)


def test_the_page_groups_failed_runs_and_its_commands_work(rabbit, name, bellhop, tmp_path):
    with fresh_site(rabbit, name) as site:
        line = Tracked(site, bellhop, "pick")
        for reason in [*(f"<b>timeout</b> after {number} s" for number in range(55)), "no stock"]:
            line.start()
            assert verdict(line.channel, "bellhop.fail", line.take("pick"), reason) == "ack"
        line.wait_written(112)
        with forwarded(line.daemon.admin_socket) as url, Browser(tmp_path / "browser") as browser:
            browser.open(url)
            browser.wait("document.querySelector('#groups code') !== null")
            assert browser.texts("#groups td:nth-child(-n+2)") == ["55", "<b>timeout</b> after # s", "1", "no stock"]
            command = browser.texts("#groups code")[0].split()
        assert line.cli(*command[1:]).stdout.startswith("55 messages replayed")


def test_status_says_when_it_leaves_virtual_hosts_out(rabbit, bellhop, name):
    with contextlib.ExitStack() as stack:
        sites = [stack.enter_context(fresh_site(rabbit, name)) for _ in range(9)]
        daemon = bellhop({"broker": {"username": "guest", "password": "guest"}, "pipelines": {"p": {"steps": ["a"]}}})
        for site in sites:
            site.channel(daemon.socket)
        wait_until(lambda: "only 8 of 9 virtual hosts" in run_cli("status", "--socket", daemon.admin_socket).stdout,
                   TIMEOUT_S, "the note")
