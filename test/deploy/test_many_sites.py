"""The files and commands of docs/many-sites.md do what the page says."""

import json
import os

import pytest
import yaml

from support import amqp
from support.admin import Admin
from support.alert_rules import firings
from support.backlog import message, state, write_spool
from support.bellhop import Bellhop
from support.rabbitmq import wait_until
from support.s3 import S3rver
from support.s3_proxy import UNAVAILABLE
from support.sites import TIMEOUT_S, Sites, block_with, replaced

SCAN = b"the text of a scan " * 10_000


@pytest.fixture(scope="module")
def s3(own_rabbit, tmp_path_factory):
    with S3rver(tmp_path_factory.mktemp("bucket")) as server:
        with Sites(own_rabbit, server, Bellhop, tmp_path_factory.mktemp("set-up")) as sites:
            sites.prepare_broker()
        yield server


@pytest.fixture
def it(own_rabbit, s3, bellhop, tmp_path):
    with Sites(own_rabbit, s3, bellhop, tmp_path) as sites:
        sites.owner.call("queue.purge", queue="events")
        yield sites


def test_events_pass_a_scan_that_waits_for_the_bucket(it):
    it.site.start()
    it.bucket.rule = lambda request: UNAVAILABLE
    events = [bytes(70_000), b"a later event"]
    it.send("scans", "page", SCAN)
    it.send("events", "door", *events)
    assert [it.owner.get_wait("events", timeout=TIMEOUT_S).body for _ in events] == events
    assert state(it.site)["waiting_for_upload"] == 1

    it.bucket.rule = None
    with amqp.connect(it.centre.start().socket, TIMEOUT_S) as worker:
        channel = worker.channel()
        job = channel.get_wait("intake.index", no_ack=False)
        channel.ack(job.delivery_tag)
    assert job.body == SCAN
    [stored] = [name for name in it.s3.names("oslo/") if name.endswith(".age")]
    assert b"a scan" not in it.s3.get(stored)
    wait_until(lambda: json.loads(it.command(it.centre, "runs", "--json").stdout)["states"]["finished"] == 1,
               TIMEOUT_S, "the finished run", 0.2)
    assert Admin(it.site.admin_socket).status()["problems"] == []


@pytest.mark.parametrize("queue", ["bellhop.runs", "intake.index", "intake.index.dlq", "events"])
def test_the_sites_user_reads_nothing_of_the_others(it, queue):
    with amqp.connect(it.node.address, TIMEOUT_S, username="oslo", password="secret") as client:
        channel = client.channel()
        channel.call("basic.qos", prefetch_count=1)
        channel.send("basic.consume", queue=queue)
        assert channel.wait_for("channel.close").reply_code == 403


def test_a_sites_itinerary_does_not_lead_to_the_commands(it):
    stops = [{"exchange": "intake", "routingKey": "index"}, {"exchange": "commands", "routingKey": "oslo"}]
    with amqp.connect(it.node.address, TIMEOUT_S, username="oslo", password="secret") as client:
        client.channel().publish("intake", "index", b"no command",
                                 headers={"acemq-routing-slip": json.dumps({"steps": stops})})
    with amqp.connect(it.centre.start().socket, TIMEOUT_S) as worker:
        channel = worker.channel()
        channel.ack(channel.get_wait("intake.index", no_ack=False).delivery_tag)
        assert it.owner.get_wait("bellhop.wait.1m.intake.index").body == b"no command"
    assert it.owner.call("queue.declare", queue="commands.oslo", passive=True).message_count == 0


def test_doctor_fails_only_for_the_sites_read(it):
    examined = it.command(it.site, "doctor")
    [failure] = [line for line in examined.stdout.splitlines() if line.startswith(("FAIL", "warn"))]
    assert examined.returncode == 1
    assert all(part in failure for part in block_with("", "FAIL").rstrip().split("…"))
    assert it.command(it.centre, "doctor").returncode == 0


def test_a_large_command_reaches_the_site_after_a_cut(it):
    command = os.urandom(2 << 20)
    it.site.start()
    it.cut()
    with amqp.connect(it.centre.start().socket, TIMEOUT_S) as client:
        channel = client.channel()
        channel.call("confirm.select")
        channel.publish("commands", "oslo", command)
        channel.wait_for("basic.ack")
    it.line.accept()
    with it.connect() as client:
        is_equal = client.channel().get_wait("commands.oslo").body == command  # pytest would print both
    assert is_equal and not it.bucket.requests


def test_an_urgent_message_passes_the_backlog(it):
    slow = replaced(it.site.config_path.read_text(), {"when: always": "when: always, drain_rate: 1"})
    it.site.config_path.write_text(slow)
    it.site.start()
    it.connect("urgent").close()
    it.connect().close()
    it.cut()
    it.send("events", "door", *[b"an event"] * 1000)
    it.send("alarms", "fire", b"an alarm", vhost="urgent")
    it.line.accept()
    with amqp.connect(it.node.address, TIMEOUT_S, vhost="urgent") as client:
        assert client.channel().get_wait("alarms").body == b"an alarm"
    assert state(it.site)["waiting"] > 800
    assert it.command(it.site, "spool", "drop", "--waiting").returncode == 0


def test_messages_for_a_misspelt_exchange_are_rescued(it):
    write_spool(it.site.folder / "spool", [message("door", b"set aside", exchange="evnets", set_aside="refused")])
    it.site.start()
    it.send("evnets", "door", b"waiting")
    wait_until(lambda: "'evnets'" in it.command(it.site, "status").stdout, TIMEOUT_S, "the exchange's name", 0.2)
    assert it.command(it.site, "spool", "list").stdout.count("exchange 'evnets' key") == 2

    it.owner.call("exchange.declare", exchange="evnets", type="fanout")
    it.owner.call("exchange.bind", source="evnets", destination="events")
    rights = json.loads(it.command(it.site, "topology", "--permissions", "--json").stdout)
    it.node.set_permissions("oslo", **{**rights, "write": rights["write"] + "|^events$|^evnets$"})
    arrived = [it.owner.get_wait("events", timeout=TIMEOUT_S)]
    assert it.command(it.site, "spool", "retry").returncode == 0
    arrived.append(it.owner.get_wait("events", timeout=TIMEOUT_S))
    assert [(each.routing_key, each.body) for each in arrived] == [("door", b"waiting"), ("door", b"set aside")]


def test_a_cut_of_an_hour_pages_only_without_the_sites_label(tmp_path):
    [job] = yaml.safe_load(block_with("yaml", "scrape_configs"))["scrape_configs"]
    labels = "".join(f',{key}="{value}"' for key, value in job["static_configs"][0]["labels"].items())
    series = [{"series": f'up{{job="{job["job_name"]}",instance="{instance}"{more}}}', "values": "1x10 0x60"}
              for instance, more in (("site", labels), ("control", ""))]
    assert [each.labels["instance"] for each in firings([series], 60, 4200, tmp_path / "rules.json")] == ["control"]
