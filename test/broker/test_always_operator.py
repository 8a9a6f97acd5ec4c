"""What an operator sees of a sidecar with `spool.when: always`, whose store is a folder that is missing at first."""

import json
import os
import re
import shutil

import pytest

from support import amqp
from support.admin import Admin
from support.backlog import NO_BROKER, command, config_for, listed, state, wait_for
from support.bellhop import run_cli, short_waits
from support.browser import Browser
from support.disks import Mount, needs_root
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until

TIMEOUT_S = 90
LARGE = b"an attachment " * 20_000
FILES = {"name": "files", "match": {"routing_key": "files.#"}, "durability": "spool"}
REST = {"name": "rest", "durability": "spool"}
BUCKET = {"type": "s3", "endpoint": "http://127.0.0.1:1", "bucket": "claims", "access_key": "a", "secret_key": "b"}


def always(folder, url=NO_BROKER, spool=(), store=(), **more):
    claims = {"type": "filesystem", "path": str(folder / "claims"), "marker": "optional", **dict(store)}
    return config_for(folder / "spool", {"url": url}, {"when": "always", **dict(spool)},
                      **{"stores": {"claims": claims}, "routes": [FILES, REST], **more})


def publish(daemon, *messages):
    with amqp.connect(daemon.socket, TIMEOUT_S) as client:
        channel = client.channel()
        channel.call("confirm.select")
        for key, body in messages:
            channel.publish("", key, body)
            assert channel.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"


def problems(daemon):
    found = Admin(daemon.admin_socket).status()["problems"]
    return {(each["kind"], each["subject"], each["severity"]) for each in found}


def status_text(daemon):
    return run_cli("status", "--socket", daemon.admin_socket).stdout


def is_ready(daemon):
    return Admin(daemon.admin_socket).get("/readyz").status == 200


@pytest.fixture
def link(rabbit):
    with Proxy(rabbit.address) as proxy:
        yield proxy


@pytest.fixture
def cut_off(bellhop, broker, link, name, tmp_path):
    """Starts a sidecar, cuts its link, and spools two attachments, a message behind them, and an event."""
    queue = name()

    def start(env=None, **options):
        daemon = bellhop(always(tmp_path, link.url, **options), env=env)
        for each in f"files.{queue}", queue:
            broker.channel().declare(each, durable=True, arguments={"x-expires": 600_000})
        publish(daemon)
        link.refuse()
        link.cut()
        wait_until(lambda: Admin(daemon.admin_socket).status()["broker"]["state"] == "down", TIMEOUT_S, "the outage")
        publish(daemon, *[(f"files.{queue}", body) for body in (LARGE, LARGE[::-1], b"behind")], (queue, b"event"))
        return daemon
    return start


def test_a_backlog_shows_what_it_waits_for_and_is_no_error(cut_off, link, tmp_path):
    daemon = cut_off()
    admin = Admin(daemon.admin_socket)
    wait_until(lambda: "failure" in admin.status()["stores"][0], TIMEOUT_S, "a failed upload")
    spool = state(daemon)
    assert {"when": "always", "waiting": 4, "waiting_for_broker": 1, "waiting_for_upload": 3}.items() <= spool.items()
    [queue] = spool["uploads"]
    assert (queue["route"], queue["waiting"], queue["stalled"]) == ("files", 3, False)
    assert re.search(r"\Aready\n(.*\n)*spool backlog 1 for the broker, 3 for an upload.*\n +route files: 3 ",
                     status_text(daemon))
    assert problems(daemon) == {("spooling", "broker", "warning"), ("spooling", "store 'claims'", "warning")}
    assert is_ready(daemon)

    metrics = admin.metrics()
    assert [metrics[f"bellhop_spool_{each}", ""] for each in ("always", "messages", "upload_messages")] == [1, 4, 3]
    assert metrics["bellhop_spool_upload_bytes", ""] == queue["bytes"] > 2 * len(LARGE)
    assert metrics["bellhop_store_available", "store=claims"] == 0

    assert [(each["state"], each["waits_for"], each.get("upload_route"), each.get("upload_store"))
            for each in listed(daemon)] == [("waiting", "upload", "files", "claims")] * 2 + [
        ("waiting", "upload", "files", None), ("waiting", "broker", None, None)]
    assert re.findall(r"waiting (\w+ \w+ \w+)", command(daemon, "list").stdout) == [
        "for its upload", "for its upload", "behind an upload", "for the broker"]

    (tmp_path / "claims").mkdir()
    wait_until(lambda: state(daemon)["waiting_for_broker"] == 4, TIMEOUT_S, "the uploads")
    assert admin.status()["stores"][0]["offloads"] == {"ok": 2, "failed": 0}
    link.accept()
    wait_until(lambda: not problems(daemon) and state(daemon)["waiting"] == 0, TIMEOUT_S, "an empty spool")


def test_each_queue_without_progress_is_an_error_and_shows_on_the_page(cut_off, tmp_path):
    port = free_port()
    daemon = cut_off(short_waits(stalled_spool=1000), admin={"tcp": f"127.0.0.1:{port}"})
    wait_until(lambda: status_text(daemon).count("SPOOLED") == 2, TIMEOUT_S, "two stalled queues", 0.3)
    assert re.search(r"1 message waits on disk for the broker, without progress.*\n"
                     r".*3 messages wait on disk for an upload of route 'files', without", status_text(daemon))
    assert ("spooled", "spool", "error") in problems(daemon) and is_ready(daemon)
    metrics = Admin(daemon.admin_socket).metrics()
    assert all(metrics["bellhop_spool_stalled_seconds", f"waits_for={each}"] >= 1 for each in ("broker", "upload"))
    (tmp_path / "browser").mkdir()
    with Browser(tmp_path / "browser") as browser:
        browser.open(f"http://127.0.0.1:{port}/")
        browser.wait("document.querySelector('main')?.hidden === false")
        assert browser.value("document.querySelector('[data-tile=uploads] b.bad').textContent") == "3"
        assert "1 more for the broker" in browser.value("document.querySelector('[data-tile=uploads]').textContent")
        assert not browser.errors


def test_a_spool_that_will_soon_refuse_payloads_is_a_warning(bellhop, rabbit, tmp_path):
    daemon = bellhop(always(tmp_path, rabbit.url, {"max_bytes": "1MiB"}))
    publish(daemon, ("files.a", bytes(700_000)))
    assert ("low on space", "spool", "warning") not in problems(daemon)
    publish(daemon, ("files.a", bytes(100_000)))
    assert ("low on space", "spool", "warning") in problems(daemon) and is_ready(daemon)


@pytest.mark.parametrize("changes, expected", [
    ({}, True),
    ({"routes": [{**FILES, "claim_check": {"enabled": True}}], "claim_check": {"enabled": False}}, True),
    ({"routes": [FILES]}, False),
    ({"routes": [{**FILES, "durability": "confirm"}, REST]}, False),
    ({"claim_check": {"failed_store": "claims"}}, False),
    ({"spool": {"when": "outage"}}, False),
], ids=["all-spool", "others-store-nothing", "unmatched", "another-route", "failed-store", "outage"])
def test_readiness_excuses_a_store_only_if_all_its_routes_spool(bellhop, rabbit, tmp_path, changes, expected):
    daemon = bellhop(always(tmp_path, rabbit.url, **changes))
    admin = Admin(daemon.admin_socket)
    wait_until(lambda: admin.status()["broker"]["up"], TIMEOUT_S, "the broker")
    assert not admin.status()["stores"][0]["works"]
    assert is_ready(daemon) == expected


def test_a_restart_behind_a_silent_link_is_ready_at_once(bellhop, link, tmp_path):
    config = always(tmp_path, link.url, stores={"claims": BUCKET}, limits={"handshake_timeout": "1m"})
    config["broker"]["connect_timeout"] = "50s"
    daemon = bellhop(config)
    publish(daemon)
    link.stall_new()
    daemon.restart()
    assert is_ready(daemon)
    status = Admin(daemon.admin_socket).status()
    assert not status["broker"]["up"] and not status["stores"][0]["works"]
    link.resume()


def test_show_and_export_read_an_encrypted_local_payload(cut_off, tmp_path):
    recipient = run_cli("keygen", tmp_path / "key").stdout.strip()
    keys = {"recipients": [recipient], "identities": [f"${{file:{tmp_path / 'key'}}}"]}
    daemon = cut_off(store={"compress": "zstd", "encrypt": keys})
    first = listed(daemon)[0]
    assert first["payload_bytes"] == len(LARGE)
    shown = command(daemon, "show", str(first["id"])).stdout
    assert str(tmp_path / "spool" / "local-payloads") in shown
    assert "an attachment an" in shown and "retention" not in shown
    for folder in "running", "stopped":
        command(daemon, "export", "--to", tmp_path / folder)
        assert [each.read_bytes() for each in sorted((tmp_path / folder).glob("*.payload"))] == [
            LARGE, LARGE[::-1], b"behind", b"event"]
        if folder == "running":
            daemon.sigterm()
            assert daemon.wait(TIMEOUT_S) == 0

    config = json.loads(daemon.config_path.read_text())
    del config["stores"]["claims"]["encrypt"]["identities"]
    daemon.config_path.write_text(json.dumps(config))
    assert "identit" in command(daemon, "show", str(first["id"]), code=1).stderr


def test_a_lost_local_payload_is_reported_and_retry_and_drop_work(cut_off, tmp_path):
    daemon = cut_off()
    first = str(listed(daemon)[0]["id"])
    [place] = re.findall(r"/\S+/local-payloads/\S+", command(daemon, "show", first).stdout)
    os.rename(place, tmp_path / "moved")
    wait_until(lambda: state(daemon)["set_aside"] == 1, TIMEOUT_S, "the set-aside message")
    [aside] = listed(daemon, "--set-aside")
    assert place in aside["reason"] and "waits_for" not in aside
    assert "ABSENT" in command(daemon, "show", str(aside["id"]), code=1).stdout
    assert Admin(daemon.admin_socket).metrics()["bellhop_spool_set_aside_total", "reason=no_upload"] == 1

    os.rename(tmp_path / "moved", place)
    command(daemon, "retry")
    wait_for(daemon, set_aside=0, waiting_for_upload=3)
    command(daemon, "drop", "--waiting")
    assert list((tmp_path / "spool" / "local-payloads").iterdir()) == []


def test_a_sweep_asks_no_store_for_a_local_payload(cut_off, tmp_path):
    daemon = cut_off()
    daemon.sigterm()
    assert daemon.wait(TIMEOUT_S) == 0
    local = sorted((tmp_path / "spool" / "local-payloads").iterdir())
    (tmp_path / "claims").mkdir()
    shutil.copy(local[0], tmp_path / "claims")  # no message names this object of the store
    os.utime(tmp_path / "claims" / local[0].name, (0, 0))
    done = run_cli("sweep", "claims", "--older-than", "1d", "-c", daemon.config_path)
    assert done.returncode == 0 and not (tmp_path / "claims" / local[0].name).exists(), done
    assert len(local) == 2 and sorted((tmp_path / "spool" / "local-payloads").iterdir()) == local


def run_with(config, folder, *words):
    file = folder / "bellhop.yaml"
    file.write_text(json.dumps({"listen": [{"unix": str(folder / "bellhop.sock")}], **config}))
    return run_cli(*words, "-c", file, timeout=TIMEOUT_S).stdout


@pytest.mark.parametrize("when", ["always", "outage"])
def test_check_and_explain_say_what_a_confirm_means(tmp_path, when):
    config = always(tmp_path, spool={"when": when}, stores={"claims": BUCKET}, claim_check={"inline_fallback": "8MiB"})
    checked = run_with(config, tmp_path, "check")
    words = "explain", "--queue", "files.a", "--size", "1MiB"
    explained, as_json = run_with(config, tmp_path, *words), json.loads(run_with(config, tmp_path, *words, "--json"))
    is_always = when == "always"
    for text in checked, explained:
        assert ("confirm means only" in text) == ("returns and nacks do not reach" in text) == is_always
    assert ("`mandatory`" in checked) == is_always
    assert ("default threshold" in checked) == as_json["inline_fallback"] == (not is_always)
    assert as_json["spool_when"] == when


def test_a_publisher_outside_the_spool_still_gets_the_note_about_the_threshold(tmp_path):
    config = always(tmp_path, stores={"claims": BUCKET}, routes=[FILES])
    assert "default threshold" in run_with(config, tmp_path, "check")


def doctor(config, folder):
    lines = map(json.loads, run_with(config, folder, "doctor", "--json").splitlines())
    return {each["text"]: each["result"].lower() for each in lines if each["check"] == "spool"}


def test_doctor_tries_the_folder_of_the_local_payloads(rabbit, tmp_path):
    config, folder = always(tmp_path, rabbit.url, {"max_bytes": "1MiB"}), tmp_path / "spool" / "local-payloads"

    def results():
        return [result for text, result in doctor(config, tmp_path).items() if str(folder) in text]
    assert results() == ["skip"] and not folder.exists()
    folder.mkdir(parents=True)
    assert results() == ["ok"]
    folder.rmdir()  # so doctor has left nothing there
    folder.touch()
    assert results() == ["fail"]


@needs_root
@pytest.mark.parametrize("size, expected", [("60m", "fail"), ("70m", "warn"), ("100m", None)])
def test_doctor_knows_the_room_that_payloads_leave_free(rabbit, tmp_path, size, expected):
    with Mount.tmpfs(tmp_path / "disk", size) as mount:
        found = doctor(always(mount.folder, rabbit.url, {"max_bytes": "20MiB"}), tmp_path)
    assert [result for text, result in found.items() if "must leave 64" in text] == ([expected] if expected else [])


def test_status_says_why_nothing_is_forwarded(bellhop, own_rabbit, tmp_path):
    daemon = bellhop(always(tmp_path, own_rabbit.url))
    with amqp.connect(daemon.socket, TIMEOUT_S) as client:
        channel = client.channel()
        channel.declare("events", durable=True)
        channel.publish("missing", "key", b"body")
        wait_until(lambda: "no exchange 'missing'" in status_text(daemon), TIMEOUT_S, "the missing exchange")
        assert ("spooling", "spool", "warning") in problems(daemon)
        command(daemon, "drop", "--waiting")
        assert ("spooling", "spool", "warning") not in problems(daemon)
        own_rabbit.block()
        try:
            channel.publish("", "events", b"body")
            wait_until(lambda: "alarm" in status_text(daemon), TIMEOUT_S, "the alarm")
        finally:
            own_rabbit.unblock()
        wait_for(daemon, waiting=0)
        assert ("spooling", "spool", "warning") not in problems(daemon)
