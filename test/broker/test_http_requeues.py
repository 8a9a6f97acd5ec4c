"""Which requeues of HTTP clients a quorum queue counts against its delivery limit, and how `work` paces those."""

import json
import subprocess
import time

import pytest

from support import rabbitmq, slips
from support.admin import Admin
from support.bellhop import binary, run_cli
from support.http import Door
from support.rabbitmq import wait_until

QUORUM = {"x-queue-type": "quorum", "x-delivery-limit": 20}
FORBIDDEN = slips.itinerary(slips.stop("here", "k"), slips.stop("elsewhere", "k"))
# What the broker makes of a basic.nack, or of a requeue that blames nobody.
BLAMELESS = 0 if rabbitmq.version() >= (4, 3) else 1


@pytest.fixture
def line(fleet):
    """A job at the first of two steps, in a quorum queue without `retry`."""
    made = fleet({}, {}, arguments=QUORUM, advance="publish")
    made.start(b"job")
    return made


def counted(line):
    return line.raw("a").headers.get("x-delivery-count", 0)


def work(line, script, *options):
    done = run_cli("work", line.queue("a"), "--socket", line.daemon.socket, "--limit", "1", "--json", *options,
                   "--", "sh", "-c", script)
    assert json.loads(done.stdout)["outcome"] == "requeued", done
    return done.stderr


@pytest.mark.parametrize("action, count", [("extend?lease=0", BLAMELESS), ("nack", BLAMELESS), ("extend?lease=1ms", 1)])
def test_only_a_lease_that_expires_is_always_counted(line, action, count):
    lease = line.receive(line.daemon).headers["bellhop-lease"]
    assert Door(line.daemon.socket).post(f"/v1/leases/{lease}/{action}").status == 204
    assert counted(line) == count


def test_a_job_outlasts_as_many_nacks_as_with_amqp(line):
    for _ in range(20 if BLAMELESS else 25):
        lease = line.receive(line.daemon).headers["bellhop-lease"]
        assert Door(line.daemon.socket).post(f"/v1/leases/{lease}/nack").status == 204
    assert line.raw("a").body == b"job"


def test_a_message_that_is_given_back_keeps_its_place(door, name):
    door, queue = door(), name("jobs")
    door.direct.declare(queue, durable=True, arguments={"x-queue-type": "quorum"})
    for body in b"first", b"second":
        assert door.post(f"/v1/queues/{queue}", body).status == 204
    lease = door.post(f"/v1/queues/{queue}/receive?wait=20s").headers["bellhop-lease"]
    assert door.post(f"/v1/leases/{lease}/extend?lease=0").status == 204
    wait_until(lambda: door.direct.count(queue) == 2, what="both messages")
    assert door.direct.get_wait(queue).body == b"first"


def test_a_receive_that_cannot_save_the_message_does_not_blame_it(line, tmp_path):
    done = run_cli("receive", line.queue("a"), "--socket", line.daemon.socket, "--wait", "20s",
                   "--save-headers", tmp_path / "missing" / "headers")
    assert done.returncode == 1 and "stays in its queue" in done.stderr, done
    assert counted(line) == BLAMELESS


def test_a_missing_next_queue_is_not_the_jobs_fault(line):
    line.site.direct.call("queue.delete", queue=line.queue("b"))
    assert "(404)" in work(line, "cat")
    assert counted(line) == BLAMELESS


def test_a_job_whose_own_itinerary_leads_nowhere_is_requeued(fleet):
    line = fleet({}, {}, arguments=QUORUM, advance="publish")
    stops = [slips.stop(line.name, key) for key in ("a", "nowhere")]
    line.site.direct.publish(line.name, "a", b"job", headers=slips.itinerary(*stops))
    assert "(404)" in work(line, "cat")
    assert counted(line) == BLAMELESS


@pytest.mark.parametrize("script, options, says", [
    ("exit 75", [], "exit code 75"),
    ("cat", ["-H", f"Amqp-Headers: {json.dumps(FORBIDDEN)}"], "(403)"),
    ("kill $PPID; exit 75", [], "exit code 75"),
], ids=["exit code 75", "forbidden result", "stop"])
def test_a_job_that_work_requeues_is_counted_like_a_nack(line, script, options, says):
    assert says in work(line, script, *options)
    assert counted(line) == BLAMELESS


def test_a_job_that_keeps_asking_for_a_retry_is_parked_before_its_delivery_limit(line):
    for _ in range(10):
        lease = line.receive(line.daemon).headers["bellhop-lease"]
        assert Door(line.daemon.socket).post(f"/v1/leases/{lease}/extend?lease=0").status == 204
    done = run_cli("work", line.queue("a"), "--socket", line.daemon.socket, "--limit", "1", "--",
                   "sh", "-c", "echo not now >&2; exit 75")
    assert "parked: exit code 75" in done.stderr
    parked = line.raw("a.parked")
    assert (parked.body, parked.headers["x-acemq-error"]) == (b"job", "exit code 75: not now")


def test_a_failed_job_that_cannot_be_parked_is_requeued(line):
    line.site.direct.declare(line.queue("a.parked"), durable=True,
                             arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    assert "cannot park it" in work(line, "exit 1")
    assert counted(line) == BLAMELESS


def test_many_workers_do_not_use_up_the_delivery_limit_at_once(line, tmp_path):
    runs = tmp_path / "runs"
    runs.touch()
    command = [binary(), "work", line.queue("a"), "--socket", line.daemon.socket, "--concurrency", "4",
               "--", "sh", "-c", f"echo >>{runs}; exit 75"]
    began = time.monotonic()
    workers = [subprocess.Popen(command) for _ in range(2)]
    try:
        wait_until(lambda: runs.stat().st_size >= 4, what="the fourth run")
        # The second and the third run are held for at least 0.5 s and 1 s. A slow machine only adds to that.
        assert time.monotonic() - began >= 1.5
    finally:
        for worker in workers:
            worker.terminate()
        assert [worker.wait(30) for worker in workers] == [0, 0]
    assert line.raw("a").body == b"job"


@pytest.mark.parametrize("arguments", [QUORUM, {}], ids=["quorum", "classic"])
def test_a_job_whose_result_is_always_refused_holds_up_only_one_thread(fleet, tmp_path, arguments):
    """The bad job comes back to the head of the queue. A thread that pauses after its requeue leaves the job to the
    next thread, until all of them pause."""
    line, runs = fleet({}, {}, arguments=arguments, advance="publish"), tmp_path / "runs"
    line.site.direct.call("queue.delete", queue=line.queue("b"))
    line.site.direct.declare(line.queue("b"), arguments={"x-max-length-bytes": 1000, "x-overflow": "reject-publish"},
                             durable=True)
    line.site.direct.call("queue.bind", queue=line.queue("b"), exchange=line.name, routing_key="b")
    line.start(b"bad", *[b"good"] * 40)
    script = f"read job; echo $job >>{runs}; if [ $job = bad ]; then head -c 2000 /dev/zero; else echo; fi; sleep 0.02"
    with subprocess.Popen([binary(), "work", line.queue("a"), "--socket", line.daemon.socket, "--concurrency", "2",
                           "--", "sh", "-c", script], stderr=subprocess.PIPE) as worker:
        try:
            wait_until(lambda: line.site.count(line.queue("b")) == 40, what="the good jobs' results")
        finally:
            worker.terminate()
        assert b"(502)" in worker.communicate(timeout=30)[1]
    assert runs.read_text().split().count("bad") < 20
    assert line.raw("a").body == b"bad"


def test_a_stop_hands_a_held_job_to_no_idle_thread(fleet, tmp_path):
    """Before RabbitMQ 4.3, each thread's requeue would count against the delivery limit."""
    line, go = fleet({}, {}, advance="publish"), tmp_path / "go"
    admin = Admin(line.daemon.admin_socket)
    line.start(b"job")
    command = [binary(), "work", line.queue("a"), "--socket", line.daemon.socket, "--concurrency", "8", "--json",
               "--", "sh", "-c", f"until [ -e {go} ]; do sleep 0.05; done; kill $PPID; exit 75"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as worker:
        try:
            wait_until(lambda: sum(each["count"] for each in admin.status()["http"]["workers"]) == 8, what="8 threads")
        finally:
            go.touch()
        assert [json.loads(each)["outcome"] for each in worker.stdout] == ["requeued"]


def test_a_hold_ends_before_the_steps_timeout(fleet):
    line = fleet({"timeout": "4s"}, {}, advance="publish")
    line.start(b"job", headers={"x-delivery-count": 15})  # its hold would be 15 s or more
    work(line, "exit 75")
    assert line.raw("a").body == b"job" and not line.site.count(line.queue("a.dlq"))
