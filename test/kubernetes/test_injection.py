"""deploy/kubernetes at a real API server, and the pods that it returns in the imitation of a kubelet."""

import copy
import hashlib
import json

import pytest
import yaml

from api_server import TIMEOUT_S, Refused
from example_pods import AS_ROOT, metric, started
from manifests import KUBERNETES, example, in_order, one, pod_monitor, rendered, sidecar_of, template_of
from sidecar_rules import complaints
from support.rabbitmq import wait_until

SOCKET = {"name": "bellhop-run", "mountPath": "/run/bellhop"}
WEB = {"name": "web", "image": "web:1"}
FURNISHED = yaml.safe_load("""
terminationGracePeriodSeconds: 600
securityContext: {fsGroup: 2000, runAsUser: 3000, supplementalGroups: [7]}
imagePullSecrets: [{name: registry}]
nodeSelector: {disk: ssd}
initContainers:
  - {name: mesh, image: "mesh:1", restartPolicy: Always}
  - {name: migrate, image: "migrate:1", args: [up], volumeMounts: [{name: data, mountPath: /data}]}
containers:
  - name: web
    image: web:1
    env: [{name: TWICE, value: "1"}, {name: TWICE, value: "2"}]
    ports: [{name: http, containerPort: 80}, {name: metrics, containerPort: 80}]
    resources: {limits: {cpu: 1, memory: 1Gi}}
    readinessProbe: {httpGet: {port: http}}
    lifecycle: {preStop: {sleep: {seconds: 5}}}
    volumeMounts: [{name: data, mountPath: /data}, {name: cache, mountPath: /tmp}]
  - {name: helper, image: "helper:1"}
volumes: [{name: data, persistentVolumeClaim: {claimName: data}}, {name: cache, emptyDir: {}}]
""")


def template(label="inject", annotations=None, **spec):
    """Without the account's token, whose volume has a random name."""
    return {"metadata": {"labels": {"bellhop": label} if label else {}, "annotations": annotations},
            "spec": {"automountServiceAccountToken": False, "containers": [WEB], **spec}}


def service(name, folder="example", kind="Deployment"):
    return copy.deepcopy(template_of(one(rendered(folder), kind, name)))


def volumes(pod):
    return {each["name"]: each for each in pod["spec"]["volumes"]}


def custom_kind(group, version, kind):
    """It takes any field: the label deploy holds these kinds against their makers' schemas."""
    plural = f"{kind.lower()}s"
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
            "metadata": {"name": f"{plural}.{group}"},
            "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                     "versions": [{"name": version, "served": True, "storage": True, "schema": schema}]}}


def test_every_manifest_is_applied_without_a_warning(server):
    kinds = [custom_kind(*each["apiVersion"].split("/"), each["kind"])
             for each in [*rendered("keda"), pod_monitor()] if each["apiVersion"] != "v1"]
    server.kubectl("apply", "-f", "-", text=yaml.safe_dump_all(kinds))
    wait_until(lambda: {each["metadata"]["name"] for each in kinds} <= set(
        server.kubectl("api-resources", "-o", "name").split()), TIMEOUT_S, "the custom kinds")
    server.kubectl("apply", "-f", KUBERNETES / "podmonitor.yaml")
    for folder in sorted(each.parent for each in KUBERNETES.glob("*/kustomization.yaml")):
        if not folder.name.startswith(("component", "inject")):
            server.kubectl("apply", "-n", "restricted", "-k", folder)


@pytest.mark.parametrize("spec, added", [
    ({}, {"fsGroup": 10001, "fsGroupChangePolicy": "OnRootMismatch"}),
    (FURNISHED, {}),
    ({"securityContext": {"fsGroup": 0}, "terminationGracePeriodSeconds": 0}, {}),
    ({"securityContext": {"fsGroupChangePolicy": "Always"}}, {"fsGroup": 10001}),
    ({**FURNISHED, "containers": [{**FURNISHED["containers"][0], "name": f"web{n}"} for n in range(100)]}, {}),
], ids=["bare", "furnished", "zeros", "own change policy", "many containers"])
def test_a_pod_gets_the_sidecar_and_the_socket_and_keeps_all_it_had(server, spec, added):
    wanted, pod = server.create(template(None, **spec))["spec"], server.create(template(**spec))
    for each in wanted.setdefault("initContainers", []) + wanted["containers"]:
        each.setdefault("volumeMounts", []).append(SOCKET)
    wanted["initContainers"].insert(0, sidecar_of(pod))
    wanted.setdefault("volumes", []).extend(
        volumes(pod)[f"bellhop-{name}"] for name in ("run", "scratch", "config", "secrets"))
    wanted["terminationGracePeriodSeconds"] += 25
    wanted["securityContext"].update(added)
    assert pod["spec"] == wanted
    assert pod["metadata"]["labels"] == {"bellhop": "inject"}, "a workload may select by it"


@pytest.mark.parametrize("name", ["orders", "billing"])
def test_the_policy_and_the_component_give_the_same_pod(server, name):
    both = [service(name), service(name, "example-1.29")]
    for each in both:
        each["spec"]["automountServiceAccountToken"] = False
    injected, patched = map(server.create, both)
    assert volumes(injected)["bellhop-secrets"]["secret"].pop("optional")
    assert in_order(injected["spec"]) == in_order(patched["spec"])


def test_annotations_name_the_sources(server):
    found = volumes(server.create(template(annotations={
        "bellhop/config": "a", "bellhop/shared": "b", "bellhop/secret": "c", "bellhop/store": "d"})))
    assert [found[f"bellhop-{name}"]["configMap"]["name"] for name in ("config", "shared")] == ["a", "b"]
    assert found["bellhop-secrets"]["secret"] == {"secretName": "c", "defaultMode": 0o440, "optional": False}
    assert found["bellhop-store"]["persistentVolumeClaim"] == {"claimName": "d"}


def test_an_empty_annotation_counts_as_none(server):
    empty = {f"bellhop/{name}": "" for name in ("config", "shared", "secret", "store")}
    assert server.create(template(annotations=empty))["spec"] == server.create(template())["spec"]


def test_a_pod_may_bring_its_own_volumes_and_mount_the_socket_elsewhere(server):
    own = [{"name": "bellhop-scratch", "emptyDir": {"sizeLimit": "37Gi"}}, {"name": "bellhop-run", "emptyDir": {}}]
    mounts = [{**SOCKET, "mountPath": "/amqp"}]
    spec = server.create(template(volumes=own, containers=[{**WEB, "volumeMounts": mounts}]))["spec"]
    assert (spec["volumes"][:2], spec["containers"][0]["volumeMounts"]) == (own, mounts)


def test_another_volume_in_the_place_of_the_socket_is_refused(server):
    with pytest.raises(Refused, match="/run/bellhop.*must be unique"):
        server.create(template(volumes=[{"name": "own", "emptyDir": {}}],
                               containers=[{**WEB, "volumeMounts": [{**SOCKET, "name": "own"}]}]))


@pytest.mark.parametrize("label", [None, "none", "sidecar"])
def test_a_pod_without_the_label_is_left_alone_even_if_it_gets_it_later(server, label):
    pod = server.create(template(label))
    assert "bellhop" not in json.dumps(pod["spec"])
    assert (pod["spec"]["securityContext"], pod["spec"]["terminationGracePeriodSeconds"]) == ({}, 30)
    pod["metadata"]["labels"] = {"bellhop": "inject"}
    assert server.ask("PUT", f"namespaces/open/pods/{pod['metadata']['name']}", pod)["spec"] == pod["spec"]


def test_a_pod_that_has_the_sidecar_is_left_alone(server):
    for spec in (server.create(template())["spec"], {"containers": [WEB, {"name": "bellhop", "image": "own"}]}):
        assert server.create(template(**spec))["spec"] == server.create(template(None, **spec))["spec"]


def test_a_pod_stays_restricted_if_only_its_containers_say_so(server):
    pod = service("billing")
    pod["spec"]["containers"][0]["securityContext"].update(pod["spec"].pop("securityContext"))
    assert sidecar_of(server.create(pod, "restricted"))
    with pytest.raises(Refused, match="violates PodSecurity"):
        server.create(template(), "restricted")


def test_the_monitor_finds_the_pods_with_a_sidecar(server):
    server.namespace("watched", "privileged")
    injected, _ = (server.create(template(label), "watched") for label in ("inject", "none"))
    monitor = pod_monitor()["spec"]
    wanted, = monitor["selector"]["matchExpressions"]
    selector = f"{wanted['key']}+{wanted['operator'].lower()}+({','.join(wanted['values'])})"
    found, = server.ask("GET", f"namespaces/watched/pods?labelSelector={selector}")["items"]
    assert found["metadata"]["name"] == injected["metadata"]["name"]
    assert sidecar_of(found)["ports"][0]["name"] == monitor["podMetricsEndpoints"][0]["port"]


@AS_ROOT
@pytest.mark.parametrize("folder, kind, context", [
    ("example", "Deployment", {}), ("keda", "ScaledJob", {"fsGroup": 2000, "runAsGroup": 3000})],
    ids=["the example", "a scaled job, and an fsGroup of their own"])
def test_20_mib_go_through_the_pods_that_the_server_returned(server, pods, folder, kind, context):
    def run(wanted, **environment):
        wanted["spec"]["securityContext"].update(context)
        wanted["spec"]["containers"][0]["env"] += [{"name": key, "value": text} for key, text in environment.items()]
        returned = server.create(wanted, "restricted")
        assert list(complaints(returned, example())) == []
        return started(pods(returned))

    scan = b"\x01" * (20 << 20)
    orders = run(service("orders"), COUNT="1", BYTES=str(len(scan)))
    orders.wait_log("worker", f"validated {len(scan)} bytes", TIMEOUT_S)
    wait_until(lambda: orders["publisher"].process.poll() is not None, TIMEOUT_S, "the publisher's end")
    assert metric(orders, "bellhop_offloads_total", "result=ok,store=claims") == 1
    assert orders.terminate() == {"publisher": 0, "worker": 0, "bellhop": 0}
    billing = run(service("billing", folder, kind))
    billing.wait_log("worker", hashlib.sha256(scan).hexdigest(), TIMEOUT_S)
    codes = billing.wait_completed() if kind == "ScaledJob" else billing.terminate()
    assert codes == {"worker": 0, "bellhop": 0}, billing["worker"].log
