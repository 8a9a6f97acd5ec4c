"""The values `enabled` and `templated` of the library chart."""

import json

import pytest
import yaml

from manifests import documents_of, one, pod_of, sidecar_of
from support.documents import ROOT, blocks
from templates import deployment, template

PLAIN = deployment(template(None))
OWN_BROKER = 'broker: { url: "amqp://{{ .Release.Name }}-rabbitmq" }\nlimits: { drain_timeout: {{ .Values.drain }} }\n'


def test_a_chart_without_an_if_can_be_switched_off(helm):
    assert helm.render(PLAIN, enabled=False, config="") == [PLAIN]
    assert helm.render(PLAIN, enabled=True) == helm.render(PLAIN)


@pytest.mark.parametrize("has_condition", [False, True])
def test_the_manuals_template_works_with_both_values(helm, has_condition):
    chart = helm.chart(PLAIN)
    lines, = blocks(ROOT / "docs/kubernetes.md", "jinja")
    (chart / "templates/workload.yaml").write_text(
        lines.replace("# ...your Deployment, unchanged...\n", yaml.safe_dump(PLAIN)))
    if has_condition:
        described = json.loads((chart / "Chart.yaml").read_text())
        described["dependencies"][0]["condition"] = "bellhop.enabled"
        (chart / "Chart.yaml").write_text(json.dumps(described))

    def render(**values):
        return documents_of(helm.run("template", "shop", chart, values=values))
    assert render(enabled=False) == [PLAIN]
    assert render(enabled=True) == render()
    assert sidecar_of(one(render(), "Deployment")) and one(render(), "ConfigMap")


def test_a_templated_configuration_names_the_release(helm):
    def render(release):
        return helm.render(PLAIN, "--set=drain=40s", release=release, config=OWN_BROKER, templated=True)
    shop, other = render("shop"), render("other")
    config = yaml.safe_load(one(shop, "ConfigMap")["data"]["bellhop.yaml"])
    assert config["broker"]["url"] == "amqp://shop-rabbitmq"
    assert pod_of(one(shop, "Deployment"))["terminationGracePeriodSeconds"] == 30 + 40 + 5
    checksums = {one(each, "Deployment")["spec"]["template"]["metadata"]["annotations"]["bellhop/config-checksum"]
                 for each in (shop, other)}
    assert len(checksums) == 2
