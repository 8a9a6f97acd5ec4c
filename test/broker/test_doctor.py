"""`bellhop doctor`: a line for each thing that the file names, with the fix, and nothing left behind."""

import json
import socket

import pytest

from support.bellhop import Bellhop, run_cli


@pytest.fixture
def place(tmp_path_factory):
    folder = tmp_path_factory.mktemp("doctor")
    (folder / "claims").mkdir()
    (folder / "claims/.bellhop-store").touch()
    return folder


@pytest.fixture
def config(rabbit, module_vhost, place):
    return {"broker": {"url": f"amqp://guest:guest@{rabbit.address}/{module_vhost}"},
            "listen": [{"unix": f"{place}/bellhop.sock"}],
            "stores": {"claims": {"type": "filesystem", "path": f"{place}/claims", "retention": "30d"}}}


@pytest.fixture
def doctor(tmp_path):
    def run(config, code):
        """{(check, result): the texts and fixes of those lines}"""
        (tmp_path / "bellhop.yaml").write_text(json.dumps(config))
        (tmp_path / "bellhop.yaml").chmod(0o600)
        done = run_cli("doctor", "--json", "-c", tmp_path / "bellhop.yaml", timeout=120)
        assert done.returncode == code, done
        found = {}
        for line in map(json.loads, done.stdout.splitlines()):
            assert line["result"] != "fail" or line["check"] == "config" or line["fix"]
            key = line["check"], line["result"]
            found[key] = f"{found.get(key, '')}{line['text']} {line.get('fix', '')}\n"
        return found
    return run


def test_all_is_tried_and_nothing_is_left(doctor, config, place, rabbit, module_vhost):
    config["listen"].append({"tcp": "127.0.0.1:0", "anonymous": True})
    config |= {"spool": {"path": f"{place}/spool", "max_bytes": "1MiB"},
               "pipelines": {"line": {"advance": "publish", "steps": ["a", "b"], "declare": True, "track": True}}}
    before = sorted(place.rglob("*"))
    assert {check for check, result in doctor(config, 0) if result == "ok"} == {
        "config", "broker", "login", "permissions", "store", "socket", "spool"}
    assert sorted(place.rglob("*")) == before
    assert rabbit.eval(f'rabbit_amqqueue:list(<<"{module_vhost}">>).').strip() == "[]"


def test_what_a_running_bellhop_holds_is_no_fault(doctor, config, place):
    config["spool"] = {"path": f"{place}/spool"}
    with Bellhop(config, folder=place) as daemon:
        found = doctor(config, 0)
        assert "bellhop is running" in found["socket", "ok"] and "bellhop is running" in found["spool", "ok"]
        done = run_cli("doctor", "--socket", daemon.socket, timeout=120)
        assert done.returncode == 0 and "\nok    store        'claims' was written" in done.stdout


def test_quorum_queues_are_advised_for_a_cluster(doctor, config):
    url = config["broker"]["url"]
    assert ("queues", "warn") not in doctor(config, 0)
    config["broker"]["url"] = [url, url.replace("127.0.0.1", "localhost")]
    assert "kept_queues: quorum" in doctor(config, 0)["queues", "warn"]
    assert ("queues", "warn") not in doctor({**config, "kept_queues": "quorum"}, 0)


def test_every_fault_of_the_host_is_told_at_once(doctor, config, place):
    (place / "file").touch()
    with socket.create_server(("127.0.0.1", 0)) as taken:
        config["listen"] = [{"unix": f"{place}/none/bellhop.sock"}, {"unix": f"{place}/file"},
                            {"tcp": f"127.0.0.1:{taken.getsockname()[1]}", "anonymous": True}]
        config["stores"]["claims"]["path"] = f"{place}/unmounted"
        config["spool"] = {"path": f"{place}/none/spool"}
        config["broker"]["url"] = ["amqp://guest:guest@127.0.0.1:1", config["broker"]["url"]]
        found = doctor(config, 1)
    assert "127.0.0.1:1 cannot be reached" in found["broker", "fail"] and ("login", "ok") in found
    assert f"mount or create {place}/unmounted" in found["store", "fail"]
    for words in (f"{place}/none`", "not a socket", "in use by another process"):
        assert words in found["socket", "fail"]
    assert f"{place}/none" in found["spool", "fail"]


def test_a_directory_without_its_marker_is_tried_and_not_marked(doctor, config, place):
    (place / "claims/.bellhop-store").unlink()
    found = doctor(config, 0)
    assert "the next start marks it" in found["store", "ok"] and ("store", "warn") not in found
    assert not any((place / "claims").iterdir())
    (place / "claims/other").touch()
    assert "is it mounted?" in doctor(config, 0)["store", "warn"]


def test_an_empty_directory_of_a_running_bellhop_has_lost_its_mount(doctor, config, place):
    del config["stores"]["claims"]["retention"]  # a sweep would leave its lock there
    config["admin"] = {"socket": f"{place}/admin.sock"}
    with Bellhop(config, folder=place):
        (place / "claims/.bellhop-store").unlink()
        assert "is it mounted?" in doctor(config, 0)["store", "warn"]


@pytest.mark.parametrize("login, vhost, fix", [("guest:hunter2", "", "add_user"),
                                               ("guest:guest", "/none", "add_vhost")])
def test_a_refused_login_has_its_fix(doctor, config, rabbit, login, vhost, fix):
    config["broker"]["url"] = f"amqp://{login}@{rabbit.address}{vhost}"
    found = doctor(config, 1)
    assert fix in found["login", "fail"] and "hunter2" not in str(found)


def test_without_credentials_the_login_is_skipped(doctor, config, rabbit):
    config["broker"]["url"] = f"amqp://{rabbit.address}"
    config["stores"]["claims"] = {"type": "memory"}
    assert {("broker", "ok"), ("login", "skip"), ("store", "ok")} <= set(doctor(config, 0))


def test_each_missing_permission_is_named(doctor, config, rabbit, module_vhost, name, request):
    user = name("user")
    rabbit.add_user(user, "secret", configure="^$", write="^(amq.default|open)$", read="^mine$", vhost=module_vhost)
    request.addfinalizer(lambda: rabbit.delete_user(user))
    config["broker"]["url"] = config["broker"]["url"].replace("guest:guest", f"{user}:secret")
    config["http"] = {"enabled": True, "publish": ["open"], "consume": ["mine"]}
    assert ("permissions", "ok") in doctor(config, 0)
    config["http"] = {"enabled": True, "publish": ["open", "closed"], "consume": ["mine", "theirs"]}
    config["pipelines"] = {"line": {"steps": ["a"], "declare": True, "track": True}}
    found = doctor(config, 1)
    said = found["permissions", "fail"]
    for words in ("publish to closed, line widen WRITE", "consume from line.a, theirs widen READ", "may not declare",
                  "queue bellhop.runs",
                  f"set_permissions -p {module_vhost} {user}"):
        assert words in said
    assert "may not read bellhop.runs" in found["permissions", "warn"]


def test_a_wrong_file_is_exit_code_2(doctor, config):
    assert "stors" in doctor({**config, "stors": {}}, 2)["config", "fail"]


def test_the_fallback_that_init_writes_fits_the_broker(config, place):
    assert run_cli("init", place / "new.yaml", "--broker", config["broker"]["url"]).returncode == 0
    assert "takes the 8MiB of inline_fallback" in run_cli("doctor", "-c", place / "new.yaml", timeout=120).stdout
