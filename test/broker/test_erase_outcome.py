"""Which runs `bellhop erase` chooses, and that its exit code is 0 only if nothing is left."""

import contextlib
import json
import subprocess

import pytest
from test_erase_runs import cli, convert, document, files_with, marker
from test_fleet_failed_store import payloads, two_stores

from support import slips
from support.bellhop import binary, run_cli
from support.fleet import directory
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S, fill, publish, verdict
from support.runs import STREAM, event_line, run_of
from support.s3 import S3rver
from support.store_kinds import S3Kind

PUBLISHES = {"advance": "publish"}


@pytest.fixture
def site(own_site):
    return own_site


def wait_events(line, word, count):
    def has_them():
        done = run_cli("runs", word, "--json", "--config", line.daemon.config_path)
        return done.returncode == 0 and len(json.loads(done.stdout)["events"]) >= count
    wait_until(has_them, TIMEOUT_S, f"{count} events of {word}")


def erase(line, *words, code=0):
    return cli(line, "erase", *words, "--yes", code=code)


def fail(line, step):
    delivery = line.take(step)
    assert verdict(line.channel, "bellhop.fail", delivery) == "ack"
    line.wait(step + ".dlq")
    return delivery.headers[slips.RUN]


def test_a_whole_history_proves_that_nothing_is_left(fleet, site, tmp_path):
    line = fleet(PUBLISHES, {}, track=True)
    for job, body in ("small", b"small"), ("large", document(0, "original")):
        line.start(body, message_id=job)
        convert(line, "a")
        line.finish("b")
        wait_events(line, job, 3)
    keys = [each.name[:13].encode() for each in payloads(tmp_path / "claims")]
    stream = site.channel(site.node.address)
    stream.call("basic.qos", prefetch_count=100)
    stream.call("basic.consume", queue=STREAM, arguments={"x-stream-offset": "first"})
    lines = []
    while len(lines) < 6:
        lines += stream.deliver().body.splitlines()
    store = {"name": "claims", "place": (tmp_path / "claims/.bellhop-store").read_text().strip()}
    assert [json.loads(each)["stores"] for each in lines] == [[]] * 3 + [[store]] * 3
    assert len(keys) == 2 and not any(key in each for key in keys for each in lines)

    assert [json.loads(erase(line, job, "--json").stdout)["payloads"] for job in ("small", "large")] == [0, 2]
    assert len(json.loads(erase(line, "large", "--json").stdout)["not_covered"]) == 1
    assert "reaches back to" in erase(line, "unknown", code=1).stderr

    site.put(STREAM, event_line("old", "start", "a", 0) + event_line("old", "end", "a", 0, stores=[]),
             event_line("gap", "start", "a", 0, stores=[]) + event_line("gap", "end", "c", 2, stores=[]))
    wait_events(line, "gap", 2)
    assert "0.14.0" in erase(line, "old", code=1).stderr
    assert "a gap" in erase(line, "gap", code=1).stderr
    site.put(line.queue("failed"), b"small", headers={slips.RUN: "old"})
    line.wait("failed")
    assert "no payload of 'old'" in erase(line, "old", code=1).stderr


@pytest.mark.parametrize("kind", ["message_id", "correlation_id"])
def test_the_id_of_one_part_does_not_erase_the_others(fleet, tmp_path, kind):
    line = fleet(PUBLISHES, PUBLISHES, {}, track=True)
    line.start(b"batch", message_id="batch")
    run = convert(line, "a")
    batch = line.take("b")
    for customer in range(2):
        assert publish(line.channel, "bellhop.next", "", document(customer, "part"), headers=batch.headers,
                       **{kind: f"part-{customer}"}) == "ack"
    line.channel.ack(batch.delivery_tag)
    wait_events(line, run, 4)
    refusal = erase(line, "part-0", "--force", code=1).stderr
    assert run in refusal and "--all" in refusal and len(payloads(tmp_path / "claims")) == 2
    erase(line, "batch", "--force")
    assert payloads(tmp_path / "claims") == []


def test_a_failed_message_leads_to_a_run_that_the_stream_has_forgotten(fleet, site, tmp_path):
    line = fleet(PUBLISHES, {}, track=True)
    line.start(document(0, "original"), message_id="job")
    convert(line, "a")
    run = fail(line, "b")
    wait_events(line, run, 3)
    site.direct.call("queue.delete", queue=STREAM)
    assert run in erase(line, "job", code=1).stderr and len(payloads(tmp_path / "claims")) == 2
    erase(line, "job", "--all")
    assert payloads(tmp_path / "claims") == []
    line.wait("b.dlq", 0)


def test_all_reads_the_queues_again_only_for_a_further_run(fleet, site, tmp_path):
    line = fleet({}, track=True)
    site.direct.declare(line.queue("a.dlq"), durable=True, arguments={"x-queue-type": "quorum"})
    site.put(line.queue("a.dlq"), b"stranger")

    def fail_job(number, customer):
        line.start(document(number, "original"), message_id=f"job-{number}", correlation_id=customer)
        assert verdict(line.channel, "bellhop.fail", line.take("a")) == "ack"
        # `runs ID` would read the queue while the stream has only the start. The list never does.
        wait_until(lambda: f'"job-{number}"' in run_cli("runs", "--failed", "--json", "--config",
                                                        line.daemon.config_path).stdout, TIMEOUT_S, "its failure")
    fail_job(0, "ana")
    fail_job(1, "bo")
    erase(line, "ana", "--all")
    # Each reading counts against a delivery limit.
    stranger = line.raw("a.dlq")
    assert stranger.headers.get("x-acquired-count", stranger.headers.get("x-delivery-count")) == 1

    site.direct.call("queue.delete", queue=STREAM)
    fail_job(2, "bo")
    for words in ["--dry-run"], []:
        said = json.loads(erase(line, "bo", "--all", "--json", *words).stdout)
        assert (said["payloads"], said["messages"], len(said["ids"][0]["runs"])) == (2, 2, 2)
    assert payloads(tmp_path / "claims") == []


@pytest.mark.parametrize("track, store, words", [(True, "results", "lacks"), (False, "claims", "another place")])
def test_a_payload_in_an_unknown_store_keeps_its_failed_message(fleet, site, tmp_path, track, store, words):
    line = fleet(PUBLISHES, {}, track=track)
    stores = {"uploads": line.store(), store: directory(tmp_path / "elsewhere")}
    worker = line.sidecar(stores=stores, claim_check={"store": store})
    line.start(b"small", message_id="job")
    line.channel = site.channel(worker.socket)
    convert(line, "a", document(0, "converted"))
    run = fail(line, "b")
    if track:
        wait_events(line, run, 3)
    said = erase(line, run, code=1).stderr
    assert f"store '{store}'" in said and words in said and ("has used" in said) == track
    line.wait("b.dlq")
    line.daemon = worker
    erase(line, run)
    assert not files_with(tmp_path, marker(0))
    line.wait("b.dlq", 0)


def test_a_bucket_of_the_same_name_on_another_server_is_no_success(fleet, tmp_path):
    with contextlib.ExitStack() as stack:
        def server(folder):
            (tmp_path / folder).mkdir()
            return stack.enter_context(S3rver(tmp_path / folder))
        first = server("used")
        # Each has an address of its own.
        used, alias, other = (stack.enter_context(contextlib.closing(S3Kind(each, tmp_path, "jobs/")))
                              for each in (first, first, server("other")))
        line = fleet(PUBLISHES, {}, track=True, config={"stores": {"claims": used.config()}})
        line.start(document(0, "original"), message_id="start")
        convert(line, "a", b"small")
        line.finish("b")
        line.start(b"small", message_id="hop")
        convert(line, "a", document(1, "result"))
        fail(line, "b")

        def erase_at(job, code, **stores):
            line.daemon = line.bellhop({**line.config, "stores": stores, "claim_check": {"store": "claims"}},
                                       start=False)
            return erase(line, job, code=code).stderr
        for customer, job in enumerate(["start", "hop"]):
            wait_events(line, job, 3)
            said = erase_at(job, 1, claims=other.config())
            assert "store 'claims'" in said and "same server" in said
            assert files_with(tmp_path / "used", marker(customer))
        line.wait("b.dlq")
        for customer, job in enumerate(["start", "hop"]):
            erase_at(job, 0, claims=alias.config())
            assert not files_with(tmp_path / "used", marker(customer))
            erase_at(job, 0, claims=used.config())
        erase_at("start", 0, claims=other.config(), former=used.config())
        line.wait("b.dlq", 0)


def test_the_history_names_the_store_of_a_failed_messages_copy(fleet, site, tmp_path):
    line = fleet({}, track=True)
    line.start(document(0, "original"), message_id="job")
    line.channel = site.channel(line.sidecar(**two_stores(tmp_path)).socket)
    wait_events(line, fail(line, "a"), 2)
    line.raw("a.dlq")
    assert "store 'failed'" in erase(line, "job", code=1).stderr


def test_a_payload_from_before_the_run_is_reported_and_keeps_its_message(fleet, tmp_path):
    line = fleet({}, {}, track=True)
    assert publish(line.channel, "", line.queue("a"), document(0, "original"), message_id="job") == "ack"
    line.finish("a")
    run = fail(line, "b")
    wait_events(line, run, 3)
    [payload] = payloads(tmp_path / "claims")
    said = erase(line, "job", code=1).stderr
    assert "may stay in store 'claims'" in said and f"bellhop where {payload.name}" in said
    line.wait("b.dlq")
    payload.unlink()
    assert "may stay in store 'claims'" in erase(line, "job", code=1).stderr
    line.wait("b.dlq", 0)


def test_a_first_payload_that_a_result_has_replaced_is_reported(fleet, tmp_path):
    line = fleet(PUBLISHES, {}, track=True)
    assert publish(line.channel, "", line.queue("a"), document(0, "original"), message_id="job") == "ack"
    headers = {"bellhop-ack": line.take("a").delivery_tag}
    assert publish(line.channel, "bellhop.next", "", document(0, "result"), headers=headers, message_id="job") == "ack"
    line.finish("b")
    wait_events(line, "job", 3)
    assert "may stay in store 'claims'" in erase(line, "job", code=1).stderr
    assert len(files_with(tmp_path, marker(0))) == 1


def test_a_virtual_host_without_the_pipelines_queues_is_no_success(fleet, tmp_path):
    line = fleet({}, {})
    line.start(document(0, "original"))
    assert "no queue" in erase(line, fail(line, "a"), "--vhost", "/", code=1).stderr
    assert payloads(tmp_path / "claims") == []


def test_a_failed_message_in_a_queue_that_the_configuration_lacks_is_no_success(fleet):
    line = fleet(PUBLISHES, {}, track=True)
    line.start(document(0, "original"), message_id="job")
    convert(line, "a", b"small")
    wait_events(line, fail(line, "b"), 3)
    whole, line.daemon = line.daemon, line.sidecar(pipelines={line.name: {**line.pipeline, "steps": line.steps[:1]}})
    assert line.queue("b.dlq") in erase(line, "job", code=1).stderr
    line.daemon = whole
    erase(line, "job")
    line.wait("b.dlq", 0)


def test_an_answer_in_the_shared_parked_queue_is_erased_but_not_a_job_with_its_header(answering, site):
    line = answering({})
    full = line.channel.declare("", exclusive=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    line.start(document(0, "original"), reply_to=full)
    delivery = line.take("a", line.worker)
    line.worker.publish("", delivery.properties["reply_to"], b"small")
    line.worker.ack(delivery.delivery_tag)
    wait_until(lambda: line.daemon.log.count("bellhop.parked"), TIMEOUT_S, "the answer's park")
    site.wait_count("bellhop.parked", 1)
    copied = {"bellhop-run": run_of(delivery)}
    site.put("bellhop.parked", b"next job", headers={**copied, slips.RUN: "next"})
    site.put(line.queue("failed"), b"other job", headers=copied)
    site.wait_count("bellhop.parked", 2)
    assert json.loads(erase(line, run_of(delivery), "--json").stdout)["messages"] == 1
    assert [site.direct.get_wait(each).body for each in ("bellhop.parked", line.queue("failed"))] == [
        b"next job", b"other job"]


def test_a_customers_id_says_when_the_stream_has_dropped_older_jobs(fleet, site, tmp_path):
    site.direct.declare(STREAM, durable=True, arguments={
        "x-queue-type": "stream", "x-max-length-bytes": 200_000, "x-stream-max-segment-size-bytes": 100_000})
    line = fleet({}, track=True)
    site.put(STREAM, event_line("older", "start", "a", 0, correlation_id="ana"))
    wait_events(line, "older", 1)

    def is_dropped():
        site.put(STREAM, b"\n" * 60_000)
        return run_cli("runs", "older", "--config", line.daemon.config_path).returncode == 1
    wait_until(is_dropped, TIMEOUT_S, "the broker to drop a segment")
    line.start(document(0, "original"), message_id="job", correlation_id="ana")
    line.finish("a")
    wait_events(line, "job", 2)
    assert "reaches back to" in erase(line, "ana", "--all", code=1).stderr
    assert payloads(tmp_path / "claims") == []
    erase(line, "job", "--all")


def test_a_result_has_the_runs_key_although_its_inputs_copy_is_in_a_scratch_file(fleet, site, tmp_path):
    line = fleet(PUBLISHES, {}, {}, retry=["50ms"])
    fill(site, line.queue("a"), 80, 100_000)
    site.put(line.queue("a"), bytes(100_000), headers=slips.declared(["a", "b", "c"], 1, "stray"))
    worker = line.worker()
    last = [worker.deliver() for _ in range(81)][-1]
    headers = {"bellhop-ack": last.delivery_tag}
    assert publish(worker, "bellhop.next", "", document(0, "result"), headers=headers) == "ack"
    assert line.raw("c").headers[slips.RUN] == "stray"
    erase(line, "stray")
    assert not files_with(tmp_path, marker(0))


def test_lists_of_ids_work_or_are_refused_as_a_whole(fleet):
    line = fleet({})

    def run(listed):
        return subprocess.run([binary(), "erase", "-", "--yes", "--json", "--config", line.daemon.config_path],
                              input=listed, capture_output=True, timeout=TIMEOUT_S)
    for text in "\ufeffa\r\nZoë\r\n", '"a"\r\n"Zoë"\r\n""\r\n', "a\rZoë\ra", " a\u00a0\n\n\ufeffZoë\t\n":
        assert [each["id"] for each in json.loads(run(text.encode()).stdout)["ids"]] == ["a", "Zoë"]
    for listed, cause in [("a\r\n".encode("utf-16"), b"UTF-16"), ("a\n".encode("utf-16-be"), b"UTF-16"),
                          ("a\r\nZoë".encode("cp1252"), b"line 2 of standard input is not UTF-8"),
                          (b"a\tAna", b"columns"), (b'"a","Ana"', b"columns"), (b"a\n\x1a", b"control character")]:
        done = run(listed)
        assert (done.returncode, done.stdout) == (2, b"") and cause in done.stderr
    assert b"columns" in run(b"a;Ana").stderr
    assert "byte order mark" in erase(line, "\ufeffa", code=2).stderr


@pytest.mark.parametrize("keep", ["7d", "30d"])
def test_check_notes_a_stream_that_forgets_before_the_store(bellhop, tmp_path, keep):
    daemon = bellhop({"stores": {"claims": directory(tmp_path / "claims", retention="30d")}, "runs": {"keep": keep},
                      "broker": {"username": "guest", "password": "guest"},
                      "pipelines": {"jobs": {"steps": ["a"], "advance": "ack", "track": True}}}, start=False)
    done = run_cli("check", "--config", daemon.config_path)
    assert (done.returncode, "raise runs.keep" in done.stdout) == (0, keep == "7d")
