"""`bellhop spool`, with a running bellhop and without; what metrics and status show; spools that are not as bellhop left them."""

import concurrent.futures
import json
import os
import sqlite3
import time
import uuid

import pytest

from support.admin import Admin
from support.backlog import NO_BROKER, command, config_for, listed, message, numbered, state, wait_for, write_spool
from support.bellhop import run_cli
from support.publishing import CLAIM, pattern
from support.rabbitmq import free_port, wait_until
from support.spool_host import HANG, Host

KEY = str(uuid.uuid4())
FOUR = [message("a", b"first", exchange="orders", message_id="m-1", age_s=90, headers={"tenant": "acme"}),
        message("b\x1b", pattern(300_000), set_aside="312 NO_ROUTE"),
        message("c", CLAIM + KEY.encode(), set_aside="404 NOT_FOUND"),
        message("d", b"", vhost="other")]


@pytest.fixture
def path(tmp_path):
    return tmp_path / "spool"


@pytest.fixture
def start(bellhop, path):
    return lambda config=(), **options: bellhop(config_for(path, {"url": NO_BROKER}, **dict(config)), **options)


@pytest.fixture(params=[True, False], ids=["running", "at rest"])
def either(request, start, path):
    def run(messages):
        write_spool(path, messages)
        return start(start=request.param)
    return run


def ids(daemon, *words):
    return [each["id"] for each in listed(daemon, *words)]


def test_list_and_show(either):
    daemon = either(FOUR)
    assert (ids(daemon, "--waiting"), ids(daemon, "--set-aside"), ids(daemon, "--vhost", "other")) == ([1, 4], [2, 3], [4])
    text = command(daemon, "list").stdout
    assert "312 NO_ROUTE" in text and "\x1b" not in text and text.endswith("4 messages\n")
    shown = json.loads(command(daemon, "show", 1, "--json").stdout)
    assert (shown["message_id"], shown["headers"], shown["payload"]["text"]) == ("m-1", {"tenant": "acme"}, "first")
    assert "tenant: acme" in command(daemon, "show", 1).stdout
    assert "no message 9" in command(daemon, "show", 9, code=1).stderr


def test_list_shows_the_size_of_a_claim_s_payload(either):
    headers = {"bellhop-claim-key": KEY, "bellhop-claim-store": "claims", "bellhop-claim-size": 20 << 20}
    daemon = either([message("a", CLAIM + KEY.encode(), headers=headers), message("b", b"copied", headers=headers)])
    assert [(each["body_bytes"], each["payload_bytes"]) for each in listed(daemon)] == [(39, 20 << 20), (6, 6)]
    text = command(daemon, "list", "-n", 1).stdout
    assert "20.0 MiB" in text and text.endswith("1 message\n")


def test_show_takes_the_option_that_it_advises(either, tmp_path):
    daemon = either(FOUR)
    assert "--save keeps all of it" in command(daemon, "show", 2).stdout
    assert "NO_ROUTE" in command(daemon, "show", 2, "--save", tmp_path / "saved").stdout
    assert (tmp_path / "saved/000000000002.payload").read_bytes() == pattern(300_000)


def test_a_running_bellhop_lists_its_spool_although_the_file_is_broken(start, path):
    write_spool(path, FOUR)
    daemon = start()
    daemon.config_path.write_text(daemon.config_path.read_text().replace('"spool"', '"spoool"'))
    assert ids(daemon) == [1, 2, 3, 4]


def test_retry_appends_and_drop_removes_only_what_is_named(either):
    daemon = either(FOUR)
    assert "say which" in command(daemon, "drop", code=2).stderr
    command(daemon, "retry", 1, code=1)
    command(daemon, "retry", 2)
    assert ids(daemon, "--waiting") == [1, 4, 5]
    assert command(daemon, "drop", "--waiting", "--vhost", "/").stdout == "2 messages dropped\n"
    daemon.kill()
    assert ids(daemon) == [3, 4]


def test_export_writes_whole_payloads_and_says_which_it_cannot(either, tmp_path):
    daemon = either(FOUR)
    (daemon.store_path / ".bellhop-store").touch()
    assert "message 3" in command(daemon, "export", "--to", tmp_path / "part", code=1).stderr
    (daemon.store_path / KEY).write_bytes(pattern(700_000))
    command(daemon, "export", "--to", tmp_path / "all")
    assert [file.read_bytes() for file in sorted(tmp_path.glob("all/*.payload"))] == [b"first", pattern(300_000), pattern(700_000), b""]
    assert json.loads((tmp_path / "all/000000000002.json").read_text())["reason"] == "312 NO_ROUTE"
    assert "exists" in command(daemon, "export", "--to", tmp_path / "all", code=1).stderr
    assert ids(daemon) == [1, 2, 3, 4]


def test_more_than_a_page(either):
    daemon = either([message("k", body, set_aside="why") for body in numbered(2100)])
    assert json.loads(command(daemon, "retry", "--json").stdout) == {"messages": 2100}
    assert ids(daemon, "--waiting") == list(range(2101, 4201))


def test_a_command_that_waits_for_the_disk_holds_up_no_health_check(start, path, tmp_path):
    write_spool(path, FOUR)
    host = Host(tmp_path)
    daemon = start(env=host.env)
    host.fail(HANG)
    with concurrent.futures.ThreadPoolExecutor() as pool:
        retry = pool.submit(command, daemon, "retry")
        wait_until(lambda: host.knobs.hits)
        assert [Admin(daemon.admin_socket).get(each).status for each in ("/healthz", "/metrics", "/status")] == [200] * 3
        assert not retry.done()
        host.mend()
        assert retry.result().stdout.startswith("2 messages")


def test_the_numbers_are_for_all_and_the_messages_for_the_admin_socket(start, path):
    write_spool(path, FOUR)
    port = free_port()
    daemon = start({"admin": {"tcp": f"127.0.0.1:{port}"}})
    admin = Admin(("127.0.0.1", port))
    metrics = admin.metrics()
    assert [metrics[f"bellhop_spool_{each}", ""] for each in ("messages", "set_aside_messages", "bytes")] == [2, 2, 300_444]
    assert metrics["bellhop_spool_oldest_seconds", ""] >= 90
    text = run_cli("status", "--config", daemon.config_path).stdout
    assert "SPOOLED       2 messages wait on disk" in text and "SET ASIDE     2 messages" in text
    assert admin.post("/spool").status == 403


def test_the_payload_of_a_set_aside_claim_is_kept_from_retention(start, path, tmp_path):
    write_spool(path, FOUR)
    store = tmp_path / "store"
    store.mkdir()
    kept, other, then = store / KEY, store / str(uuid.uuid4()), int(time.time()) - 8 * 86400
    for file in (kept, other):
        file.touch()
        os.utime(file, (then, then))
    start({"stores": {"claims": {"type": "filesystem", "path": str(store), "retention": "9d"}}})
    wait_until(lambda: kept.stat().st_mtime > time.time() - 3600)
    assert other.stat().st_mtime == then


def test_another_hosts_spool_is_taken_over(bellhop, broker, name, path):
    direct = broker.channel()
    write_spool(path, [message(direct.declare(name(), durable=True), b"x")], host="dead-host")
    bellhop(config_for(path)).wait_log("written by another host.*dead-host")
    assert direct.get_wait(name()).body == b"x"


def test_a_second_bellhop_does_not_start(start):
    first = start()
    done = run_cli("run", "--config", start(start=False).config_path)
    assert done.returncode == 1 and f"process {first.pid} uses it" in done.stderr


def test_a_newer_format_is_left_alone(start, path):
    write_spool(path, FOUR)
    database = sqlite3.connect(path / "messages-1.db")
    database.execute("PRAGMA user_version = 3")
    database.close()
    before = (path / "messages-1.db").read_bytes()
    done = run_cli("run", "--config", start(start=False).config_path)
    assert done.returncode == 1 and "newer version" in done.stderr
    assert (path / "messages-1.db").read_bytes() == before


@pytest.mark.parametrize("page", [0, 2, 3], ids=["the header", "the messages", "the log"])
def test_a_damaged_file_is_set_aside_loudly(bellhop, path, page):
    write_spool(path, [message("k", b"x")])
    with (path / "messages-1.db").open("r+b") as file:
        file.seek(page * 4096)
        file.write(b"x" * 4096)
    daemon = bellhop(config_for(path))
    daemon.wait_log("error spool file is damaged")
    wait_for(daemon, waiting=0, bytes=0, damaged_files=1)
    assert "1 damaged file" in command(daemon, "list").stderr
    (path / "messages-1.db.damaged").unlink()
    wait_until(lambda: state(daemon)["damaged_files"] == 0)
