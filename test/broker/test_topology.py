"""What `bellhop topology` prints, and what `check` and `doctor` say of a topology."""

import json
import os
import random
import re

import pytest
import yaml

from support.bellhop import run_cli
from support.claims import MISSING, claim
from support.locked_broker import PASSWORD, LockedBroker, command, complaints, findings, printed
from support.retries import TIMEOUT_S, nack, verdict

BROKER = f"broker: {{ url: 'amqp://app@127.0.0.1:1/shop', password: {PASSWORD}, topology: external }}\n"
PLAIN = BROKER.replace("external", "declared")
RULES = """
pipelines:
  p: { track: true, retry: [1s], steps: [{ name: a, undo: true }, { name: b, queue: legacy }], advance: publish }
queues: [{ match: 'jobs.#', retry: [5s] }, { match: 'mail.*', retry: [1m] }]
"""


@pytest.fixture
def file(tmp_path):
    def write(text, name="new.yaml"):
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o600)
        return tmp_path / name
    return write


@pytest.fixture
def shop(rabbit, bellhop, tmp_path):
    with LockedBroker(rabbit, bellhop, tmp_path) as made:
        yield made


def names(definitions, kind):
    return [each["name"] for each in definitions[kind]]


def test_it_names_what_it_leaves_out_and_prints_no_secret(file):
    done = run_cli("topology", file(BROKER + RULES + "role: { serves: [jobs.eu] }"))
    assert re.findall("'(.*)'", done.stderr) == ["mail.*", "jobs.eu", "legacy"] and PASSWORD not in done.stdout
    definitions = json.loads(done.stdout)
    assert list(definitions) == ["exchanges", "queues", "bindings", "policies"]
    queues = names(definitions, "queues")
    assert queues == sorted(set(queues)) and not {"legacy", "jobs.eu"} & set(queues)
    assert {"bellhop.runs", "bellhop.wait.5s.jobs.eu", "legacy.dlq", "jobs.eu.parked", "p.failed"} < set(queues)
    assert {"bellhop-parked", "bellhop-dlq p", "bellhop-steps p"} < set(names(definitions, "policies"))


def test_only_the_key_adds_exchanges_in_place_of_the_default_one(file):
    plain = printed(file(PLAIN + RULES))
    assert printed(file(RULES), "--shared", "--vhost", "shop") == plain
    added = set(names(printed(file(BROKER + RULES)), "exchanges")) - set(names(plain, "exchanges"))
    assert {"bellhop.return.p.a.dlq", "bellhop.return.legacy.parked", "bellhop.return.bellhop.runs"} < added


@pytest.mark.parametrize("broker, vhosts, is_open", [
    ("url: amqp://127.0.0.1:1", {"/"}, True), ("url: '${UNSET}', password: x", {"/"}, True),
    ("url: 'amqp://a:${UNSET}@127.0.0.1:1/shop'", {"shop"}, True),
    ("url: amqp://127.0.0.1:1, vhosts: [a, b], vhost_map: { b: c }", {"a", "c"}, False)])
def test_the_virtual_hosts_are_those_of_the_file(file, broker, vhosts, is_open):
    done = run_cli("topology", "--no-secrets", file(f"broker: {{ {broker} }}"))
    assert {each["vhost"] for each in json.loads(done.stdout)["policies"]} == vhosts
    assert ("--vhost" in done.stderr) == is_open


def test_a_publisher_needs_only_its_pipeline_and_the_stream(file):
    assert printed(file(BROKER + RULES + "role: { starts: [p] }"), "--permissions") == {
        "configure": "^$", "write": r"^(bellhop\.return\.bellhop\.runs|p)$", "read": "^$"}
    reader = file(BROKER + RULES + "role: { starts: [p], reads_runs: true }")
    assert printed(reader, "--permissions")["read"] == r"^(bellhop\.runs)$"


def test_names_stay_text_in_the_patterns(file):
    queue = "jobs.a|.*[x]\\d"
    granted = printed(file(BROKER + RULES + f"role: {{ serves: ['{queue}'] }}"), "--permissions")
    tried = [queue, f"bellhop.wait.7m.{queue}", f"bellhop.wait.7m.x.{queue}", "jobs.a", "x1", "amq.default"]
    assert [name for name in tried if re.search(granted["read"], name)] == tried[:2]
    assert [name for name in tried if re.search(granted["write"], name)] == tried[1:2]


def test_the_operators_resources_say_the_same(file):
    path = file(BROKER + RULES + f"role: {{ serves: ['jobs.A_b', 'jobs.a-b', 'é: \"#', {'x' * 240}] }}")
    flags = ["--format", "operator", "--cluster", "main"]
    resources = list(yaml.safe_load_all(run_cli("topology", path, *flags).stdout))
    assert resources == printed(path, *flags)["items"]
    definitions = sum(printed(path).values(), [])
    assert len({(each["kind"], each["metadata"]["name"]) for each in resources}) == len(definitions)
    for resource, definition in zip(resources, definitions):
        assert re.fullmatch("[a-z0-9][a-z0-9-]{0,61}[a-z0-9]", resource["metadata"]["name"])
        expected = {re.sub("[-_](.)", lambda found: found[1].upper(), key): value
                    for key, value in definition.items() if key != "internal" and value != {}}
        if resource["kind"] == "Queue":
            expected.update(type=definition["arguments"]["x-queue-type"], deletionPolicy="retain")
        assert resource["spec"] == {**expected, "rabbitmqClusterReference": {"name": "main"}}


@pytest.mark.parametrize("text, flags, said", [
    (BROKER, "--format xml", "allowed: definitions, operator"), (BROKER, "--format operator", "--cluster NAME"),
    (BROKER, "--format operator --cluster c --permissions", "would replace"),
    (BROKER + RULES + "role: { starts: [q] }", "", "role.starts[0]: 'q' is not a pipeline of this file, allowed: p"),
    (BROKER + "role: { serves: [''] }", "", "role.serves[0]: is empty"),
    (BROKER.replace("external", "none"), "", "declared, external"),
    (BROKER.replace(PASSWORD, "''"), "", "broker.password: is empty"),
    (BROKER.replace("app@", "app:x@"), "", "broker.password: conflicts"),
    (BROKER + RULES.replace("5s", "'${UNSET}'"), "--no-secrets", "the topology depends on it")])
def test_bad_input_is_refused(file, text, flags, said):
    done = run_cli("topology", file(text), *flags.split())
    assert (done.returncode, done.stdout) == (2, "") and said in done.stderr, done


@pytest.mark.parametrize("broker, was, now, code, said", [
    (PLAIN, "[1s]", "[2s]", 0, "adds queue bellhop.wait.2s.p.a\n"),
    (BROKER, "[1s]", "[2s]", 1, "adds queue bellhop.wait.2s.p.a\n"),
    (BROKER, "legacy }", "legacy }, c", 1, "changes policy bellhop-steps p\n"),
    (BROKER, "starts: []", "starts: [p]", 1, "needs write permission on "),
    (BROKER, "track: true", "track: false", 0, "none that concern")])
def test_against_lists_what_a_change_adds(file, broker, was, now, code, said):
    old = broker + RULES + "role: { starts: [] }"
    done = run_cli("check", file(old.replace(was, now)), "--no-secrets", "--strict", "--against", file(old, "old.yaml"))
    assert done.returncode == code and said in done.stdout and ("import this first" in done.stdout) == code, done


def test_against_names_the_permissions_and_policies_of_an_added_step_without_a_role(file):
    old = PLAIN + RULES
    new = old.replace("legacy }", "legacy }, c")
    done = run_cli("check", file(new), "--no-secrets", "--strict", "--against", file(old, "old.yaml"))
    assert done.returncode == 0, done
    for said in "needs configure permission on ", "changes policy ", "bellhop topology --permissions":
        assert said in done.stdout


def test_doctor_warns_of_a_user_who_cannot_park(shop):
    daemon = shop.sidecar(None, "declared", start=False)
    assert findings(daemon, "warn") == []
    shop.grant(daemon, configure="^$")
    assert "cannot park" in findings(daemon, "warn")[0]


def test_doctor_names_no_virtual_host_for_policies_if_clients_choose_it(bellhop):
    daemon = bellhop({"broker": {"username": "guest", "password": "guest"},
                      "queues": [{"match": "jobs.#", "retry": ["1s"]}]}, start=False)
    advice = "\n".join(findings(daemon, "skip"))
    assert set(re.findall(r"set_policy -p (\S+)", advice)) == {"'VHOST'"} and "each that clients use" in advice


def test_an_administrator_finds_a_queue_that_the_import_left_as_it_was(shop):
    shop.queue(word="p.a")
    daemon = shop.sidecar(None, start=False, pipelines={"p": {"steps": ["a"]}})
    command(daemon, "check", "--broker")
    shop.grant(daemon, configure=".*", write=".*")
    assert "queue p.a: " in command(daemon, "check", "--broker", code=1).stdout


def comparable(definitions):
    keys = ("name", "durable", "auto_delete", "arguments", "source", "destination", "routing_key")
    return {json.dumps([kind, kind == "exchanges" and item["type"], *map(item.get, keys)], sort_keys=True)
            for kind in ("exchanges", "queues", "bindings") for item in definitions[kind]}


@pytest.mark.parametrize("seed", map(int, os.environ.get("BELLHOP_TEST_SEED", "1 2 3").split()))
def test_the_output_is_what_a_sidecar_declares(shop, seed):
    pick = random.Random(seed).choice
    delays = [[], ["20ms"], ["10ms", "30ms", "10ms"]]
    own = [shop.queue(word=word) for word in ("legacy", "jobs.eu")]
    steps = [{"name": name, "undo": pick([True, False]), "retry": pick(delays)} for name in "ab"]
    pick(steps)["queue"] = "legacy"
    rule = {"match": pick(["jobs.#", "jobs.eu"]), "retry": pick(delays)}
    keys = {"declare": True, "track": pick([True, False]), "dead_letter": pick([True, False])}
    before = comparable(shop.exported())
    daemon = shop.sidecar({"serves": own}, "declared", pipelines={"p": {"advance": "publish",
                                                                        "steps": [*steps, "c"], **keys}},
                          queues=[rule], kept_queues=pick(["classic", "quorum"]),
                          routes=[{"name": "in", "match": {"exchange": "in"}, "slip": {"pipeline": "p"}}])
    daemon.wait_log("pipelines declared .*refused=0", TIMEOUT_S)
    # Around other people's queues, bellhop declares at the first need.
    [step] = [each for each in steps if "queue" in each]
    slip = {"x-acemq-route": step["name"], "x-acemq-route-position": 0}
    for queue, retry, headers in (("legacy", step["retry"], slip), ("jobs.eu", rule["retry"], {})):
        shop.put(queue, claim(MISSING), b"job", headers=headers)
        worker = shop.worker(daemon, queue)
        for _ in retry:
            nack(worker, worker.deliver())
        assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
        shop.wait_count(queue + ".parked", 1)
    assert comparable(shop.exported()) - before == comparable(printed(daemon.config_path))
    assert complaints(daemon.log) == []


@pytest.mark.parametrize("served, meant", [("loans.reserv", "loans.reserve"), ("loans.reserve.undo", "restock"),
                                           ("loans.reserve, restock, loans.failed, loans.statistics", None)])
def test_a_role_that_misses_a_steps_queue_gets_a_warning(file, served, meant):
    done = run_cli("check", file(BROKER + "pipelines: {loans: {advance: publish,"
                                 " steps: [{name: reserve, undo_queue: restock}, pay]}}\n"
                                 f"role: {{serves: [{served}]}}"))
    said = done.stdout + done.stderr
    assert done.returncode == 0 and (f"did you mean '{meant}'" in said if meant else "did you mean" not in said)
