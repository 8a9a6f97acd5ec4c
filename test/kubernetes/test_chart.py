"""What the library chart renders and refuses. test_injection.py holds its pods against those of the policy."""

import json
import shutil

import pytest
import yaml

from helm import CONFIG, LIBRARY, HelmFailed
from manifests import documents_of, one, pod_of, sidecar_of
from support.documents import ROOT, blocks
from templates import WEB, deployment, template

PLAIN = deployment(template(None))


def sidecar(helm, **values):
    return sidecar_of(one(helm.render(PLAIN, **values), "Deployment"))


def named(items, name):
    found, = (each for each in items if each["name"] == name)
    return found


def test_lint_accepts_the_library_and_a_chart_that_uses_it(helm):
    for chart in (LIBRARY, helm.chart(PLAIN)):
        assert "0 chart(s) failed" in helm.run("lint", "--strict", chart)


def test_the_manuals_lines_add_bellhop_to_the_chart_that_helm_creates(helm, tmp_path):
    chart = tmp_path / "shop"
    helm.run("create", chart)
    before = one(documents_of(helm.run("template", "shop", chart)), "Deployment")
    dependency, = (each for each in blocks(ROOT / "docs/kubernetes.md", "yaml") if "dependencies:" in each)
    lines, = blocks(ROOT / "docs/kubernetes.md", "jinja")
    file = chart / "Chart.yaml"
    file.write_text(file.read_text() + dependency.replace("/path/to/bellhop", str(ROOT)))
    file = chart / "templates/deployment.yaml"
    file.write_text(lines.replace("# ...your Deployment, unchanged...\n", file.read_text()))
    helm.run("dependency", "update", chart)
    helm.run("lint", "--strict", chart, values={"config": CONFIG})

    documents = documents_of(helm.run("template", "shop", chart, values={"config": CONFIG}))
    assert one(documents, "ConfigMap", "shop-bellhop")["data"] == {"bellhop.yaml": CONFIG}
    after = one(documents, "Deployment")
    assert sidecar_of(after)
    assert pod_of(after)["containers"][0].pop("volumeMounts") == [{"name": "bellhop-run", "mountPath": "/run/bellhop"}]
    assert pod_of(after)["containers"] == pod_of(before)["containers"]
    assert (after["metadata"], after["spec"]["selector"]) == (before["metadata"], before["spec"]["selector"])


@pytest.mark.parametrize("text", [
    "# a comment\nlisten: [{ unix: /a.sock, mode: 0660 }]\nclaim_check: { threshold: 10000000 }\nservice: 1.10\n",
    "---\nservice: '{{ .Release.Name }} ${NAME:-x} $(A)'\n---\n", "  service: zoë \t\r\n\n\n", "service: [not yaml",
    (ROOT / "config/bellhop.yaml").read_text(),
], ids=["numbers", "markers and braces", "white space", "not YAML", "the sample"])
def test_the_configuration_is_copied_unchanged(helm, tmp_path, text):
    (tmp_path / "bellhop.yaml").write_bytes(text.encode())
    documents = helm.render(PLAIN, f"--set-file=bellhop.config={tmp_path}/bellhop.yaml", adminPort=0)
    assert one(documents, "ConfigMap")["data"] == {"bellhop.yaml": text}
    assert sorted(each["kind"] for each in documents) == ["ConfigMap", "Deployment"]


@pytest.mark.parametrize("timeout, seconds", [
    ("45s", 45), ("2min", 120), ("1m30s", 90), ("1.5 M", 90), ("2500ms", 3), ("1h", 3600), ("'${DRAIN}'", 20)])
def test_the_grace_period_follows_the_drain_timeout(helm, timeout, seconds):
    workload = deployment(template(None, terminationGracePeriodSeconds=100))
    documents = helm.render(workload, config=f"{CONFIG}limits: {{ drain_timeout: {timeout} }}\n")
    assert pod_of(one(documents, "Deployment"))["terminationGracePeriodSeconds"] == 100 + seconds + 5


def test_every_kind_of_workload_gets_the_sidecar_and_other_documents_stay(helm):
    pod = {"spec": {"containers": [WEB]}}
    specs = {**dict.fromkeys(["Deployment", "StatefulSet", "DaemonSet", "Job"], {"template": pod}), "Pod": pod["spec"],
             "CronJob": {"jobTemplate": {"spec": {"template": pod}}}, "ScaledJob": {"jobTargetRef": {"template": pod}},
             "Service": {"ports": [{"port": 80}]}}
    given = [{"apiVersion": "v1", "kind": kind, "metadata": {"name": "web"}, "spec": spec}
             for kind, spec in specs.items()]
    documents = helm.render("---\n" + "\n--- # the next one\n".join(map(json.dumps, given)) + "\n---")
    assert one(documents, "Service") == given[-1]
    cron_job = one(documents, "CronJob")["spec"]["jobTemplate"]
    workloads = [cron_job, *(one(documents, kind) for kind in specs if kind not in ("CronJob", "Service"))]
    assert [sidecar_of(each) for each in workloads] == [sidecar(helm)] * 7


def test_a_workload_that_is_switched_off_renders_nothing(helm):
    documents = helm.render(f"{{{{- if false }}}}\n{yaml.safe_dump(PLAIN)}{{{{- end }}}}")
    assert [each["kind"] for each in documents] == ["ConfigMap"]


@pytest.mark.parametrize("own, label", [(None, "sidecar"), ("inject", "inject")])
def test_the_pod_keeps_its_metadata_and_gets_a_label_for_the_monitor(helm, own, label):
    workload = deployment(template(own, annotations={"a": "true", "b": "0660"}))
    metadata = one(helm.render(workload), "Deployment")["spec"]["template"]["metadata"]
    assert metadata["annotations"].pop("bellhop/config-checksum")
    assert metadata["annotations"].pop("cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes")
    assert metadata == {"labels": {"app": "web", "bellhop": label}, "annotations": {"a": "true", "b": "0660"}}


def test_values_set_the_image_resources_scratch_size_port_and_additions(helm):
    state = {"name": "state", "mountPath": "/var/lib/bellhop"}
    env = [{"name": "TMPDIR", "value": "/var/lib/bellhop"}, {"name": "A", "value": "1"}]
    workload = one(helm.render(
        PLAIN, "--set=bellhop.adminPort=9500", "--set=global.registry=any", scratchSize="2Gi", env=env,
        image={"repository": "registry.example.com:5000/bellhop", "tag": "1.10", "pullPolicy": "Always"},
        resources={"requests": {"cpu": 0.5}, "limits": {"cpu": 2, "memory": "1Gi"}}, volumeMounts=[state],
        config=f"{CONFIG}admin: {{ tcp: '0.0.0.0:9500' }}"), "Deployment")
    made = sidecar_of(workload)
    assert (made["image"], made["imagePullPolicy"]) == ("registry.example.com:5000/bellhop:1.10", "Always")
    assert made["resources"] == {"requests": {"cpu": 0.5, "memory": "64Mi"}, "limits": {"cpu": 2, "memory": "1Gi"}}
    assert made["ports"] == [{"name": "bellhop-admin", "containerPort": 9500}]
    assert (made["env"], made["volumeMounts"][-1]) == (env, state)
    assert named(pod_of(workload)["volumes"], "bellhop-scratch")["emptyDir"] == {"sizeLimit": "2Gi"}


@pytest.mark.parametrize("where", ["values.yaml", "the command line"])
def test_null_removes_a_default(helm, where):
    values = {"config": CONFIG, "resources": {"requests": {"cpu": None}, "limits": None}, "scratchSize": None}
    chart = helm.chart(PLAIN)
    if where == "values.yaml":
        (chart / where).write_text(json.dumps({"bellhop": values}))
    workload = one(documents_of(helm.run("template", chart, values={} if where == "values.yaml" else values)),
                   "Deployment")
    assert sidecar_of(workload)["resources"] == {"requests": {"memory": "64Mi"}}
    assert named(pod_of(workload)["volumes"], "bellhop-scratch")["emptyDir"] == {}


def test_the_subcharts_of_one_release_get_their_own_configuration(helm, tmp_path):
    umbrella = tmp_path / "umbrella"
    for name in ("orders", "billing"):
        helm.chart(deployment(template(None), name), name, inside=umbrella / "charts")
    (umbrella / "Chart.yaml").write_text("{apiVersion: v2, name: umbrella, version: 1.0.0}")
    documents = documents_of(helm.run("template", "shop", umbrella, "--set=billing.bellhop.config=service: billing"))
    for name, text in {"orders": CONFIG, "billing": "service: billing"}.items():
        volume = named(pod_of(one(documents, "Deployment", name))["volumes"], "bellhop-config")
        assert volume["configMap"]["name"] == f"shop-{name}-bellhop"
        assert one(documents, "ConfigMap", f"shop-{name}-bellhop")["data"] == {"bellhop.yaml": text}


def test_a_packaged_chart_names_the_image_of_its_version(helm, tmp_path):
    chart = helm.chart(PLAIN)
    shutil.rmtree(chart / "charts/bellhop")
    helm.run("package", LIBRARY, "--version=9.8.7", "--app-version=9.8.7", f"--destination={chart}/charts")
    assert sidecar_of(one(documents_of(helm.run("template", chart)), "Deployment"))["image"] == "bellhop:9.8.7"


@pytest.mark.parametrize("values, said", [
    ({"scratchsize": "1Gi"}, "scratchsize"), ({"image": {"name": "a"}}, "name"), ({"password": "a"}, "password"),
    ({"resources": {"limit": {}}}, "limit"), ({"resources": {"limits": {"memroy": "1Gi"}}}, "memroy"),
    ({"resources": {"limits": {"memory": "512m"}}}, "memory"), ({"scratchSize": 1}, "scratchSize"),
    ({"image": {"tag": 1.1}}, "tag"), ({"image": {"repository": "bellhop:1"}}, "repository"),
    ({"adminPort": 65536}, "adminPort"), ({"secret": "A_B"}, "secret"), ({"user": 1000}, "user"),
    ({"config": {"broker": {"url": "amqp://rabbitmq"}}}, "config"),
], ids=lambda each: each if isinstance(each, str) else "")
def test_the_schema_refuses_a_wrong_key_or_value_by_name(helm, values, said):
    with pytest.raises(HelmFailed, match=f"(?s)specifications of the schema.*{said}"):
        helm.render(PLAIN, **values)


@pytest.mark.parametrize("workload, arguments, said", [
    (PLAIN, ["--set=bellhop.config="], "bellhop.config is empty"),
    (PLAIN, ["--set=bellhop.config=admin:\n  tcp: 0.0.0.0:9500"], "adminPort is 9419, but admin.tcp .* port 9500"),
    (PLAIN, ["--kube-version=1.28.9-eks-1"], "needs Kubernetes 1.29, but the cluster has v1.28"),
    ("containers: []", [], '"shop.workload" has no pod'),
    ("kind: [Deployment", [], '"shop.workload" does not render valid YAML'),
    ('{{ include "bellhop.inject" . }}', [], "has the wrong arguments"),
], ids=["no config", "two ports", "old cluster", "no pod", "bad YAML", "bad call"])
def test_a_mistake_is_explained(helm, workload, arguments, said):
    with pytest.raises(HelmFailed, match=said):
        helm.render(workload, *arguments)


def test_the_oldest_cluster_is_accepted_with_a_providers_suffix(helm):
    assert sidecar_of(one(helm.render(PLAIN, "--kube-version=1.29.0-gke.1"), "Deployment"))


def test_an_alias_is_explained(helm):
    chart = helm.chart(PLAIN)
    (chart / "Chart.yaml").write_text((chart / "Chart.yaml").read_text().replace('"*"', '"*", "alias": "sidecar"'))
    with pytest.raises(HelmFailed, match="must list bellhop .* without an alias"):
        helm.run("template", chart)
