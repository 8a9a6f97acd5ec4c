"""A name lookup that hangs delays only its own request or connection, and a new address is soon used."""

import time

import pytest

from support import amqp
from support.claims import body_of
from support.gate import SUPPORT, preloaded
from support.publishing import publisher
from support.rabbitmq import wait_until
from support.retries import publish

PAYLOAD = body_of(70_000)
ONLY_S3 = pytest.mark.parametrize("cloud", ["s3"], indirect=True)


class Names:
    def __init__(self, folder):
        self.folder = folder
        self.env = {**preloaded(SUPPORT / "slow_names.c", folder), "BELLHOP_TEST_NAMES": str(folder), "no_proxy": "*"}
        self.set("hung")
        self.point_to("127.0.0.1")

    def point_to(self, address):
        (self.folder / "address").unlink(missing_ok=True)
        (self.folder / "address").symlink_to(address)

    def set(self, *files):
        for each in files:
            (self.folder / each).touch()

    def hung(self):
        return (self.folder / "hung").stat().st_size


@pytest.fixture
def names(tmp_path, bellhop):
    made = Names(tmp_path)
    yield made
    made.set("release")


@pytest.fixture
def named_bucket(setting, cloud, names):
    cloud.proxy.rule = lambda request: cloud.stored(PAYLOAD)
    cloud.env |= names.env
    return lambda **keys: setting(endpoint=f"http://bucket.test:{cloud.proxy.port}", path_style=True, **keys)


@pytest.fixture
def named_broker(bellhop, rabbit, names):
    return bellhop({"broker": {"url": rabbit.url.replace("127.0.0.1", "broker.test"), "connect_timeout": "60s"},
                    "limits": {"handshake_timeout": "90s"}}, env=names.env)


def knock(daemon, count):
    clients = [amqp.Client(daemon.socket) for _ in range(count)]
    for each in clients:
        each.send_header()
    return clients


def wait_for_an_ack(here):
    channel = publisher(here.daemon).channel
    wait_until(lambda: publish(channel, "", here.side.queue, PAYLOAD) == "ack", 30, "a stored payload", pause_s=0.3)


@ONLY_S3
def test_a_bucket_goes_on_while_a_cancelled_lookup_hangs(named_bucket, cloud, names):
    here = named_bucket(timeout="1s")
    names.set("lose-0")
    wait_for_an_ack(here)
    assert names.hung() == 1


@ONLY_S3
def test_a_buckets_new_address_is_used(named_bucket, cloud, names):
    names.point_to("127.0.0.2")
    here = named_bucket(retries=0)
    here.publish(PAYLOAD, answer="basic.nack")
    names.point_to("127.0.0.1")
    wait_for_an_ack(here)


@ONLY_S3
def test_an_address_that_works_outlasts_a_short_outage_of_dns(named_bucket, cloud, names):
    last_on_its_connection = cloud.stored(PAYLOAD)
    last_on_its_connection.headers["Connection"] = "close"
    cloud.proxy.rule = lambda request: last_on_its_connection
    here = named_bucket(retries=0)
    here.publish(PAYLOAD)
    (names.folder / "address").unlink()
    time.sleep(6)  # longer than an address is kept after a failure
    here.publish(PAYLOAD)


@ONLY_S3
def test_a_buckets_lookups_are_bounded_while_dns_is_down(named_bucket, cloud, names):
    here = named_bucket(timeout="1s", retries=0)
    names.set("down")
    for _ in range(300):
        here.up.channel.publish("", here.side.queue, PAYLOAD)
    assert set(here.up.channel.confirms(300, timeout=60).values()) == {"nack"}
    assert 10 < names.hung() < 220  # a recent libcurl stops at 20 by itself
    names.set("release")
    wait_for_an_ack(here)


def test_a_client_connects_while_the_lookups_of_others_hang(named_broker, names):
    names.set(*(f"lose-{number}" for number in range(10)))
    unlucky = knock(named_broker, 10)
    wait_until(lambda: names.hung() == 10, what="ten lookups that hang")
    amqp.connect(named_broker.socket).close()
    for each in unlucky:
        each.abort()
    assert named_broker.stop() == 0


def test_a_brokers_lookups_are_bounded_and_their_threads_end(named_broker, names):
    names.set("down")
    clients = knock(named_broker, 100)
    wait_until(lambda: names.hung() >= 64, what="the lookups")
    busy = named_broker.threads()
    for each in clients:
        each.abort()
    assert names.hung() == 64
    names.set("release")
    amqp.connect(named_broker.socket).close()
    wait_until(lambda: named_broker.threads() <= busy - 60, what="the end of the threads")
