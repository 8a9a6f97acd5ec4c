"""What a new bucket, or a new role for it, may get wrong, and what `doctor` then says."""

import json

import pytest

from support.admin import Admin
from support.bellhop import run_cli
from support.claims import body_of
from support.rabbitmq import wait_until
from support.s3_proxy import Answer, Reply
from support.store_kinds import query_of

PAYLOAD = body_of(100_000)
READER = {"claim_check": {"enabled": False}}
only_s3 = pytest.mark.parametrize("cloud", ["s3"], indirect=True)


@pytest.fixture
def doctor(tmp_path, rabbit):
    def run(store, code=0, sections=None, **keys):
        """Its lines about the store, as (result, text with fix). No loaded machine may pass for a slow link."""
        config = {"broker": {"url": rabbit.url}, "listen": [{"unix": str(tmp_path / "s")}],
                  "stores": {"archive": store.config(timeout="30m", **keys)}, **(sections or {})}
        (tmp_path / "doctor.yaml").write_text(json.dumps(config))
        done = run_cli("doctor", "--json", "--config", tmp_path / "doctor.yaml", env=store.env, timeout=120)
        assert done.returncode == code, done
        lines = map(json.loads, done.stdout.splitlines())
        return [(line["result"], f"{line['text']} {line.get('fix', '')}") for line in lines if line["check"] == "store"]
    return run


@only_s3
@pytest.mark.parametrize("answer", [Reply(499), Answer(400, "IncompleteBody")], ids=["499", "IncompleteBody"])
def test_an_upload_that_a_stopping_service_has_cut_is_repeated(setting, cloud, answer):
    cloud.proxy.rule = lambda request: answer if len(cloud.proxy.requests) == 1 else None
    here = setting()
    here.publish(PAYLOAD)
    here.comes_back(PAYLOAD)
    assert [request.status for request in cloud.proxy.seen("PUT")] == [answer.status, 200]


def test_an_object_is_written_and_read_in_parts(bucket, doctor):
    [(result, text)] = doctor(bucket, compress="zstd")
    assert result == "ok" and "an object was written and read in parts" in text and bucket.names() == []
    requests = bucket.proxy.requests
    assert sum(map(bucket.is_part, requests)) == 2 and sum(map(bucket.is_listing, requests)) == 1


@pytest.mark.parametrize("step", ["is_part", "is_completion"])
def test_refused_parts_are_a_warning_and_are_discarded(cloud, doctor, step):
    def is_abort(request):
        return request.method == "DELETE" and "uploadId" in query_of(request)

    # s3rver cannot abort an upload.
    cloud.proxy.rule = lambda request: (cloud.denied if getattr(cloud, step)(request) else
                                        cloud.removed if is_abort(request) else None)
    [(first, _), (second, text)] = doctor(cloud)
    assert (first, second) == ("ok", "warn") and "not an object in parts" in text and cloud.denied_words in text
    assert cloud.names() == [] and any(map(is_abort, cloud.proxy.requests)) == (cloud.type != "azure")


@only_s3
def test_no_parts_are_tried_if_no_body_needs_them(cloud, doctor):
    [(result, _)] = doctor(cloud, sections={"limits": {"message_bytes": "8MiB"}})
    assert result == "ok" and not cloud.proxy.seen("POST")


@only_s3
def test_refused_ranges_are_no_fault(cloud, doctor):
    cloud.proxy.rule = lambda request: (
        cloud.denied if "range" in request.headers and ".bellhop-probe-" in request.target else None)
    [(result, text)] = doctor(cloud)
    assert result == "ok" and "could only be read in one piece" in text


def test_a_refused_listing_is_a_warning(cloud, doctor):
    cloud.proxy.rule = lambda request: cloud.denied if cloud.is_listing(request) else None
    [(first, _), (second, text)] = doctor(cloud, sections={"limits": {"message_bytes": "1MiB"}})
    assert (first, second) == ("ok", "warn") and "cannot be listed" in text and cloud.denied_words in text


def is_ready(here):
    return Admin(here.daemon.admin_socket).get("/readyz").status == 200


@only_s3
def test_the_advice_for_a_role_that_only_reads_makes_it_ready(setting, cloud, doctor):
    cloud.proxy.rule = lambda request: None if request.method in ("GET", "HEAD") else cloud.denied
    [(result, text)] = doctor(cloud, code=1, probe=True)
    assert result == "fail" and "`probe: false`" in text and "`claim_check: { enabled: false }`" in text
    [(result, text)] = doctor(cloud, sections=READER, probe=True)
    assert result == "warn" and "`probe: false`" in text
    assert [result for result, _ in doctor(cloud, sections=READER, probe=False)] == ["ok"]
    here = setting(READER, probe=False)
    wait_until(lambda: is_ready(here), 60, "readiness")
    cloud.proxy.rule = lambda request: cloud.denied if request.method == "PUT" or cloud.is_listing(request) else None
    assert "cannot be listed" in doctor(cloud, sections=READER, probe=False)[0][1]


@only_s3
def test_the_advice_for_a_role_that_only_writes_makes_it_ready(setting, cloud, doctor):
    cloud.proxy.rule = lambda request: None if request.method in ("PUT", "POST") else cloud.denied
    [(result, text)] = doctor(cloud, code=1, probe=True)
    assert result == "fail" and "only publishes" in text and "`probe: false`" in text
    here = setting(probe=False)
    here.publish(PAYLOAD)
    wait_until(lambda: is_ready(here), 60, "readiness")


@only_s3
def test_a_provider_need_not_announce_an_expiry(setting, cloud, doctor):
    words = "a provider need not announce an expiry"
    assert words in doctor(cloud, sections={"limits": {"message_bytes": "1MiB"}}, retention="30d")[-1][1]
    here = setting(retention="30d")
    here.publish(PAYLOAD)
    assert words in here.run("stores").stdout
    cloud.set_lifecycle(30)
    assert words not in here.run("stores").stdout
