"""The stream bellhop.runs: when it is missing, forbidden or stands still, and when others write to it."""

import json
import os
import pty
import signal
import subprocess
import sys
import time

import pytest

from support import slips
from support.bellhop import binary
from support.proxy import Proxy
from support.rabbitmq import TIME_FACTOR, version, wait_until
from support.retries import TIMEOUT_S, publish
from support.runs import STREAM, Tracked, event_line, fresh_site, path_of

FULL_SIZE = bool(os.environ.get("BELLHOP_TEST_FULL_SIZE"))
HOUR_MS = 3_600_000


@pytest.fixture
def site(own_site):
    return own_site


@pytest.fixture
def user(site, name):
    """The login of one who may use everything but what begins with bellhop."""
    user, others = name("user"), "^(?!bellhop).*"
    site.node.add_user(user, "secret", configure=others, write=".*", read=others, vhost=site.vhost)
    yield {"username": user, "password": "secret"}
    site.node.delete_user(user)


def declare_stream(site, **arguments):
    site.direct.declare(STREAM, durable=True, arguments={"x-queue-type": "stream", **arguments})


def overfill_backlog(channel):
    """Starts runs whose events JSON's escapes make 1.7 KB each, and returns how many."""
    count = 6000
    frames = b"".join(channel.publish_frames("orders", "new", b"", message_id="\x01" * 255, delivery_mode=1))
    channel.client.send_raw(frames * count)
    while channel.wait_for("basic.ack").delivery_tag < count:
        pass
    return count


def test_the_stream_gets_its_age_and_comes_back_when_it_is_deleted(site, bellhop):
    line = Tracked(site, bellhop, "pick", config={"runs": {"keep": "2h"}})
    missing = line.cli("runs")
    assert (missing.returncode, missing.stdout) == (0, "0 runs\n") and "has no stream" in missing.stderr
    assert line.cli("runs", "nobody").returncode == 1
    line.start()
    line.wait_written(1)
    site.direct.call("queue.delete", queue=STREAM)
    run = line.hop("pick")
    assert path_of(line.history(run, 1)) == [("end", "pick", 1)]
    assert line.counted("dropped") == 0
    site.direct.send("queue.declare", queue=STREAM, durable=True, arguments={"x-queue-type": "stream"})
    assert "'7200" in site.direct.expect_close(406).reply_text  # 4.3 says it in milliseconds


def test_a_forbidden_stream_stops_no_hop_and_its_readers_hear_of_the_drops(site, bellhop, user):
    line = Tracked(site, bellhop, "pick", "ship", config={"broker": user})
    line.start()
    run = line.hop("pick")
    wait_until(lambda: line.counted("dropped") == 2, TIMEOUT_S, "two dropped events")
    line.daemon.wait_log("run events are dropped.*cannot declare it.*ACCESS_REFUSED")
    declare_stream(site, **{"x-max-age": "1D"})
    line.hop("ship")
    line.wait_written(1)
    refused = line.cli("runs")
    assert refused.returncode == 1 and "ACCESS_REFUSED" in refused.stderr
    site.node.set_permissions(user["username"], configure="^$", vhost=site.vhost)
    done = line.cli("runs", run, "--json")
    assert "have dropped 2 events" in done.stderr and "histories may have gaps" in done.stderr
    assert [json.loads(done.stdout)[key] for key in ("state", "dropped")] == ["incomplete", 2]


@pytest.mark.skipif(version() >= (4, 0), reason="the test edits a table of Mnesia")
@pytest.mark.parametrize("may_declare", [True, False])
def test_events_wait_for_a_stream_that_is_down(site, bellhop, user, may_declare):
    """Just after a restart, a broker has a stream's durable record but not yet its live one."""
    declare_stream(site, **{"x-max-age": "1D"})
    line = Tracked(site, bellhop, "pick", config={} if may_declare else {"broker": user})
    resource = f'rabbit_misc:r(<<"{site.vhost}">>, queue, <<"{STREAM}">>)'
    site.node.eval(f"[Q] = mnesia:dirty_read(rabbit_queue, {resource}), persistent_term:put({resource}, Q), "
                   f"mnesia:dirty_delete(rabbit_queue, {resource}).")
    try:
        line.start()
        line.daemon.wait_log("run events (wait|are dropped).*is down", TIMEOUT_S)
    finally:
        site.node.eval(f"mnesia:dirty_write(rabbit_queue, persistent_term:get({resource})).")
    assert line.counted("dropped") == 0
    line.wait_written(1)


def test_a_stream_that_stands_still_stops_no_hop_and_bounds_what_waits(site, bellhop):
    declare_stream(site, **{"x-max-age": "1D"})
    with Proxy(site.node.upstream) as proxy:
        line = Tracked(site, bellhop, "pick", config={"broker": {"url": f"{proxy.url}/{site.vhost}"}})
        proxy.stall_new()
        count = overfill_backlog(line.channel)
        line.hop("pick")
        dropped = line.counted("dropped")
        assert 0 < dropped < count and line.counted("written") == 0
        proxy.resume()
        wait_until(lambda: line.counted("written") + line.counted("dropped") == count + 1, TIMEOUT_S, "all events")
        listing = line.listing("--limit", "1")
        assert listing["dropped"] == line.counted("dropped") and listing["events"] >= line.counted("written")
        site.clients.pop().abort()
        line.daemon.stop()


def test_a_stuck_virtual_host_leaves_room_for_the_events_of_another(site, bellhop, name):
    site.direct.declare(STREAM, durable=True)  # no stream, so its events wait
    line = Tracked(site, bellhop, "pick", config={"broker": {"url": site.node.url}})
    overfill_backlog(line.channel)
    wait_until(lambda: line.counted("dropped"), TIMEOUT_S, "a full backlog")
    with fresh_site(site.node, name) as other:
        slips.Line(other.direct, line.name, "pick")
        assert publish(other.channel(line.daemon.socket), "orders", "new") == "ack"
        wait_until(lambda: line.counted("written") or f"dropped vhost={other.vhost}" in line.daemon.log, TIMEOUT_S,
                   "the other's event")
        assert line.counted("written") == 1
        line.daemon.stop()


def test_a_queue_of_that_name_is_neither_filled_nor_emptied(site, bellhop):
    site.direct.declare(STREAM, durable=True)
    site.put(STREAM, b"somebody's")
    line = Tracked(site, bellhop, "pick")
    line.start()
    line.daemon.wait_log("is not a stream", TIMEOUT_S)
    for command in ("runs", "doctor"):
        done = line.cli(command)
        assert done.returncode == 1 and "queue 'bellhop.runs' is not a stream" in done.stdout + done.stderr, done
    site.wait_count(STREAM, 1)


def test_what_others_write_is_read_or_skipped_and_filtered(site, bellhop):
    declare_stream(site)
    line = Tracked(site, bellhop, "pick")
    assert line.listing()["runs"] == []
    now, odd = int(time.time() * 1000), "\x1b]0;x\x07\x9b'$(x)"
    site.put(STREAM, b"", b"\xff\x00", b'{"v":2,"outcome":"hop"}\n[1]\n{"v":1,"run":"cut',
             event_line("old", "start", "a", 0, now - 3 * HOUR_MS),
             event_line("skewed", "end", "b", 1, now - 60_000, work_ms=5),
             event_line("skewed", "hop", "a", 0, now, next="b", work_ms=5) + event_line("skewed", "start", "a", 0, now),
             event_line(odd, "failure", odd, 0, queue=odd, reason=odd, service=odd, message_id=odd, pipeline=odd))
    listing = line.listing()
    assert (listing["unreadable"], listing["events"], listing["matched"]) == (5, 5, 3)

    def listed(*args):
        return [each["run"] for each in line.listing(*args)["runs"]]
    assert set(listed("--since", "2h")) == {"skewed", odd}
    assert (listed("--stuck", "2h"), listed("--stuck", "4h"), listed("--failed")) == (["old"], [], [odd])
    assert listed("--failed", "--stuck", "2h") == ["old", odd]
    assert (listed("--pipeline", "line"), listed("--pipeline", "line", "-n", "1")) == (["old", "skewed"], ["skewed"])
    for args, code in ([], 2), (["--failed"], 0):
        done = line.cli("runs", "--pipeline", "typo", *args)
        assert done.returncode == code and "has no pipeline 'typo'" in done.stderr
    skewed = line.cli("runs", "skewed")
    assert "differ by at least 1 min 0 s" in skewed.stdout and "now   finished" in skewed.stdout
    assert skewed.stderr == "bellhop: skipped 5 unreadable events\n"
    for args in [], [odd], ["--json"], [odd, "--json"]:
        done = line.cli("runs", *args)
        assert done.returncode == 0 and "$(x)" in done.stdout and not set("\x1b\x07\x9b") & set(done.stdout), done
    for args in ["--since", "soon"], ["--stuck", "-1m"], ["old", "--failed"]:
        assert line.cli("runs", *args).returncode == 2


def test_an_acknowledged_run_has_ended_until_a_hop_follows(site, bellhop):
    declare_stream(site)
    line = Tracked(site, bellhop, "pick")
    site.put(STREAM, event_line("r", "start", "a", 0) + event_line("r", "ack", "a", 0, work_ms=5))
    assert line.listing()["states"]["ended"] == 1 and line.listing("--failed", "--stuck", "0s")["runs"] == []
    text = line.cli("runs", "r").stdout
    assert "acknowledged without a hop" in text and "now   ended at step 'a'" in text
    site.put(STREAM, event_line("r", "hop", "a", 0, next="b"))
    history = line.history("r", 2)
    assert [history[key] for key in ("state", "step", "gap", "duplicates")] == ["waiting", "b", False, 0]


def test_follow_waits_for_the_stream_and_shows_runs_as_they_change(site, bellhop, tmp_path):
    line = Tracked(site, bellhop, "pick", "ship")
    followers, proxy, config = [], Proxy(site.node.upstream), tmp_path / "followers.yaml"
    config.write_text(line.daemon.config_path.read_text().replace(f":{site.node.url.rpartition(':')[2]}/",
                                                                  f":{proxy.url.rpartition(':')[2]}/"))

    def follow(*args):
        command = [binary(), "runs", "--follow", "--json", *args, "-c", config]
        followers.append(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        return followers[-1]

    def wait_for(follower, **fields):
        while True:
            run = json.loads(follower.stdout.readline())
            if fields.items() <= run.items():
                return run
    try:
        every, stuck = follow(), follow("--stuck", "1s")
        assert "has no stream" in every.stderr.readline() and "has no stream" in stuck.stderr.readline()
        line.start()
        run = wait_for(every, state="waiting", step="pick")["run"]
        wait_for(stuck, run=run)
        one = follow(run)
        wait_for(one, step="pick")
        line.hop("pick")
        wait_for(every, run=run, step="ship")
        assert proxy.carried("down")
        proxy.cut()  # the followers connect again
        line.hop("ship")
        wait_for(every, run=run, state="finished")
        assert len(wait_for(one, state="finished")["events"]) == 3 and one.wait(TIMEOUT_S) == 0
        every.send_signal(signal.SIGINT)
        assert every.wait(TIMEOUT_S) == 0
        stuck.send_signal(signal.SIGHUP)
        assert stuck.wait(TIMEOUT_S) == -signal.SIGHUP
    finally:
        for follower in followers:
            follower.kill()
            follower.communicate()
        proxy.close()


def peak_of(command, **options):
    """The output of a command that succeeds, and its most memory in MiB. A child of pytest would inherit its peak."""
    measure = ("import resource, subprocess, sys; subprocess.run(sys.argv[1:], check=True); "
               "print(resource.getrusage(resource.RUSAGE_CHILDREN).ru_maxrss)")
    done = subprocess.run([sys.executable, "-c", measure, *command], stdout=subprocess.PIPE, check=True, **options)
    output, _, peak_kib = done.stdout.rstrip().rpartition(b"\n")
    return output, int(peak_kib) / 1024


def test_a_long_stream_is_read_in_bounded_memory_with_progress(site, bellhop, tmp_path):
    """A fifth of the runs is still open, and in the full size they alone exceed the reader's memory."""
    declare_stream(site)
    runs, now = (556_000 if FULL_SIZE else 2000), int(time.time() * 1000)
    form = b'{"v":1,"run":"%036d","outcome":"%b","time_ms":%d,"pipeline":"line","step":"a","service":"elsewhere"}\n'
    for begin in range(0, runs, 250):
        body = b"".join(form % (run, outcome, now + run) for run in range(begin, begin + 250)
                        for outcome in [b"start", b"end"][:2 if run % 5 else 1])
        assert publish(site.direct, "", STREAM, body) == "ack"
    with Proxy(site.node.upstream) as proxy:
        line = Tracked(site, bellhop, "pick", config={"broker": {"url": f"{proxy.url}/{site.vhost}"}})
        proxy.delay(0 if FULL_SIZE else 0.1)  # so that the read is long enough for its progress to be shown
        terminal, its_end = pty.openpty()
        # A terminal that nobody reads is full after half a minute of progress, and would stop the command.
        with open(tmp_path / "shown", "wb") as shown, subprocess.Popen("cat", stdin=terminal, stdout=shown):
            try:
                output, peak_mib = peak_of([binary(), "runs", "--json", "-n", "10", "-c", line.daemon.config_path],
                                           stderr=its_end)
            finally:
                os.close(its_end)
        assert b"reading bellhop.runs: " in (tmp_path / "shown").read_bytes()
        os.close(terminal)
        site.clients.pop().abort()
        line.daemon.stop()
    listing = json.loads(output)
    assert (listing["states"]["finished"], listing["states"]["waiting"]) == (runs * 4 // 5, runs // 5)
    assert [int(each["run"]) for each in listing["runs"]] == list(range(runs - 10, runs))
    assert peak_mib < 128 or TIME_FACTOR != 1
