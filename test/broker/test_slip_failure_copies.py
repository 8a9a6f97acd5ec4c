"""A copy of an input that goes to its step's `fails_to` fails the attempt. clients/ has the frameworks."""

import json

import pytest

from support import amqp, slips
from support.bellhop import run_cli
from support.claims import body_of
from support.fleet import status_of
from support.plain_steps import finish, round_trip
from support.retries import ATTEMPT, REASON, nack, publish
from support.runs import fresh_site

LARGE = body_of(300_000)
BY_MEMBER = {"id": {"json": "id"}}


@pytest.fixture
def errors(site):
    return site.queue(word="errors")


@pytest.fixture
def failing(fleet, errors):
    """failing(rule, step, **pipeline) is a pipeline whose step a fails to the queue `errors`."""
    def make(rule=None, step=None, **keys):
        rule = {"exchange": "", "routing_key": errors, **(rule or {})}
        return fleet({"fails_to": [rule], **(step or {})}, {}, **{"retry": ["10ms"], **keys})
    return make


def slip_of(got):
    return {name: value for name, value in got.headers.items() if name.startswith("x-acemq-route")}


def task(identity, tries=0, padding=""):
    """What precedes the id looks like it, but is nested or in a string."""
    return json.dumps({"args": [{"id": "inner"}, '\\","id":"quoted', padding], "tries": tries, "id": identity}).encode()


def assert_retried(line, worker, errors, body):
    again = worker.deliver()
    assert (again.headers[ATTEMPT], line.site.count(line.queue("b"))) == (2, 0)
    finish(worker, again)
    assert (line.take("b").body, line.site.count(errors)) == (body, 0)
    return again


def assert_passed(line, worker, got, errors):
    worker.ack(got.delivery_tag)
    assert line.raw("b").headers.get(ATTEMPT, 1) == 1
    line.site.wait_count(errors, 1)


@pytest.mark.parametrize("body", [b"x", b"\xac\x01\x01 looks framed", LARGE], ids=["tiny", "framed", "claim"])
@pytest.mark.parametrize("proof", ["id", "slip", "connection"])
def test_a_copy_is_dropped_and_fails_the_attempt(failing, errors, body, proof):
    line = failing()
    line.start(body, message_id="m-1")
    worker = line.worker()
    got = worker.deliver()
    channel, copy, properties = {"id": (line.channel, b"another body", {"message_id": "m-1"}),
                                 "slip": (line.channel, body, {"headers": slip_of(got)}),
                                 "connection": (worker, body, {})}[proof]
    assert publish(channel, "", errors, copy, **properties) == "ack"
    worker.ack(got.delivery_tag)
    assert errors in assert_retried(line, worker, errors, body).headers[REASON]


@pytest.mark.parametrize("step", [{"advance": "reply"}, {"payload": "none"}], ids=["reply", "withheld"])
@pytest.mark.parametrize("requeue", [None, False, True], ids=["late ack", "reject", "requeue"])
def test_the_workers_settlement_is_ignored(failing, errors, step, requeue):
    line = failing(step=step)
    line.start(b"order", message_id="m-1")
    worker = line.worker()
    got = worker.deliver()
    assert publish(worker, "", errors, got.body, message_id="m-1", headers={"MT-Fault-Message": "no funds"}) == "ack"
    if requeue is not None:
        nack(worker, got, requeue)
    assert assert_retried(line, worker, errors, b"order").headers[REASON] == "no funds"
    if requeue is None:
        worker.ack(got.delivery_tag)
    round_trip(worker)


def test_a_reply_in_the_same_write_as_the_copy_does_not_complete_the_step(failing, errors):
    line = failing(step={"advance": "reply"})
    line.start(b"order", message_id="m-1")
    worker = line.worker()
    got = worker.deliver()
    channel = worker.client.channel()
    frames = [*channel.publish_frames("", errors, got.body, message_id="m-1"),
              *channel.publish_frames("", got.properties["reply_to"], b"fault")]
    worker.client.send_raw(b"".join(frames))
    worker.ack(got.delivery_tag)
    assert_retried(line, worker, errors, b"order")


def test_a_copy_leaves_an_input_alone_that_a_transaction_has_settled(failing, errors):
    line = failing(step={"advance": "publish"})
    line.start(b"order", message_id="m-1")
    worker = line.channel.client.channel()
    got = worker.get_wait(line.queue("a"), no_ack=False)
    worker.call("tx.select")
    worker.ack(got.delivery_tag)
    assert publish(line.channel, "", errors, got.body, message_id="m-1") == "ack"
    worker.call("tx.rollback")
    worker.close()
    line.site.wait_count(line.queue("a"), 1)


def test_without_retry_a_copy_starts_the_undo_and_one_there_is_a_dead_letter(fleet, errors):
    keys = {"fails_to": [{"exchange": "amq.*"}]}
    line = fleet({"undo": True, **keys}, keys)
    line.start(b"order")
    line.finish("a")
    for stop in "b", "a.undo":
        got = line.take(stop)
        assert publish(line.channel, "amq.direct", errors, got.body, **got.properties) == "ack"
        line.channel.ack(got.delivery_tag)
    assert "amq.direct" in str(line.raw("a.undo.dlq").headers)


@pytest.mark.parametrize("padding", ["", "x" * 1_500_000], ids=["small", "claim"])
def test_an_id_in_a_json_body_finds_the_input(failing, errors, padding):
    line = failing(BY_MEMBER)
    line.start(task("t-1", 0, padding), task("t-2", 0, padding))
    worker = line.worker()
    first, second = worker.deliver(), worker.deliver()
    assert publish(line.channel, "", errors, task("t-2", 1, padding), message_id="made by its library") == "ack"
    worker.ack(second.delivery_tag, multiple=True)
    again = worker.deliver()  # the broker's answers to the hop may be behind it
    assert line.take("b").body == first.body
    assert (again.body, again.headers[ATTEMPT], line.site.count(errors)) == (second.body, 2, 0)


@pytest.mark.parametrize("what", ["other id", "other run", "other body", "other claim", "empty body", "no slip",
                                  "other member", "no member", "transaction", "no run"])
def test_any_other_publish_passes(failing, site, errors, what):
    body = {"empty body": b"", "other claim": LARGE}.get(what, task("t-1"))
    line = failing(BY_MEMBER if "member" in what else {})
    if what == "no run":
        site.put(line.queue("a"), body, message_id="m-1")
    else:
        line.start(body, message_id="m-1")
    worker = line.worker()
    got = worker.deliver()
    slip = {"headers": slip_of(got)}
    channel, sent, properties = {
        "other id": (worker, body, {**slip, "message_id": "m-2"}),
        "other run": (worker, body, {"headers": slips.declared(["x"], 0, "other"), "message_id": "m-1"}),
        "other body": (worker, task("t-2"), slip), "other claim": (worker, LARGE[:-1] + b"!", slip),
        "empty body": (worker, body, slip), "no slip": (line.channel, body, {}),
        "other member": (worker, task("t-2"), {"message_id": "m-1"}), "no member": (worker, b"\xac\x01\x01 text", {}),
    }.get(what, (worker, body, {"message_id": "m-1"}))
    if what == "transaction":
        channel = worker.client.channel()
        channel.call("tx.select")
        channel.publish("", errors, sent, **properties)
        channel.call("tx.commit")
    else:
        assert publish(channel, "", errors, sent, **properties) == "ack"
    assert_passed(line, worker, got, errors)
    assert line.channel.get_wait(errors).body == sent


@pytest.mark.parametrize("other", ["user", "virtual host"])
def test_a_copy_comes_from_the_workers_user_and_virtual_host(failing, rabbit, site, name, errors, other):
    line = failing()
    daemon = line.sidecar(broker={"url": rabbit.url}, http={"enabled": False})
    line.start(b"order", message_id="m-1")
    worker = line.worker(daemon)
    got = worker.deliver()
    if other == "user":
        rabbit.add_user(name("stranger"), "secret", vhost=site.vhost)
        stranger = site.channel(daemon.socket, username=name("stranger"), password="secret")
        assert publish(stranger, "", errors, got.body, **got.properties) == "ack"
        assert site.count(errors) == 1
    else:
        with fresh_site(rabbit, name) as elsewhere:
            elsewhere.queue(word="errors")
            assert publish(elsewhere.channel(daemon.socket), "", errors, got.body, **got.properties) == "ack"
            assert elsewhere.count(errors) == 1
    worker.ack(got.delivery_tag)
    assert line.raw("b").headers.get(ATTEMPT, 1) == 1


def test_of_several_inputs_that_fit_the_next_one_settled_has_failed(failing, errors):
    line = failing()
    line.start(*[b"same"] * 4)
    worker = line.worker()
    got = [worker.deliver() for _ in range(4)]

    def ack(index):
        return amqp.method_frame(worker.number, "basic.ack", delivery_tag=got[index].delivery_tag)
    copy = b"".join(worker.publish_frames("", errors, b"same"))
    worker.client.send_raw(ack(1) + copy + ack(2) + ack(0) + copy + ack(3))
    runs = [each.headers[slips.RUN] for each in got]
    assert {worker.deliver().headers[slips.RUN] for _ in range(2)} == {runs[2], runs[3]}
    assert {line.raw("b").headers[slips.RUN] for _ in range(2)} == {runs[0], runs[1]}
    assert line.site.count(errors) == 0


def test_an_ack_waits_for_a_copy_that_it_has_overtaken(failing, errors):
    line = failing()
    line.start(b"order")
    worker = line.worker()
    got = worker.deliver()
    worker.client.send_raw(amqp.method_frame(worker.number, "basic.ack", delivery_tag=got.delivery_tag) +
                           b"".join(worker.publish_frames("", errors, got.body)))
    assert_retried(line, worker, errors, b"order")


@pytest.mark.parametrize("end", ["whole", "cut off", "another body", "stalled"])
def test_an_ack_waits_for_a_publish_that_may_be_a_copy(failing, site, errors, end):
    line = failing(config={"consume": {"hold_max": "1s"}} if end == "stalled" else None)
    line.start(LARGE)
    worker, other = line.worker(), site.channel(line.daemon.socket)
    got, beside = worker.deliver(), other.client.channel()
    body = LARGE[:-1] + b"!" if end == "another body" else LARGE
    *first, last = other.publish_frames("", errors, body, headers=slip_of(got))
    other.client.send_raw(b"".join(first))
    round_trip(beside)
    worker.ack(got.delivery_tag)
    round_trip(worker)
    if end != "stalled":
        other.client.abort() if end == "cut off" else other.client.send_raw(last)
    if end == "another body":
        assert line.raw("b").headers.get(ATTEMPT, 1) == 1
        site.wait_count(errors, 1)
    else:
        assert_retried(line, worker, errors, LARGE)


def test_a_copy_to_the_own_queue_starts_no_run_and_a_new_job_does(fleet, site):
    queue = site.name("jobs")
    line = fleet({"queue": queue, "fails_to": [{"exchange": "", "routing_key": queue + ".#"}]}, {}, retry=["10ms"])
    daemon = line.sidecar(routes=[{"name": "jobs", "match": {"exchange": "", "routing_key": queue},
                                   "slip": {"pipeline": line.name}}])
    worker = line.worker(daemon)
    assert publish(worker, "", queue, b"job 1") == "ack"
    got = worker.deliver()
    for body in b"job 2", got.body:
        assert publish(worker, "", queue, body) == "ack"
    worker.ack(got.delivery_tag)
    new, again = worker.deliver(), worker.deliver()
    assert (new.body, again.body, again.headers[ATTEMPT]) == (b"job 2", b"job 1", 2)
    assert new.headers[slips.RUN] != again.headers[slips.RUN] == got.headers[slips.RUN]
    worker.ack(again.delivery_tag, multiple=True)
    line.wait("b", 2)
    worker.close()
    assert site.count(queue) == 0


def test_an_audit_copy_passes_and_its_run_goes_on(failing, site):
    line, audit = failing(), site.queue(word="audit")
    line.start(b"order")
    worker = line.worker()
    got = worker.deliver()
    assert publish(worker, "", audit, got.body, **got.properties) == "ack"
    assert_passed(line, worker, got, audit)
    assert status_of(line.daemon)["acked_copies"] == []


def test_without_the_key_the_log_and_status_name_its_line_until_a_reload_adds_it(fleet, site, errors):
    line, events = fleet({}, {}, retry=["10ms"]), site.queue(word="events")
    worker = line.worker()
    for _ in range(2):
        line.start(b"order")
        got = worker.deliver()
        assert publish(worker, "", errors, got.body, **got.properties) == "ack"
        assert publish(worker, "", events, b"an event", headers=got.headers) == "ack"
        worker.ack(got.delivery_tag)
        line.raw("b")
    advice = f'fails_to: [{{ exchange: "", routing_key: "{errors}" }}]'
    line.daemon.assert_logged("if that is an error queue")
    assert advice in run_cli("status", "--socket", line.daemon.admin_socket).stdout
    before = status_of(line.daemon)
    assert before["acked_copies"] == [{"pipeline": line.name, "step": "a", "line": advice}]

    site.direct.call("queue.purge", queue=errors)
    line.steps[0]["fails_to"] = [{"exchange": "", "routing_key": errors}]
    line.teach(line.daemon)
    after = status_of(line.daemon)
    assert after["acked_copies"] == [] and after["rules"] != before["rules"]
    line.start(b"order")
    got = worker.deliver()
    assert publish(worker, "", errors, got.body, **got.properties) == "ack"
    worker.ack(got.delivery_tag)
    assert_retried(line, worker, errors, b"order")


@pytest.mark.parametrize("rules, code, words", [
    ([{"exchange": "e*", "routing_key": "k.#", "id": {"json": "n"}}], 0,
     "'e*' with the routing key 'k.#', known by the JSON member 'n', fails the attempt"),
    ([], 2, "one or more destinations"),
    ({"exchange": "e"}, 2, "[{ exchange: errors }]"),
    ([{"routing_key": "k"}], 2, "exchange: is missing"),
    ([{"exchange": "a*b"}], 2, "one at its end"),
    ([{"exchange": "bellhop.next"}], 2, "exists only in bellhop"),
    ([{"exchange": "e", "id": {}}], 2, "json: is missing")])
def test_check_explains_the_key(tmp_path, rules, code, words):
    file = tmp_path / "bellhop.yaml"
    file.write_text(json.dumps({"broker": {"url": "amqp://127.0.0.1"},
                                "pipelines": {"p": {"steps": [{"name": "a", "fails_to": rules}]}}}))
    done = run_cli("check", file)
    assert (done.returncode, words in done.stdout + done.stderr) == (code, True), done
