"""Runs in the guest. The kubelet deletes the log of a container that is gone, so each gets a hard link in time."""

import pathlib
import time

PODS, KEPT = pathlib.Path("/var/log/pods"), pathlib.Path("/var/log/kept")

KEPT.mkdir()
while True:
    try:
        for log in PODS.glob("*/*/*.log"):
            link = KEPT / "_".join(log.relative_to(PODS).parts)  # NAMESPACE_POD_UID_CONTAINER_RESTARTS.log
            if not link.exists():
                link.hardlink_to(log)
    except FileNotFoundError:  # a pod is being removed
        pass
    time.sleep(1)
