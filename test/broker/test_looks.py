"""A command that reads a queue loses no message, whatever its delivery limit, and says if it may have missed one."""

import contextlib
import functools
import json
import os
import pty
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.looks import LONG, UNLIMITED, Letters, ids
from support.bellhop import run_cli, short_waits
from support.claims import MISSING, claim
from support.rabbitmq import version, wait_until
from support.retries import ATTEMPT, TIMEOUT_S, rule
from support.runs import Tracked, run_of

KINDS = pytest.mark.parametrize("kind", ["classic", "quorum"])
CARRIES_COUNTS = version() >= (4, 3)


@pytest.fixture
def letters(site, tmp_path):
    return functools.partial(Letters, site, tmp_path)


@pytest.fixture
def narrow(site, name):
    """Lets a queue's commands run as a user who may configure nothing."""
    user = name("reader").replace(".", "")
    site.node.add_user(user, "guest")

    def restrict(queue, write=".*"):
        site.node.set_permissions(user, vhost=site.vhost, configure="^$", write=write)
        queue.configure(user)
    yield restrict
    site.node.delete_user(user)


def counted(queue, code=0):
    return sum(group["count"] for group in queue.json("peek", "--summary", code=code)["groups"])


def wear(queue, names):
    """Fills it with messages that a policy's limit of 1 would drop at their next return."""
    if CARRIES_COUNTS:
        queue.poison(names, 1)
    else:
        queue.put(names)
        assert counted(queue) == len(names)


@pytest.mark.parametrize("command", ["peek", "peek --summary", "where", "replay --dry-run", "discard --all --dry-run",
                                     "replay --id m3", "replay --id m3 --body FILE"])
def test_poison_messages_outlast_each_command(letters, command):
    queue = letters()
    queue.poison(ids(6), 20)
    queue.run(*command.replace("FILE", str(queue.config)).split())
    sent = ["m3"] * ("m3" in command)
    assert queue.drain(queue.target) == sent and sorted(queue.drain() + sent) == ids(6)


def test_poison_messages_outlast_the_search_for_a_run(letters, site, bellhop):
    line, queue = Tracked(site, bellhop, "pick"), letters("classic")
    queue.dead = site.direct.declare(line.queue("pick.dlq"), durable=True, arguments={"x-queue-type": "quorum"})
    queue.poison(ids(6), 20)
    line.start()
    assert line.history(run_of(line.take("pick")), 1)["state"] == "waiting"
    assert sorted(queue.drain()) == ids(6)


@pytest.mark.parametrize("policy", [1, 3])
def test_a_policys_limit_costs_neither_messages_nor_their_order(letters, policy):
    queue = letters(limit=UNLIMITED, policy=policy)
    queue.put(ids(12))
    for shown in (1, 12, 5, 12, 12):
        assert len(queue.json("peek", "-n", shown)["shown"]) == shown
    assert queue.drain() == ids(12)


def test_what_a_policys_limit_of_0_drops_is_parked(letters):
    queue = letters(policy=0)
    queue.put(ids(8))
    done = queue.run("peek", "--summary", code=0 if CARRIES_COUNTS else 1)
    if not CARRIES_COUNTS:
        assert f"copies of 8 of 8 messages in '{queue.dead}.parked'" in done.stderr and queue.count() == 0
        assert run_cli("replay", queue.dead + ".parked", "--config", queue.config, timeout=TIMEOUT_S).returncode == 0
    assert queue.drain() == ids(8)


def test_a_parked_copy_regains_its_routing_key(letters, site):
    queue = letters(policy=0)
    site.direct.call("queue.bind", queue=queue.dead, exchange="amq.direct", routing_key="eu")
    queue.put(ids(1), "eu", "amq.direct")
    queue.run("peek", code=0 if CARRIES_COUNTS else 1)
    if not CARRIES_COUNTS:
        run_cli("replay", queue.dead + ".parked", "--config", queue.config, timeout=TIMEOUT_S)
    assert site.direct.get_wait(queue.dead).routing_key == "eu"


def test_a_peek_beside_polling_workers_repeats_no_job(letters, site):
    def poll(channel):
        return [job.body.decode() for job in iter(lambda: channel.get(queue.dead, no_ack=True), None)]

    queue, channels = letters(), [site.channel(site.node.address) for _ in range(4)]
    queue.put(ids(1000))
    with ThreadPoolExecutor(4) as pool, queue.start("peek", "-n", 1) as peek:
        assert "0 consumers" in peek.stdout.readline()
        done = sum(pool.map(poll, channels), [])
        peek.communicate()
    assert sorted(done + queue.drain()) == sorted(ids(1000))


def test_a_probe_that_a_polling_worker_took_is_not_put_back(letters, site):
    queue = letters(limit=UNLIMITED)
    wear(queue, ids(200))
    assert counted(queue) == 200
    with queue.start("peek", "-n", 200, pipesize=4096) as peek:
        while "m5" not in peek.stdout.readline():
            assert peek.poll() is None
        taken = [each.body.decode() for each in iter(lambda: site.direct.get(queue.dead, no_ack=True), None)]
        peek.communicate()
    assert sorted(taken + queue.drain()) == sorted(ids(200))


@pytest.mark.parametrize("policy", [None, 1])
def test_a_long_queue_is_probed_with_a_spare_message(letters, policy):
    queue = letters(limit=UNLIMITED, policy=policy)
    wear(queue, ids(LONG))
    said = queue.run("peek", "--summary").stderr
    assert ("did not take back a spare copy" in said) == bool(policy)
    assert ("harmed 1 message," in said) == (not policy and not CARRIES_COUNTS)
    assert len(queue.json("peek", "--id", "m9")["shown"]) == 1 and counted(queue) == LONG
    assert sorted(queue.drain()) == sorted(ids(LONG))


@pytest.mark.parametrize("key", ["x-max-length"] if CARRIES_COUNTS else ["x-max-length", "x-max-length-bytes"])
def test_a_probe_pushes_nothing_out_of_a_full_queue(letters, key):
    """The first message is larger than the second. On 4.3 the bodies' sizes do not tell when a queue is full."""
    names = [*ids(1, LONG - 1), *ids(LONG - 1)]
    queue = letters(limit=UNLIMITED, arguments={key: len("".join(names)) if "bytes" in key else LONG})
    wear(queue, names)
    said = queue.run("peek", "--summary").stderr
    assert sorted(queue.drain()) == sorted(names) and ("harmed 2 messages," in said) != CARRIES_COUNTS


@pytest.mark.skipif(not CARRIES_COUNTS, reason="a dead letter's count starts at 0")
def test_looks_push_nothing_out_of_a_queue_that_is_full_by_a_policy(letters, site):
    queue = letters()
    with site.catch_all({"max-length-bytes": 4000}):
        queue.poison(ids(60), 1)
        for words in ("peek", "peek --summary", "replay --dry-run"):
            queue.run(*words.split())
        assert sorted(queue.drain()) == sorted(ids(60))


@pytest.mark.skipif(not CARRIES_COUNTS, reason="a dead letter's count starts at 0")
def test_a_probe_keeps_its_place_behind_healthy_messages(letters, site):
    queue = letters()
    queue.put(ids(7))
    queue.poison(ids(1, 7), 1)
    queue.put(ids(LONG, 8))
    queue.poison(ids(1, LONG + 8), 3)
    assert counted(queue) == counted(queue) == LONG + 9
    assert queue.drain() == ids(LONG + 9) and site.count(queue.dead + ".bellhop-probe") is None


@pytest.mark.skipif(not CARRIES_COUNTS, reason="a dead letter's count starts at 0")
def test_the_copy_that_a_killed_command_left_is_named_and_kept(letters, site):
    queue = letters(arguments={"x-max-length-bytes": 4000})
    backups = site.direct.declare(queue.dead + ".bellhop-probe", durable=True, arguments={"x-queue-type": "classic"})
    queue.put(["m9"], backups)
    assert f"has left a copy in '{backups}'" in queue.run("peek").stderr
    queue.poison(ids(1), 0)
    queue.run("peek")
    assert queue.drain() == ids(1) and queue.drain(backups) == ["m9"]


@pytest.mark.skipif(not CARRIES_COUNTS, reason="a dead letter's count starts at 0")
def test_a_command_stops_once_a_copy_has_pushed_messages_out(letters, site):
    queue = letters(limit=1)
    with site.catch_all({"max-length-bytes": 4000}):
        queue.poison(ids(60), 1)
        assert "raise that limit first" in queue.run("peek", "--summary", code=1).stderr
        assert queue.count() >= 45


@pytest.mark.parametrize("policy", [None, 1])
def test_no_copy_pushes_messages_out_of_a_queue_with_its_own_byte_limit(letters, site, policy):
    queue = letters(policy=policy, arguments={"x-max-length-bytes": 4000})
    queue.poison(ids(60), 1)
    queue.run("peek", "--summary", code=1 if CARRIES_COUNTS and policy else 0)
    assert queue.count() + (site.count(queue.dead + ".parked") or 0) == 60


def test_nothing_is_restored_if_some_messages_came_back(letters):
    queue = letters(arguments={"x-max-length": LONG})
    queue.put(ids(LONG))
    with queue.start("peek", "-n", LONG, pipesize=4096) as peek:
        while "m90" not in peek.stdout.readline():
            assert peek.poll() is None
        queue.put(ids(200, LONG))
        assert "200 messages fewer" in peek.communicate()[1]
    left = queue.drain()
    assert len(set(left)) == LONG and set(left) >= set(ids(200, LONG))


@pytest.mark.skipif(not CARRIES_COUNTS, reason="a dead letter's count starts at 0")
@pytest.mark.parametrize("policy, size", [(0, 6), (None, LONG)])
def test_rejected_messages_outlast_a_limit_of_0_and_are_not_all_copied_without_one(letters, site, policy, size):
    queue = letters(policy=policy)
    source = site.queue("quorum", "source", **{"x-dead-letter-exchange": "", "x-dead-letter-routing-key": queue.dead})
    queue.put(ids(size), source)
    worker = site.channel(site.node.address)
    worker.call("basic.consume", queue=source)
    for _ in range(size):
        worker.send("basic.reject", delivery_tag=worker.deliver().delivery_tag, requeue=False)
    site.wait_count(queue.dead, size)
    assert counted(queue) == size
    assert counted(queue) == size and queue.drain() == ids(size)


def test_a_probe_whose_spare_message_is_not_found_again_proves_nothing(letters, site):
    queue = letters(limit=UNLIMITED)
    wear(queue, ids(2 * LONG))
    assert counted(queue) == 2 * LONG
    with queue.start("peek", "-n", 2 * LONG, pipesize=4096) as peek:
        while "m5" not in peek.stdout.readline():
            assert peek.poll() is None
        taken = [each.body.decode() for each in iter(lambda: site.direct.get(queue.dead, no_ack=True), None)]
        assert "was not found again" in peek.communicate()[1]
    rest = list(iter(lambda: site.direct.get(queue.dead, no_ack=True), None))
    assert rest and not any(each.headers.get("x-delivery-count", 0) > 1 for each in rest)
    assert {*taken, *(each.body.decode() for each in rest)} == set(ids(2 * LONG))


def test_a_copy_keeps_its_routing_key_and_its_way_back(letters, site):
    queue = letters(policy=1)
    site.direct.call("queue.bind", queue=queue.dead, exchange="amq.topic", routing_key=f"{queue.dead}.eu")
    source = site.queue("quorum", "source", **{
        "x-delivery-limit": 1, "x-dead-letter-exchange": "amq.topic", "x-dead-letter-routing-key": f"{queue.dead}.eu"})
    site.put(source, b"x", headers={"x-acemq-error": "old", "bellhop-user-id": "ana"})
    for _ in range(2):
        tag = site.direct.get_wait(source, no_ack=False).delivery_tag
        site.direct.send("basic.reject", delivery_tag=tag, requeue=True)
    site.wait_count(queue.dead, 1)
    first, _, copy = (queue.json("peek")["shown"][0] for _ in range(3))
    assert copy["exchange"] == f"bellhop.return.{queue.dead}" and copy["headers"]["bellhop-user-id"] == "ana"
    assert (copy["routing_key"], copy["deaths"]) == (first["routing_key"], first["deaths"])
    assert run_cli("replay", queue.dead, "--config", queue.config, timeout=TIMEOUT_S).returncode == 0
    assert site.direct.get_wait(source).body == b"x"


def test_a_message_whose_copy_a_full_queue_refuses_is_parked(letters):
    queue = letters(policy=1, arguments={"x-max-length": 5, "x-overflow": "reject-publish"})
    wear(queue, ids(6))
    assert f"safe in '{queue.dead}.parked'" in queue.run("peek", "--summary", code=1).stderr
    assert sorted(queue.drain() + queue.drain(queue.dead + ".parked")) == ids(6)


def test_a_message_that_can_be_neither_copied_nor_parked_is_saved(letters, narrow, tmp_path):
    queue = letters(policy=1, arguments={"x-max-length": 5, "x-overflow": "reject-publish"})
    wear(queue, ids(6))
    narrow(queue)
    with queue.start("peek", "--summary", env={**os.environ, "TMPDIR": str(tmp_path)}) as peek:
        said = peek.communicate()[1]
    [folder] = tmp_path.glob("bellhop-saved-*")
    assert peek.returncode == 1 and f"replay --from {folder}" in said
    queue.run("replay", "--from", folder)
    assert sorted(queue.drain() + queue.drain(queue.target)) == ids(6)


def test_a_user_who_may_not_configure_has_no_lock_and_does_not_probe(letters, site, narrow):
    beyond = site.queue("classic", "beyond")
    queue = letters(policy=1, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": beyond})
    wear(queue, ids(LONG))
    narrow(queue)
    said = queue.run("peek", "--id", "m5", "-n", 1).stderr
    assert "spare copy" not in said and "without a lock" in said
    assert sorted(queue.drain() + queue.drain(beyond)) == sorted(ids(LONG))


def test_a_user_who_may_not_write_takes_nothing_without_force(letters, narrow):
    queue = letters()
    narrow(queue, write="^$")
    queue.put(ids(2))
    for command in ("peek", "replay"):
        assert "nothing was taken" in queue.run(command, code=1).stderr
    assert [each["redelivered"] for each in queue.json("peek", "--force")["shown"]] == [False]
    queue.run("peek", "--summary", "--force")
    assert queue.drain() == ids(2)


@pytest.mark.parametrize("size, gone", [(6, 6), (LONG, LONG), (LONG, 3)])
def test_a_reader_may_discard_all(letters, narrow, size, gone):
    queue = letters(limit=UNLIMITED)
    wear(queue, ids(size))
    narrow(queue, write="^$")
    assert "nothing was taken" in queue.run("discard", "--id", "m1", "--yes", code=1).stderr
    assert queue.json("discard", "--all", "--yes", *["-n", gone] * (gone < size))["discarded"] == gone
    assert queue.drain() == ids(size)[gone:]


@pytest.fixture
def replayer(letters, site, narrow):
    """The dead letters of `target`, and a user who may write only to that queue and its return exchange."""
    queue = letters()
    queue.dead = site.direct.declare(queue.target + ".dlq", durable=True, arguments={"x-queue-type": "quorum"})
    narrow(queue)
    way = f"^(bellhop.return.)?{queue.target}$"
    site.node.set_permissions(queue.keys["broker"]["username"], vhost=site.vhost, configure=way, write=way)
    return queue


FAILED = {"x-acemq-error": "no stock", "bellhop-routing-key": "eu"}


def test_a_replay_of_all_needs_only_the_way_back(replayer, site, narrow):
    def replay(*words):
        return run_cli("replay", replayer.dead, *words, "--config", replayer.config, timeout=TIMEOUT_S)

    site.put(replayer.dead, b"a", b"b", b"c", headers=FAILED)
    assert "nothing was taken" in replay("--reason", "stock").stderr
    replayer.run("replay", "-n", 1)
    assert replay().returncode == 0
    assert [site.direct.get_wait(replayer.target).body for _ in range(3)] == [b"a", b"b", b"c"]
    site.put(replayer.dead, b"d", headers=FAILED)
    narrow(replayer, write="^$")
    assert "nothing was taken" in replay().stderr


def test_a_claim_that_such_a_replay_must_give_back_is_saved_without_its_payload(replayer, site, tmp_path):
    store = tmp_path / "claims"
    replayer.configure(replayer.keys["broker"]["username"],
                       stores={"claims": {"type": "filesystem", "path": str(store), "marker": "optional"}})
    site.put(replayer.dead, claim(MISSING), headers=FAILED)
    site.direct.send("basic.reject", delivery_tag=site.direct.get_wait(replayer.dead, no_ack=False).delivery_tag,
                     requeue=True)
    site.wait_count(replayer.dead, 1)
    with replayer.start("replay", env={**os.environ, "TMPDIR": str(tmp_path)}) as replay:
        assert "is saved in" in replay.communicate()[1] and replay.returncode == 1
    [folder] = tmp_path.glob("bellhop-saved-*")
    assert "without its payload" in replayer.run("replay", "--from", folder, code=1).stdout
    store.mkdir(exist_ok=True)
    (store / MISSING).write_bytes(b"scan")
    replayer.run("replay", "--from", folder)
    assert site.direct.get_wait(replayer.target).body == claim(MISSING)


def test_a_closed_pipe_loses_nothing(letters):
    queue = letters(policy=1)
    wear(queue, ids(6))
    unread, pipe = os.pipe()
    os.close(unread)
    with queue.start("peek", "-n", 6, "--force", stdout=pipe, stderr=None):
        os.close(pipe)
    assert sorted(queue.drain()) == ids(6)


@pytest.mark.parametrize("limit, warns", [(20, True), (UNLIMITED, False)])
def test_check_warns_of_a_services_dead_letter_queue_with_a_limit(letters, limit, warns):
    queue = letters(limit=limit)
    queue.configure(**rule(queue.poison(ids(1), 0)))
    said = run_cli("check", "--broker", "--config", queue.config, timeout=TIMEOUT_S).stdout
    assert (f"queue {queue.dead}: a quorum queue drops a message" in said) == warns, said


@KINDS
@pytest.mark.parametrize("single", [False, True], ids=["competing", "single active"])
def test_a_search_keeps_the_order(letters, kind, single):
    queue, names = letters(kind, arguments={"x-single-active-consumer": single}), ids(2400)
    queue.put(names)
    assert queue.json("replay", "--reason", "stock")["replayed"] == 800
    assert queue.drain(queue.target) == names[::3]
    assert queue.drain() == [name for number, name in enumerate(names) if number % 3]


def test_a_search_leaves_a_long_auto_delete_queue_in_place(letters, site):
    queue = letters("classic")
    queue.dead = site.direct.declare(site.name("brief"), durable=True, auto_delete=True)
    queue.put(ids(1100))
    assert counted(queue) == queue.count() == 1100


def test_a_command_right_after_another_sees_all(letters):
    queue = letters("classic")
    queue.put(ids(6000))
    queue.run("replay", "--id", "m1")
    assert queue.json("replay", "--reason", "stock")["replayed"] == 2000


@pytest.mark.parametrize("kind, single, words", [
    ("classic", False, "may be incomplete"), ("quorum", False, "may be incomplete"), ("quorum", True, "is in use")])
def test_a_search_beside_a_consumer_says_what_it_may_miss(letters, site, kind, single, words):
    queue = letters(kind, arguments={"x-single-active-consumer": single})
    queue.put(ids(6))
    assert queue.json("peek", "--summary")["incomplete"] is False
    site.direct.call("basic.qos", prefetch_count=1)
    site.direct.call("basic.consume", queue=queue.dead)
    site.wait_count(queue.dead, 5)
    done = queue.run("peek", "--summary", "--json", code=1 if single else 0)
    assert words in done.stderr and json.loads(done.stdout)["incomplete"]
    for command in ("replay --reason stock", "discard --reason bank --yes"):
        assert words in queue.run(*command.split(), code=1).stderr


def test_discard_by_id_succeeds_beside_a_consumer_if_it_finds_the_message(letters, site):
    queue = letters("classic")
    queue.put(ids(6), correlation_id="ana")
    site.direct.call("basic.qos", prefetch_count=1)
    site.direct.call("basic.consume", queue=queue.dead)
    site.wait_count(queue.dead, 5)
    assert queue.json("discard", "--id", "m4", "--yes")["discarded"] == 1
    assert queue.json("discard", "--id", "m4", "--yes", code=1)["discarded"] == 0
    # The consumer holds one more with this id.
    assert queue.json("discard", "--id", "ana", "--yes", code=1)["discarded"] == 4


@contextlib.contextmanager
def slow_replay(queue):
    queue.put(ids(1000))
    with queue.start("replay", "--rate", "2/s") as replay:
        try:
            wait_until(lambda: queue.site.count(queue.target), TIMEOUT_S, "the first message")
            yield replay
        finally:
            replay.terminate()


@KINDS
def test_a_second_command_takes_its_turn_or_says_that_the_queue_is_in_use(letters, kind):
    queue = letters(kind)
    with slow_replay(queue) as replay:
        with queue.start("peek", env={**os.environ, **short_waits(queue_in_use=1)}) as hasty:
            assert "is in use" in hasty.communicate()[1] and hasty.returncode == 1
        with queue.start("replay", env={**os.environ, **short_waits(queue_in_use=1000 * TIMEOUT_S)}) as patient:
            assert "waiting for another" in patient.stderr.readline()
            replay.terminate()
            assert patient.wait() == 0
    assert queue.drain(queue.target) == ids(1000)


@KINDS
def test_messages_that_leave_meanwhile_are_reported(letters, site, kind):
    queue = letters(kind)
    with slow_replay(queue) as replay:
        site.direct.call("queue.purge", queue=queue.dead)
        assert "may be incomplete" in replay.communicate()[1] and replay.returncode == 1


def test_acks_take_effect_beside_a_new_consumer(letters, site):
    queue = letters()
    with slow_replay(queue):
        held = site.direct.get_wait(queue.dead, no_ack=False).properties["message_id"]
    assert sorted([held, *queue.drain(), *queue.drain(queue.target)]) == sorted(ids(1000))


@KINDS
def test_discard_removes_only_what_it_showed(letters, site, kind):
    queue = letters(kind)
    wear(queue, ids(3))
    ours, theirs = pty.openpty()
    with queue.start("discard", "--all", stdin=theirs, stderr=theirs) as process:
        os.close(theirs)
        asked = b""
        while b"[y/N]" not in asked:
            asked += os.read(ours, 4096)
        site.direct.get_wait(queue.dead)
        queue.put(ids(2, 3))
        os.write(ours, b"y\n")
        assert process.communicate()[0] == "2 messages discarded\n"
    os.close(ours)
    assert process.returncode == 1 and queue.drain() == ids(2, 3)


def test_a_discard_that_asks_beside_a_consumer_fails(letters, site):
    queue = letters("classic")
    queue.put(ids(3))
    site.direct.call("basic.qos", prefetch_count=1)
    site.direct.call("basic.consume", queue=queue.dead)
    site.wait_count(queue.dead, 2)
    ours, theirs = pty.openpty()
    os.write(ours, b"y\n")
    with queue.start("discard", "--all", stdin=theirs, stderr=theirs) as process:
        os.close(theirs)
        assert process.communicate()[0] == "2 messages discarded\n" and process.returncode == 1
    os.close(ours)


@pytest.mark.parametrize("force", [[], ["--force"]])
def test_searches_of_a_backlog_cost_no_attempt(letters, site, bellhop, force):
    queue = letters()
    queue.configure(**rule(queue.dead, "10ms"))
    queue.put(ids(4))
    said = [queue.run("peek", "--summary", *force, code=None).stderr for _ in range(22 if CARRIES_COUNTS else 8)]
    assert any("cost it an attempt" in each for each in said) == (CARRIES_COUNTS and not force)
    worker = site.worker(bellhop(queue.keys), queue.dead, prefetch=1)
    for _ in range(4):
        delivery = worker.deliver()
        assert delivery.headers.get(ATTEMPT, 1) == 1
        worker.send("basic.ack", delivery_tag=delivery.delivery_tag)
