"""bellhop's emptyDirs must not keep the Cluster Autoscaler from removing a node, but a spool must."""

import pytest

from helm import CONFIG
from manifests import one, template_of
from templates import deployment, template

KEY = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"
BOTH = "bellhop-run,bellhop-scratch"
NODE_DISK = {"hostPath": {"path": "/var/lib/shop"}}


def listed_by_chart(helm, pod, **values):
    return template_of(one(helm.render(deployment(pod), **values), "Deployment"))["metadata"]["annotations"].get(KEY)


@pytest.mark.parametrize("own, volumes, wanted", [
    (None, [], BOTH),
    ("cache,bellhop-scratch", [{"name": "cache", "emptyDir": {}}], "cache,bellhop-scratch,bellhop-run"),
    ("", [{"name": "spool", "emptyDir": {}}, {"name": "bellhop-scratch", "emptyDir": {}}],
     "bellhop-scratch,bellhop-run"),
    (None, [{"name": "bellhop-scratch", **NODE_DISK}, {"name": "bellhop-run", **NODE_DISK}], None),
], ids=["bare", "own list", "own emptyDirs", "the node's disk"])
def test_the_policy_and_the_chart_add_bellhops_empty_dirs_to_the_pods_list(server, helm, own, volumes, wanted):
    annotations = None if own is None else {KEY: own}
    injected = server.create(template(annotations=annotations, volumes=volumes))
    assert injected["metadata"]["annotations"].get(KEY) == wanted
    assert listed_by_chart(helm, template(None, annotations, volumes=volumes)) == wanted


@pytest.mark.parametrize("path, mounts, wanted", [
    ("/tmp/spool", [], "bellhop-run"),
    ("/data", [{"name": "bellhop-scratch", "mountPath": "/data/"}], "bellhop-run"),
    ("/tmp/state/spool", [{"name": "state", "mountPath": "/tmp/state"}], BOTH),
])
def test_the_chart_does_not_list_the_volume_of_the_spool(helm, path, mounts, wanted):
    config = f"{CONFIG}spool: {{ path: {path} }}\n"
    assert listed_by_chart(helm, template(None), config=config, volumeMounts=mounts) == wanted
