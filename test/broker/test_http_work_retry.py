"""`bellhop work` and `bellhop receive` on steps with retries, payload modes and undo."""

import json
import subprocess

import pytest

from support.bellhop import binary, run_cli, short_waits
from support.publishing import MIB, key_of, pattern


def work(shop, step, script, *options, limit=1):
    done = run_cli("work", shop.queue(step), "--socket", shop.door.address, "--limit", str(limit), *options,
                   "--", "sh", "-c", script, timeout=90,
                   env={"BELLHOP_REASON": "stale", **short_waits(kept_result=1)})
    assert done.returncode == 0, done
    return done


def test_75_retries_with_a_reason_until_the_attempts_are_used_up(http_shop):
    shop = http_shop("one", retry=["50ms"])
    shop.start(headers={"Amqp-Message-Id": "m-1"})
    done = work(shop, "one", 'echo "$BELLHOP_ATTEMPT/$BELLHOP_ATTEMPTS_MAX [$BELLHOP_REASON]" >&2; exit 75', limit=2)
    assert done.stderr.splitlines() == [
        "1/2 []", "bellhop: message m-1 failed attempt 1 of 2 (exit code 75): it will be retried",
        "2/2 [exit code 75: 1/2 []]", "bellhop: message m-1 failed attempt 2 of 2 (exit code 75): dead-lettered"]
    assert shop.take("one.dlq").headers["x-acemq-error"].startswith("exhausted 2 attempts: exit code 75: 2/2")
    shop.assert_all_settled()


def test_a_failed_command_starts_an_undo_that_commands_serve(http_shop):
    shop = http_shop({"name": "reserve", "undo": True}, "dispatch", retry=["1h"])
    shop.start()
    work(shop, "reserve", "tr a-z A-Z")
    assert "(exit code 65): its run is being undone" in work(shop, "dispatch", "echo '$(no) truck' >&2; exit 65").stderr
    done = work(shop, "reserve.undo", 'echo "$(cat) $BELLHOP_FAILED_STEP $BELLHOP_REASON"')
    assert done.stdout == "ORDER dispatch exit code 65: $(no) truck\n"
    done = run_cli("receive", shop.queue("failed"), "--socket", shop.door.address, "--wait", "25s")
    assert (done.returncode, done.stdout, done.stderr) == (0, "ORDER", "")
    shop.assert_all_settled()


@pytest.mark.parametrize("payload", ["change", "none"])
def test_a_failed_command_parks_where_there_is_nothing_to_undo(http_shop, payload):
    shop = http_shop({"name": "reserve", "undo": True, "payload": payload}, "dispatch", retry=["1h"])
    shop.start(pattern(MIB))
    assert "parked: exit code 65" in work(shop, "reserve", "echo no stock >&2; exit 65").stderr
    parked = shop.take("reserve.parked")
    assert (parked.headers["x-acemq-error"], [key_of(parked)]) == ("exit code 65: no stock", shop.daemon.objects())
    shop.assert_all_settled()


def test_a_shutdown_is_neither_an_attempt_nor_a_failure(http_shop):
    shop = http_shop({"name": "reserve", "undo": True}, "dispatch", retry=["1h"])
    shop.start()
    work(shop, "reserve", "cat")
    assert "put back" in work(shop, "dispatch", "kill $PPID; kill $$").stderr
    assert shop.receive("dispatch").headers["bellhop-attempt"] == "1"


def test_a_result_that_the_store_refuses_is_no_attempt(http_shop):
    shop = http_shop("one", "two", retry=["50ms"])
    shop.start()
    with shop.store_away():
        assert work(shop, "one", f"head -c {MIB} /dev/zero", limit=2).stderr.count("put back") == 2
    assert shop.receive("one").headers["bellhop-attempt"] == "1"


def test_a_result_outlasts_a_short_outage_of_the_store(http_shop, tmp_path):
    shop = http_shop("one", "two")
    shop.start()
    command = [binary(), "work", shop.queue("one"), "--socket", shop.door.address, "--limit", "1", "--",
               "sh", "-c", f"echo >>runs; head -c {MIB} /dev/zero"]
    with shop.store_away():
        worker = subprocess.Popen(command, cwd=tmp_path, stderr=subprocess.PIPE)
        first_line = worker.stderr.readline()
    assert (worker.communicate(timeout=60)[1], worker.returncode) == (b"", 0) and b"keeps its result" in first_line
    result = shop.receive("two")
    assert (result.body, (tmp_path / "runs").read_text()) == (bytes(MIB), "\n")
    shop.settle(result, "ack")


def test_work_follows_read_and_none(http_shop):
    shop = http_shop({"name": "one", "payload": "read"}, {"name": "two", "payload": "none"}, "three")
    shop.start(pattern(MIB), {"Content-Type": "image/tiff"})
    script = 'echo "$BELLHOP_PAYLOAD $(wc -c) [$BELLHOP_PAYLOAD_SIZE]"'
    read, none = work(shop, "one", script), work(shop, "two", script)
    assert (read.stdout, none.stdout, read.stderr + none.stderr) == (f"read {MIB} []\n", f"none 0 [{MIB}]\n", "")
    last = shop.receive("three")
    assert (last.body, last.headers["content-type"], len(shop.daemon.objects())) == (pattern(MIB), "image/tiff", 1)


@pytest.mark.parametrize("retry, script, options, outcomes", [
    (["50ms"], "exit 1", [], ["retried", "undone"]), (None, "exit 1", [], ["parked"]),
    (["50ms"], "exit 1", ["--retry-on", "75"], ["undone"]), (None, "kill -9 $$", ["--retry-on", "75"], ["parked"])])
def test_an_exception_starts_an_undo_only_after_its_retries(http_shop, retry, script, options, outcomes):
    shop = http_shop({"name": "reserve", "undo": True}, "dispatch", retry=retry)
    shop.start()
    work(shop, "reserve", "cat")
    done = work(shop, "dispatch", script, "--json", *options, limit=len(outcomes))
    assert [json.loads(line)["outcome"] for line in done.stdout.splitlines()] == outcomes


def test_a_silent_command_is_parked_only_if_a_step_follows_also_without_a_slip(http_shop):
    shop = http_shop("one", "two")
    for step in "one", "two":
        shop.direct.publish(shop.name, step, b"event")
    assert "`payload: read`" in work(shop, "one", "true").stderr
    assert work(shop, "two", "true").stderr == ""


def test_a_command_that_would_empty_the_payload_parks_it_and_names_the_key(http_shop):
    shop = http_shop("one", "two", "three")
    for script in "grep -q order", 'echo "bellhop-end: false" >"$BELLHOP_HEADERS_FILE"':
        shop.start(b"order")
        assert "`payload: read`" in work(shop, "one", script).stderr
        parked = shop.take("one.parked")
        assert parked.body == b"order" and "`payload: read`" in parked.headers["x-acemq-error"]
    shop.start()
    assert work(shop, "one", 'echo "bellhop-end: true" >"$BELLHOP_HEADERS_FILE"').stderr == ""
    shop.start()
    assert work(shop, "one", "cat").stderr + work(shop, "two", "printf x").stderr == ""
    assert work(shop, "three", "true").stderr == ""  # the last step's output goes nowhere
    shop.start(b"")
    assert work(shop, "one", "true").stderr == ""


@pytest.mark.parametrize("options, content_type, encoding", [
    ([], None, None),
    (["--keep-headers"], "text/ü", "utf-8"),
    (["--keep-headers", "-H", "content-TYPE: text/own"], "text/own", "utf-8"),
])
def test_keep_headers_keeps_content_type_and_encoding(http_shop, options, content_type, encoding):
    shop = http_shop("one", "two")
    shop.start(headers={"Amqp-Content-Type": "text/%C3%BC", "Content-Encoding": "utf-8"})
    work(shop, "one", "cat", *options)
    properties = shop.take("two").properties
    assert (properties.get("content_type"), properties.get("content_encoding")) == (content_type, encoding)


def test_receive_says_that_it_ends_the_run_and_what_it_did_not_get(http_shop):
    shop = http_shop({"name": "one", "payload": "none"}, "two")
    shop.direct.declare(shop.queue("one.parked"), durable=True)  # receive may end before the park has declared it
    shop.start()
    done = run_cli("receive", shop.queue("one"), "--socket", shop.door.address, "--wait", "25s")
    assert (done.returncode, done.stdout) == (0, "")
    assert "ends the run" in done.stderr and "step 'two' will not get" in done.stderr
    assert "`payload: none`" in done.stderr and "5 bytes" in done.stderr
    shop.assert_all_settled()


def test_a_payload_that_receive_cannot_write_is_no_attempt(http_shop):
    shop = http_shop("one", retry=["1h"])
    shop.start()
    with open("/dev/full", "wb") as full:
        command = [binary(), "receive", shop.queue("one"), "--socket", shop.door.address, "--wait", "25s"]
        assert subprocess.run(command, stdout=full, stderr=subprocess.DEVNULL).returncode == 1
    assert shop.receive("one").headers["bellhop-attempt"] == "1"
