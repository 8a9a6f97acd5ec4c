"""--config and --socket in admin and shell commands, broken files, and what the shell commands say."""

import json

import pytest

from support import slips
from support.bellhop import run_cli

FILE = """\
broker:
  url: amqp://guest:${PW}@127.0.0.1:1
listen:
  - unix: ${HERE}/clients.sock   # unix: /elsewhere
admin: { socket: "{dir}/control.sock" }
"""


def ok(*words, **options):
    done = run_cli(*words, **options)
    assert done.returncode == 0, done
    return done.stdout


@pytest.mark.parametrize("right, typed", [
    ("", ""), ("broker:", "brokr:"), ("listen:", "lisen:"), ("socket:", "soket:"), ("  - unix", "  unix"),
    ("  url:", "\turl: ["), (" }", ""),
], ids=["no password", "another key", "the section", "the key", "no list", "syntax elsewhere", "syntax here"])
@pytest.mark.parametrize("admin", ["named", "default"])
def test_admin_and_shell_commands_need_only_the_socket_of_the_file(bellhop, tmp_path_factory, right, typed, admin):
    folder = tmp_path_factory.mktemp("flags")
    text = FILE if admin == "named" else FILE[:FILE.index("admin:")]
    daemon = bellhop(text, folder=folder, env={"PW": "guest", "HERE": str(folder)})
    daemon.config_path.write_text(daemon.config_path.read_text().replace(right, typed))
    env = {"HERE": str(folder)}
    assert json.loads(ok("status", "--json", "-c", daemon.config_path, env=env))["pid"] == daemon.pid
    assert "http.enabled" in run_cli("receive", "q", "-c", daemon.config_path, env=env).stderr
    done = run_cli("status", "-c", daemon.config_path)
    assert done.returncode == 2 and done.stdout == "", "without HERE the path is not known"


def test_either_socket_finds_the_other_and_the_file(door, tmp_path_factory):
    admin = tmp_path_factory.mktemp("elsewhere") / "control"
    door = door({"admin": {"socket": str(admin)}})
    for socket in (door.address, admin):
        assert json.loads(ok("log-level", "info", "--json", "--socket", socket)) == {
            "ok": True, "lines": ["log level info"], "errors": []}
        ok("publish", "--queue", door.queue, "--socket", socket, input="hello")
        assert "5 bytes" in ok("peek", door.queue, "--limit", 1, "--socket", socket)
        assert ok("receive", door.queue, "--wait", "60s", "--socket", socket, timeout=90) == "hello"


def test_sockets_are_found_where_their_folder_is_mounted(bellhop, tmp_path_factory):
    folder = tmp_path_factory.mktemp("mount")
    daemon = bellhop(folder=folder / "inside")
    (folder / "inside").rename(folder / "outside")
    assert json.loads(ok("status", "--json", "--socket", folder / "outside/bellhop.sock"))["pid"] == daemon.pid


def test_work_takes_the_file_and_its_probe_logs_no_error(door):
    door = door({"log": {"level": "debug"}})
    ok("publish", "--queue", door.queue, "-c", door.daemon.config_path, input="abc")
    assert ok("work", door.queue, "--config", door.daemon.config_path, "-n", 1, "--", "tr", "a-z", "A-Z") == "ABC"
    door.daemon.wait_log("debug queue probe answered")
    assert "code=406" not in door.daemon.log


@pytest.mark.parametrize("size, options", [(5, ()), (5, ("--allow-unroutable",)), (300_000, ())])
def test_publish_prints_the_ids_that_the_message_has(door, broker, name, size, options):
    line = name("line")
    slips.short_lived(broker.channel(), f"{line}.a")
    door = door({"pipelines": {line: {"steps": ["a"]}},
                 "routes": [{"name": "r", "match": {"exchange": "orders"}, "slip": {"pipeline": line}}]})
    for _ in range(3):
        said = ok("publish", "--exchange", "orders", "--routing-key", "k", "--json", "--socket", door.address, *options,
                  input="x" * size)
        message = door.direct.get_wait(f"{line}.a")
        assert json.loads(said) == {"message_id": message.properties["message_id"], "spooled": False,
                                    "run_id": message.headers["x-acemq-route-id"]}
    said = ok("publish", "--queue", door.queue, "--json", "-H", "Amqp-Message-Id: a%22%25", "--socket", door.address,
              input="")
    assert json.loads(said) == {"message_id": door.direct.get_wait(door.queue).properties["message_id"],
                                "run_id": None, "spooled": False}


@pytest.mark.parametrize("enabled", [False, True])
@pytest.mark.parametrize("words", [("publish", "--queue", "Q"), ("receive", "Q"), ("work", "Q", "-n", "1", "--", "cat"),
                                   ("publish", "--exchange", "amq.direct", "--allow-unroutable")], ids=" ".join)
def test_a_refusal_has_the_yaml_that_ends_it(bellhop, rabbit, broker, name, words, enabled):
    queue = name('odd"queue')
    direct = broker.channel()
    slips.short_lived(direct, queue)
    direct.publish("", queue, b"one")
    start = f"broker: {{ url: 'amqp://guest:guest@{rabbit.address}' }}\nlisten: [{{ unix: '{{dir}}/bellhop.sock' }}]\n"
    daemon = bellhop(start + ("http: { enabled: true }\n" if enabled else ""))
    words = [words[0], "--socket", daemon.socket, *(queue if word == "Q" else word for word in words[1:])]
    done = run_cli(*words, *(["--wait", "60s"] if words[0] == "receive" else []), input="")
    assert done.returncode == 1
    advice = done.stderr.split("\n\n")[1] + ("  enabled: true\n" if enabled else "")
    daemon.config_path.write_text(start.replace("{dir}", str(daemon.folder)) + advice)
    ok("reload", "--socket", daemon.socket)
    ok(*words, *(["--wait", "60s"] if words[0] == "receive" else []), input="", timeout=90)


def test_declare_takes_a_queue_as_it_is_or_makes_a_durable_one(door, name, request):
    door = door()
    ok("publish", "--queue", door.queue, "--declare", "--socket", door.address, input="")
    assert "--declare" in run_cli("receive", name("new"), "--socket", door.address).stderr
    assert "--declare" in run_cli("publish", "--queue", name("new"), "--socket", door.address, input="").stderr
    request.addfinalizer(lambda: door.direct.call("queue.delete", queue=name("new")))
    assert run_cli("receive", name("new"), "--declare", "--socket", door.address).returncode == 3
    door.direct.call("queue.declare", queue=name("new"), durable=True)


@pytest.mark.parametrize("command", ["pipelines", "runs"])
@pytest.mark.parametrize("more, code, words", [
    ("pipelines: { p: { steps: [a] } }", 1, "127.0.0.1:1"),  # it gets as far as the broker
    ("pipelines: { p: { steps: ['${UNSET_STEP}'] } }", 2, "UNSET_STEP"),
    ("pipeline: { p: { steps: [a] } }", 2, "did you mean pipelines")])
def test_pipelines_and_runs_need_no_variable_of_a_store(tmp_path, command, more, code, words):
    (tmp_path / "f").write_text("broker: { url: 'amqp://guest:guest@127.0.0.1:1' }\n"
                                "stores: { a: { type: filesystem, path: '${UNSET_PATH}' } }\n" + more)
    done = run_cli(command, "-c", tmp_path / "f")
    assert done.returncode == code and words in done.stderr


@pytest.mark.parametrize("typed, shown", [
    ("64KiB", "64.0 KiB"), ("64KB", "62.5 KiB"), ("1MB", "976.6 KiB (1000000 bytes)"), ("100", "100 B")])
def test_check_prints_sizes_as_other_commands_do_and_exactly(tmp_path, typed, shown):
    (tmp_path / "f").write_text(f"broker: {{ url: 'amqp://127.0.0.1:1' }}\nlimits: {{ message_bytes: {typed} }}")
    assert f"messages of up to {shown}, " in run_cli("check", tmp_path / "f").stdout


def test_without_a_file_the_advice_on_retention_is_a_url(tmp_path):
    def said(store):
        return run_cli("doctor", "--broker", "amqp://127.0.0.1:1", "--listen", tmp_path / "s", "--store", store).stdout

    assert "--store 'file:///PATH?retention=30d'" in said(tmp_path / "claims")
    assert "retention" not in said(f"file://{tmp_path}/claims?retention=30d").replace(str(tmp_path), "")
