"""What a claim costs on a distant mount, for the label `mounts` and the bench's D1."""

import os
import re
import shlex
import time
import types

from .file_servers import distant

COUNT, SIZE = 96, 100_000
ROUND_TRIP_MS = 40  # far above the emulation's own cost
BARE_PROGRAM = f"""
import concurrent.futures, os, time, uuid

def store(body):
    with open(str(uuid.uuid4()), "wb", buffering=0) as file:
        file.write(body)
        os.fsync(file)

began = time.monotonic()
list(concurrent.futures.ThreadPoolExecutor(32).map(store, [bytes({SIZE})] * {COUNT}))
print(time.monotonic() - began)
"""


def nfs_requests(guest):
    return int(re.search(r"^rpc (\d+)", guest.run("cat /proc/net/rpc/nfs").stdout, re.MULTILINE)[1])


def measure(sidecar, queue):
    """For each claim: `round_trips` of time, those of the `bare` program, and NFS `requests`."""
    guest, bodies = sidecar.guest, [os.urandom(SIZE) for _ in range(COUNT)]
    assert sidecar.publish(queue, bodies[:1]) == ["ack"]  # it waits for the server's grace period
    with distant(guest, ROUND_TRIP_MS):
        before, began = nfs_requests(guest), time.monotonic()
        assert sidecar.publish(queue, bodies) == ["ack"] * COUNT
        seconds, requests = time.monotonic() - began, nfs_requests(guest) - before
        bare_seconds = float(guest.run(f"cd {sidecar.store['path']}; python3 -c {shlex.quote(BARE_PROGRAM)}").stdout)
    unit_s = COUNT * ROUND_TRIP_MS / 1000
    return types.SimpleNamespace(round_trips=seconds / unit_s, bare=bare_seconds / unit_s, requests=requests / COUNT)
