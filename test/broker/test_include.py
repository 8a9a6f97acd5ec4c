"""`include`: one file with the pipelines, routes and queues of all services."""

import json
import re

import pytest

from support.admin import Admin
from support.bellhop import run_cli
from support.config_map import write_volume
from support.fleet import status_of
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, publish

SHARED = """\
pipelines:
  line:
    steps: [a, b]
    advance: publish
routes:
  - { name: orders, match: { exchange: orders }, slip: { pipeline: line } }
"""
LONGER = SHARED.replace("[a, b]", "[a, b, c]")
WRONG = SHARED.replace("steps", "stepps")


@pytest.fixture
def check(tmp_path):
    """check(shared, main) runs `bellhop check` in another folder than the files'. `main` begins in line 3."""
    def run(shared, main="", include="[shared.yaml]"):
        (tmp_path / "shared.yaml").write_bytes(shared if isinstance(shared, bytes) else shared.encode())
        (tmp_path / "main.yaml").write_text(f"include: {include}\nbroker: {{ url: 'amqp://127.0.0.1:1' }}\n{main}")
        return run_cli("check", tmp_path / "main.yaml", env={"WORD": "hunter2"})
    return run


@pytest.fixture
def sidecar(bellhop, tmp_path):
    """sidecar(shared, **sections) has the file in a ConfigMap's volume, and .share(text) changes or removes it."""
    def start(shared, start=True, **sections):
        def share(text):
            write_volume(folder / "shared", {} if text is None else {"all.yaml": text})

        folder = tmp_path / str(len(bellhop.running))
        share(shared)
        daemon = bellhop({"include": ["shared/all.yaml"], **sections}, folder=folder, start=start)
        daemon.share = share
        return daemon
    return start


def errors(done):
    assert done.returncode == 2, done
    return done.stderr


def rules(daemon):
    return status_of(daemon)["rules"]


def reload(daemon):
    return run_cli("reload", "--socket", daemon.admin_socket)


def line(**keys):
    return json.dumps({"pipelines": {"line": {"advance": "publish", "steps": ["a", "b"], **keys}}})


def test_a_run_goes_through_two_services_that_share_a_file(fleet, tmp_path):
    made = fleet({}, {})
    route = {"name": "in", "match": {"exchange": "in"}, "slip": {"pipeline": made.name}}
    (tmp_path / "all.yaml").write_text(json.dumps({"pipelines": made.config["pipelines"], "routes": [route]}))
    first, second = (made.sidecar(pipelines={}, include=[str(tmp_path / "all.yaml")]) for _ in range(2))
    assert publish(made.site.channel(first.socket), "in", "new", b"order") == "ack"
    worker = made.worker(second)
    worker.ack(worker.deliver().delivery_tag)
    assert made.take("b").body == b"order"
    assert made.name in run_cli("pipelines", "--config", second.config_path).stdout


def test_routes_and_queues_follow_those_of_the_main_file_in_the_order_of_the_list(check, tmp_path):
    def sections(*numbers):
        routes = [{"name": f"r{n}", "match": {"routing_key": f"#.{n}.#"}} for n in numbers]
        queues = [{"match": f"#.{n}.#", "retry": [f"{n}s"]} for n in numbers]
        return f"routes: {json.dumps(routes)}\nqueues: {json.dumps(queues)}\n"

    (tmp_path / "last.yaml").write_text(sections(3))
    split = check(sections(2), sections(1), include="[shared.yaml, last.yaml]")
    assert split.stdout == check("", sections(1, 2, 3), include="[]").stdout
    assert split.stdout != check("", sections(1, 3, 2), include="[]").stdout


@pytest.mark.parametrize("key", ["include: [main.yaml]", "broker: {}", "stores: {}", "service: other"])
def test_it_has_no_other_sections(check, key):
    said = errors(check(SHARED + key))
    assert re.search(rf"shared.yaml:7:1: {key.partition(':')[0]}: .*allowed: pipelines, routes, queues", said), said


@pytest.mark.parametrize("value", ["${WORD}", "${file:FOLDER/secret}", "a${NONE:-b}", r"\x24{WORD}"])
def test_it_cannot_read_the_secrets_of_a_service(check, tmp_path, value):
    (tmp_path / "secret").write_text("hunter2")
    done = check(SHARED + f'  - {{ name: "{value.replace("FOLDER", str(tmp_path))}" }}')
    assert re.search(r"shared.yaml:7:\d+: .*only in the main file", errors(done))
    assert "hunter2" not in done.stdout + done.stderr


@pytest.mark.parametrize("again, name, number", [
    ("pipelines: { line: { steps: [x] } }", "line", 2), ("routes: [{ name: orders }]", "orders", 6)])
def test_a_name_that_is_defined_twice_is_an_error_with_both_places(check, tmp_path, again, name, number):
    assert re.search(rf"shared.yaml:{number}:.*'{name}'.*main.yaml:3:", errors(check(SHARED, again)))
    (tmp_path / "other.yaml").write_text(again)
    said = errors(check(SHARED, include="[shared.yaml, other.yaml]"))
    assert re.search(rf"other.yaml:1:.*'{name}'.*shared.yaml:{number}:", said)


def test_each_error_names_its_own_file(check):
    said = errors(check(WRONG, "routes: [{ name: own, mach: {} }]"))
    assert re.search(r"main.yaml:3:\d+: .*mach", said) and re.search(r"shared.yaml:3:5: .*stepps", said), said


@pytest.mark.parametrize("text", ["pipelines: [", "- a", "pipelines: [a]", "routes: { a: b }", "pipelines:\n\tline: 1"])
def test_a_file_of_the_wrong_form_is_named(check, text):
    assert re.fullmatch(r"(\S+/shared.yaml:\d+:\d+: .*\n)+", errors(check(text, "routes: [{ name: own }]")))


@pytest.mark.parametrize("saved", [
    b"\xef\xbb\xbf" + SHARED.replace("\n", "\r\n").encode(), SHARED.rstrip(),
    f"# Gebühren, without ${{WORD}}\n---\n{SHARED}queues:\n...\n",
    "x-steps: &steps [a, b]\n" + SHARED.replace("[a, b]", "*steps"),
], ids=["Notepad", "no last newline", "comment and markers", "anchor"])
def test_a_file_as_people_save_it(check, saved):
    done = check(saved)
    assert (done.returncode, done.stderr, done.stdout) == (0, "", check(SHARED).stdout)


def test_a_file_that_ends_after_its_first_key_is_empty(check):
    assert "is empty" in errors(check("pipelines:\n"))


def test_the_order_of_retry_exchanges_leaves_the_hash(sidecar):
    first, second = (rules(sidecar(line(steps=[{"name": "a", "advance": "ack", "own_retries": {"exchanges": names}}])))
                     for names in (["x", "y"], ["y", "x"]))
    assert first == second


def test_utf_16_is_refused_by_its_name(check):
    assert re.search(r"shared.yaml:1:1: .*UTF-16", errors(check(SHARED.encode("utf-16"))))


def test_spaces_that_were_pasted_from_a_web_page_are_explained(check):
    assert re.search(r"shared.yaml:2:1: .*U\+00A0", errors(check(SHARED.replace("  ", "\u00a0\u00a0"))))


BROKEN = pytest.mark.parametrize("text, said", [
    (None, r"bellhop.yaml:\d+:\d+: include.*shared/all.yaml"), (WRONG, r"shared/all.yaml:3:5: .*stepps"),
    ("", r"shared/all.yaml")], ids=["missing", "wrong", "empty"])


@BROKEN
def test_bellhop_does_not_start_with_a_broken_file(sidecar, text, said):
    done = run_cli("run", "--config", sidecar(text, start=False).config_path)
    assert done.returncode != 0 and re.search(said, done.stderr), done


@BROKEN
def test_a_reload_keeps_the_old_configuration_until_the_file_is_mended(sidecar, text, said):
    daemon = sidecar(SHARED)
    before = rules(daemon)
    daemon.share(text)
    done = reload(daemon)
    assert done.returncode != 0 and re.search(said, done.stderr), done
    assert rules(daemon) == before
    daemon.share(LONGER)
    assert reload(daemon).returncode == 0
    assert rules(daemon) != before


def test_watch_follows_each_swap_of_the_config_map(sidecar):
    def wait(condition, what):
        wait_until(condition, TIMEOUT_S, what, pause_s=0.2)

    daemon = sidecar(SHARED, admin={"watch": True})
    first = rules(daemon)
    wait(lambda: status_of(daemon)["config"]["looks"], "the first look")
    daemon.share(LONGER)
    wait(lambda: rules(daemon) != first, "the new step")
    second = rules(daemon)
    for text, said in [(WRONG, "stepps"), (None, r"include\[0\]")]:
        daemon.share(text)
        daemon.wait_log(said, TIMEOUT_S)
        assert rules(daemon) == second
    daemon.share(SHARED)
    wait(lambda: rules(daemon) == first, "the first file again")


def test_status_and_the_metric_show_that_two_sidecars_differ(sidecar):
    def shown(daemon):
        (labels, value), = [(labels, value) for (name, labels), value in Admin(daemon.admin_socket).metrics().items()
                            if name == "bellhop_pipeline_info"]
        digits = re.fullmatch("pipeline=line,rules=([0-9a-f]{8})", labels)[1]
        assert value == 1 and f"line, rules {digits}" in run_cli("status", "--socket", daemon.admin_socket).stdout
        return digits

    ahead, behind = sidecar(LONGER, service="orders"), sidecar(SHARED, service="billing")
    assert shown(ahead) != shown(behind)
    behind.share(LONGER)
    assert reload(behind).returncode == 0
    assert shown(ahead) == shown(behind)


def test_the_hash_follows_the_rules_and_not_their_spelling(sidecar):
    def hash_of(text):
        daemon.share(text)
        assert (done := reload(daemon)).returncode == 0, done
        return rules(daemon)["line"]

    daemon = sidecar(SHARED)
    different = [line(), line(steps=["b", "a"]), line(retry=["1m"]), line(retry=["2m"]), line(advance="ack"),
                 line(payload="read"), line(dead_letter=False), line(envelope="acemq"), line(result="reply"),
                 line(retry=["1m"], timeout="5s"), line(retry=["1m"], on_crash="requeue"),
                 *(line(steps=[{"name": "a", **keys}, "b"])
                   for keys in ({"undo": True}, {"retired": True}, {"queue": "old"}))]
    assert list({hash_of(text): text for text in different}.values()) == different
    same = [line(retry=["1m"]), line(steps=[{"name": name, "retry": ["60s"]} for name in "ab"], advance="publish"),
            SHARED + "queues: [{ match: 'line.*', retry: [1m] }]"]
    assert len(set(map(hash_of, same))) == 1
