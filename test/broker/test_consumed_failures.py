"""A consumer that takes a message out of a `.dlq`, `.parked` or `.failed` queue ends its payload's protection."""

import os

import pytest

from support import amqp
from support.bellhop import run_cli, short_waits
from support.claims import body_of
from support.fleet import directory
from support.http import Door
from support.payloads import DAY_S
from support.rabbitmq import wait_until
from support.retries import nack, publish, verdict

LARGE = body_of(100_000)
HTTP = {"enabled": True, "consume": ["#"]}


class Desk:
    """A sidecar whose directory has a retention of 30 days, and a queue with a rule."""

    def __init__(self, bellhop, site, folder):
        self.site, self.folder, self.queue = site, folder, site.queue()
        self.dead = f"{self.queue}.dlq"
        broker = {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}
        self.daemon = bellhop({"broker": broker, "stores": {"claims": directory(folder, retention="30d")},
                               "queues": [{"match": "#", "retry": ["10ms"]}], "http": HTTP},
                              env=short_waits(late_record=600_000))

    def records(self, kind="failed"):
        return len(list(self.folder.glob(f".bellhop-{kind}.*")))

    def wait_records(self, count):
        wait_until(lambda: self.records() == count, 10, f"{count} records")

    def fail(self, count=1):
        worker = self.site.worker(self.daemon, self.queue)
        for _ in range(count):
            assert publish(worker, "", self.queue, LARGE) == "ack"
            assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
        self.site.wait_count(self.dead, count)
        self.wait_records(count)
        worker.close()

    def stop(self):
        """Every record is written by then."""
        self.daemon.sigterm()
        assert self.daemon.wait() == 0

    def payloads_after(self, days):
        for path in self.folder.iterdir():
            os.utime(path, (path.stat().st_mtime - days * DAY_S,) * 2)
        done = run_cli("sweep", "claims", "--config", self.daemon.config_path)
        assert done.returncode == 0, done
        return len(list(self.folder.glob("[!.]*")))


@pytest.fixture
def here(bellhop, site, tmp_path):
    return Desk(bellhop, site, tmp_path / "claims")


@pytest.mark.parametrize("way", ["ack", "reject", "no_ack", "get", "get without ack", "http ack", "http reject"])
def test_a_consumed_dead_letter_keeps_its_payload_for_one_more_retention(here, site, way):
    here.fail()
    assert here.payloads_after(400) == 1
    channel = site.channel(here.daemon.socket)
    if way.startswith("http"):
        door = Door(here.daemon.socket)
        lease = door.post(f"/v1/queues/{here.dead}/receive?wait=25s").headers["bellhop-lease"]
        assert door.post(f"/v1/leases/{lease}/{way.split()[1]}").status == 204
    else:
        if not way.startswith("get"):
            channel.call("basic.consume", queue=here.dead, no_ack=way == "no_ack")
        letter = channel.get_wait(here.dead, no_ack=way != "get") if way.startswith("get") else channel.deliver()
        assert letter.body == LARGE
        if way == "reject":
            nack(channel, letter, requeue=False)
        elif way in ("ack", "get"):
            channel.ack(letter.delivery_tag)
    here.wait_records(0)
    assert [here.payloads_after(days) for days in (29, 2)] == [1, 0]


@pytest.mark.parametrize("tag, left", [(2, 1), (0, 0)], ids=["up to the second", "all"])
def test_an_ack_with_multiple_ends_the_records_that_it_covers(here, site, tag, left):
    here.fail(3)
    reader = site.worker(here.daemon, here.dead)
    assert [reader.deliver().delivery_tag for _ in range(3)] == [1, 2, 3]
    reader.ack(tag, multiple=True)
    reader.close()
    here.stop()
    assert here.records() == here.payloads_after(40) == site.count(here.dead) == left


@pytest.mark.parametrize("way", ["requeue", "close", "recover", "rollback", "unknown tag", "peek", "http park"])
def test_a_message_that_stays_in_such_a_queue_keeps_its_payload(here, site, way):
    here.fail()
    queue, channel = here.dead, site.channel(here.daemon.socket).client.channel()
    if way == "peek":
        assert run_cli("peek", queue, "--config", here.daemon.config_path).returncode == 0
    elif way == "http park":  # the second park leads back into the same queue
        door = Door(here.daemon.socket)
        for source in queue, f"{queue}.parked":
            lease = door.post(f"/v1/queues/{source}/receive?wait=25s").headers["bellhop-lease"]
            assert door.post(f"/v1/leases/{lease}/park", LARGE).status == 204
        queue += ".parked"
    else:
        if way == "rollback":
            channel.call("tx.select")
        letter = channel.get_wait(queue, no_ack=False)
        if way == "requeue":
            nack(channel, letter)
        elif way == "recover":
            channel.call("basic.recover", requeue=True)
            channel.ack(0, multiple=True)
        elif way == "rollback":
            channel.ack(letter.delivery_tag)
            channel.call("tx.rollback")
        elif way == "unknown tag":
            channel.ack(letter.delivery_tag + 1, multiple=True)
            with pytest.raises(amqp.ChannelClosed):
                channel.count(queue)
    channel.client.close()
    site.wait_count(queue, 1)
    here.stop()
    assert here.records() == here.payloads_after(400) == 1


@pytest.mark.parametrize("way", ["ack", "retries"])
def test_a_run_that_leaves_its_failed_queue_loses_that_record(fleet, site, tmp_path, way):
    """The reader's sidecar does not know the pipeline, so its rule for all queues applies to the failed queue."""
    folder = tmp_path / "claims"
    line = fleet({"undo": True}, {}, retry=["1h"], config={"stores": {"claims": directory(folder, retention="30d")}})
    line.start(LARGE)
    line.finish("a")
    worker = line.worker(step="b")
    assert verdict(worker, "bellhop.fail", worker.deliver()) == "ack"
    line.finish("a.undo")
    [record] = wait_until(lambda: list(folder.glob(".bellhop-failed.*")), what="the record")
    reader = site.worker(line.sidecar(pipelines={}, queues=[{"match": "#", "retry": ["10ms"]}]), line.queue("failed"))
    if way == "ack":
        reader.ack(reader.deliver().delivery_tag)
    else:
        for _ in range(2):
            nack(reader, reader.deliver())
    wait_until(lambda: not record.exists() and len(list(folder.glob(".bellhop-failed.*"))) == (way == "retries"), 10,
               "the record's end, and a new one for a dead letter")


def test_a_record_that_is_written_after_the_ack_ends_too(here, site):
    """The sidecar that has failed the message can be slower than a consumer at another one."""
    here.fail(2)
    letter = site.direct.get_wait(here.dead, no_ack=False)
    [late] = here.folder.glob(f".bellhop-failed.*.{letter.headers['bellhop-claim-key']}")
    site.direct.call("basic.recover", requeue=True)
    site.wait_count(here.dead, 2)
    late.unlink()
    reader = site.worker(here.daemon, here.dead)
    for _ in range(2):
        reader.ack(reader.deliver().delivery_tag)
    here.wait_records(0)
    late.touch()
    reader.close()
    here.stop()
    assert here.records() == 0


def test_a_dead_letter_that_its_reader_parks_has_only_the_new_record(here, site):
    here.fail()
    [payload] = here.folder.glob("[!.]*")
    payload.write_bytes(b"damaged")
    reader = site.worker(here.daemon, here.dead)
    site.wait_count(f"{here.dead}.parked", 1)
    reader.close()
    assert run_cli("discard", f"{here.dead}.parked", "--all", "--yes", "-c", here.daemon.config_path).returncode == 0
    here.stop()
    assert here.records() == here.payloads_after(40) == 0


def test_an_applications_own_queue_of_such_a_name_extends_no_retention(here, site):
    queue = site.direct.declare("payments.failed", durable=True)
    reader = site.worker(here.daemon, queue)
    assert publish(reader, "", queue, LARGE) == "ack"
    reader.ack(reader.deliver().delivery_tag)
    reader.close()
    here.stop()
    assert here.records("replayed") == 0
