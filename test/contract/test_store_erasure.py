"""`where RUN` and `erase RUN` in every kind of store, and what they cost."""

import hashlib
import json
import os
import pty
import subprocess
import uuid

import pytest

from support.bellhop import binary
from support.claims import body_of
from support.publishing import publisher
from support.rabbitmq import wait_until
from support.s3_proxy import Delay, Hang, Reply

LOGIN = {"broker": {"username": "guest", "password": "guest"}}


def key_of(run):
    """As docs/wire-format.md describes it."""
    return str(uuid.UUID(hashlib.sha256(run.encode()).hexdigest()[:12] + uuid.uuid4().hex[12:]))


def fill(store, run, count):
    keys = [key_of(run) for _ in range(count)]
    for key in keys:
        store.put(key, b"payload")
    return keys


def erase(here, *words):
    done = here.run("erase", *words, "--yes", "--json")
    return done.returncode, json.loads(done.stdout)


def test_the_payloads_of_one_run_are_listed_and_erased(setting, store, name):
    line = name("line")
    here = setting({**LOGIN, "pipelines": {line: {"declare": True, "steps": ["a"]}},
                    "routes": [{"name": "jobs", "match": {"exchange": "jobs"}, "slip": {"pipeline": line}}]})
    here.daemon.wait_log("pipelines declared")
    channel = publisher(here.daemon).channel
    for size in 100_000, 9 << 20:
        channel.publish("jobs", "", body_of(size))
        channel.expect("basic.ack", timeout=60)
    mine, other = (here.side.take(f"{line}.a").headers for _ in range(2))
    run = mine["x-acemq-route-id"]
    keys = [mine["bellhop-claim-key"], *fill(store, run, 2)]
    listed = json.loads(here.run("where", run, "--json").stdout)["payloads"]
    assert sorted(each["key"] for each in listed) == sorted(keys)
    code, said = erase(here, run)
    assert (code, said["problems"], said["payloads"], said["bytes"]) == (0, [], 3, 100_014)
    assert store.names() == [other["bellhop-claim-key"]]
    assert erase(here, run)[0] == 1


def test_a_store_that_cannot_be_listed_is_no_success(setting, store):
    here = setting(LOGIN)
    fill(store, "run", 1)
    store.take_away()
    code, said = erase(here, "run")
    assert code == 1 and not said["complete"] and "archive" in " ".join(said["problems"])


def test_the_requests_do_not_grow_with_the_bucket(setting, bucket):
    here = setting(LOGIN)
    fill(bucket, "other", 20)
    for run, count in ("short", 3), ("long", 10):
        fill(bucket, run, count)
        before = len(bucket.proxy.requests)
        assert erase(here, run)[0] == 0
        made = bucket.proxy.requests[before:]
        assert sum(each.method == "DELETE" for each in made) == count and len(made) <= count + 4
        listings = [each.target for each in made if "list-type" in each.target or "comp=list" in each.target]
        assert len(listings) == 1 and key_of(run)[:13] in listings[0]
    assert len(bucket.names()) == 20


def start_erase(here, *words, **pipes):
    return subprocess.Popen([binary(), "erase", *words, "--config", here.daemon.config_path],
                            env={**os.environ, **here.store.env}, stdout=subprocess.PIPE, **pipes)


def test_an_erasure_of_many_runs_can_be_killed_and_run_again(setting, bucket):
    here, runs = setting(LOGIN), [f"run-{number}" for number in range(5)]
    others = fill(bucket, "other", 1)
    lasts = [fill(bucket, run, 2)[1] for run in runs]
    bucket.proxy.rule = lambda request: (
        Hang() if request.method == "DELETE" and any(key in request.target for key in lasts) else None)
    with start_erase(here, *runs, "--yes") as killed:
        try:
            wait_until(lambda: len(bucket.names()) < 11, 60, "a first removal")
        finally:
            killed.kill()
    assert set(lasts) <= set(bucket.names())
    bucket.proxy.rule = None
    with start_erase(here, "-", "--yes", "--json", stdin=subprocess.PIPE) as again:
        said = json.loads(again.communicate("".join(f"{run}\r\n\n" for run in runs).encode(), 120)[0])
    assert (again.returncode, [each["id"] for each in said["ids"]], bucket.names()) == (0, runs, others)


@pytest.mark.parametrize("cloud", ["s3"], indirect=True)
@pytest.mark.parametrize("answer, code, left", [(b"\n", 1, 2), (b"y\n", 0, 0)])
def test_a_terminal_sees_progress_and_is_asked(setting, cloud, answer, code, left):
    here = setting(LOGIN)
    fill(cloud, "run", 2)
    # Progress appears only once a command has taken 0.3 s.
    cloud.proxy.rule = lambda request: Delay(0.4) if "list-type" in request.target else None
    ours, theirs = pty.openpty()
    with open(ours, "r+b", buffering=0) as screen, start_erase(here, "run", stdin=theirs, stderr=theirs) as process:
        os.close(theirs)
        shown = b""
        while b"[y/N]" not in shown:
            shown += screen.read(4096)
        names_when_asked = cloud.names()
        screen.write(answer)
        while (b"nothing was erased" if code else b"0 of 2 objects erased") not in shown:
            shown += screen.read(4096)
        process.communicate(timeout=120)
    assert b"will be parked" in shown and b"Erase 2 payloads" in shown
    assert (len(names_when_asked), process.returncode, len(cloud.names())) == (2, code, left)


def expect_kept(here, cloud, words, is_foreseen=True):
    """The payload is deleted, but that is no success. `is_foreseen`: a dry run says so too."""
    [mine], [other] = fill(cloud, "run", 1), fill(cloud, "other", 1)
    plan = here.run("erase", "run", "--dry-run", "--json")
    assert (plan.returncode, words in plan.stderr) == (int(is_foreseen), is_foreseen), plan.stderr
    assert sorted(cloud.names()) == sorted([mine, other])
    code, said = erase(here, "run")
    assert (code, said["complete"], cloud.names()) == (1, False, [other])
    [problem] = said["problems"]
    assert "archive" in problem and "may still be recovered" in problem and words in problem


@pytest.mark.parametrize("cloud, method, fields, words", [
    ("s3", "HEAD", {"x-amz-version-id": "17"}, "has versioning"),
    ("s3", "DELETE", {"x-amz-delete-marker": "true", "x-amz-version-id": "null"}, "has or had versioning"),
    ("azure", "HEAD", {"x-ms-version-id": "2027-01-02T03:04:05.0000000Z"}, "has versioning"),
    ("azure", "DELETE", {"x-ms-delete-type-permanent": "false"}, "has soft delete"),
], indirect=["cloud"], ids=["s3 versioning", "s3 suspended", "azure versioning", "azure soft delete"])
def test_a_bucket_that_keeps_what_is_deleted_is_no_success(setting, cloud, method, fields, words):
    def amend(request, headers):
        cloud.amend(request, headers)
        if request.method == method:
            headers.update(fields)
    cloud.proxy.amend = amend
    expect_kept(setting(LOGIN), cloud, words, is_foreseen=method == "HEAD")


@pytest.mark.parametrize("cloud, fields", [
    ("s3", {"x-amz-delete-marker": "true"}), ("azure", {"x-ms-delete-type-permanent": "false"}), ("s3", {}),
], indirect=["cloud"], ids=["s3 versioning", "azure soft delete", "neither"])
def test_an_erasure_that_finds_only_the_message_asks_the_bucket(setting, cloud, name, fields):
    def amend(request, headers):
        cloud.amend(request, headers)
        if request.method == "DELETE":
            headers.update(fields)
    cloud.proxy.amend = amend
    line = name("line")
    here = setting({**LOGIN, "pipelines": {line: {"steps": ["a"]}}})
    channel = here.up.channel
    channel.declare(f"{line}.failed", arguments={"x-expires": 120000})
    channel.publish("", f"{line}.failed", b"small", headers={"x-acemq-route-id": line})
    channel.expect("basic.ack")
    code, said = erase(here, line)
    assert (code, said["messages"], cloud.names()) == (int(bool(fields)), 1, [])
    assert ["may still be recovered" in each for each in said["problems"]] == [True] * code


@pytest.mark.parametrize("cloud", ["gcs"], indirect=True)
@pytest.mark.parametrize("status, answer, words", [
    (200, {"versioning": {"enabled": True}}, "has versioning"),
    (200, {"softDeletePolicy": {"retentionDurationSeconds": "604800"}}, "has soft delete"),
    (403, {"error": {"code": 403, "message": "no access"}}, "storage.buckets.get"),
    (200, {"softDeletePolicy": {"retentionDurationSeconds": "0"}, "versioning": {"enabled": False}}, None),
], ids=["versioning", "soft delete", "unreadable", "both off"])
def test_the_settings_of_a_google_bucket_decide_the_success(setting, cloud, status, answer, words):
    reply = Reply(status, body=json.dumps(answer).encode())
    cloud.proxy.rule = lambda request: reply if "fields=softDeletePolicy" in request.target else None
    here = setting(LOGIN)
    if words:
        expect_kept(here, cloud, words)
    else:
        fill(cloud, "run", 1)
        assert (erase(here, "run")[0], cloud.names()) == (0, [])
