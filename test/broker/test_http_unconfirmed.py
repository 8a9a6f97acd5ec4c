"""A result that the broker confirms late, as after an alarm, still settles its input, so no job exists twice."""

import json
import subprocess

import pytest

from support.admin import Admin
from support.bellhop import binary
from support.http import Door, Wire, request
from support.moved_clock import MovedClock
from support.proxy import Proxy
from support.rabbitmq import wait_until
from support.retries import wait_queue


@pytest.fixture
def stalling(fleet, rabbit, tmp_path):
    """A job at step a, and a sidecar whose broker stops reading at line.proxy.stall("up")."""
    with Proxy(rabbit.address) as proxy:
        def start(confirm_timeout="300ms", **keys):
            line = fleet({}, {}, **keys)
            line.proxy, line.clock = proxy, MovedClock(tmp_path)
            broker = {**line.config["broker"], "url": f"amqp://{proxy.address}/{line.site.vhost}", "heartbeat": "0s"}
            http = {**line.config["http"], "confirm_timeout": confirm_timeout}
            line.door = Door((daemon := line.bellhop({**line.config, "broker": broker, "http": http},
                                                     env=line.clock.env)).socket)
            line.door.daemon = daemon
            line.start(b"job")
            return line
        yield start


def leases(line):
    return Admin(line.door.daemon.admin_socket).metrics()["bellhop_http_leases", ""]


def resume_late(line):
    """A channel that is closed waits 5 s for its hop, so the broker must stay away for longer."""
    for seconds in (6, 12):
        wait_until(line.door.daemon.rests, what="the sidecar's rest")
        line.clock.move(line.door, seconds)
    wait_until(line.door.daemon.rests, what="the sidecar's rest")
    line.proxy.resume()


def assert_only_in(line, queue):
    line.site.wait_count(queue, 1)
    line.door.daemon.stop()  # gives back what is not settled
    assert line.site.count(line.queue("a")) == 0


@pytest.mark.parametrize("action, keys", [
    ("next", {"advance": "publish"}), ("ack", {}), ("park", {"advance": "publish"}), ("retry", {"retry": ["1h"]}),
], ids=["next", "ack", "park", "retry"])
def test_a_504_ends_the_lease_and_doubles_nothing(stalling, action, keys):
    line = stalling(**keys)
    lease = "/v1/leases/" + line.receive(line.door.daemon).headers["bellhop-lease"]
    line.proxy.stall("up")
    assert line.door.post(f"{lease}/{action}", b"job").status == 504
    assert line.door.post(f"{lease}/nack").status == 410
    resume_late(line)
    assert_only_in(line, {"park": line.queue("a.parked"), "retry": wait_queue(line.queue("a"), "1h")}
                   .get(action, line.queue("b")))


def test_a_client_that_leaves_after_its_result_doubles_nothing(stalling):
    line = stalling("10m", advance="publish")
    lease = line.receive(line.door.daemon).headers["bellhop-lease"]
    line.proxy.stall("up")
    wire = Wire(line.door.address)
    wire.send(request("POST", f"/v1/leases/{lease}/next", body=b"result"))
    wait_until(lambda: line.proxy.is_holding("up") and line.door.daemon.rests(), what="the result on its way")
    wire.close()
    wait_until(lambda: leases(line) == 0, what="the lease's end")
    resume_late(line)
    assert_only_in(line, line.queue("b"))


@pytest.mark.parametrize("end", ["refusal", "cut"])
def test_a_late_result_that_fails_gives_the_job_back(stalling, end):
    line = stalling(advance="publish")
    line.site.direct.call("queue.delete", queue=line.queue("b"))
    lease = line.receive(line.door.daemon).headers["bellhop-lease"]
    line.proxy.stall("up")
    assert line.door.post(f"/v1/leases/{lease}/next", b"result").status == 504
    if end == "cut":
        line.proxy.reset()
    line.proxy.resume()
    assert line.raw("a").body == b"job"


def test_work_does_not_say_that_such_a_job_is_back(stalling, tmp_path):
    line = stalling(advance="publish")
    script = "touch begun; until [ -e go ]; do sleep 0.05; done; cat"
    with subprocess.Popen([binary(), "work", line.queue("a"), "--socket", line.door.address, "--limit", "1", "--json",
                           "--", "sh", "-c", script],
                          cwd=tmp_path, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as worker:
        try:
            wait_until((tmp_path / "begun").exists, what="the command")
            line.proxy.stall("up")
            (tmp_path / "go").touch()
            out, errors = worker.communicate(timeout=30)
        finally:
            worker.kill()
    assert json.loads(out)["outcome"] == "unconfirmed" and "put back" not in errors, errors
    resume_late(line)
    assert_only_in(line, line.queue("b"))
