"""Where inline_fallback is not written, a body without confirms goes through the broker rather than be dropped."""

import os

import pytest

from support import slips
from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.claims import CLAIM, INLINE, Side, body_of
from support.disks import Mount, needs_root
from support.fallback import LARGE, LOOKS_FRAMED, assert_bodies, lose, store_status, wait_for_claims
from support.plain_steps import Steps
from support.proxy import Proxy
from support.publishing import MIB, publisher
from support.rabbitmq import wait_until
from support.s3_proxy import UNAVAILABLE, Hang, Reply
from support.stalls import repeated_after_stall

WAITS = "publishes without confirms wait for their store"
BODIES = [LOOKS_FRAMED, b"small", b"12345678" * MIB, os.urandom(2 * MIB), b"last"]
PATIENT = short_waits(store_outage=600_000, silent_store=500)


@pytest.fixture
def side(broker, name):
    return Side(broker, name())


@pytest.fixture
def bucket(plain_s3rver, proxy):
    def config(answer, **keys):
        proxy.rule = lambda request: answer if request.method != "DELETE" else None
        return {"stores": {"archive": plain_s3rver.store(endpoint=proxy.endpoint, probe=False, **keys)}}
    return config


def send(daemon, queue, bodies):
    channel = publisher(daemon, confirm=False).channel
    for body in bodies:
        channel.publish("", queue, body)
    return channel


def assert_inline(side, bodies):
    assert_bodies([side.take(side.queue) for _ in bodies], [INLINE * each.startswith(CLAIM) + each for each in bodies])


def test_it_waits_then_later_ones_follow_at_once_until_the_store_is_back(bellhop, bucket, proxy, side):
    daemon = bellhop(bucket(UNAVAILABLE), env=short_waits(store_outage=4000, housekeeping=100))
    channel = send(daemon, side.queue, BODIES)
    assert_inline(side, BODIES)
    channel.publish("", side.queue, body_of(77_777))
    assert_inline(side, [body_of(77_777)])
    assert not [each for each in proxy.seen("PUT") if each.headers["content-length"] == "77777"]
    wait_until(lambda: Admin(daemon.admin_socket).get("/readyz").status == 503, 60, "readiness to report the store")
    proxy.rule = None
    wait_for_claims(daemon)
    channel.publish("", side.queue, LARGE)
    assert side.take(side.queue).body[:3] == CLAIM and store_status(daemon)["inline_fallbacks"] == 4


def test_a_route_with_the_key_does_not_end_the_wait_of_others(bellhop, bucket, proxy, side):
    route = {"name": "eager", "match": {"routing_key": "nobody"}, "claim_check": {"inline_fallback": "1MiB"}}
    daemon = bellhop({**bucket(UNAVAILABLE), "routes": [route]}, env=PATIENT)
    channel = send(daemon, "nobody", [LARGE])
    wait_until(lambda: store_status(daemon)["bypassed"], 60, "the bypass")
    channel.publish("", side.queue, LARGE)
    daemon.wait_log(WAITS)
    proxy.rule = None
    assert side.take(side.queue).body[:3] == CLAIM


@pytest.mark.parametrize("keys", [{}, {"compress": "zstd"}], ids=["plain", "zstd"])
@pytest.mark.parametrize("first", [0, 2, 3])
@pytest.mark.parametrize("store", ["403", "no directory"])
def test_a_refused_upload_lends_its_bytes(bellhop, bucket, side, tmp_path, store, first, keys):
    (folder := tmp_path / "claims").mkdir()
    directory = {"stores": {"claims": {"type": "filesystem", "path": str(folder), **keys}}}
    daemon = bellhop(bucket(Reply(403), **keys) if store == "403" else directory)
    lose(folder)
    channel = send(daemon, side.queue, BODIES[first:first + 2])
    assert_inline(side, BODIES[first:first + 2])
    channel.close()


def test_a_workers_hops_and_acks_go_on(site, bellhop, bucket):
    line = Steps(site, bellhop, {}, {}, config=bucket(Reply(403)))
    line.put(b"meets the failure", b"bypasses the store")
    worker = line.worker()
    for count in 1, 2:
        job = worker.deliver()
        slips.hop(worker, job, LARGE, ack=False)
        worker.ack(job.delivery_tag)
        site.wait_count(line.queue("b"), count)
    line.assert_left(worker, b=2)


@needs_root
def test_a_directory_that_fills_up_gives_back_what_it_has_written(bellhop, side, tmp_path):
    with Mount.tmpfs(tmp_path / "claims", "1m") as mount:
        daemon = bellhop({"stores": {"claims": {"type": "filesystem", "path": str(mount.folder)}}})
        channel = send(daemon, side.queue, BODIES[3:] * 3)
        assert_inline(side, BODIES[3:] * 3)
        channel.close()


@pytest.mark.parametrize("answer", [UNAVAILABLE, Hang()], ids=["503", "hung"])
@repeated_after_stall(0.2)
def test_the_end_of_a_drain_sends_what_waits_and_what_is_unread(bellhop, bucket, proxy, broker, name, answer):
    limits = {"drain_timeout": "4s", "transfers_per_session": 1, "small_transfers_per_session": 1}
    daemon = bellhop({**bucket(answer), "limits": limits, "claim_check": {"threshold": 2000}}, expect_exit=None)
    side, bodies = Side(broker, name(f"jobs{daemon.pid}")), [body_of(size, size) for size in range(1990, 2010)]
    channel = send(daemon, side.queue, bodies)
    wait_until(lambda: proxy.seen("PUT"), what="the upload")
    daemon.sigterm()
    channel.client.expect("connection.close", timeout=60)
    assert_inline(side, bodies)


@pytest.mark.parametrize("answer", [UNAVAILABLE, Hang()], ids=["503", "hung"])
def test_the_loss_of_the_broker_ends_the_wait(bellhop, rabbit, bucket, proxy, side, answer):
    with Proxy(rabbit.address) as way:
        daemon = bellhop({**bucket(answer, timeout="10m"), "broker": {"url": way.url}}, env=PATIENT)
        send(daemon, side.queue, BODIES).client.channel()
        way.cut()
        assert_inline(side, BODIES)
        assert store_status(daemon)["bypassed"]
        proxy.hang_over()


def test_a_body_goes_although_the_brokers_limit_stays_unknown(bellhop, rabbit, bucket, side):
    with Proxy(rabbit.address) as way:
        daemon = bellhop({**bucket(Reply(403)), "broker": {"url": way.url}}, env=PATIENT)
        channel = publisher(daemon, confirm=False).channel
        way.stall_new()
        channel.publish("", side.queue, LARGE)
        assert_inline(side, [LARGE])
        daemon.wait_log("max_message_size is unknown")


def test_the_question_for_that_limit_soon_frees_its_connection(bellhop, rabbit, bucket, side):
    with Proxy(rabbit.address) as way:
        daemon = bellhop({**bucket(Reply(403)), "broker": {"url": way.url}}, env=PATIENT)
        channel = send(daemon, side.queue, [LARGE])
        assert_inline(side, [LARGE])
        _, second = (each for each in way.pairs if each.carried["up"] > len(LARGE))
        wait_until(lambda: second.carriers == 0, 20, "the second connection's end")
        channel.close()


@pytest.mark.parametrize("has_broker", [True, False])
def test_a_route_that_spools_takes_the_bodies(spooling, bucket, has_broker):
    it = spooling(bucket(Reply(403) if has_broker else UNAVAILABLE), env=PATIENT)
    channel = it.publisher(confirm=False).channel
    if not has_broker:
        it.broker_leaves()
    for body in BODIES[3:]:
        channel.publish("", it.queue, body)
    wait_until(lambda: store_status(it.daemon)["inline_fallbacks"] == 1, 60, "the fallback")
    it.broker_returns()
    assert_bodies(it.take(2), BODIES[3:])


def test_confirms_transactions_and_larger_bodies_still_fail(bellhop, bucket, side):
    daemon = bellhop(bucket(Reply(403)))
    send(daemon, side.queue, [LARGE, bytes(8 * MIB + 1), LARGE]).expect_close(541)
    daemon.wait_log("claim_check.inline_fallback")
    assert_inline(side, [LARGE, LARGE])
    for mode, answer in ("confirm.select", "basic.nack"), ("tx.select", "channel.close"):
        channel = publisher(daemon, confirm=False).channel
        channel.call(mode)
        channel.publish("", side.queue, LARGE)
        channel.expect(answer)
    assert side.count() == 0


@pytest.mark.parametrize("key", ["inline_fallback", "threshold", "encrypt"])
def test_some_files_keep_bodies_from_the_broker(bellhop, bucket, side, tmp_path, key):
    if key == "encrypt":
        config = bucket(Reply(403), encrypt={"recipients": [run_cli("keygen", tmp_path / "key").stdout.strip()]})
    else:
        config = {**bucket(Reply(403)), "claim_check": {key: 0}}
    route = {"name": "inherits", "match": {"routing_key": side.queue}, "claim_check": {"replies": True}}
    send(bellhop({**config, "routes": [route]}), side.queue, [LARGE]).expect_close(541)
    assert side.count() == 0
