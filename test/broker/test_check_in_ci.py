"""`check --tests`, `--strict`, `--no-secrets`, `--shared`, `--against` and `--graph`, which need no broker."""

import json
import re

import jsonschema
import pytest
import yaml

from support.bellhop import run_cli
from support.documents import ROOT

ROUTES = """\
pipelines:
  fulfilment: { steps: [{ name: reserve, undo: true }, dispatch], advance: ack, retry: [1s, 1m] }
  refund: { steps: [check, pay], advance: publish }
routes:
  - { name: refunds, match: { exchange: orders, routing_key: order.*.refund }, slip: { pipeline: refund } }
  - { name: orders, match: { exchange: orders, routing_key: "order.#" }, slip: { pipeline: fulfilment } }
"""
HOST = """\
broker: { url: "amqp://127.0.0.1:1" }
stores: { claims: { type: filesystem, path: /nowhere, retention: 30d } }
"""
SWAPPED = re.sub(r"(.*refunds.*\n)(.*\n)", r"\2\1", ROUTES)
CASES = """\
- publish: { exchange: orders, routing_key: order.eu.refund, size: 2MiB }
  expect: { route: refunds, store: claims, steps: [check, pay] }
- name: small orders
  publish: { route: orders, headers: { tries: 1 } }
  expect: { store: none, pipeline: fulfilment, retry: [1s, 60s], exchange: fulfilment, routing_key: reserve }
- publish: { queue: other }
  expect: { route: null, steps: [], retry: none, exchange: "", durability: confirm }
- { publish: { route: gone }, expect: { refused: true } }
"""
SCHEMA = json.loads((ROOT / "config" / "bellhop-tests.schema.json").read_text())


@pytest.fixture
def check(tmp_path, monkeypatch):
    """Writes each keyword to KEYWORD.yaml, and checks new.yaml. Returns the exit code and all that was printed."""
    monkeypatch.chdir(tmp_path)

    def run(words="", new=HOST + ROUTES, **files):
        for name, text in {"new": new, **files}.items():
            (tmp_path / f"{name}.yaml").write_bytes(text if isinstance(text, bytes) else text.encode())
        done = run_cli("check", "new.yaml", *words.split())
        return done.returncode, done.stdout + done.stderr
    return run


def test_cases_that_hold_pass(check):
    jsonschema.validate(yaml.safe_load(CASES), SCHEMA)
    assert check("--no-secrets --strict --tests cases.yaml", cases=CASES) == (0, "cases.yaml: 4 of 4 cases passed\n")


def test_what_differs_is_printed_by_line(check):
    code, said = check("--tests cases.yaml", HOST + SWAPPED.replace("1m", "2m"), cases=CASES)
    assert code == 1 and said.endswith("""\
cases.yaml:2:20: route: expected 'refunds', got 'orders'
cases.yaml:2:51: steps: expected 'check', 'pay', got 'reserve', 'dispatch'
cases.yaml:5:55: small orders: retry: expected '1s', '1m', got '1s', '2m'
cases.yaml: 2 of 4 cases passed
""")


@pytest.mark.parametrize("expect", [
    "route: none", "store: none", "store: other", "pipeline: refund", "steps: []", "steps: [dispatch, reserve]",
    "exchange: orders", "routing_key: ''", "retry: [1s]", "durability: spool", "refused: true"])
def test_each_key_can_fail(check, expect):
    code, said = check("--tests c.yaml", c=f"- {{ publish: {{ route: orders, size: 1MB }}, expect: {{ {expect} }} }}")
    assert code == 1 and f"{expect.split(':')[0]}: expected" in said


def test_a_refused_publish_fails_unless_that_is_expected(check):
    code, said = check("--tests c.yaml", c="- { publish: { route: gone }, expect: { store: none } }")
    assert code == 1 and "c.yaml:1:48: the publish is refused: no route" in said


@pytest.mark.parametrize("saved", [
    b"\xef\xbb\xbf" + CASES.replace("\n", "\r\n").encode(),
    "---\n" + CASES.replace("2MiB", "2 mib").replace("none", "None").replace("true", "yes"),
    CASES.replace("expect: { route: refunds,", "expect: { <<: { route: refunds },")],
    ids=["Windows", "spelling", "merge key"])
def test_it_is_read_as_forgivingly_as_the_configuration(check, saved):
    code, said = check("--tests c.yaml", c=saved)
    assert code == 0 and "4 of 4" in said, said


@pytest.mark.parametrize("text, said", [
    ("[]", "is empty, allowed: a list of cases"),
    ("publish: { queue: q }", "is a mapping, but must be a list of cases"),
    ("- { publish: { queue: q } }", "c.yaml:1:3: [0].expect: is missing"),
    ("- { publish: { queue: q }, expect: {} }", "[0].expect: is empty"),
    ("- { publish: { queue: q }, expect: { rout: a } }", "did you mean route?"),
    ("- { publish: { queue: q, route: r }, expect: { route: a } }", "has no clear destination"),
    ("- { publish: { queue: q, routing_key: r }, expect: { route: a } }", "has no clear destination"),
    ("- { publish: { queue: q, size: -1 }, expect: { route: a } }", "[0].publish.size: '-1'"),
    ("- { publish: { queue: q }, expect: { steps: a } }", "must be a list of steps"),
    ("- {\u00a0publish: { queue: q }, expect: { route: a } }", "no-break space")])
def test_loader_and_schema_refuse_a_wrong_file(check, text, said):
    code, printed = check("--tests c.yaml", c=text)
    assert code == 2 and said in printed, printed
    assert not jsonschema.Draft7Validator(SCHEMA).is_valid(yaml.safe_load(text))


def test_a_missing_tests_file_is_no_failed_case(check):
    code, said = check("--tests gone.yaml")
    assert code == 2 and "gone.yaml: cannot be read" in said


def test_json_keeps_its_keys(check):
    code, said = check("--json --tests c.yaml", HOST + SWAPPED, c=CASES)
    assert code == 1 and list(json.loads(said)) == ["ok", "lines", "errors"]


def test_strict_fails_on_a_warning(check):
    assert check("--no-secrets --strict")[0] == 0
    assert check("--strict")[0] == 1, "this host lacks the store's folder"
    assert check("--no-secrets", HOST + SWAPPED)[0] == 0
    code, said = check("--no-secrets --strict", HOST + SWAPPED)
    assert code == 1 and "new.yaml:8:5: routes[1]: route 'refunds' never matches" in said


TRACKED = "pipelines: { p: { steps: [a], track: true } }\n"


@pytest.mark.parametrize("text", [
    "broker: { url: '${UNSET}' }\nhttp: { enabled: true }\nspool: {}\n" + TRACKED,
    "broker: { url: '${UNSET}' }\nlisten: [{ tcp: 5673 }]",
    "broker: { url: 'amqp://app:${file:/nowhere/p}@${UNSET}:${UNSET}' }\n" + TRACKED,
    "broker: { url: amqp://h, username: '${UNSET}', password: '${file:/nowhere/p}' }\n" + TRACKED,
    "broker: { url: amqps://h, tls: { ca: /nowhere/a, cert: /nowhere/c, key: /nowhere/k } }\n" + TRACKED,
    *("broker: { url: amqp://h }\nstores: { s: { retention: 9d, " + keys + " } }" for keys in [
        "type: s3, bucket: '${UNSET}', access_key: '${UNSET}', secret_key: '${file:/nowhere/s}'",
        "type: azure, container: abc, connection_string: '${UNSET}'",
        "type: azure, container: abc, account: '${UNSET}', key: '${UNSET}'",
        "type: filesystem, path: /a, encrypt: { recipients: ['${UNSET}'], identities: ['${file:/nowhere/i}'] }"]),
    "broker: { url: amqp://h }\nroutes: [{ name: a, match: { exchange: '${UNSET}' } }, { name: b }]"])
def test_missing_secrets_pass_only_when_asked(check, text):
    assert check("", text)[0] == 2
    code, said = check("--no-secrets --strict", text)
    assert code == 0 and re.search(r"not checked +new.yaml:\d+:\d+: \S+: lacks ", said), said


@pytest.mark.parametrize("text", [
    "broker: { url: '${UNSET}', heartbeet: 1s }", "broker: { url: '${UNSET' }", "broker: { url: '${}' }",
    "broker: { url: '${UNSET}' }\ninclude: [gone.yaml]", "broker: { url: 'amqp://h/${UNSET}' }\n" + TRACKED])
def test_without_secrets_the_rest_is_still_checked(check, text):
    assert check("--no-secrets", text)[0] == 2


def test_a_shared_file_is_checked_alone(check):
    needs = ROUTES + "  - { name: scans, durability: spool, claim_check: { store: scans } }\n"
    code, said = check("--shared --strict", needs.replace("advance: ack", "advance: ack, track: true"))
    assert code == 0 and "'scans' matches every publish" in said and "broker  " not in said, said
    for text, words in [(HOST + ROUTES, "new.yaml:1:1: broker: unknown key"),
                        (ROUTES.replace("pay", "'${HOME}'"), "only in the main file"), ("", "is empty")]:
        code, said = check("--shared", text)
        assert code == 2 and words in said
    code, said = check("--shared --strict", ROUTES.replace("pipeline: refund", "pipeline: elsewhere"))
    assert code == 1 and "'elsewhere' is not in this file" in said


@pytest.mark.parametrize("pipeline, said", [("refund", "only the file that includes"), ("other", "this file lacks")])
def test_no_case_passes_on_what_a_shared_file_cannot_know(check, pipeline, said):
    code, printed = check("--shared --tests c.yaml", ROUTES.replace("pipeline: refund", f"pipeline: {pipeline}"),
                          c="- { publish: { route: refunds, size: 2MiB }, expect: { store: none } }")
    assert code == 1 and said in printed


def test_explain_leaves_the_store_of_a_shared_route_open(check):
    check("--shared", ROUTES)
    said = run_cli("explain", "new.yaml", "--shared", "--route", "orders", "--size", "1GiB").stdout
    assert "body     1 GiB: the file that includes this one decides" in said


def test_the_kubernetes_example_passes_its_tests():
    example = ROOT / "deploy" / "kubernetes" / "example"
    cases = example / "pipelines.tests.yaml"
    jsonschema.validate(yaml.safe_load(cases.read_text()), SCHEMA)
    done = run_cli("check", "--shared", "--strict", example / "pipelines.yaml", "--tests", cases)
    assert done.returncode == 0 and "3 of 3" in done.stdout, done


@pytest.mark.parametrize("was, now, code, said", [
    ("pay", "pay, mail", 0, "changes       none that concern messages under way\n"),
    ("pay", "refund", 1, "at risk       step 'pay' was removed from pipeline 'refund'"),
    ("1s, 1m", "1s", 0, "changes       step 'reserve' of pipeline 'fulfilment' no longer has the delay 1m"),
    ("30d", "7d", 1, "at risk       store 'claims' now keeps payloads for 7d instead of 30d")])
def test_against_fails_only_if_strict_and_runs_could_be_stranded(check, was, now, code, said):
    files = {"old": HOST.replace("127.0.0.1", "${UNSET}") + ROUTES, "new": (HOST + ROUTES).replace(was, now)}
    assert check("--no-secrets --against old.yaml", **files)[0] == 0
    strict, printed = check("--no-secrets --strict --against old.yaml", **files)
    assert strict == code and printed.startswith("not checked   old.yaml:1:16: ") and said in printed, printed


@pytest.mark.parametrize("value, key", [
    ("ack", "pipelines.fulfilment.advance"), ("1m", "pipelines.fulfilment.retry"), ("30d", "stores.claims.retention")])
def test_a_value_that_only_one_file_lacks_is_not_called_unchanged(check, value, key):
    words, known = "--no-secrets --strict --against old.yaml", HOST + ROUTES
    unknown = known.replace(f" {value}", " '${UNSET}'")
    for which, new, old in [("old", known, unknown), ("new", unknown, known)]:
        code, said = check(words, new, old=old)
        assert code == 1 and f"at risk       {key} lacks ${{UNSET}} in the {which} file" in said, said
    assert "none that concern" in check(words, unknown, old=unknown)[1]


def test_an_identity_that_cannot_be_read_may_be_added_but_not_removed(check):
    def having(*files):
        identities = json.dumps([f"${{file:/nowhere/{file}}}" for file in files])
        return HOST.replace("30d", f"30d, encrypt: {{ identities: {identities} }}")
    words = "--no-secrets --against old.yaml"
    assert "none that concern" in check(words, having("b", "a"), old=having("a"))[1]
    assert "identities lacks ${file:/nowhere/a} in the old" in check(words, having("b"), old=having("b", "a"))[1]


def test_a_new_rule_takes_delays_from_the_rule_below_it(check):
    old = 'queues:\n  - { match: "jobs.#", retry: [1s, 1m] }\n'
    new = old.replace(":\n", ":\n  - { match: jobs.mail, retry: [1s] }\n")
    assert "messages in 'bellhop.wait.1m.jobs.mail'" in check("--shared --against old.yaml", new, old=old)[1]


def test_the_old_file_may_come_from_a_pipe_and_must_be_right(check):
    assert check("--against old.yaml", old="broker: 1")[0] == 2
    check("--shared", ROUTES.replace("pay", "refund"))
    done = run_cli("check", "--shared", "new.yaml", "--against", "-", "--strict", input=ROUTES)
    assert done.returncode == 1 and "step 'pay' was removed" in done.stdout


def test_an_include_of_both_files_is_not_called_unchanged(check):
    main = HOST + "include: [shared.yaml]"
    assert "not checked   both files include 'shared.yaml'" in check("--against old.yaml", main, old=main,
                                                                     shared=ROUTES)[1]


def arrows_of(graph):
    names = dict(re.findall(r'^  (n\d+)[([{]+"([^"<]*)', graph, re.M))
    return {(names[start], label, names[end])
            for start, label, end in re.findall(r'^  (n\d+) [-=.]+>(?:\|"(.*)"\|)? (n\d+)$', graph, re.M)}


def test_the_graph_has_routes_steps_undos_and_dead_letters(check):
    code, graph = check("--graph --no-secrets")
    assert code == 0 and graph.startswith("flowchart LR\n")
    assert arrows_of(graph) == {
        ("route orders", "", "reserve"), ("reserve", "ack", "dispatch"), ("dispatch", "ack", "done"),
        ("reserve", "fails", "fulfilment.reserve.dlq"), ("dispatch", "fails", "reserve.undo"),
        ("reserve.undo", "ack", "fulfilment.failed"), ("reserve.undo", "fails", "fulfilment.reserve.undo.dlq"),
        ("route refunds", "", "check"), ("check", "publish", "pay"), ("pay", "publish", "done"),
        ("check", "fails", "left to the broker"), ("pay", "fails", "left to the broker")}


def test_new_runs_pass_a_retired_step_by(check):
    steps = "[a, { name: old, retired: true, undo: true }, b]"
    text = f"pipelines: {{ p: {{ declare: true, advance: publish, steps: {steps} }} }}"
    assert {("a", "publish", "b"), ("old, retired", "publish", "b"), ("b", "fails", "p.b.dlq")} < arrows_of(
        check("--graph --shared", text)[1])


@pytest.mark.parametrize("name", ['a"]; click n1', "<img src=x>", "`**a**`", "_a_", "%%{init}", "#35;", "www.a.bc",
                                  "1. a", "$$a$$", "fa:fa-bell", "a&amp;b", "größe"])
def test_names_stay_text_in_the_graph(check, name):
    graph = check("--graph --shared", json.dumps({"pipelines": {"p": {"steps": [name]}}}))[1]
    [label] = re.findall(r'^  n1\["(.*)"\]$', graph, re.M)
    assert re.fullmatch(r"([^\W_]| |#\d+;|(?<!www)\b[-.]\b)*", label)
    assert re.sub(r"#(\d+);", lambda entity: chr(int(entity[1])), label) == name


def test_a_matched_header_is_shown_as_it_is_written(check, tmp_path):
    (tmp_path / "token").write_text("sesame")
    text = HOST + "routes: [{ name: a, match: { headers: { token: '${file:token}' } }, to: { exchange: e } }]"
    outputs = [check("", text)[1], check("--graph", text)[1],
               *(run_cli("explain", "new.yaml", "--exchange", "e", *more).stdout for more in ([], ["--json"]))]
    for said in outputs:
        assert "sesame" not in said and re.search(r"file(:|#58;)token", said), said
    assert run_cli("explain", "new.yaml", "--exchange", "e", "-H", "token=sesame").stdout.startswith("route    a ")


@pytest.mark.parametrize("words", ["--graph --tests new.yaml", "--no-secrets --broker", "--shared --stores"])
def test_flags_that_exclude_each_other(check, words):
    code, said = check(words)
    assert code == 2 and "exclude" in said


def test_the_help_lists_every_command_under_a_task():
    listed = run_cli("--help").stdout.split("Subcommands:\n")[1].split("\n\nThe configuration")[0]
    groups = [group.strip("\n").split("\n") for group in re.split(r"\n(?= \w)", listed)]
    assert len(groups) > 4 and all(re.fullmatch(r" \w.*:", group[0]) for group in groups)
    known = run_cli("nothing").stderr.split("Commands:")[1].split("`")[0].split()
    assert sorted(line.split()[0] for group in groups for line in group[1:]) == sorted(known)
