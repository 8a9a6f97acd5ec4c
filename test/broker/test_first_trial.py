"""Starting without a file, `init`, and where every command looks for the file and the sockets."""

import json
import os
import re

import pytest

from support import amqp
from support.bellhop import ROOT
from support.documents import blocks
from support.private_host import NOBODY, PrivateHost
from support.rabbitmq import wait_until

NO_BROKER = "amqp://guest:guest@127.0.0.1:1"


@pytest.fixture
def host():
    if os.geteuid() != 0:
        pytest.skip("needs root, for a mount namespace")
    host = PrivateHost()
    yield host
    host.close()


@pytest.fixture
def url(rabbit, module_vhost):
    return f"amqp://guest:guest@{rabbit.address}/{module_vhost}"


def file_for(name, more=""):
    return f"service: {name}\nbroker: {{ url: '{NO_BROKER}' }}\n{more}"


def system_file(host, text, mode=0o644):
    (host.etc / "bellhop").mkdir(exist_ok=True)
    (host.etc / "bellhop").chmod(0o755)
    (host.etc / "bellhop/bellhop.yaml").write_text(text)
    (host.etc / "bellhop/bellhop.yaml").chmod(mode)


def test_three_commands_move_a_large_message_without_a_file_or_root(host, url):
    said, _ = host.serve(f"bellhop run --broker {url} --store ./claims")
    assert f"{host.tmp}/bellhop-{NOBODY}/bellhop.sock" in said and "--socket" not in said
    host.shell("head -c 20M /dev/urandom | bellhop publish --queue trial --declare")
    [payload] = (host.home / "claims").glob("[!.]*")
    assert payload.stat().st_size == 20 << 20
    assert payload.name in host.shell("bellhop peek trial").stdout, "other commands ask the running one for its flags"
    assert host.shell("bellhop receive trial | wc -c").stdout.strip() == str(20 << 20)
    host.shell("bellhop receive trial", code=3)
    assert not (host.run / "bellhop").exists()


def test_what_run_prints_can_be_pasted(host, url):
    said, _ = host.serve(f"bellhop run --broker {url} --store 'my claims' --listen \"new dir/it's.sock\"")
    (host.home / "FILE").write_bytes(os.urandom(100_000))
    lines = re.findall(r"^(?:try)? +(bellhop .*)", said, re.MULTILINE)
    assert len(lines) == 3
    for line in lines:
        host.shell(line)
    assert (host.home / "copy").read_bytes() == (host.home / "FILE").read_bytes()


def test_a_port_serves_amqp_and_the_commands_still_find_a_socket(host, url):
    said, _ = host.serve(f"bellhop run --broker {url} --listen 0")
    amqp.connect(re.search(r"amqp://(127\.0\.0\.1:\d+)", said)[1]).abort()
    host.assert_healthy()
    second, _ = host.serve(f"bellhop run --broker {url} --listen 0")
    assert "Unix socket" not in second


def test_without_credentials_clients_bring_their_own(host, rabbit):
    said, _ = host.serve(f"bellhop run --broker amqp://{rabbit.address} --store claims")
    assert "each client's own" in said
    amqp.connect(re.search(r"Unix socket (\S+)", said)[1]).abort()
    assert "user:password@ in --broker" in host.shell("bellhop publish --queue q --declare", code=1).stderr


@pytest.mark.parametrize("uid, runtime, folder", [(0, "", "run/bellhop"), (NOBODY, "home", "home/bellhop")])
def test_the_default_socket_is_in_run_where_that_can_be_written(host, uid, runtime, folder):
    env = {"XDG_RUNTIME_DIR": str(host.root / runtime)} if runtime else {}
    host.serve(f"bellhop run --broker {NO_BROKER}", uid=uid, **env)
    assert (host.root / folder / "bellhop.sock").is_socket()
    host.assert_healthy(uid=uid, **env)


def test_a_personal_folder_of_somebody_else_is_not_used(host):
    folder = host.tmp / f"bellhop-{NOBODY}"
    folder.mkdir()
    folder.chmod(0o777)
    (folder / "admin.sock").touch()
    assert "is not this user's alone" in host.shell(f"bellhop run --broker {NO_BROKER}", code=1).stderr
    assert "/run/bellhop/admin.sock" in host.shell("bellhop health", code=1).stderr


def test_variables_stand_for_the_flags_and_stay_secret(host):
    env = {"BELLHOP_BROKER": "amqp://app:hunter2@127.0.0.1:1", "BELLHOP_STORE": "a/b", "BELLHOP_LISTEN": "s/x.sock"}
    said, log = host.serve("bellhop run", **env)
    assert (host.home / "a/b/.bellhop-store").exists()
    host.shell("bellhop reload && bellhop sweep claims", **env)
    paths = host.shell("curl -sSf --unix-socket s/admin.sock http://bellhop/paths").stdout
    assert "hunter2" not in said + log + paths
    assert "BELLHOP_BROKER" in host.shell("bellhop sweep claims --socket s/x.sock", code=1).stderr


def test_a_whole_file_may_be_a_variable(host):
    env = {"BELLHOP_CONFIG_YAML": file_for("inline", "listen: [{ unix: x.sock }]"), "BELLHOP_BROKER": "wrong"}
    host.serve("bellhop run", greets=False, **env)
    assert json.loads(host.shell("bellhop reload >&2 && bellhop status --json", **env).stdout)["service"] == "inline"


def test_the_file_is_found_in_one_order(host):
    def service(line="bellhop check", **env):
        return host.shell(line, **env).stdout.split()[1]

    for name in ("flag", "variable"):
        (host.home / name).write_text(file_for(name))
    env = {"BELLHOP_BROKER": NO_BROKER, "BELLHOP_STORE": "unused", "BELLHOP_CONFIG_YAML": file_for("inline")}
    assert service(**env) == "inline"
    system_file(host, file_for("${BELLHOP_STORE}"))
    assert service(**env) == "unused"
    assert service(**env, BELLHOP_CONFIG="variable") == "variable"
    for line in ("bellhop check -c flag", "bellhop check --config=flag", "bellhop -c flag check", "bellhop check flag",
                 "bellhop check - <flag", "cat flag | bellhop check /dev/stdin", "bellhop check <(cat flag)"):
        assert service(line, **env, BELLHOP_CONFIG="variable") == "flag"


def test_broker_or_store_turns_the_search_off(host):
    system_file(host, "broker: { url: EDIT-ME }")
    host.serve("bellhop run --store claims", BELLHOP_BROKER=NO_BROKER, BELLHOP_CONFIG="missing")
    host.assert_healthy()
    system_file(host, file_for("unreadable"), mode=0o600)
    host.assert_healthy()
    assert "counts only without a file" in host.shell("bellhop run --listen 0", code=2).stderr


@pytest.mark.parametrize("line, says", [
    ("run", "--config is required"), ("check", "FILE is required"), ("peek q", "--config is required"),
    ("run --store claims", "--broker URL is required"),
    ("run --store claims --broker http://app:hunter2@x", "--broker: broker.url"),
    (f"run --broker {NO_BROKER} --store ftp://x/y", "s3://bucket/prefix"),
    (f"run --broker {NO_BROKER} --store 'file:///x?retension=1d'", "retention"),
    (f"run --broker {NO_BROKER} --listen 0.0.0.0:5673", "--listen: "),
    (f"run --broker {NO_BROKER} -c file", "excludes"),
    ("init --broker localhost", "--broker: broker.url"),
    ("run amqp://app:hunter2@127.0.0.1:1", "write --broker URL"),
    ("run a.yaml amqp://app:hunter2@127.0.0.1:1", "unknown argument 'amqp://app:...@127.0.0.1:1'"),
    ("check --broker amqp://app:hunter2@127.0.0.1:1", "bellhop doctor --broker URL"),
    ("check amqp://app:a@hunter2@127.0.0.1:1", "amqp://app:...@127.0.0.1:1: cannot be read"),
    ("check - <<END\nlisten: [{ tcp: 'amqp://app:hunter2@127.0.0.1:1' }]\nEND", "'amqp://app:...@127.0.0.1:1'"),
    ("init --store s3://id:hunter2/x@bucket", "has credentials"),
    ("init --store 'AccountName=a;AccountKey=hunter2'", "AZURE_STORAGE_CONNECTION_STRING"),
    ("init --listen amqp://app:hunter2@127.0.0.1:1", "--listen is a URL"),
    (f"run --broker {NO_BROKER} --listen tcp://127.0.0.1:5673", "--listen is a URL"),
])
def test_wrong_settings_are_named_and_nothing_is_made(host, line, says):
    said = host.shell("bellhop " + line, code=2).stderr
    assert says in said and "hunter2" not in said
    assert not any(host.home.iterdir())


def test_init_writes_a_file_that_passes_check_and_doctor_and_runs(host, url):
    said = host.shell(f"bellhop init --broker {url}").stdout
    text = (host.home / "bellhop.yaml").read_text()
    assert (host.home / "bellhop.yaml").stat().st_mode & 0o777 == 0o600 and len(text.splitlines()) < 30
    assert "warnings" not in host.shell("bellhop check -c bellhop.yaml").stdout
    doctor, run = re.findall(r"^  (bellhop .*)", said, re.MULTILINE)
    assert {line.split()[0] for line in host.shell(doctor).stdout.splitlines()} == {"ok"}
    host.serve(run, greets=False)
    line = "echo hi | bellhop publish --queue fresh --declare && bellhop receive fresh"
    assert host.shell(line, BELLHOP_CONFIG="bellhop.yaml").stdout == "hi\n"
    assert "exists already" in host.shell("bellhop init", code=1).stderr
    assert (host.home / "bellhop.yaml").read_text() == text


def test_the_port_of_init_asks_for_the_brokers_login(host, url):
    host.shell(f"bellhop init --broker {url} --listen 0")
    host.serve("bellhop run -c bellhop.yaml", greets=False)
    [(_, log)] = host.daemons
    address = wait_until(lambda: re.search(r"listening.*tcp:(127\.0\.0\.1:\d+)", log.read_text()), what="the port")[1]
    amqp.connect(address).abort()
    with pytest.raises(amqp.ConnectionClosed, match="ACCESS_REFUSED"):
        amqp.connect(address, password="any")
    for login, status in ("", "401"), ("-u guest:any", "401"), ("-u guest:guest", "404"):
        line = f"curl -s -o /dev/null -w '%{{http_code}}' {login} -d hi http://{address}/v1/queues/nowhere"
        assert host.shell(line).stdout == status


@pytest.mark.parametrize("broker, password", [
    ("amqp://app:a%40b%22@127.0.0.1:1", 'a@b"'), ("amqp://app:${SECRET}@127.0.0.1:1", r"\$\{SECRET\}"),
    ("${URL}", "[-0-9a-f]{36}"), ("amqp://${LOGIN}@127.0.0.1:1", "[-0-9a-f]{36}")])
def test_init_writes_no_variables_password_for_the_port(host, broker, password):
    env = {"SECRET": "hunter2", "LOGIN": "app:hunter2", "URL": "amqp://app:hunter2@127.0.0.1:1"}
    text = host.shell(f"bellhop init - --broker '{broker}' --listen 5673", **env).stdout
    assert re.fullmatch(password, json.loads(re.search("users: ({.*}) }", text)[1])["app"]) and "hunter2" not in text


def test_init_shows_how_to_reach_another_s3_server(host):
    assert "?endpoint=http://" in host.shell("bellhop help init").stdout
    said = host.shell("bellhop init --store s3://bucket/prefix").stdout
    text = (host.home / "bellhop.yaml").read_text()
    [key] = set(re.findall(r'endpoint: "http://HOST:9000"', text))
    assert key in said
    endpoint = key.replace("HOST:9000", "127.0.0.1:1")
    (host.home / "bellhop.yaml").write_text(text.replace("type: s3,", f"type: s3, {endpoint},"))
    assert "http://127.0.0.1:1" in host.shell("bellhop check --strict bellhop.yaml").stdout
    for store in "'s3://bucket?endpoint=http://127.0.0.1:1'", "claims":
        assert "MinIO" not in host.shell(f"bellhop init - --store {store}").stdout


def test_the_images_one_time_step_lets_a_store_with_an_existing_marker_start(host):
    [step] = [block for block in blocks(ROOT / "docs/install.md", "sh") if "init /tmp/" in block]
    arguments = step[step.index("init /tmp/"):].replace("/tmp/", f"{host.tmp}/").replace("/var/lib/bellhop", ".")
    store = "stores: { claims: { type: filesystem, path: claims, retention: 1d, marker: existing } }"
    (host.home / "own.yaml").write_text(file_for("own", f"listen: [{{ unix: own.sock }}]\n{store}"))
    host.shell("mkdir claims")
    assert "store has no marker" in host.serve("bellhop run own.yaml", greets=False)[1]
    host.stop()
    host.shell(f"bellhop {arguments}")
    assert "store has no marker" not in host.serve("bellhop run own.yaml", greets=False)[1]


def test_what_root_writes_into_etc_serves_the_user_of_the_unit(host, url):
    service = 64123
    (host.etc / "passwd").write_text(f"root:x:0:0::/:/bin/sh\nbellhop:x:{service}:{service}::/:/bin/false\n")
    store = host.run / "state/claims"
    said = host.shell(f"umask 077; bellhop init /etc/bellhop/bellhop.yaml --broker {url} --store {store}", uid=0).stdout
    assert "sudo -u bellhop bellhop doctor\n" in said
    file = (host.etc / "bellhop/bellhop.yaml").stat()
    assert (file.st_uid, file.st_gid, file.st_mode & 0o777) == (0, service, 0o640)
    assert (host.run.stat().st_uid, (store / ".bellhop-store").stat().st_uid) == (0, service)
    assert {line.split()[0] for line in host.shell("bellhop doctor", uid=service).stdout.splitlines()} == {"ok"}


@pytest.mark.parametrize("options", ["", "--listen 5673", "--broker amqp://127.0.0.1:1 --listen s/x.sock",
                                     "--store 's3://bucket/prefix?endpoint=http://127.0.0.1:1'"])
def test_init_gives_no_warning(host, options):
    host.shell(f"bellhop init 'a \"b\"/c.yaml' {options}")
    assert "warnings" not in host.shell("bellhop check 'a \"b\"/c.yaml'").stdout
