"""What `bellhop topology` prints leaves other teams' queues alone, fits the broker, and serves several services."""

import json
import re

import pytest

from support.bellhop import run_cli
from support.locked_broker import LockedBroker, findings, printed

STEPS = {"advance": "publish",
         "retry": ["10s", "1m"], "steps": ["validate", {"name": "reserve", "undo": True},
                                           {"name": "charge", "undo": True}, "dispatch"]}
OWN = [f"billing.{name}" for name in "invoices refunds reminders statements mandates disputes exports receipts".split()]
RULE = [{"match": "billing.*", "retry": ["10s"]}]


@pytest.fixture
def file(tmp_path):
    def write(name="service", topology="external", **sections):
        path = tmp_path / f"{name}.yaml"
        path.write_text(json.dumps({"broker": {"url": "amqp://app:word@127.0.0.1:1/shop", "topology": topology},
                                    **sections}))
        return path
    return write


@pytest.fixture
def shop(rabbit, bellhop, tmp_path):
    with LockedBroker(rabbit, bellhop, tmp_path) as made:
        yield made


def covered(definitions, names):
    return [name for name in names if any(re.search(each["pattern"], name) for each in definitions["policies"])]


def test_imports_spare_neighbours_each_other_and_the_former_policy(shop):
    def policy_of(queue):
        return shop.node.eval(f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"{shop.vhost}">>, queue, '
                              f'<<"{queue}">>)), binary_to_list(rabbit_policy:name(Q)).').strip('"')
    for queue in "payments.dlq", "loans.theirs.dlq", "till", *OWN[:2]:
        shop.queue(word=queue)
    shop.set_policy("dlq$", {"message-ttl": 1000})
    shop.sidecar(None, start=False, pipelines={"loans": {"advance": "publish",
                                                         "steps": ["scan", {"name": "pay", "queue": "till"}]}})
    for queue in OWN[:2]:
        last = shop.sidecar({"serves": [queue]}, start=False, queues=[{"match": "#", "timeout": "1m", "retry": ["1s"]}])
    expected = {"payments.dlq": "p", "loans.theirs.dlq": "p", "loans.scan.dlq": "bellhop-dlq loans",
                "till.dlq": "bellhop-dlq loans", "till.parked": "bellhop-parked",
                **{f"{queue}.dlq": f"bellhop-dlq-queue {queue}" for queue in OWN[:2]}}
    assert {queue: policy_of(queue) for queue in expected} == expected

    shop.node.eval(f'ok = rabbit_policy:set(<<"{shop.vhost}">>, <<"bellhop-keep">>, <<"[.](dlq|parked)$">>, '
                   '[{<<"overflow">>, <<"reject-publish">>}], 1000, <<"queues">>, <<"test">>).')
    shop.import_for(last)
    assert set(map(policy_of, expected)) == {"bellhop-keep"}


def test_an_import_without_a_step_leaves_its_dead_letters_covered(shop):
    shop.queue(word="till")
    shop.set_policy(".*", {"message-ttl": 1000})
    for steps in ["scan", {"name": "book", "undo": True}, {"name": "pay", "queue": "till"}], ["scan"]:
        shop.sidecar(None, start=False, pipelines={"loans": {"advance": "publish", "steps": steps}})
    policies = dict(shop.node.rows("list_queues", "-p", shop.vhost, "name", "policy"))
    assert {queue: policy for queue, policy in policies.items() if queue.endswith(".dlq")} == {
        "loans.scan.dlq": "bellhop-dlq loans",
        **{f"{queue}.dlq": f"bellhop-dlq-step {queue}" for queue in ("loans.book", "loans.book.undo", "till")}}


@pytest.mark.parametrize("match, queues", [("a.b", "a.b"), ("a.*", "a.b"), ("a.#", "a a.b a.b.c"), ("#.b", "a.b b")])
def test_a_rules_policy_covers_what_it_matches_and_a_wildcard_is_warned_of(file, match, queues):
    done = run_cli("topology", file(queues=[{"match": match, "retry": ["1s"]}, {"match": "a-b"}]))
    names = [queue + end for queue in ("a", "a.b", "a.b.c", "b", "a-b", "ab") for end in ("", ".dlq")]
    assert covered(json.loads(done.stdout), names) == [queue + ".dlq" for queue in queues.split()]
    assert ("other teams" in done.stderr) == (match != "a.b")
    publisher = printed(file(queues=[{"match": match, "retry": ["1s"]}], role={"starts": []}))
    assert covered(publisher, names) == (["a.b.dlq"] if match == "a.b" else [])


@pytest.mark.parametrize("topology", ["external", "declared"])
@pytest.mark.parametrize("kept", ["classic", "quorum"])
def test_a_long_roles_patterns_grant_what_its_parts_do_and_no_other_queue(file, topology, kept):
    def granted(queues):
        return printed(file(topology=topology, kept_queues=kept, queues=RULE, role={"serves": queues}), "--permissions")
    parts = [granted([queue]) for queue in OWN]
    plain = [queue + end + tool for queue in (*OWN, "billing.theirs", "bellhop", "amq.default")
             for end in ("", ".dlq", ".parked") for tool in ("", ".bellhop-lock", ".bellhop-probe")]
    for kind, pattern in granted(OWN).items():
        assert len(pattern) <= 1024
        for prefix in "", "bellhop.return.", "bellhop.lock.", "bellhop.wait.5s.":
            needed = {name for name in plain if any(re.search(part[kind], prefix + name) for part in parts)}
            given = {name for name in plain if re.search(pattern, prefix + name)}
            assert needed <= given and "billing.theirs" not in given and (prefix or needed == given)


def test_the_broker_takes_the_patterns_of_a_pipeline_with_undos(shop):
    daemon = shop.sidecar(None, start=False, pipelines={"fulfilment": {**STEPS, "retry": []}})
    assert findings(daemon, "fail") == []


def test_many_pipelines_without_a_role_get_prefixes(file):
    granted = printed(file(pipelines={f"fulfilment{n}": STEPS for n in range(10)}), "--permissions")
    assert max(map(len, granted.values())) <= 1024
    for kind, prefix in ("read", ""), ("read", "bellhop.lock."), ("write", "bellhop.return."):
        assert re.search(granted[kind], prefix + "fulfilment9.charge.undo")
        assert not re.search(granted[kind], prefix + "fulfilment99.charge")


def test_a_pattern_that_cannot_fit_is_printed_with_a_warning(file):
    names = [f"{n}-{'x' * 40}" for n in range(30)]
    path = file(role={"serves": names}, pipelines={"p": {"advance": "publish", "steps": names}})
    for flags, said in (["--permissions"], "for read has"), ([], "of policy `bellhop-dlq p` has"):
        done = run_cli("topology", path, *flags)
        assert done.returncode == 0 and names[-1] in done.stdout and said in done.stderr


def test_several_files_give_one_set(file):
    files = [file(step, pipelines={"p": {"advance": "publish",
                                         "steps": ["a", step]}}, role={"serves": [f"p.{step}"]}) for step in "bc"]

    def resources(*paths):
        items = printed(*paths, "--format", "operator", "--cluster", "infra/main")["items"]
        assert all(each["spec"]["rabbitmqClusterReference"] == {"namespace": "infra", "name": "main"} for each in items)
        return sorted((each["kind"], each["metadata"]["name"]) for each in items)
    assert resources(*files) == sorted({*resources(files[0]), *resources(files[1])})
    assert covered(printed(*files), ["p.b.dlq", "p.c.dlq", "p.d.dlq"]) == ["p.b.dlq", "p.c.dlq"]
    assert printed(files[0], files[0]) == printed(files[0])
    assert [step for step in "abc" if re.search(printed(*files, "--permissions")["read"], f"p.{step}")] == ["b", "c"]
    assert "arguments of queue bellhop.parked" in run_cli("topology", *files, file(kept_queues="quorum")).stderr


@pytest.mark.parametrize("cluster", ["/main", "infra/", "a/b/c"])
def test_a_malformed_cluster_is_refused(file, cluster):
    done = run_cli("topology", file(), "--format", "operator", "--cluster", cluster)
    assert done.returncode == 2 and "NAMESPACE/NAME" in done.stderr
