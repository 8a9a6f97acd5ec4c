"""The claims, slips, parked messages, spools and configurations of releases still open. `record` wrote the fixtures."""

import json
import pathlib
import subprocess
import time

import pytest
import scenario
from old_configurations import text_with_advance
from scenario import LARGE, SMALL

from support import backlog, slips
from support.admin import Admin
from support.bellhop import run_cli
from support.claims import CLAIM
from support.publishing import key_of
from support.rabbitmq import wait_until
from support.spool import MARK
from support.spool_host import Host

HERE = pathlib.Path(__file__).resolve().parent
RELEASES = sorted(path.parent for path in HERE.glob("*/recorded.json"))


@pytest.fixture(params=RELEASES, ids=lambda path: path.name)
def release(request):
    return request.param


@pytest.fixture
def recorded(release):
    return json.loads((release / "recorded.json").read_text())


@pytest.fixture
def site(release, recorded, rabbit, tmp_path):
    """Today's bellhop on the release's store and spool, a minute after the release was killed."""
    subprocess.run(["tar", "-xf", release / "stored.tar.gz", "--no-same-owner", "-C", tmp_path], check=True)
    host = Host(tmp_path)
    host.knobs.wall_s = recorded["unix_time"] + 60 - int(time.time())
    with scenario.Site(rabbit, tmp_path) as site:
        site.start(env=host.env)
        yield site


def put_back(site, message):
    site.direct.publish("", message["queue"], bytes.fromhex(message["body"]), header=bytes.fromhex(message["header"]))
    site.direct.expect("basic.ack")


def wait_forwarded(site):
    wait_until(lambda: Admin(site.daemon.admin_socket).metrics()["bellhop_spool_messages", ""] == 0, what="forwarding")


def assert_whole(message, body):
    assert message.body == body
    assert message.properties.items() >= scenario.PROPERTIES.items()
    assert message.headers.items() >= scenario.HEADERS.items()


def test_the_first_release_with_a_spool_is_there():
    assert HERE / "6cf83ea" in RELEASES


def test_claims_and_inline_frames_are_restored(site, recorded):
    channel = site.channel()
    for name, body in (("claim", LARGE), ("inline", scenario.LIKE_A_CLAIM), ("envelope", LARGE)):
        put_back(site, recorded["messages"][name])
        assert_whole(channel.get_wait("plain"), body)


@pytest.mark.parametrize("kind", ["pipeline", "itinerary"])
def test_a_slip_goes_on_to_its_next_step(site, recorded, kind):
    put_back(site, recorded["messages"][kind])
    channel = site.channel()
    message = channel.get_wait("fulfilment.reserve", no_ack=False)
    assert_whole(message, LARGE)
    slips.hop(channel, message, message.body, **scenario.PROPERTIES)
    channel.expect("basic.ack")
    last = channel.get_wait("fulfilment.dispatch")
    assert_whole(last, LARGE)
    if kind == "pipeline":
        assert (last.headers[slips.POSITION], last.headers[slips.RUN]) == (2, message.headers[slips.RUN])
    else:
        assert [stop["name"] for stop in json.loads(last.headers[slips.ITINERARY])["done"]] == scenario.STEPS[:2]


def test_a_parked_message_is_replayed_to_its_queue(site, recorded):
    put_back(site, recorded["messages"]["parked"])
    done = site.run(f"replay plain.parked --vhost {scenario.VHOST} --config CONFIG")
    assert done.returncode == 0, done
    assert_whole(site.channel().get_wait("plain"), LARGE)
    assert site.direct.get("plain.parked") is None


def test_the_spool_is_forwarded_in_order_and_keeps_what_was_set_aside(site):
    wait_forwarded(site)
    channel = site.channel()
    for queue, body in (("spooled", SMALL), ("spooled", LARGE), ("fulfilment.validate", LARGE)):
        message = channel.get_wait(queue)
        assert_whole(message, body)
        assert MARK in message.headers
    assert message.headers[slips.ROUTE] == ",".join(scenario.STEPS)
    assert channel.get("spooled") is None
    assert "max_age" in json.loads(site.run("spool list --set-aside --json --config CONFIG").stdout)["reason"]
    assert site.run("spool retry --config CONFIG").returncode == 0
    assert_whole(channel.get_wait("spooled"), LARGE[::-1])


def assert_claim_of(site, queue, body):
    """The queue's next message is a claim at the broker, and a consumer behind bellhop gets the body in its place."""
    message = site.direct.get_wait(queue)
    assert message.body.startswith(CLAIM) and (site.daemon.store_path / key_of(message)).read_bytes() == body
    put_back(site, {"queue": "plain", "header": message.header.hex(), "body": message.body.hex()})
    assert_whole(site.channel().get_wait("plain"), body)


def test_spooled_claims_are_forwarded_and_a_set_aside_claim_is_listed_and_retried(site):
    wait_forwarded(site)
    assert site.direct.get_wait("spooled").body == SMALL
    assert_claim_of(site, "spooled", LARGE)
    assert_claim_of(site, "fulfilment.validate", LARGE)

    [entry] = backlog.listed(site.daemon)
    assert (entry["state"], entry["vhost"], entry["routing_key"]) == ("set_aside", scenario.VHOST, "spooled")
    backlog.command(site.daemon, "export", "--set-aside", "--to", site.folder / "exported")
    assert [file.read_bytes() for file in (site.folder / "exported").glob("*.payload")] == [LARGE[::-1]]
    backlog.command(site.daemon, "retry", str(entry["id"]))
    assert_claim_of(site, "spooled", LARGE[::-1])
    backlog.wait_for(site.daemon, waiting=0, set_aside=0)
    assert site.direct.get("spooled") is None


@pytest.mark.parametrize("file", sorted(HERE.glob("*/configurations/*.yaml")),
                         ids=lambda path: f"{path.parents[1].name}-{path.stem}")
def test_a_configuration_file_is_accepted(file, tmp_path):
    (tmp_path / "shared").mkdir()
    for shared in file.parent.glob("shared/*"):
        (tmp_path / "shared" / shared.name).write_text(text_with_advance(shared.read_text()))
    for secret in ("username", "password"):
        (tmp_path / secret).write_text("guest")
    text = file.read_text().replace("/run/secrets/bellhop", str(tmp_path)).replace("EDIT-ME", "amqp://localhost")
    (tmp_path / file.name).write_text(text_with_advance(text))
    done = run_cli("check", tmp_path / file.name, env={"RABBITMQ_USER": "guest", "RABBITMQ_PASSWORD": "guest"})
    assert (done.returncode, done.stderr) == (0, "")
