"""An arena whose broker connections, store and sidecar can fail. Each program gets a new sidecar and an empty spool."""

import dataclasses
import json
import shutil

from arena import WAITS_MS, Arena
from breaking_relay import BreakingRelay
from failing_stores import FailingBucket, FailingDirectory
from support import packing
from support.admin import Admin
from support.bellhop import Bellhop, short_waits
from support.rabbitmq import TIME_FACTOR, wait_until

# After a refused login, late publishes wait for a new password or client until `broker_outage` is over.
WAITS = short_waits(**WAITS_MS, store_outage=300, unclaimed=300, session_tick=200, housekeeping=200,
                    broker_outage=10_000, silent_store=600_000)
# Each fault ends within a second, so only a slow machine would reach these timeouts, or `silent_store`.
BROKER_TIMEOUT, HANDSHAKE_TIMEOUT = "2m", "3m"


@dataclasses.dataclass
class Process:
    """One life of the sidecar."""
    log_begin: int
    read: set = dataclasses.field(default_factory=set)  # the ids of the publishes that it has surely read
    ended_by: str = ""  # drain or kill
    exit_code: int = None
    log: str = ""


class FaultArena(Arena):
    def __init__(self, address, folder, quorum, s3):
        """Without the server `s3`, the store is a directory."""
        self.s3 = s3
        super().__init__(address, folder, quorum, spool=False)

    def _set_up(self, address):
        self.relay, self.key = BreakingRelay(address), packing.Key.make(self.folder)
        self.store = FailingBucket(self.s3) if self.s3 else FailingDirectory(self.folder, self.gate)
        self.encrypts, self.processes = False, []
        self.daemon = Bellhop(self._config(), folder=self.folder / "sidecar", start=False,
                              env={**self.gate.env, **WAITS})

    def close(self):
        self.reset()
        super().close()
        self.store.close()

    def _config(self):
        """With a spool, the queue `two` still needs the broker. So does what the spool would retry for minutes."""
        config = super()._config()
        encrypt = {"identities": [self.key.identity], **({"recipients": [self.key.recipient]} if self.encrypts else {})}
        direct = [{"name": word, "match": {"routing_key": word}} for word in ("two", "nowhere")]
        direct.append({"name": "missing", "match": {"exchange": "missing"}})
        return {**config, "routes": direct + config["routes"],
                "broker": {**config["broker"], "connect_timeout": BROKER_TIMEOUT},
                "stores": {"claims": {**self.store.settings(), "encrypt": encrypt}},
                "http": {"enabled": True, "publish": ["start", self.name], "consume": [self.queue("#")],
                         "confirm_timeout": BROKER_TIMEOUT},
                "limits": {"drain_timeout": f"{int(3000 * TIME_FACTOR)}ms", "handshake_timeout": HANDSHAKE_TIMEOUT}}

    def begin(self, program):
        self.reset()  # an unexpected exception may have left the last program's sidecar running
        self.plays += 1
        self.spool, self.encrypts, self.reloads, self.processes = program["spool"], program["encrypts"], 0, []
        shutil.rmtree(self.folder / "spool", ignore_errors=True)
        self.daemon.config_path.write_text(json.dumps(self._config() | {"listen": [{"unix": self.daemon.socket}]}))
        self.daemon.log = ""
        self.relay.forget()
        self.relay.dice.seed(program["seed"])
        self._start()
        wait_until(lambda: self.admin.get("/readyz").status == 200, 120, "readiness")
        return f"{self.plays}-"

    def history(self):
        return "".join(f"relay: {line}\n" for line in self.relay.history) + super().history()

    def reset(self):
        self.mend()
        self.daemon.kill()

    def mend(self):
        self.relay.mend()
        self.store.mend()

    @property
    def admin(self):
        return Admin(self.daemon.admin_socket)

    @property
    def process(self):
        return self.processes[-1]

    def _start(self):
        self.processes.append(Process(len(self.daemon.log)))
        self.daemon.start()

    def end_process(self, how):
        if how == "kill":
            self.process.ended_by = how
            self.daemon.kill()
        elif not self.process.ended_by:
            self.process.ended_by = how
            self.daemon.sigterm()

    def stop_at_leisure(self):
        """A busy machine may miss the programs' short drain_timeout, and the 5 s that `bellhop reload` waits."""
        config = json.loads(self.daemon.config_path.read_text())
        config["limits"]["drain_timeout"] = "10m"
        self._replace_config(config)
        look = int(self.admin.post("/reload").body)
        wait_until(lambda: self.admin.status()["config"]["looks"] >= look, 120, "the reload")
        self.end_process("drain")

    def has_exited(self):
        if self.process.exit_code is None and self.daemon.process.poll() is not None:
            self.process.exit_code = self.daemon.wait()
            self.process.log = self.daemon.log[self.process.log_begin:]
            self.daemon.check_log()
        return self.process.exit_code is not None

    def restart(self):
        self._start()

    def has_sessions(self):
        return not self.has_exited() and super().has_sessions()

    def _payload(self, key):
        if "~age" in key:
            self.reach("an encrypted payload")
        return packing.unpack(self.store.read(packing.object_name(key)), key, self.key)
