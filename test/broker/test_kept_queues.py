"""The queues in which bellhop keeps messages: their type, the policies that protect them, and what is left over."""

import json
import re
import shlex

import pytest

from support import amqp
from support.bellhop import run_cli
from support.claims import MISSING, claim
from support.http import Door
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, nack, verdict
from support.stuck_shop import broker_of

UNLIMITED = {"x-queue-type": "quorum", "x-delivery-limit": 2**31 - 1}
CLASSIC = {"x-queue-type": "classic"}


@pytest.fixture
def site(own_site):
    return own_site


def cli(daemon, *words, code=0):
    done = run_cli(*words, "--config", daemon.config_path, timeout=TIMEOUT_S)
    assert done.returncode == code, done
    return done


def doctor(daemon, check):
    done = run_cli("doctor", "--json", "-c", daemon.config_path, timeout=TIMEOUT_S)
    lines = map(json.loads, done.stdout.splitlines())
    return [(line["result"], line["text"]) for line in lines if line["check"] == check]


def has_arguments(site, queue, arguments):
    assert site.count(queue) is not None
    try:
        site.direct.client.channel().declare(queue, durable=True, arguments=arguments)
    except amqp.ChannelClosed:
        return False
    return True


def commands_in(text):
    return [shlex.split(line) for line in re.findall("rabbitmqctl (set_policy .*)", text)]


def test_quorum_ones_are_declared_at_the_first_need_and_outlast_any_number_of_looks(bellhop, site):
    queue = site.queue()
    daemon = bellhop({"broker": broker_of(site), "kept_queues": "quorum", "queues": [{"match": queue, "retry": []}],
                      "http": {"enabled": True, "consume": ["#"]}})
    site.put(queue, claim(MISSING), b"first", b"second", b"third")
    worker = site.channel(daemon.socket)
    for _ in range(2):
        assert verdict(worker, "bellhop.fail", worker.get_wait(queue, no_ack=False)) == "ack"
    door = Door(daemon.socket)
    lease = door.post(f"/v1/queues/{queue}/receive?wait=25s&lease=60s").headers["bellhop-lease"]
    assert door.post(f"/v1/leases/{lease}/park").status == 204
    for kept in (".dlq", ".parked"):
        site.wait_count(queue + kept, 2)
        assert has_arguments(site, queue + kept, UNLIMITED)
    for _ in range(22):  # more than the default delivery limit
        done = cli(daemon, "peek", queue + ".dlq", "--body")
        assert "quorum queue" in done.stdout and "    first\n" in done.stdout and done.stderr == ""
    assert cli(daemon, "replay", queue + ".dlq").stderr == ""
    assert [site.direct.get_wait(queue).body for _ in range(2)] == [b"first", b"second"]


@pytest.mark.parametrize("kept, there, declared", [("quorum", CLASSIC, UNLIMITED), ("classic", UNLIMITED, CLASSIC)])
def test_one_of_the_other_type_is_used_and_is_no_fault(bellhop, site, kept, there, declared):
    site.direct.declare("p.a.dlq", durable=True, arguments=there)
    daemon = bellhop({"broker": broker_of(site), "kept_queues": kept,
                      "pipelines": {"p": {"steps": ["a"], "declare": True, "payload": "change"}}})
    daemon.wait_log("pipelines declared .*refused=0", TIMEOUT_S)
    assert "other arguments" not in daemon.log and has_arguments(site, "p.a.parked", declared)
    assert re.search(r"queue p\.a\.dlq: .*is used as it is\n", cli(daemon, "check", "--broker").stdout)
    assert doctor(daemon, "topology") == []
    site.put("p.a", b"job")
    worker = site.worker(daemon, "p.a")
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    site.wait_count("p.a.dlq", 1)


def test_a_quorum_one_with_a_delivery_limit_is_a_warning(bellhop, site):
    site.direct.declare("p.a.dlq", durable=True, arguments={"x-queue-type": "quorum"})
    daemon = bellhop({"broker": broker_of(site), "kept_queues": "quorum",
                      "pipelines": {"p": {"steps": ["a"], "declare": True}}}, start=False)
    assert "drops a message at its delivery limit" in cli(daemon, "check", "--broker").stdout
    [(result, text)] = doctor(daemon, "topology")
    assert result == "warn" and "p.a.dlq" in text


def test_a_file_without_pipelines_gets_the_policy_for_its_parked_messages(bellhop, site):
    [command] = commands_in(cli(bellhop({"broker": broker_of(site)}, start=False), "check", "--broker").stdout)
    names = ["bellhop.parked", "jobs.parked", "bellhop.wait.1s.jobs", "jobs.dlq", "jobs", "jobs.dlq.mine", "pay.failed"]
    assert [name for name in names if re.search(command[-2], name)] == names[:3]


def test_the_advised_policies_outrank_a_catch_all_and_not_one_another(bellhop, site):
    site.node.ctl("set_policy", "-p", site.vhost, "all", "^(?!p\\.theirs$)", '{"message-ttl":600000}')
    site.direct.declare("p.theirs", durable=True, arguments={"x-queue-type": "quorum"})
    site.direct.declare("p.a.parked", durable=True, arguments=UNLIMITED)
    steps = [{"name": "a", "retry": ["1h"], "undo": True}, "theirs"]
    daemon = bellhop({"broker": broker_of(site), "pipelines": {"p": {"advance": "publish",
                                                                     "steps": steps, "declare": True}}})
    daemon.wait_log("pipelines declared .*refused=0", TIMEOUT_S)
    commands = commands_in(cli(daemon, "check", "--broker", code=1).stdout)
    assert commands_in("\n".join(text for _, text in doctor(daemon, "policy"))) == commands[1:]
    for command in commands:
        site.node.ctl(*command)
    dead, parked = ([f"p.{step}.{kind}" for step in ("a", "a.undo", "theirs")] for kind in ("dlq", "parked"))
    assert dict(site.node.rows("list_queues", "-p", site.vhost, "name", "policy")) == {
        **dict.fromkeys([*parked, "bellhop.wait.1h.p.a", "bellhop.wait.1h.p.a.undo"], "bellhop-parked"),
        **dict.fromkeys(dead, "bellhop-dlq p"),
        "p.failed": "bellhop-keep p.failed", "p.a": "bellhop-steps p", "p.a.undo": "bellhop-steps p",
        "p.theirs": "dead-letter p.theirs"}

    # The step's queue now keeps a dead letter that no queue takes.
    site.direct.call("queue.delete", queue="p.a.dlq")

    def is_kept():
        site.put("p.a", b"job")
        nack(site.direct, site.direct.get_wait("p.a", no_ack=False), requeue=False)
        held = site.node.eval(f'Name = rabbit_misc:r(<<"{site.vhost}">>, queue, <<"p.a">>), '
                              '{ok, Q} = rabbit_amqqueue:lookup(Name), '
                              '{ok, {_, {Count, _}}, _} = ra:local_query(amqqueue:get_pid(Q), '
                              'fun rabbit_fifo:query_stat_dlx/1), Count.')
        return int(held) > 0
    wait_until(is_kept, TIMEOUT_S, "a dead letter that waits")


def test_doctor_names_what_a_queue_has_left_and_deletes_nothing(bellhop, site):
    named, staying, matched = (site.queue(word=word) for word in ("named", "staying", "jobs"))
    rules = [{"match": each, "retry": ["1h"]} for each in (named, staying, "jobs.*")]
    daemon = bellhop({"broker": broker_of(site), "queues": rules})
    for queue in (named, staying, matched):
        site.put(queue, b"retried", b"failed")
        worker = site.worker(daemon, queue)
        for exchange in ("bellhop.retry", "bellhop.fail"):
            assert verdict(worker, exchange, worker.deliver()) == "ack"
        worker.close()
    for queue in (named, matched):
        site.direct.call("queue.delete", queue=queue)

    def left():
        found = {re.search("queue '(.*?)' is gone", text)[1]: text for result, text in doctor(daemon, "leftovers")
                 if result == "warn"}
        return len(found) >= 2 and found
    found = wait_until(left, TIMEOUT_S, "the running bellhop's dead letters")
    assert set(found) == {named, matched}
    for queue, text in found.items():
        for item in (f"queue bellhop.wait.1h.{queue}", f"exchange bellhop.wait.1h.{queue}",
                     f"exchange bellhop.return.{queue}", f"queue {queue}.dlq (1 message)"):
            assert item in text
        assert site.count(f"bellhop.wait.1h.{queue}") is not None and site.count(queue + ".dlq") == 1
