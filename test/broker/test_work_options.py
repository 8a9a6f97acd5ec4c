"""`bellhop work` in production: several commands at once, timeouts, crashes, and headers for each message."""

import json
import signal
import subprocess

import pytest

from support.bellhop import SANITIZER, binary, run_cli
from support.rabbitmq import TIME_FACTOR, wait_until

# Notes its start, and ends when the test creates the file `go`.
WAITS = 'touch "started.$$"; until [ -e go ]; do sleep 0.02; done; cat'


def arguments(shop, step, script, *options):
    return ["work", shop.queue(step), "--socket", shop.door.address, *options, "--", "sh", "-c", script]


def work(shop, step, script, *options, limit=1, env=None):
    done = run_cli(*arguments(shop, step, script, "--limit", str(limit), *options), timeout=90, env=env or {})
    assert done.returncode == 0, done
    return done


def outcomes(done):
    return [json.loads(line)["outcome"] for line in done.stdout.splitlines()]


def writes(text):
    return f"printf '{text}' >\"$BELLHOP_HEADERS_FILE\""


class Crew:
    """A `bellhop work` in the background, whose commands wait."""

    def __init__(self, folder, shop, *options):
        self.folder = folder
        with open(folder / "err", "wb") as err:
            self.process = subprocess.Popen([binary(), *arguments(shop, "one", WAITS, *options)], cwd=folder,
                                            stderr=err)

    def started(self):
        return len(list(self.folder.glob("started.*")))

    def errors(self):
        return (self.folder / "err").read_text()

    def finish(self):
        (self.folder / "go").touch()
        assert self.process.wait(60 * TIME_FACTOR) == 0, self.errors()


@pytest.fixture
def crew(tmp_path):
    crews = []

    def start(shop, *options):
        (tmp_path / "crew").mkdir()
        crews.append(Crew(tmp_path / "crew", shop, *options))
        return crews[-1]

    yield start
    for each in crews:
        each.process.kill()
        each.process.wait()
        assert not SANITIZER.search(each.errors())


def busy_crew(http_shop, crew, *options):
    shop = http_shop("one", "two", retry=["1h"])
    for number in range(5):
        shop.start(b"%d" % number)
    workers = crew(shop, "--concurrency", "3", *options)
    wait_until(lambda: workers.started() == 3, what="three commands at once")
    shop.wait_count("one", 2)
    return shop, workers


def test_commands_run_at_once_and_share_the_limit(http_shop, crew):
    shop, workers = busy_crew(http_shop, crew, "--limit", "4")
    workers.finish()
    assert sorted(shop.take("two").body for _ in range(4)) == [b"0", b"1", b"2", b"3"]
    assert shop.receive("one").headers["bellhop-redelivered"] == "false"


def test_a_signal_lets_all_commands_finish_and_takes_no_more(http_shop, crew):
    shop, workers = busy_crew(http_shop, crew)
    workers.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "stopping after" in workers.errors(), what="the stop")
    workers.finish()
    assert (workers.started(), workers.errors().count("stopping after")) == (3, 1)
    shop.wait_count("two", 3)
    shop.wait_count("one", 2)


def test_a_second_signal_kills_all_commands_and_costs_no_attempt(http_shop, crew):
    shop, workers = busy_crew(http_shop, crew)
    workers.process.send_signal(signal.SIGTERM)
    wait_until(lambda: "stopping after" in workers.errors(), what="the stop")
    workers.process.send_signal(signal.SIGTERM)
    assert workers.process.wait(60 * TIME_FACTOR) == 0
    assert [shop.receive("one").headers["bellhop-attempt"] for _ in range(5)] == ["1"] * 5


def test_each_concurrent_command_has_its_own_exit_code_and_headers(http_shop):
    shop = http_shop("one", "two")
    for number in range(24):
        shop.start(b"%d" % number)
    script = 'n=$(cat); echo "n: $n" >"$BELLHOP_HEADERS_FILE"; printf $n; exit $((n % 2))'
    work(shop, "one", script, "--concurrency", "6", limit=24)
    results = [shop.take("two") for _ in range(12)]
    assert {(int(each.body), int(each.headers["n"])) for each in results} == {(n, n) for n in range(0, 24, 2)}
    assert sorted(int(shop.take("one.parked").body) for _ in range(12)) == list(range(1, 24, 2))


def test_a_refusal_ends_all_workers_and_is_printed_once(http_shop):
    shop = http_shop("one", consume=["other"])
    done = run_cli(*arguments(shop, "one", "cat", "--concurrency", "4"), timeout=90)
    assert (done.returncode, done.stderr.count("(403)")) == (1, 1)


@pytest.mark.parametrize("script, options, reason", [
    ("kill -9 $$", [], "signal 9"),
    ("exec sleep 600", ["--timeout", "100ms"], "killed at --timeout 100ms")], ids=["signal", "timeout"])
def test_a_crash_is_retried_and_then_parked_in_place_of_an_undo(http_shop, script, options, reason):
    shop = http_shop({"name": "reserve", "undo": True}, "dispatch", retry=["50ms"])
    shop.start()
    work(shop, "reserve", "cat", "--timeout", "1h")
    assert outcomes(work(shop, "dispatch", script, "--json", *options, limit=2)) == ["retried", "parked"]
    assert reason in shop.take("dispatch.parked").headers["x-acemq-error"]


def test_a_timeout_kills_the_process_group_and_parks_without_retry(http_shop):
    shop = http_shop("one")
    shop.start()
    # The `sleep` inherits the pipe behind descriptor 3, so this returns only after it has died.
    command = [binary(), *arguments(shop, "one", "sleep 600 & wait", "--timeout", "300ms", "--limit", "1")]
    subprocess.run(["sh", "-c", 'exec "$@" 3>&1', "sh", *command], capture_output=True, timeout=90, check=True)
    assert shop.take("one.parked").headers["x-acemq-error"] == "killed at --timeout 300ms"


@pytest.mark.parametrize("options, expected", [
    ([], ["retried"] * 3),
    (["--retry-on", "75"], ["parked", "parked", "retried"]),
    (["--retry-on", "1,255"], ["retried", "retried", "parked"]),
    (["--retry-on", "any"], ["retried"] * 3)])
def test_retry_on_names_the_exit_codes_that_retry(http_shop, options, expected):
    shop = http_shop("one", retry=["1h"])
    for code in (b"1", b"255", b"75"):
        shop.start(code)
    assert outcomes(work(shop, "one", "exit $(cat)", "--json", *options, limit=3)) == expected


@pytest.mark.parametrize("option, value", [
    ("--retry-on", "0"), ("--retry-on", "256"), ("--retry-on", "1,"), ("--retry-on", "all"),
    ("--rate", "5"), ("--rate", "0/s"), ("--timeout", "soon"), ("--concurrency", "0"), ("--concurrency", "65")])
def test_a_wrong_value_names_its_option(tmp_path, option, value):
    done = run_cli("work", "jobs", "--socket", str(tmp_path / "none"), option, value, "--", "cat")
    assert done.returncode == 2 and option in done.stderr


@pytest.mark.parametrize("mode", [
    {}, {"payload": "read"}, {"payload": "none"}, {"advance": "ack"}, {"advance": "ack", "payload": "none"},
    {"advance": "reply"}], ids=str)
def test_a_commands_headers_reach_the_next_step_and_an_undo(http_shop, tmp_path, mode):
    shop = http_shop({"name": "charge", "undo": True, **mode}, "pack", "dispatch")
    shop.start(headers={"Amqp-Headers": '{"tenant":"acme","payment-id":"old"}', "Amqp-Reply-To": "caller"})
    scratch = tmp_path / "scratch"
    scratch.mkdir()
    work(shop, "charge", writes("payment-id: 4ü2\\n") + "; cat", env={"TMPDIR": str(scratch)})
    assert not list(scratch.iterdir())
    shows = 'printf "%s\\n" "$AMQP_HEADERS" "$AMQP_REPLY_TO" >&2; cat'
    for step, script in (("pack", shows), ("dispatch", shows + "; exit 65"), ("charge.undo", shows)):
        lines = work(shop, step, script).stderr.splitlines()
        assert (json.loads(lines[0])["payment-id"], json.loads(lines[0])["tenant"]) == ("4ü2", "acme")
        assert step == "charge.undo" or lines[1] == "caller"
    assert shop.take("failed").body == b"order"
    shop.assert_all_settled()


def test_the_file_sets_properties_and_typed_headers_over_the_options(http_shop):
    shop = http_shop("one", "two")
    shop.start(headers={"Content-Type": "text/input"})
    text = 'a: first\\r\\n\\na:  last \\ncontent-type: text/file\\nAmqp-Headers: {"n":7}'
    work(shop, "one", writes(text) + "; cat", "--keep-headers", "-H", 'Amqp-Headers: {"a":"option","b":true}',
         "-H", "Amqp-Content-Type: text/option", "-H", "Amqp-Type: kept")
    result = shop.take("two")
    assert [result.headers[name] for name in "abn"] == ["last", True, 7]
    assert (result.properties["content_type"], result.properties["type"]) == ("text/file", "kept")


def test_a_wrong_headers_file_parks_the_message_and_says_why(http_shop):
    shop = http_shop("one", "two")
    for script, words in [
            (writes("a: 1\\nno colon"), "line 2: write 'name: value'"),
            (writes("a b: 1"), "line 1: a name has"),
            (writes("a: \\377"), "line 1: a value is UTF-8"),
            (writes("Bellhop-Ack: 1"), "line 1: Bellhop-Ack is reserved"),
            (writes('Amqp-Headers: {"x-acemq-route":"two"}'), "line 1: x-acemq-route is reserved"),
            (writes("Amqp-Priority: high"), "line 1: Amqp-Priority: 'high' is not a whole number"),
            (writes("a: " + "x" * 4094), "has more than 4096 bytes"),
            ('rm "$BELLHOP_HEADERS_FILE"; mkfifo "$BELLHOP_HEADERS_FILE"', "cannot be read")]:
        shop.start()
        assert words in work(shop, "one", script + "; cat").stderr
        assert words in shop.take("one.parked").headers["x-acemq-error"]
    shop.start()
    work(shop, "one", writes("a: " + "ü" * 2046) + "; cat")
    assert shop.take("two").headers["a"] == "ü" * 2046
    shop.assert_all_settled()


def test_the_result_for_a_message_without_a_slip_starts_a_run(http_shop):
    shop = http_shop("one", "two")
    shop.direct.publish(shop.name, "one", b"event")
    work(shop, "one", "tr a-z A-Z")
    result = shop.receive("two")
    assert result.body == b"EVENT" and "bellhop-slip" in result.headers
