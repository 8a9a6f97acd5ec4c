"""The mistakes of a first day: bellhop says what happened, and what to do."""

import json
import re
import subprocess

import pytest

from support import amqp
from support.bellhop import Bellhop, binary, run_cli
from support.rabbitmq import free_port
from support.scripted_broker import ScriptedBroker


def run_in(folder, *arguments):
    return subprocess.run([binary(), *map(str, arguments)], cwd=folder, capture_output=True, text=True, timeout=60)


def checked_strictly(folder, sections):
    """The exit code and the output of `check --strict`."""
    file = folder / "bellhop.yaml"
    file.write_text(json.dumps({"broker": {"url": "amqp://app:secret@127.0.0.1:1"},
                                "listen": [{"unix": str(folder / "s")}], **sections}))
    file.chmod(0o600)
    done = run_cli("check", "--strict", file)
    return done.returncode, done.stdout


@pytest.mark.parametrize("sections, notes", [
    ({"listen": [{"tcp": 5673, "anonymous": True}]}, 1),
    ({"listen": [{"tcp": 5673, "users": {"app": "secret"}}]}, 0),
    ({"listen": [{"tcp": 5673, "anonymous": True}], "broker": {"url": "amqp://127.0.0.1:1"}}, 0)])
def test_check_notes_a_port_that_gives_away_the_brokers_login(tmp_path, sections, notes):
    code, said = checked_strictly(tmp_path, {"admin": {"socket": str(tmp_path / "a")}, **sections})
    assert (code, said.count("port 5673 has `anonymous: true`")) == (0, notes)


@pytest.mark.parametrize("encrypts, sections, sizes", [
    (True, {}, ["64KiB"]),
    (False, {}, []),
    (True, {"claim_check": {"threshold": 0}}, []),
    (True, {"routes": [{"name": "all", "claim_check": {"threshold": 0}}]}, []),
    (True, {"routes": [{"name": "same", "match": {"exchange": "a"}},
                       {"name": "more", "match": {"exchange": "b"}, "claim_check": {"threshold": "8MiB"}}]},
     ["64KiB", "8MiB"])])
def test_check_says_which_bodies_an_encrypting_store_leaves_readable(tmp_path, encrypts, sections, sizes):
    store = {"type": "filesystem", "path": str(tmp_path), "retention": "30d"}
    if encrypts:
        store["encrypt"] = {"recipients": [run_cli("keygen", tmp_path / "key").stdout.strip()]}
    code, said = checked_strictly(tmp_path, {"stores": {"claims": store}, **sections})
    assert (code, re.findall(r"bodies below (\S+) stay readable", said)) == (0, sizes)


@pytest.mark.parametrize("sections, code, hints", [
    ({"queues": [{"match": "*", "retry": ["1s"]}]}, 1, 1),
    ({"queues": [{"match": "mail.*", "retry": ["1s"]}, {"match": "#", "retry": ["2s"]}]}, 0, 0),
    ({"routes": [{"name": "r", "match": {"routing_key": "*"}}]}, 0, 1),
    ({"http": {"enabled": True, "publish": ["*"], "consume": ["*", "#"]}}, 0, 1)])
def test_check_says_that_a_star_is_one_word(tmp_path, sections, code, hints):
    exit_code, said = checked_strictly(tmp_path, sections)
    assert (exit_code, said.count("* stands for one word"), said.count("# to match every")) == (code, hints, hints)


def test_a_mode_that_helm_has_rewritten_keeps_other_users_out():
    text = "broker: { url: 'amqp://127.0.0.1:1' }\nlisten: [{ unix: '{dir}/bellhop.sock', mode: 432 }]\n"
    with Bellhop(text) as daemon:
        assert (daemon.folder / "bellhop.sock").stat().st_mode & 0o777 == 0o660
        assert run_cli("check", "--strict", daemon.config_path).returncode == 0


def test_a_listener_on_a_running_brokers_port_does_not_advise_ending_the_broker():
    with ScriptedBroker() as broker:
        config = {"broker": {"url": broker.url}, "listen": [{"tcp": broker.address}]}
        with Bellhop(config, start=False, expect_exit=1) as daemon:
            daemon.start(wait=False)
            assert "this is the broker's own address" in daemon.wait_log("cannot start.*").group(0)
            assert daemon.wait() == 1 and "end the process" not in daemon.log


def test_doctor_names_a_listener_on_the_brokers_port(tmp_path, rabbit):
    file = tmp_path / "bellhop.yaml"
    file.write_text(f"broker: {{ url: 'amqp://{rabbit.address}' }}\nlisten: [{{ tcp: '{rabbit.address}' }}]\n")
    said = " ".join(run_cli("doctor", "-c", file).stdout.split())
    assert "is also the broker's address" in said and "stop that process" not in said


def test_a_listener_on_a_stopped_brokers_port_is_a_warning():
    port = free_port()
    with Bellhop({"broker": {"url": f"amqp://localhost:{port}"}, "listen": [{"tcp": port}]}) as daemon:
        daemon.wait_log(f"warn.*the listener 127.0.0.1:{port} is also the broker's address")
        checked = run_cli("check", daemon.config_path).stdout
        assert re.search("^notes .*is also the broker's address", checked, flags=re.M), checked


@pytest.mark.parametrize("command, name", [(["status"], "admin.sock"), (["receive", "q"], "bellhop.sock")])
def test_a_command_in_another_folder_shows_the_full_path_that_it_tried(tmp_path, command, name):
    elsewhere = tmp_path / "elsewhere"
    elsewhere.mkdir()
    text = "broker: { url: 'amqp://127.0.0.1:1' }\nlisten: [{ unix: ./bellhop.sock }]\n"
    with Bellhop(text, folder=tmp_path, wrapper=["env", "-C", str(tmp_path)]) as daemon:
        assert run_in(tmp_path, "status", "-c", daemon.config_path).returncode == 0
        done = run_in(elsewhere, *command, "-c", daemon.config_path)
        assert done.returncode == 1 and f"{elsewhere / name}: " in done.stderr and "is relative" in done.stderr


def test_check_shows_where_relative_paths_lead(tmp_path):
    file = tmp_path / "bellhop.yaml"
    file.write_text("broker: { url: 'amqp://127.0.0.1:1' }\nlisten: [{ unix: run/s }]\n"
                    "stores: { a: { type: filesystem, path: claims } }\n")
    said = " ".join(run_in(tmp_path, "check", file).stdout.split())
    assert said.count(f"'{str(tmp_path)[:60]}") == 2, said
    file.write_text("broker: { url: 'amqp://127.0.0.1:1', username: a, password: '${file:secret}' }\n")
    assert f"working directory, {tmp_path})" in run_in(tmp_path, "check", file).stderr


def test_run_takes_its_file_as_an_argument(tmp_path):
    file = tmp_path / "bellhop.yaml"
    file.write_text(f"broker: {{ url: 'amqp://127.0.0.1:1' }}\nlisten: [{{ unix: '{tmp_path}/bellhop.sock' }}]\n")
    with subprocess.Popen([binary(), "run", file], stderr=subprocess.PIPE, text=True) as daemon:
        try:
            assert any("listening" in line for line in daemon.stderr)
            assert run_cli("reload", "--socket", tmp_path / "bellhop.sock").returncode == 0
        finally:
            daemon.terminate()
    assert daemon.returncode == 0


@pytest.mark.parametrize("arguments, said", [
    (["a.yaml", "--config", "b.yaml"], "FILE excludes"),
    (["a.yaml", "--broker", "amqp://127.0.0.1:1"], "FILE excludes"),
    (["amqp://app:hunter2@127.0.0.1:1"], "write --broker URL"), (["a.yaml", "b.yaml"], "unknown argument 'b.yaml'")])
def test_run_refuses_a_file_beside_another_configuration(arguments, said):
    done = run_cli("run", *arguments)
    assert done.returncode == 2 and said in done.stderr and "hunter2" not in done.stderr


def test_the_log_does_not_warn_of_a_broker_that_is_back(bellhop, rabbit):
    port = free_port()
    daemon = bellhop({"broker": {"url": f"amqp://127.0.0.1:{port}"}})
    with daemon.impatient():
        for _ in range(3):  # the later ones are only counted, for a summary
            with pytest.raises((amqp.AmqpError, OSError)):
                amqp.connect(daemon.socket)
    daemon.reconfigure(broker={"url": rabbit.url})
    amqp.connect(daemon.socket).close()
    daemon.sigterm()  # which logs every summary that is due
    assert daemon.wait() == 0
    before, _, after = daemon.log.partition("a broker reached again")
    assert "no broker reached yet" in before and "stopped" in after and "no broker reached yet" not in after
