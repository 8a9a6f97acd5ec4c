"""RabbitMQ's JavaScript client sees the same through bellhop as directly. No label runs this file: see ../README.md."""

import json
import os
import subprocess

from common import with_tcp
from libraries import NODE_MODULES, SOURCES
from support.retries import TIMEOUT_S


def test_it_manages_queues_and_passes_claims_as_directly(rabbit, bellhop, name):
    def run(address):
        output = subprocess.check_output(["node", SOURCES / "rabbitmq_js.js", address, name()], timeout=TIMEOUT_S,
                                         env={**os.environ, "NODE_PATH": NODE_MODULES})
        return json.loads(output.splitlines()[-1])

    daemon = bellhop(with_tcp())
    assert run(daemon.tcp) == run(rabbit.address) == {
        "outcomes": ["ACCEPTED"] * 2, "count": 2, "jobs": ["small", "large", "large"], "answer": str(300 << 10),
        "unbound": "RELEASED", "left": 0, "deleted": [True, True], "missing": "refused"}
    assert len(daemon.objects()) >= 2  # the job and the call
