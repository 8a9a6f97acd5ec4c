"""With `spool.when: always`, a large body waits on the spool's disk, and reaches the broker as an ordinary claim."""

import errno
import functools
import os
import time

import pytest

from support import amqp, http, packing
from support.always import LARGE, ROUTES, Always, files_with, route
from support.backlog import command, listed, state, wait_for
from support.claims import Consumer, body_of
from support.disks import Mount, needs_root
from support.fallback import lose
from support.publishing import MIB, key_of
from support.rabbitmq import wait_until
from support.spool import MARK
from support.spool_host import ALWAYS, Host
from support.xxh128 import xxh128

OTHER = LARGE[::-1]


@pytest.fixture
def always(spooling, tmp_path):
    return functools.partial(Always, spooling, tmp_path)


def directory(path, **keys):
    return {"type": "filesystem", "path": str(path), **keys}


def open_payloads(it):
    def is_payload(fd):
        try:
            return os.readlink(f"/proc/{it.daemon.pid}/fd/{fd}").startswith(f"{it.path}/local-payloads/")
        except FileNotFoundError:
            return False

    return sum(map(is_payload, os.listdir(f"/proc/{it.daemon.pid}/fd")))


def begin_body(it, body):
    """A client that has sent all but the last frame, which is returned with its channel."""
    channel = it.publisher().channel
    *frames, last = channel.publish_frames("", it.files, body)
    channel.client.send_raw(b"".join(frames))
    wait_until(lambda: open_payloads(it), what="an unfinished local payload")
    return channel, last


@pytest.mark.parametrize("marks", ["", *packing.MARKS])
def test_a_payload_waits_for_its_store_as_that_would_keep_it(always, tmp_path, marks):
    key, body = packing.Key.make(tmp_path), packing.orders(300_000)
    it = always(store=packing.settings(key, marks))
    it.key = key
    bring_back = lose(it.store)
    it.send(it.files, body, body)
    it.daemon.wait_log("spooled payloads are not uploaded")
    files = [it.path / "local-payloads" / name for name in it.local()]
    assert [packing.unpack(file.read_bytes(), marks, key) for file in files] == [body] * 2
    assert bool(files_with(b"customer", it.daemon, it.path)) == (marks == "")
    assert it.direct.count(it.files) == 0
    bring_back()
    [claim] = it.expect(it.files, body)
    name = packing.object_name(claim.body[3:].decode())
    assert name[36:] == packing.object_name(marks)
    assert claim.headers["bellhop-claim-xxh128"] == xxh128(it.read_object(name))
    assert Consumer(it.daemon, it.files, no_ack=True).deliver().body == body
    it.wait_drained()
    assert len(it.objects()) == 2


def test_an_unfinished_encrypted_payload_is_not_readable(always, tmp_path):
    it = always(store=packing.settings(packing.Key.make(tmp_path), "~age"))
    channel, _ = begin_body(it, packing.orders(3 * MIB))
    wait_until(lambda: files_with(b"age-encryption.org", it.daemon, it.path), what="written bytes")
    assert files_with(b"customer", it.daemon, it.path) == []
    channel.client.abort()


def test_a_body_above_16_mib_needs_neither_broker_nor_store_also_over_http(always):
    it = always({"http": {"enabled": True, "publish": [""]}})
    body, bring_back = body_of(17 * MIB), lose(it.store)
    it.broker_leaves()
    it.send(it.files, body)
    assert http.Door(it.daemon.socket).post(f"/v1/queues/{it.files}", body).status == 202
    bring_back()
    wait_until(lambda: len(it.objects()) == 2 and not it.local(), what="uploads without a broker")
    it.broker_returns()
    it.expect(it.files, body, body)
    it.wait_drained()


@pytest.mark.parametrize("properties", [{}, {"headers": {}}, {"headers": {"z": 1, "a": "b"}, "priority": 3}],
                         ids=["no table", "empty table", "headers"])
def test_the_forwarded_claim_is_an_ordinary_one(always, properties):
    it = always({"spool": {"when": "outage"}})
    it.broker_leaves()
    it.send(it.files, LARGE, LARGE, message_id="m", **properties)
    it.broker_returns()
    wait_for(it.daemon, waiting=0)
    [ordinary] = it.expect(it.files, LARGE)
    restored = it.up.get_wait(it.files)

    it.daemon.reconfigure(spool={"when": "always"})
    bring_back = lose(it.store)
    it.send(it.files, LARGE, LARGE, message_id="m", **properties)
    time.sleep(0.002)  # the claim's time has milliseconds
    back_ms = int(time.time() * 1000)
    bring_back()
    [forwarded] = it.expect(it.files, LARGE)
    assert forwarded.headers["bellhop-claim-time"] >= back_ms
    assert forwarded.headers["bellhop-claim-key"] == key_of(forwarded)

    def form(message):
        typed = amqp.decode_table(message.headers_raw, typed=True).items()
        varies = ("bellhop-claim-key", "bellhop-claim-time", MARK)
        return ([(name, value.type if name in varies else value) for name, value in typed],
                {**message.properties, "headers": None})

    assert form(forwarded) == form(ordinary)
    assert form(it.up.get_wait(it.files)) == form(restored)


def test_a_route_keeps_its_order_and_other_routes_pass(always):
    it = always()
    bodies = [body_of(70_000 if number % 7 == 0 else 50, number) for number in range(150)]
    bring_back = lose(it.store)
    it.send(it.files, *bodies[:10])
    it.send(it.events, b"passes")
    it.expect(it.events, b"passes")
    assert it.direct.count(it.files) == 0
    bring_back()
    it.expect(it.files, *bodies[:10])
    channel = it.publisher().channel
    for body in bodies[10:]:
        channel.publish("", it.files, body)
    assert set(channel.confirms(140).values()) == {"ack"}
    it.expect(it.files, *bodies[10:])
    it.wait_drained()


def test_payloads_leave_a_fifth_of_the_spool_to_events(always):
    it = always({"spool": {"max_bytes": "1MiB"}, "http": {"enabled": True, "publish": [""]}})
    bring_back = lose(it.store)
    it.broker_leaves()
    it.send(it.files, *[LARGE] * 8)
    it.send(it.files, LARGE, answer="basic.nack")
    refused = http.Door(it.daemon.socket).post(f"/v1/queues/{it.files}", LARGE)
    assert refused.status == 507 and "80 %" in refused.problem
    events = [body_of(10_000, number) for number in range(20)]
    it.send(it.events, *events)
    assert len(it.local()) == 8
    bring_back()
    it.broker_returns()
    it.expect(it.events, *events)
    it.expect(it.files, *[LARGE] * 8)
    it.wait_drained()
    it.send(it.files, body_of(800_000))


@needs_root
def test_payloads_leave_64_mib_of_the_disk_to_events(always, tmp_path):
    with Mount.tmpfs(tmp_path / "spool", "67m"):
        it = always()
        lose(it.store)
        it.send(it.files, body_of(2 * MIB))
        it.send(it.files, body_of(2 * MIB), answer="basic.nack")
        it.daemon.wait_log("less than 64 MiB free")
        it.send(it.events, b"event")
        it.expect(it.events, b"event")
        assert len(it.local()) == 1


@pytest.mark.parametrize("end", ["leaves", "closes its channel", "kill"])
def test_half_a_body_leaves_no_file_and_frees_its_room(always, end):
    it, body = always({"spool": {"max_bytes": "1MiB"}}), body_of(600_000)
    channel, _ = begin_body(it, body)
    it.send(it.files, body, answer="basic.nack")
    if end == "leaves":
        channel.client.abort()
    elif end == "closes its channel":
        channel.send("channel.close", reply_code=200)
    else:
        it.daemon.kill()
        it.restart()
    wait_until(lambda: not open_payloads(it) and not it.local(), what="the end of the unfinished file")
    it.send(it.files, body)
    it.expect(it.files, body)
    it.wait_drained()


def test_a_refused_append_leaves_no_file(always):
    it, body = always({"spool": {"max_bytes": "1MiB"}}), body_of(700_000)
    it.broker_leaves()
    channel, last = begin_body(it, body)
    events = [body_of(50_000)] * 10
    it.send(it.events, *events)
    channel.client.send_raw(last)
    channel.wait_for("basic.nack")
    wait_until(lambda: not it.local(), what="the refused payload's removal")
    it.broker_returns()
    it.expect(it.events, *events)
    it.wait_drained()
    assert it.objects() == []


@pytest.mark.parametrize("error", [errno.ENOSPC, errno.EIO], ids=errno.errorcode.get)
def test_an_append_that_the_disk_fails_leaves_no_file_after_a_restart(always, tmp_path, error):
    host = Host(tmp_path)
    it = always(env=host.env)
    it.send(it.files, LARGE)
    it.expect(it.files, LARGE)
    it.wait_drained()
    host.fail(error, times=ALWAYS)
    it.send(it.files, OTHER, answer="basic.nack")
    host.mend()
    it.restart()
    it.send(it.files, LARGE)
    it.expect(it.files, LARGE)
    it.wait_drained()


@pytest.mark.parametrize("running", [True, False])
def test_drop_removes_the_file_and_frees_the_messages_behind_it(always, running):
    it = always()
    lose(it.store)
    it.send(it.files, LARGE, b"behind")
    if not running:
        it.daemon.kill()
    command(it.daemon, "drop", listed(it.daemon)[0]["id"])
    assert it.local() == []
    if not running:
        it.restart()
    it.expect(it.files, b"behind")
    it.wait_drained()


def test_a_start_removes_only_the_files_that_no_message_names(always):
    it = always()
    bring_back = lose(it.store)
    it.send(it.files, LARGE)
    it.daemon.kill()
    named = it.local()
    for orphan in ("11111111-2222-4333-8444-555555555555", ".unfinished"):
        (it.path / "local-payloads" / orphan).write_bytes(OTHER)
    it.restart()
    assert it.local() == named
    bring_back()
    it.expect(it.files, LARGE)
    it.wait_drained()


def assert_set_aside_until_retry(it, reason, mend):
    """The route has LARGE, and behind it a small message."""
    it.expect(it.files, b"behind")
    wait_for(it.daemon, waiting=0, set_aside=1)
    [entry] = listed(it.daemon)
    assert reason in entry["reason"]
    it.restart()
    mend()
    command(it.daemon, "retry", entry["id"])
    it.expect(it.files, LARGE)
    it.wait_drained()
    assert len(it.objects()) == 1


@pytest.mark.parametrize("content", [None, OTHER, LARGE[:-1]], ids=["missing", "changed", "cut"])
def test_a_damaged_payload_is_set_aside(always, content):
    it = always()
    bring_back = lose(it.store)
    it.send(it.files, LARGE, b"behind")
    it.daemon.kill()
    [file] = (it.path / "local-payloads").iterdir()
    file.unlink() if content is None else file.write_bytes(content)
    bring_back()
    it.restart()
    assert_set_aside_until_retry(it, "missing" if content is None else "corrupt", lambda: file.write_bytes(LARGE))


def test_a_payload_whose_store_a_reload_removes_is_set_aside(always, tmp_path):
    it = always()
    bring_back = lose(it.store)
    it.send(it.files, LARGE, b"behind")
    (tmp_path / "other").mkdir()
    it.reload(stores={"other": directory(tmp_path / "other")})
    bring_back()
    assert_set_aside_until_retry(it, "no longer configured", lambda: it.reload(stores={"claims": directory(it.store)}))


def test_a_payload_that_waits_longer_than_max_age_is_set_aside(always, tmp_path):
    host = Host(tmp_path)
    it = always({"spool": {"max_age": "1h"}}, env=host.env)
    bring_back = lose(it.store)
    it.send(it.files, LARGE)
    host.pass_time(3000)
    it.send(it.files, b"behind")
    host.pass_time(1000)
    assert_set_aside_until_retry(it, "max_age", bring_back)


@pytest.mark.parametrize("routes", [[route("renamed", "files.#")], [ROUTES[0]]], ids=["renamed", "removed"])
def test_a_route_that_a_reload_changes_still_drains(always, routes):
    it = always()
    bring_back = lose(it.store)
    it.send(it.files, LARGE, b"behind", OTHER)
    it.reload(routes=routes)
    bring_back()
    it.expect(it.files, LARGE, b"behind", OTHER)
    it.wait_drained()


def test_a_restart_corrects_the_stores_path(always, tmp_path):
    it = always(store=directory(tmp_path / "typo"))
    it.send(it.files, LARGE)
    it.daemon.wait_log("spooled payloads are not uploaded")
    it.daemon.config_path.write_text(it.daemon.config_path.read_text().replace("typo", it.store.name))
    it.restart()
    assert Consumer(it.daemon, it.files, no_ack=True).deliver().body == LARGE
    it.wait_drained()


def test_a_reload_that_adds_encryption_applies_to_later_publishes(always, tmp_path):
    it, secret = always(), packing.orders(100_000)
    it.key = packing.Key.make(tmp_path)
    bring_back = lose(it.store)
    it.send(it.files, LARGE)
    it.reload(stores={"claims": directory(it.store, **packing.settings(it.key, "~age"))})
    it.send(it.files, secret)
    assert files_with(b"customer", it.daemon, it.path) == []
    bring_back()
    assert Consumer(it.daemon, it.files, no_ack=True).bodies(2) == [LARGE, secret]
    it.wait_drained()
    assert files_with(b"customer", it.daemon, it.store) == []


@pytest.mark.parametrize("restarts", [False, True])
def test_payloads_drain_after_a_switch_to_outage(always, restarts):
    it = always()
    bring_back = lose(it.store)
    it.send(it.files, LARGE, b"behind")
    it.daemon.reconfigure(spool={"when": "outage"})
    if restarts:
        it.restart()
    it.send(it.files, OTHER, answer="basic.nack")
    bring_back()
    it.expect(it.files, LARGE, b"behind")
    it.wait_drained()
    it.send(it.files, OTHER)
    assert MARK not in it.expect(it.files, OTHER)[0].headers


def test_a_body_that_began_before_a_switch_to_outage_is_still_uploaded(always):
    it, body = always(), body_of(600_000)
    channel, last = begin_body(it, body)
    it.daemon.reconfigure(spool={"when": "outage"})
    channel.client.send_raw(last)
    channel.expect("basic.ack")
    it.expect(it.files, body)
    it.wait_drained()


def test_sigterm_uploads_and_forwards_what_waits(always):
    it, bodies = always(), [body_of(70_000, number) for number in range(30)]
    for body in bodies:
        it.up.publish("", it.files, body)
    assert set(it.up.confirms(30).values()) == {"ack"}
    it.daemon.sigterm()
    it.up.client.abort()
    assert it.daemon.wait() == 0
    assert it.local() == [] and listed(it.daemon) == []
    it.expect(it.files, *bodies)


def test_sigterm_does_not_wait_for_a_store_that_is_away(always):
    it = always({"limits": {"drain_timeout": "10m"}})
    bring_back = lose(it.store)
    it.send(it.files, LARGE, b"behind")
    it.up.client.close()
    it.daemon.sigterm()
    assert it.daemon.wait() == 0
    it.restart()
    assert state(it.daemon)["waiting"] == 2
    bring_back()
    it.expect(it.files, LARGE, b"behind")
    it.wait_drained()


def test_a_start_leaves_a_store_inside_the_spools_folder_alone(spooling, tmp_path):
    it = spooling()
    store = it.path / "payloads"
    store.mkdir()
    (store / "0f8fad5b-d9cb-469f-a165-70867728950e").write_bytes(OTHER)
    it.daemon.restart()
    assert [file.read_bytes() for file in store.iterdir()] == [OTHER]
