"""The sidecar's requests and limits: the label keeps a pod valid and in its QoS class, and annotations win."""

import itertools

import pytest
import yaml

from api_server import Refused
from manifests import rendered, sidecar_of
from templates import WEB, template

USUAL = "cpu 50m.., memory 64Mi..512Mi"
GUARANTEED = "cpu 1..1, memory 1Gi..1Gi"
BURSTABLE = "cpu 500m..1, memory 512Mi..1Gi"
NUMBERS = itertools.count()


def resources(text):
    """Of "cpu REQUEST..LIMIT, memory REQUEST..LIMIT", where any part may be missing."""
    found = {}
    for name, amounts in (each.split() for each in text.split(",") if each):
        for kind, amount in zip(("requests", "limits"), amounts.split("..")):
            if amount:
                found.setdefault(kind, {})[name] = amount
    return found


def container(text, name="web", **more):
    return {**WEB, "name": name, "resources": resources(text), **more}


def annotations(text):
    return {f"bellhop/{name}": value for name, value in (each.split("=") for each in text.split())}


def restricted(server, quota=None, *ranges):
    name = f"limited-{next(NUMBERS)}"
    server.restrict(name, quota, [[{"type": "Container", **each} for each in yaml.safe_load(f"[{text}]")]
                                  for text in ranges])
    server.wait_for_the_other_policies()
    return name


def sidecar_that_keeps_the_class(server, namespace="open", given="", **spec):
    plain, pod = (server.create(template(label, annotations(given), **spec), namespace) for label in (None, "inject"))
    assert pod["status"]["qosClass"] == plain["status"]["qosClass"]
    assert pod["spec"].get("resources") == plain["spec"].get("resources")
    return sidecar_of(pod)["resources"]


@pytest.mark.parametrize("own, init, wanted", [
    ("", "", ""),
    ("cpu 0..0, ephemeral-storage 1Gi..1Gi", "", ""),
    ("", "memory 1Mi..", USUAL),
    (BURSTABLE, BURSTABLE, USUAL),
    ("memory 1Gi..1Gi", "memory 1Gi..1Gi", USUAL),
    (GUARANTEED, "", USUAL),
    (GUARANTEED, "cpu ..2, memory 1073741824..1Gi", "cpu 500m..500m, memory 512Mi..512Mi"),
])
def test_a_pod_keeps_its_class(server, own, init, wanted):
    assert sidecar_that_keeps_the_class(
        server, containers=[container(own)], initContainers=[container(init, "init")]) == resources(wanted)


@pytest.mark.parametrize("budget, own, wanted", [
    ("cpu ..1, memory ..1Gi", "", "cpu 0.., memory 0..512Mi"),
    ("cpu ..1, memory ..256Mi", "cpu 100m.., memory 100Mi..", "cpu 0.., memory 0..256Mi"),
    (GUARANTEED, GUARANTEED, "cpu 0.., memory 0..512Mi"),
    ("cpu 1..", "cpu 1..", "cpu 0.., memory 64Mi..512Mi"),
])
def test_the_sidecar_shares_a_budget_of_the_pod(server, budget, own, wanted):
    for namespace in ("open", restricted(server, {"limits.cpu": "100"})):
        assert sidecar_that_keeps_the_class(
            server, namespace, resources=resources(budget), containers=[container(own)]) == resources(wanted)


@pytest.mark.parametrize("own, given, wanted", [
    (BURSTABLE, "cpu-request=1 cpu-limit=2 memory-request=1Gi memory-limit=2Gi", "cpu 1..2, memory 1Gi..2Gi"),
    (BURSTABLE, "memory-request=1Gi", "cpu 50m.., memory 1Gi..1Gi"),
    (BURSTABLE, "cpu-limit=20m memory-limit=48Mi", "cpu 20m..20m, memory 48Mi..48Mi"),
    (BURSTABLE, "cpu-request=0 memory-limit=none", "cpu 0.., memory 64Mi.."),
    (BURSTABLE, "ephemeral-storage-request=1Gi ephemeral-storage-limit=29Gi", f"{USUAL}, ephemeral-storage 1Gi..29Gi"),
    ("", "memory-limit=1Gi", "cpu 50m.., memory 64Mi..1Gi"),
    ("", "ephemeral-storage-limit=2Gi", "ephemeral-storage 2Gi..2Gi"),
    (GUARANTEED, "cpu-limit=0.1 memory-limit=128Mi", "cpu 100m..100m, memory 128Mi..128Mi"),
    (GUARANTEED, "cpu-request=2", "cpu 2..2, memory 512Mi..512Mi"),
    (GUARANTEED, "memory-request=64Mi", "cpu 500m..500m, memory 64Mi..512Mi"),
    (GUARANTEED, "cpu-limit=none", USUAL),
])
def test_annotations_set_the_resources(server, own, given, wanted):
    pod = server.create(template(annotations=annotations(given), containers=[container(own)]))
    assert sidecar_of(pod)["resources"] == resources(wanted)


CPU_QUOTA = {"limits.cpu": "100", "limits.memory": "100Gi", "requests.cpu": "100", "requests.memory": "100Gi"}
RATIO = "{maxLimitRequestRatio: {cpu: 4, memory: 2}}"
NAMESPACES = {
    "quota": (CPU_QUOTA, [], BURSTABLE, "", "cpu 50m..500m, memory 64Mi..512Mi"),
    "quota on memory": ({"limits.memory": "100Gi"}, [], BURSTABLE, "", USUAL),
    "quota, large request": (CPU_QUOTA, [], BURSTABLE, "cpu-request=2", "cpu 2..2, memory 64Mi..512Mi"),
    "quota, default": (CPU_QUOTA, ["{default: {cpu: 2}}"], BURSTABLE, "", "cpu 50m..2, memory 64Mi..512Mi"),
    "quota, maximum": (CPU_QUOTA, ["{max: {cpu: 200m}}"], "cpu 100m..200m, memory ..1Gi", "",
                       "cpu 50m..200m, memory 64Mi..512Mi"),
    "quota, high minimum": (CPU_QUOTA, ["{min: {cpu: 1}}"], "cpu 1..2, memory ..1Gi", "",
                            "cpu 1..1, memory 64Mi..512Mi"),
    "defaults": (None, ["{default: {memory: 128Mi}, defaultRequest: {cpu: 1}}"], "", "", USUAL),
    "minimum": (None, ["{min: {cpu: 100m, memory: 100M}}"], BURSTABLE, "", "cpu 100m.., memory 100M..512Mi"),
    "high minimum": (None, ["{min: {memory: 1Gi}}"], "memory 2Gi..", "", "cpu 50m.., memory 1Gi..1Gi"),
    "maximum": (None, ["{max: {memory: 256Mi}}"], "", "", "cpu 50m.., memory 64Mi..256Mi"),
    "ratio": (None, [RATIO], BURSTABLE, "", "cpu 125m..500m, memory 256Mi..512Mi"),
    "odd ratio": (None, ["{maxLimitRequestRatio: {cpu: 1.5, memory: 3}}"], "cpu ..1, memory 512Mi..1Gi", "",
                  "cpu 334m..500m, memory 178956971..512Mi"),
    "ratio, large maximum": (None, ["{max: {cpu: 16}, maxLimitRequestRatio: {cpu: 2}}"], BURSTABLE, "",
                             "cpu 250m..500m, memory 64Mi..512Mi"),
    "ratio, given limit": (None, [RATIO], BURSTABLE, "memory-limit=2Gi", "cpu 125m..500m, memory 1Gi..2Gi"),
    "three ranges": (CPU_QUOTA, [RATIO, "{default: {cpu: 2}}", "{min: {memory: 300Mi}}"], BURSTABLE, "",
                     "cpu 125m..500m, memory 300Mi..512Mi"),
    "guaranteed, maximum": (CPU_QUOTA, ["{max: {cpu: 200m, memory: 256Mi}}"], "", "",
                            "cpu 200m..200m, memory 256Mi..256Mi"),
    "guaranteed, wide": (None, ["{min: {cpu: 1}, max: {cpu: 16, memory: 64Gi}}"], GUARANTEED, "",
                         "cpu 1..1, memory 512Mi..512Mi"),
    "guaranteed, maximum of the pod": (None, ["{type: Pod, max: {cpu: 1200m}}"], GUARANTEED, "",
                                       "cpu 200m..200m, memory 512Mi..512Mi"),
    "best effort": (None, ["{type: PersistentVolumeClaim, max: {storage: 1Gi}}"], "", "", ""),
}


@pytest.fixture(scope="module", params=["as applied", "before the injection"])
def order(server, request):
    """Fields for the pod's spec. The server runs policies in no fixed order. To act as if those of fit.yaml came first,
    they here skip their first run. The second shows by the account's token, which the sidecar has by then."""
    if request.param == "as applied":
        yield {}
        return
    policies = [each for each in rendered(server.policy.name)
                if each["kind"] == "MutatingAdmissionPolicy" and "paramKind" in each["spec"]]
    late = yaml.safe_load(yaml.safe_dump(policies))
    for policy in late:
        patch = policy["spec"]["mutations"][0]["jsonPatch"]
        patch["expression"] = f"""
            object.spec.?automountServiceAccountToken.orValue(false) && !object.spec.?initContainers.orValue([]).exists(
              c, c.name == "bellhop" && c.volumeMounts.exists(m, m.name.startsWith("kube-api"))) ? [] :
            ({patch['expression']})"""
    server.kubectl("apply", "-f", "-", text=yaml.safe_dump_all(late))
    yield {"automountServiceAccountToken": True}
    server.kubectl("apply", "-f", "-", text=yaml.safe_dump_all(policies))


@pytest.mark.parametrize("quota, ranges, own, given, wanted", NAMESPACES.values(), ids=NAMESPACES)
def test_the_sidecar_fits_the_namespace(server, order, quota, ranges, own, given, wanted):
    assert sidecar_that_keeps_the_class(
        server, restricted(server, quota, *ranges), given, containers=[container(own)], **order) == resources(wanted)


def test_a_pod_at_the_maximum_of_its_namespace_is_admitted_without_its_class(server):
    namespace = restricted(server, None, "{type: Pod, max: {cpu: 3}}")
    init = [container(GUARANTEED, "mesh", restartPolicy="Always"), container("cpu ..2, memory ..1Gi", "migrate")]
    pod = server.create(template(containers=[container(GUARANTEED)], initContainers=init), namespace)
    assert sidecar_of(pod)["resources"] == resources("cpu 0.., memory 512Mi..512Mi")


def test_a_budget_does_not_get_the_default_request_of_a_range(server):
    namespace = restricted(server, None, "{default: {memory: 768Mi}}")
    assert sidecar_that_keeps_the_class(
        server, namespace, resources=resources(GUARANTEED)) == resources("cpu 0.., memory 0..512Mi")


def test_the_sidecar_is_fitted_behind_an_init_container_that_a_webhook_put_first(server):
    injected = server.create(template(containers=[container(BURSTABLE)]))
    injected["spec"]["initContainers"].insert(0, container(BURSTABLE, "vault-agent-init"))
    pod = server.create(template(annotations=injected["metadata"]["annotations"], **injected["spec"]),
                        restricted(server, CPU_QUOTA, "{min: {memory: 128Mi}}"))
    assert [each["resources"] for each in pod["spec"]["initContainers"]] == [
        resources(BURSTABLE), resources("cpu 50m..500m, memory 128Mi..512Mi")]


def test_an_annotation_is_not_changed_to_fit(server):
    namespace = restricted(server, None, "{min: {cpu: 100m}, max: {memory: 1Gi}}")
    for given, error in [("cpu-request=60m", "minimum cpu usage"), ("memory-limit=2Gi", "maximum memory usage")]:
        with pytest.raises(Refused, match=error):
            server.create(template(annotations=annotations(given)), namespace)


def test_a_sidecar_of_the_pod_is_neither_fitted_nor_checked(server):
    namespace = restricted(server, None, "{default: {cpu: 2}}")
    own = container("cpu 10m..100m", "bellhop", restartPolicy="Always")
    pod = server.create(template(annotations=annotations("user=me"), initContainers=[own]), namespace)
    assert sidecar_of(pod)["resources"] == own["resources"]
