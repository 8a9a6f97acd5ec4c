"""Today's program honours a release's carried expirations, and continues its folders of `discard --save`."""

import json
import pathlib
import subprocess
import time

import pytest
from saved_scenario import EXPIRATION_S, SAVED_BODIES, Site
from scenario import LARGE

from support.amqp.frames import decode_header
from support.retries import REASON
from support.spool_host import Host

HERE = pathlib.Path(__file__).resolve().parent
RELEASES = sorted(path.parent for path in HERE.glob("*/saved.json"))
CARRIED = "bellhop-expiration"


@pytest.fixture(params=RELEASES, ids=lambda path: path.name)
def release(request):
    return request.param


@pytest.fixture
def recorded(release):
    return json.loads((release / "saved.json").read_text())


@pytest.fixture
def site_after(release, recorded, rabbit, tmp_path):
    """site_after(60) starts today's bellhop on the release's files, with its clock a minute after the recording."""
    subprocess.run(["tar", "-xmf", release / "saved.tar.gz", "--no-same-owner", "-C", tmp_path], check=True)
    host = Host(tmp_path)
    with Site(rabbit, tmp_path) as site:
        def start(seconds):
            host.knobs.wall_s = recorded["unix_time"] + seconds - int(time.time())
            site.start(host.env)
            return site
        yield start


def values_in(value, path=""):
    """(path, value) of every leaf of a JSON document."""
    if isinstance(value, (dict, list)):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from values_in(item, f"{path}/{key}")
    else:
        yield path, value


def test_the_first_release_with_carried_expirations_has_one():
    message = json.loads((HERE / "86fde854/saved.json").read_text())["expiring"]
    properties = decode_header(bytes.fromhex(message["header"]))[1]
    assert CARRIED in properties["headers"] and "expiration" not in properties


def test_a_run_in_time_gets_its_expiration_back(site_after, recorded):
    site = site_after(60)
    site.put_back(recorded["expiring"])
    delivery = site.channel().get_wait("booking.pay", no_ack=False)
    assert (delivery.body, delivery.properties["expiration"]) == (LARGE, str(EXPIRATION_S * 1000))
    assert CARRIED not in delivery.headers


def test_a_late_run_is_undone(site_after, recorded):
    site = site_after(EXPIRATION_S + 60)
    site.put_back(recorded["expiring"])
    site.channel().call("basic.consume", queue="booking.pay")
    undo = site.channel().get_wait("booking.hold.undo", no_ack=False)
    assert (undo.body, undo.headers[REASON]) == (LARGE, "expired")


def test_discard_adds_to_a_releases_folder_in_the_same_form(site_after, recorded):
    site = site_after(60)
    folder = site.folder / "saved"
    before = {path: path.read_bytes() for path in folder.iterdir()}
    for message in recorded["dead"]:
        site.put_back(message)
    site.discard(folder)
    assert {path: path.read_bytes() for path in before} == before
    assert [path.read_bytes() for path in sorted(folder.glob("*.payload"))] == 2 * SAVED_BODIES
    files = [dict(values_in(json.loads(path.read_text()))) for path in sorted(folder.glob("????.json"))]
    for then, now in zip(files[:len(SAVED_BODIES)], files[len(SAVED_BODIES):], strict=True):
        assert then.keys() <= now.keys()
        assert {key for key in then if then[key] != now[key]} <= {"/claim/place", "/claim/written_at", "/claim/age_s"}
