"""A directory whose calls hang, as on a hard mount without its server. The label `mounts` has real ones."""

import json
import os
import re
import types
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.claims import MISSING, Consumer, Side, body_of, claim, put_object
from support.fleet import directory
from support.gate import SUPPORT, preloaded
from support.publishing import open_payloads, publisher
from support.rabbitmq import wait_until

LARGE = body_of(100_000)
SOON = short_waits(silent_store=500)


@pytest.fixture
def side(broker, name):
    return Side(broker, name())


@pytest.fixture
def mount(tmp_path, gate):
    """With `env`, the gate holds up every call on the folder's path."""
    libraries = [preloaded(SUPPORT / source, tmp_path)["LD_PRELOAD"] for source in ("held_mount.c", "hung_paths.c")]
    return types.SimpleNamespace(path=tmp_path / "mount", env={**gate.env, "LD_PRELOAD": " ".join(libraries)},
                                 reason=f"{tmp_path}/mount has been silent for")


@pytest.fixture
def sidecar(bellhop, mount, gate):
    def start(env, limits=None, **keys):
        daemon = bellhop({"stores": {"claims": directory(mount.path, fsync=True, **keys)}, "limits": limits or {}},
                         env={**env, **SOON})
        daemon.store_path = mount.path
        if not gate.path.exists():
            wait_until(lambda: Admin(daemon.admin_socket).status()["stores"][0]["id"], 60, "the marker")
        return daemon

    yield start
    gate.open()


def wait_available(daemon, expected):
    def shown():
        return {admin.status()["stores"][0]["works"], admin.get("/readyz").status == 200,
                admin.metrics()["bellhop_store_available", "store=claims"] == 1}

    admin = Admin(daemon.admin_socket)
    wait_until(lambda: shown() == {expected}, 60, "status, readiness and metric to agree")


def outcomes(up, side, *bodies):
    before = len(up.channel.confirms(0))
    for body in bodies:
        up.channel.publish("", side.queue, body)
    return [outcome for _, outcome in sorted(up.channel.confirms(before + len(bodies), 60).items())][before:]


def test_a_hang_is_shown_and_without_a_timeout_ends_in_a_confirm(sidecar, gate, mount, side):
    daemon = sidecar(gate.env)
    up = publisher(daemon)
    gate.close()
    up.channel.publish("", side.queue, LARGE)
    daemon.wait_log(f"warn +store is unavailable.*{re.escape(mount.reason)}")
    wait_available(daemon, False)
    assert mount.reason in run_cli("status", "-c", daemon.config_path).stdout
    assert outcomes(publisher(daemon), side, b"small") == ["ack"]
    gate.open()
    up.channel.expect("basic.ack")
    daemon.wait_log("store answers again")
    wait_available(daemon, True)
    assert Consumer(daemon, side.queue).bodies(2) == [b"small", LARGE]


@pytest.mark.parametrize("call, keys", [("fsync", {}), ("open", {}), ("open", {"compress": "zstd"})],
                         ids=["fsync", "open", "compressed"])
def test_after_the_timeout_publishes_are_nacked_and_never_sent(sidecar, gate, mount, side, call, keys):
    daemon = sidecar(gate.env if call == "fsync" else mount.env, {"inflight_bytes": "4MiB"}, timeout="1s", **keys)
    up = publisher(daemon)
    gate.close()
    assert outcomes(up, side, LARGE, LARGE, body_of(12 << 20), b"small") == ["nack"] * 3 + ["ack"]
    daemon.wait_log(f"timeout: {re.escape(mount.reason)}")
    gate.open()
    wait_available(daemon, True)
    wait_until(lambda: not open_payloads(daemon, 0) and not daemon.objects(), 60, "the removal of their files")
    daemon.reconfigure(stores={"claims": directory(mount.path, timeout="2m", **keys)})  # a busy disk is no hang
    assert outcomes(up, side, LARGE + b"later") == ["ack"]
    assert Consumer(daemon, side.queue).bodies(2) == [b"small", LARGE + b"later"]


def test_a_publish_without_confirms_outlasts_the_timeout(sidecar, gate, side):
    daemon = sidecar(gate.env, timeout="1s")
    patient = publisher(daemon, confirm=False)
    gate.close(len(LARGE))
    for body in LARGE, b"behind":
        patient.channel.publish("", side.queue, body)
    wait_until(lambda: open_payloads(daemon, len(LARGE)), what="the upload")
    assert outcomes(publisher(daemon), side, LARGE + b"nacked") == ["nack"]
    gate.open()
    assert Consumer(daemon, side.queue).bodies(2) == [LARGE, b"behind"]


def test_nacked_publishes_leave_no_threads_files_or_bytes(sidecar, gate, side):
    daemon = sidecar(gate.env, timeout="1s")
    up, admin = publisher(daemon), Admin(daemon.admin_socket)
    threads = daemon.threads()
    gate.close(len(LARGE))
    assert outcomes(up, side, LARGE) == ["nack"]
    assert outcomes(up, side, *[LARGE] * 150) == ["nack"] * 150
    assert daemon.threads() <= threads + 16 and open_payloads(daemon, 0) <= 16
    wait_until(lambda: admin.metrics()["bellhop_inflight_bytes", ""] == 0, what="the release of their memory")


def test_a_sidecar_starts_and_reloads_and_marks_the_store_later(sidecar, gate, mount, side):
    gate.close()
    daemon = sidecar(mount.env, retention="1d")
    daemon.wait_log(re.escape(mount.reason))
    up = publisher(daemon)
    assert outcomes(up, side, b"small") == ["ack"]
    up.channel.publish("", side.queue, LARGE)
    wait_until(lambda: Admin(daemon.admin_socket).metrics()["bellhop_inflight_bytes", ""], what="the upload")
    daemon.reconfigure(stores={"claims": directory(mount.path, retention="2d")})
    wait_available(daemon, False)
    gate.open()
    up.channel.expect("basic.ack")
    wait_available(daemon, True)


def test_an_idle_sidecar_notices_and_stops_in_order(sidecar, gate, mount):
    daemon = sidecar(mount.env, {"drain_timeout": "10m"}, retention="1d")
    gate.close()
    wait_available(daemon, False)
    daemon.reconfigure(stores={"claims": directory(mount.path, retention="2d")})
    daemon.sigterm()
    assert daemon.wait() == 0


@pytest.mark.parametrize("command, code", [
    ("doctor", 1), ("stores", 1), ("sweep claims", 1), ("check", 0), ("check --stores", 1), ("where {key}", 1),
    ("peek {queue}", 0)])
def test_a_command_names_the_mount_and_ends(bellhop, gate, mount, side, command, code):
    daemon = bellhop({"stores": {"claims": directory(mount.path)},
                      "broker": {"username": "guest", "password": "guest"}}, start=False)
    key = put_object(mount.path, LARGE)
    side.send(claim(key))
    gate.close()
    done = run_cli(*command.format(key=key, queue=side.queue).split(), "-c", daemon.config_path,
                   env={**mount.env, **short_waits(silent_store=200)})
    assert done.returncode == code and mount.reason in done.stdout + done.stderr, done
    side.wait_count(1)


def test_a_start_that_fails_for_another_reason_ends(gate, mount, rabbit, tmp_path):
    (tmp_path / "taken").touch()
    gate.close()
    done = run_cli("run", "--broker", rabbit.url, "--store", mount.path, "--listen", tmp_path / "taken",
                   env={**mount.env, **SOON})
    assert done.returncode == 1 and "cannot start" in done.stderr and "is its mount dead?" in done.stderr, done


def test_init_names_the_mount_and_writes_nothing(gate, mount, tmp_path):
    gate.close()
    done = run_cli("init", tmp_path / "new.yaml", "--store", mount.path, "--json", env={**mount.env, **SOON})
    assert mount.reason in json.loads(done.stdout)["errors"][0] and not (tmp_path / "new.yaml").exists()


@pytest.fixture
def listing(mount, tmp_path):
    """With `env`, a listing of the mount waits while `file` exists."""
    file, library = tmp_path / "listing", preloaded(SUPPORT / "slow_listing.c", tmp_path)["LD_PRELOAD"]
    file.touch()
    yield types.SimpleNamespace(file=file, env={
        **mount.env, "LD_PRELOAD": f"{library} {mount.env['LD_PRELOAD']}", "BELLHOP_TEST_LISTING": str(file),
        **short_waits(silent_store=2000)})
    file.unlink(missing_ok=True)


def test_a_slow_listing_is_no_outage_hides_none_and_holds_up_no_stop(bellhop, gate, mount, listing):
    daemon = bellhop({"stores": {"claims": directory(mount.path, retention="30d")}}, env=listing.env)
    daemon.wait_log("a listing or another call is slow")
    wait_available(daemon, True)
    gate.close()
    wait_available(daemon, False)
    gate.open()
    wait_available(daemon, True)
    daemon.sigterm()
    assert daemon.wait() == 0


@pytest.mark.parametrize("dies", [False, True], ids=["alive", "dies meanwhile"])
def test_a_sweep_waits_for_a_listing_while_the_mount_answers(bellhop, gate, mount, listing, dies):
    daemon = bellhop({"stores": {"claims": directory(mount.path)}})
    old = mount.path / MISSING
    old.touch()
    os.utime(old, (0, 0))
    with ThreadPoolExecutor() as pool:
        sweep = pool.submit(run_cli, "sweep", "claims", "--older-than", "30d", "-c", daemon.config_path,
                            env=listing.env, timeout=60)
        wait_until(lambda: sweep.done() or listing.file.stat().st_size > (0 if dies else 50), 60, "a long listing")
        if dies:
            gate.close()
        else:
            listing.file.unlink()
    assert (sweep.result().returncode, old.exists(), mount.reason in sweep.result().stderr) == (dies, dies, dies)
