"""Root's commands, and root's `run`, in the folders of a sidecar that has a user of its own."""

import json
import os
import re
import shutil
import subprocess

import pytest

from support.bellhop import Bellhop, binary, run_cli
from support.claims import Consumer, Side, body_of
from support.disks import needs_root
from support.http import Door
from support.proxy import Proxy
from support.rabbitmq import TIME_FACTOR

pytestmark = needs_root

SERVICE, COMMON = 60011, 60013
AS_SERVICE = ["setpriv", f"--reuid={SERVICE}", f"--regid={SERVICE}", f"--groups={COMMON}", "--pdeathsig=KILL"]
BODY = body_of(1 << 20)


class Host:
    """A configuration whose folder and store belong to the service. The spool does not exist yet."""

    def __init__(self, broker_address, **store):
        self.proxy = Proxy(broker_address)
        self.daemon = Bellhop(json.dumps({
            "broker": {"url": f"amqp://guest:guest@{self.proxy.address}"},
            "listen": [{"unix": "{dir}/bellhop.sock"}], "http": {"enabled": True, "publish": [""]},
            "stores": {"claims": {"type": "filesystem", "path": "{dir}/claims", **store}},
            "spool": {"path": "{dir}/spool", "max_bytes": "64MiB"},
            "routes": [{"name": "all", "match": {"routing_key": "#"}, "durability": "spool"}]}), start=False)
        self.folder, self.store, self.spool = self.daemon.folder, self.daemon.store_path, self.daemon.folder / "spool"
        self.store.mkdir()
        for each in self.folder, self.store, self.daemon.config_path:
            os.chown(each, SERVICE, SERVICE)
        self.daemon.program = shutil.copy(binary(), self.folder)  # the build may be in a folder that is root's alone
        self.daemon.env = {"TMPDIR": str(self.folder)}

    def start(self, as_root=False):
        self.daemon.wrapper = [] if as_root else AS_SERVICE
        return self.daemon.start()

    def stop(self):
        self.daemon.sigterm()
        assert self.daemon.wait() == 0

    def spool_a_claim_and_stop(self, queue):
        target = f"/v1/queues/{queue}"
        assert Door(self.daemon.socket).post(target, b"a first login").status in (202, 204)
        self.proxy.close()
        assert Door(self.daemon.socket).post(target, BODY).status == 202
        self.stop()

    def sudo(self, *words):
        done = run_cli(*words, "--config", self.daemon.config_path)
        assert done.returncode == 0, done
        return done

    def as_service(self, *words):
        return subprocess.run([*AS_SERVICE, self.daemon.program, *words, "--config", self.daemon.config_path],
                              capture_output=True, text=True, env={**os.environ, **self.daemon.env},
                              timeout=60 * TIME_FACTOR)

    def owners(self, folder):
        return {each.stat().st_uid for each in folder.rglob("*")}


@pytest.fixture
def host(rabbit):
    hosts = []

    def make(**store):
        hosts.append(Host(rabbit.address, **store))
        return hosts[-1]

    yield make
    for each in hosts:
        each.proxy.close()
        each.daemon.stop()


def complaints(doctor, check):
    """The text and the fix of each warning or failure of that check."""
    found = [json.loads(line) for line in doctor.stdout.splitlines()]
    return [each["text"] + " " + each.get("fix", "") for each in found
            if each["check"] == check and each["result"] in ("warn", "fail")]


def follow(advice):
    """Runs the first command that the advice gives for sudo."""
    subprocess.run(["sh", "-ec", re.search(r"`sudo ([^`]+)`", advice).group(1)], check=True)


@pytest.mark.parametrize("folder_owner, keys, group", [
    ((SERVICE, SERVICE), {}, SERVICE), ((SERVICE, 0), {"mode": "0600"}, SERVICE),
    ((SERVICE, SERVICE), {"group": str(COMMON)}, COMMON), ((0, COMMON), {}, SERVICE)],
    ids=["the service's", "root's group", "a configured group", "root's, open to a group"])
def test_the_sidecar_can_read_a_body_that_root_has_replayed(host, broker, name, tmp_path, folder_owner, keys, group):
    it, side = host(**keys), Side(broker, name())
    os.chown(it.store, *folder_owner)
    it.store.chmod(0o770)
    it.start()
    side.channel.declare(side.parked, durable=True)
    side.send(b"wrong", queue=side.parked)
    body = tmp_path / "only root's"
    body.write_bytes(BODY)
    body.chmod(0o600)
    it.sudo("replay", side.parked, "--body", body, "--to", "/" + side.queue)
    [payload] = it.store.glob("[!.]*")
    assert (payload.stat().st_uid, payload.stat().st_gid) == (SERVICE, group)
    assert Consumer(it.daemon, side.queue, no_ack=True).deliver().body == BODY


def test_sweep_and_spool_leave_no_file_of_roots(host, broker, name):
    it = host(retention="30d")
    it.start()
    it.spool_a_claim_and_stop(Side(broker, name()).queue)
    for each in [*it.store.glob(".bellhop-retention.*"), *it.store.glob(".bellhop-sweep")]:
        each.unlink()
    it.sudo("sweep", "claims")
    assert (it.store / ".bellhop-sweep").exists() and list(it.store.glob(".bellhop-retention.*"))
    it.sudo("spool", "export", "--to", it.folder / "export")
    assert it.owners(it.folder / "export") == {0}
    for each in it.spool.glob("messages-*"):
        each.unlink()
    it.sudo("spool", "list")
    assert list(it.spool.glob("messages-*"))
    assert it.owners(it.store) == it.owners(it.spool) == {SERVICE}
    it.start()


def test_init_marks_a_store_as_its_owner(host):
    it = host()
    done = run_cli("init", "--config", it.folder / "first.yaml", "--store", it.store)
    assert done.returncode == 0 and it.owners(it.store) == {SERVICE}, done


@pytest.mark.parametrize("adviser", ["run", "doctor", "sudo doctor", "root's log"])
def test_after_a_first_run_as_root_the_advice_lets_the_service_start(host, adviser):
    it = host()
    warning = it.start(as_root=True).wait_log(r"runs as root.*spool.*").group(0)
    it.stop()
    assert f"uid {SERVICE}" in warning and it.owners(it.spool) == {0}
    start = it.as_service("run")
    assert start.returncode == 1 and "belongs to uid 0 (root)" in start.stderr
    if "doctor" in adviser:
        [advice] = complaints((it.sudo if "sudo" in adviser else it.as_service)("doctor", "--json"), "spool")
        assert "belongs to uid 0 (root)" in advice
    else:
        advice = start.stderr if adviser == "run" else warning
    follow(advice)
    assert complaints(it.as_service("doctor", "--json"), "spool") == []
    begin = len(it.daemon.log)
    assert "runs as root" not in it.start().log[begin:]


@pytest.mark.parametrize("path", ["lock", "messages-7.db", "local-payloads", "local-payloads/ab/one"])
def test_one_file_of_roots_anywhere_in_the_spool_is_named(host, path):
    it = host()
    real = it.folder / "a disk's folder"
    (real / "local-payloads/ab").mkdir(parents=True)
    it.spool.symlink_to(real)
    (real / path).touch()
    for each in real, *real.rglob("*"):
        os.chown(each, SERVICE, SERVICE)
    os.chown(real / path, 0, 0)
    (real / path).chmod(0o700)
    start = it.as_service("run")
    assert start.returncode == 1 and f"spool/{path} belongs to uid 0" in start.stderr
    follow(json.loads(re.search(r'reason=(".*")', start.stderr).group(1)))  # the log escapes a backslash
    it.start()


def test_roots_other_files_in_the_spools_folder_do_no_harm(host):
    it = host()
    (it.spool / "lost+found").mkdir(mode=0o700, parents=True)
    (it.spool / "payloads").mkdir(mode=0o700)
    (it.spool / "messages-1.db.bak").touch(mode=0o644)
    os.chown(it.spool, SERVICE, SERVICE)
    assert complaints(it.as_service("doctor", "--json"), "spool") == []
    it.start()


def test_a_folder_that_is_only_roots_is_not_given_away_with_its_contents(host):
    it = host()
    (it.spool / "another program's").mkdir(parents=True)
    it.spool.chmod(0o755)
    follow(it.as_service("run").stderr)
    assert it.owners(it.spool) == {0}
    it.start()


def test_a_spool_that_cannot_be_made_gets_a_remedy_too(host):
    it = host()
    (it.folder / "above").mkdir()
    (it.folder / "above").chmod(0o755)
    it.daemon.config_path.write_text(it.daemon.config_path.read_text().replace("/spool", "/above/spool"))
    start = it.as_service("run")
    assert start.returncode == 1 and "belongs to uid 0 (root)" in start.stderr
    follow(start.stderr)
    it.start()


def test_a_sidecar_that_runs_as_root_in_a_users_folders_keeps_its_commands(host, broker, name):
    it = host(retention="30d")
    it.spool.mkdir()
    os.chown(it.spool, SERVICE, SERVICE)
    it.start(as_root=True)
    it.spool_a_claim_and_stop(Side(broker, name()).queue)
    assert it.owners(it.store) == it.owners(it.spool) == {0}
    assert len(it.sudo("spool", "list", "--json").stdout.splitlines()) == 1
    it.sudo("sweep", "claims")


@pytest.mark.parametrize("under_sudo", [False, True])
def test_doctor_gives_the_service_the_payloads_that_root_has_stored(host, broker, name, under_sudo):
    it, side = host(), Side(broker, name())
    assert f"uid {SERVICE}" in it.start(as_root=True).wait_log(r"runs as root.*store=claims.*").group(0)
    assert Door(it.daemon.socket).post(f"/v1/queues/{side.queue}", BODY).status in (202, 204)
    it.stop()
    shutil.rmtree(it.spool)
    [advice] = complaints((it.sudo if under_sudo else it.as_service)("doctor", "--json"), "store")
    assert "uid 0 (root)" in advice
    follow(advice)
    assert complaints(it.as_service("doctor", "--json"), "store") == []
    assert Consumer(it.start(), side.queue, no_ack=True).deliver().body == BODY


def test_doctor_names_the_owner_of_a_store_that_is_closed(host):
    it = host()
    os.chown(it.store, 0, 0)
    it.store.chmod(0o755)
    it.start(as_root=True)
    it.stop()
    for finding in "belongs to uid 0 (root)", "its marker has uid 0 (root)":
        [advice] = complaints(it.as_service("doctor", "--json"), "store")
        assert finding in advice
        follow(advice)
    assert complaints(it.as_service("doctor", "--json"), "store") == []
