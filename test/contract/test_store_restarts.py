"""A publish that cannot be nacked waits out a bucket's passing errors."""

import pytest

from support.admin import Admin
from support.bellhop import short_waits
from support.claims import Consumer, Side, body_of
from support.publishing import MIB, publisher
from support.rabbitmq import wait_until
from support.s3_proxy import Reply, ResetUp

LARGE = body_of(100_000)
WAITS = "publishes without confirms wait for their store"
USUAL_ATTEMPTS = 6
NO_FALLBACK = {"claim_check": {"inline_fallback": 0}}
ONLY_S3 = pytest.mark.parametrize("cloud", ["s3"], indirect=True)


@pytest.fixture
def start(bellhop, broker, name, cloud):
    def run(outage_ms=600_000, sections=None, **keys):
        config = {"stores": {"archive": cloud.config(**keys)}, **(sections or {})}
        daemon = bellhop(config, env={**cloud.env, **short_waits(store_outage=outage_ms)})
        return daemon, Side(broker, name()).queue, publisher(daemon, confirm=False).channel
    return run


def assert_arrive(daemon, queue, bodies):
    are_equal = Consumer(daemon, queue).bodies(len(bodies)) == bodies  # pytest would print both
    assert are_equal and Admin(daemon.admin_socket).status()["publishes_dropped"] == 0


def test_all_arrive_in_order_while_a_confirming_publisher_gets_its_nack(start, cloud):
    daemon, queue, channel = start()
    bodies = [LARGE, b"small", body_of(9 * MIB), b"last"]
    cloud.take_away()
    for body in bodies:
        channel.publish("", queue, body)
    confirming = publisher(daemon).channel
    confirming.publish("", queue, LARGE)
    confirming.expect("basic.nack", timeout=60)
    daemon.wait_log(WAITS)
    cloud.bring_back()
    assert_arrive(daemon, queue, bodies)


@ONLY_S3
@pytest.mark.parametrize("method, target", [("PUT", "partNumber=2"), ("POST", "uploadId")], ids=["part", "completion"])
def test_a_transaction_outlasts_an_outage_within_a_multipart_upload(start, cloud, method, target):
    daemon, queue, channel = start()
    cloud.proxy.rule = lambda request: ResetUp(1) if request.method == method and target in request.target else None
    channel.call("tx.select")
    channel.publish("", queue, body_of(9 * MIB))
    channel.send("tx.commit")
    daemon.wait_log(WAITS, timeout=60)
    cloud.bring_back()
    channel.expect("tx.commit-ok", timeout=60)
    assert_arrive(daemon, queue, [body_of(9 * MIB)])


@ONLY_S3
def test_a_compressed_payload_waits_too(start, cloud):
    daemon, queue, channel = start(compress="zstd")
    cloud.take_away()
    channel.publish("", queue, LARGE)
    daemon.wait_log(WAITS)
    cloud.bring_back()
    assert_arrive(daemon, queue, [LARGE])


@ONLY_S3
@pytest.mark.parametrize("status, keys, attempts_max", [(403, {}, 2), (507, {}, USUAL_ATTEMPTS),
                                                        (503, {"retries": 5}, USUAL_ATTEMPTS)])
def test_a_forbidden_or_full_store_and_written_retries_close_promptly(start, cloud, status, keys, attempts_max):
    _, queue, channel = start(sections=NO_FALLBACK, **keys)
    cloud.proxy.rule = lambda request: Reply(status)
    channel.publish("", queue, LARGE)
    channel.expect_close(541, timeout=60)
    assert len(cloud.proxy.seen("PUT")) <= attempts_max


@ONLY_S3
def test_the_channel_closes_when_the_outage_lasts(start, cloud):
    daemon, queue, channel = start(outage_ms=4000, sections=NO_FALLBACK)
    cloud.take_away()
    for body in LARGE, b"one", b"two":
        channel.publish("", queue, body)
    channel.expect_close(541, timeout=60)
    wait_until(lambda: Admin(daemon.admin_socket).status()["publishes_dropped"] == 1, 20, "the dropped publish")
    assert Consumer(daemon, queue).bodies(2) == [b"one", b"two"]
