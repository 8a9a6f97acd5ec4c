"""The scenario for releases since 86fde854: the files of `discard --save`, and carried expirations.

`record_saved` has a release write them, and test_saved_formats.py gives them to today's program.
"""

import rules_scenario
from scenario import LARGE, SMALL

from support.bellhop import Bellhop
from support.retries import TIMEOUT_S

EXPIRATION_S = 3600
SAVED_BODIES = [LARGE, SMALL]


class Site(rules_scenario.Site):
    """`folder` has the store."""

    def config(self):
        steps = {"booking": [{"name": "hold", "undo": True}, "pay"], "mailing": ["send", "file"]}
        return {"service": "shop", "broker": {"url": self.url, "username": "guest", "password": "guest"},
                "claim_check": {"threshold": "1KiB"},
                "pipelines": {name: {"declare": True, "advance": "ack", "steps": steps[name]} for name in steps},
                "routes": [{"name": name, "match": {"exchange": "shop", "routing_key": name},
                            "slip": {"pipeline": name}} for name in steps]}

    def start(self, env=None):
        self.daemon = self.ends.enter_context(Bellhop(self.config(), folder=self.folder, env=env))
        self.daemon.wait_log("pipelines declared .* refused=0 different=0", TIMEOUT_S)

    def discard(self, folder):
        done = self.run(f"discard mailing.send.dlq --all --yes --save {folder} --config CONFIG")
        assert done.returncode == 0, done
