"""`bellhop work` runs shell scripts. Whatever happens to script, worker or bellhop, the message is done, parked or back in its queue."""

import json
import os
import pathlib
import signal
import subprocess

import pytest

from support import http, slips
from support.bellhop import SANITIZER, binary, run_cli
from support.claims import MISSING, claim
from support.publishing import INLINE, MIB, count, key_of, pattern
from support.rabbitmq import TIME_FACTOR, wait_until

# Runs until it is killed, or until its `sleep` is.
STAYS = "sleep 600 & echo $! >pid.new; mv pid.new pid; wait"


class Worker:
    def __init__(self, folder, command, env):
        self.folder = folder
        folder.mkdir()
        with open(folder / "out", "wb") as out, open(folder / "err", "wb") as err:
            self.process = subprocess.Popen(command, cwd=folder, stdout=out, stderr=err, env={**os.environ, "LC_ALL": "C", **env})

    def wrote(self, name):
        return (self.folder / name).read_text(errors="replace")

    def says(self, text):
        wait_until(lambda: text in self.wrote("err"), what=f"{text!r} from the worker")

    def ends(self, code=0):
        assert self.process.wait(60 * TIME_FACTOR) == code, self.wrote("err")
        return self

    def sleeper(self):
        """The process that STAYS has started."""
        wait_until((self.folder / "pid").exists, what="the command's start")
        return int(self.wrote("pid"))


@pytest.fixture
def work(tmp_path):
    workers = []

    def start(door, script, *options, queue=None, limit=1, env=()):
        command = [binary(), "work", queue or door.queue, "--socket", door.address, *options, *(["--limit", str(limit)] if limit else []), "--"]
        workers.append(Worker(tmp_path / str(len(workers)), command + (["sh", "-c", script] if isinstance(script, str) else script), dict(env)))
        return workers[-1]

    yield start
    for worker in workers:
        worker.process.kill()
        worker.process.wait()
        print(worker.wrote("err")[-2000:])
        assert not SANITIZER.search(worker.wrote("err"))


@pytest.fixture
def filled(door):
    """A door whose queue has one message."""
    def start(*config, **http):
        made = door(*config, **http)
        made.direct.publish("", made.queue, b"x")
        return made
    return start


def wait_gone(pid):
    def is_gone():
        try:
            return ") Z " in pathlib.Path(f"/proc/{pid}/stat").read_text()
        except OSError:
            return True
    wait_until(is_gone, what="the end of what the command started")


def wait_back(door):
    wait_until(lambda: count(door.direct, door.queue) == 1, what="the message back in its queue")


def assert_settled(door, *queues):
    door.daemon.stop()  # gives back what is not
    assert not any(count(door.direct, queue) for queue in queues or [door.queue])


def reason(door):
    return door.direct.get_wait(door.queue + ".parked").headers["x-acemq-error"]


def test_three_shell_scripts_are_a_pipeline(door, broker, name, work, tmp_path):
    line = slips.Line(broker.channel(), name("line"), "shout", "sign", "file")
    door = door({"pipelines": line.config(), "routes": [{"name": "letters", "slip": {"pipeline": line.name}}]})
    workers = [work(door, "tr a-z A-Z", queue=line.queue("shout"), limit=3),
               work(door, 'cat; printf %s "$BELLHOP_STEP"', "-H", "Content-Type: text/signed", queue=line.queue("sign"), limit=3),
               work(door, '{ cat; printf " %s" "$CONTENT_TYPE"; } >"$AMQP_CORRELATION_ID"', queue=line.queue("file"), limit=3)]
    letters = {"large": pattern(20 * MIB), "small": b"hello", "empty": b""}
    for title, body in letters.items():
        (tmp_path / title).write_bytes(body)
        done = run_cli("publish", tmp_path / title, "--socket", door.address, "--route", "letters", "-H", f"Amqp-Correlation-Id: {title}")
        assert done.returncode == 0, done
    assert [worker.ends().wrote("err") + worker.wrote("out") for worker in workers] == [""] * 3
    for title, body in letters.items():
        assert (workers[2].folder / title).read_bytes() == body.upper() + b"sign text/signed"
    assert_settled(door, *map(line.queue, line.steps))


@pytest.mark.parametrize("padding", [1, 20_000, 130_400], ids=["small", "beyond a head", "beyond a variable"])
def test_properties_are_in_the_environment(door, work, padding):
    door = door()
    door.direct.publish("", door.queue, b"hello", message_id="ü 1%", content_type="text/plain", headers={"pad": "x" * padding, "cloudEvents_id": "e-1"})
    worker = work(door, ["env", "-0"], env={"AMQP_TYPE": "stale", "BELLHOP_STEP": "stale", "AMQP_URL": "mine"}).ends()
    seen = dict(each.split("=", 1) for each in worker.wrote("out").split("\0")[:-1])
    wanted = {"AMQP_MESSAGE_ID": "ü 1%", "CONTENT_TYPE": "text/plain", "CONTENT_LENGTH": "5", "CE_ID": "e-1", "BELLHOP_QUEUE": door.queue,
              "BELLHOP_REDELIVERED": "false", "AMQP_URL": "mine", "AMQP_TYPE": None, "BELLHOP_STEP": None, "BELLHOP_LEASE": None}
    assert {key: seen.get(key) for key in wanted} == wanted
    assert "AMQP_HEADERS" not in seen if padding > 130_000 else json.loads(seen["AMQP_HEADERS"])["pad"] == "x" * padding
    assert_settled(door)


def test_the_command_gets_its_arguments_as_they_were_typed(filled, work):
    arguments = ["[a,b]", "", "--help", "--", "run", "++"]
    assert work(filled(), ["printf", "%s|", *arguments]).ends().wrote("out") == "|".join(arguments) + "|"


def test_75_puts_the_message_back(filled, work):
    door = filled()
    worker = work(door, "echo $BELLHOP_REDELIVERED >&2; $BELLHOP_REDELIVERED || exit 75", limit=2).ends()
    assert worker.wrote("err") == "false\nbellhop: message put back: exit code 75\ntrue\n"
    assert_settled(door)


@pytest.mark.parametrize("body", [b"", INLINE + b"looks framed", pattern(3 * MIB)], ids=["empty", "framed", "large"])
def test_a_failure_parks_the_message_as_it_was_and_replay_brings_it_back(door, broker, name, work, body):
    line = slips.Line(broker.channel(), name("line"), "one", "two")
    door = door({"pipelines": line.config(), "routes": [{"name": "orders", "slip": {"pipeline": line.name}}]})
    door.queue = line.queue("one")
    assert door.post("/v1/routes/orders", body, {"Content-Type": "image/tiff", "Amqp-Message-Id": "m-1", "Amqp-Expiration": 600000}).status == 204
    work(door, r"echo half; echo spoiled >&0; seq 100000 >&2; printf 'no \377 stock\n' >&2; exit 3").ends().says("message m-1 parked: exit code 3\n")
    parked = door.direct.get(door.queue + ".parked", no_ack=False)
    why = parked.headers["x-acemq-error"]
    assert why.startswith("exit code 3: ") and why.endswith("\n100000\nno ? stock") and len(why) <= 1024
    assert (parked.headers[slips.POSITION], parked.headers["bellhop-expiration"]) == (0, "600000") and "bellhop-ack" not in parked.headers
    assert len(body) < MIB or key_of(parked)
    door.direct.call("basic.recover", requeue=True)
    wait_until(lambda: count(door.direct, door.queue + ".parked") == 1, what="the parked message")
    assert run_cli("replay", door.queue + ".parked", "--config", door.daemon.config_path).returncode == 0
    again = work(door, 'cat >payload; echo "$CONTENT_TYPE $AMQP_MESSAGE_ID"').ends()
    assert (again.folder / "payload").read_bytes() == body
    assert door.direct.get_wait(line.queue("two")).body == b"image/tiff m-1\n"
    assert_settled(door)


@pytest.mark.parametrize("script, headers, says", [
    ("kill -9 $$", {}, "signal 9"),
    ("true", {slips.ITINERARY: "{"}, "routing slip cannot be read"),
    ("head -c 2000000 /dev/zero", slips.declared(["one", "two"]), "limits.message_bytes"),
    ("ulimit -t 20; yes", slips.declared(["one", "two"]), "killed for writing more than limits.message_bytes"),
    ("cat", slips.declared(["one", "two"]), "the result is refused"),
], ids=["killed", "bad slip", "large result", "endless result", "unknown pipeline"])
def test_what_would_fail_again_is_parked(door, work, script, headers, says):
    door = door({"limits": {"message_bytes": "1MiB"}})
    door.direct.publish("", door.queue, b"x", headers=headers)
    work(door, script).ends()
    assert says in reason(door)
    assert_settled(door)


def test_a_message_that_fails_in_its_parked_queue_stays_there_for_replay(filled, work):
    door = filled()
    parked = door.queue + ".parked"
    work(door, "exit 1").ends()
    work(door, "exit 2", queue=parked).ends().says("parked: exit code 2")
    assert run_cli("replay", parked, "--config", door.daemon.config_path).returncode == 0
    assert door.direct.get_wait(door.queue).body == b"x"
    assert_settled(door, door.queue, parked)


def test_a_parked_claim_without_its_payload_stays_a_claim(door, work):
    door = door()
    parked = door.queue + ".parked"
    assert door.post(f"/v1/queues/{door.queue}", pattern(MIB)).status == 204
    key = door.daemon.objects()[0]
    (door.daemon.store_path / key).unlink()
    assert door.post(f"/v1/queues/{door.queue}/receive").status == 204
    work(door, "exit 1", queue=parked, limit=0).ends(1).says(f"stays at the head of {parked}")
    assert key_of(door.direct.get_wait(parked)) == key


def test_the_command_sees_a_charset_as_the_content_encoding(door, work):
    door = door()
    door.direct.publish("", door.queue, b"x", content_encoding="utf-8")
    assert work(door, "echo $CONTENT_ENCODING").ends().wrote("out") == "utf-8\n"


def test_a_message_that_cannot_be_parked_goes_back(filled, work):
    door = filled()
    slips.short_lived(door.direct, door.queue + ".parked", **{"x-max-length": 0, "x-overflow": "reject-publish"})
    work(door, "exit 1").ends().says("cannot park it")
    wait_back(door)


def test_claims_whose_parks_are_refused_hold_up_no_worker(door, work):
    door = door()
    slips.short_lived(door.direct, door.queue + ".parked", **{"x-max-length": 0, "x-overflow": "reject-publish"})
    for body in claim(MISSING), claim(MISSING), b"sound":
        door.direct.publish("", door.queue, body)
    assert work(door, "cat").ends().wrote("out") == "sound"
    door.daemon.stop()
    wait_until(lambda: count(door.direct, door.queue) == 2, what="the claims in their queue")


def test_a_command_that_does_not_start_ends_the_worker_and_parks_nothing(filled, work):
    door = filled()
    work(door, ["/"], limit=0).ends(1).says("cannot run /: Permission denied")
    wait_back(door)


def test_a_worker_whose_command_is_missing_takes_no_message(filled, work):
    door = filled()
    work(door, ["no-such-program"], limit=0).ends(1).says("cannot run no-such-program: No such file")
    assert not door.direct.get_wait(door.queue).redelivered


def test_a_queue_that_is_not_allowed_ends_the_worker(door, work):
    work(door(consume=[]), "true").ends(1).says("http.consume")


def test_the_lease_is_extended_up_to_lease_max_and_then_the_command_is_killed(filled, work):
    door = filled(lease_max=f"{15 * TIME_FACTOR:.0f}s")
    worker = work(door, "echo stuck >&2; " + STAYS, "--lease", f"{8 * TIME_FACTOR:.0f}s")
    wait_gone(worker.ends().sleeper())
    assert reason(door) == "killed at http.lease_max: stuck"
    assert_settled(door)


def test_a_signal_lets_the_command_finish_and_takes_no_more(filled, work):
    door = filled()
    door.direct.publish("", door.queue, b"second")
    worker = work(door, STAYS, limit=0)
    sleeper = worker.sleeper()
    worker.process.terminate()
    worker.says("stopping after this message")
    os.kill(sleeper, signal.SIGTERM)
    worker.ends()
    left = door.direct.get(door.queue)
    assert (left.body, left.redelivered) == (b"second", False)
    assert_settled(door)


@pytest.mark.parametrize("second", ["to the worker", "to the command"])
def test_a_command_that_a_shutdown_ends_leaves_its_message_in_the_queue(filled, work, second):
    door = filled()
    worker = work(door, STAYS, limit=0)
    sleeper = worker.sleeper()
    worker.process.send_signal(signal.SIGINT)
    worker.says("stopping after this message")
    os.kill(worker.process.pid if second == "to the worker" else os.getpgid(sleeper), signal.SIGTERM)
    worker.ends()
    wait_gone(sleeper)
    wait_back(door)


def test_a_killed_worker_takes_its_command_along_and_the_message_returns(filled, work):
    door = filled()
    worker = work(door, "echo $$ >pid.new; mv pid.new pid; exec sleep 600", "--lease", "2s")
    sleeper = worker.sleeper()
    worker.process.kill()
    wait_gone(sleeper)
    wait_back(door)


def test_a_worker_outlives_bellhop_and_ends_on_a_signal_while_it_waits(filled, work):
    door = filled()
    worker = work(door, f"if $BELLHOP_REDELIVERED; then echo again >&2; else {STAYS}; fi", "--lease", "2s", limit=0)
    sleeper = worker.sleeper()
    door.daemon.kill()
    wait_gone(sleeper)  # another worker may have its message by now
    worker.says("cannot receive, will retry")
    door.daemon.start()
    worker.says("again\n")
    wait_until(lambda: http.waiting(door) == 1, what="the next receive")
    worker.process.terminate()
    worker.ends()
    assert_settled(door)
