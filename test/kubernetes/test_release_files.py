"""The chart and the manifests that deploy/release/assemble adds to a release, used as the release's notes say."""

import functools
import http.server
import json
import os
import pathlib
import shutil
import subprocess
import tarfile
import threading

import pytest

from manifests import KUBERNETES, KUSTOMIZATIONS, documents_of, kubectl, one, render, rendered
from support.documents import ROOT, VERSION

RELEASE = f"{VERSION}-rc.1"
IMAGE = f"ghcr.io/acme/bellhop:{RELEASE}"
BUILT = [name for architecture in ("amd64", "arm64") for name in (
    f"bellhop_{RELEASE}_{architecture}_debian12.deb", f"bellhop_{RELEASE}_{architecture}_debian13.deb",
    f"bellhop-{RELEASE}-linux-{architecture}.tar.gz", f"bellhop_{RELEASE}_{architecture}_image.tar",
    f"bellhop-dbgsym_{RELEASE}_{architecture}_debian12.deb", f"bellhop-dbgsym_{RELEASE}_{architecture}_debian13.deb",
    f"bellhop-{RELEASE}-linux-{architecture}.debug", f"bellhop_{RELEASE}_{architecture}_image.debug")]
POD = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shop"},
       "spec": {"containers": [{"name": "shop", "image": "shop:1"}]}}


@pytest.fixture
def files(tmp_path):
    (tmp_path / "files").mkdir()
    for name in BUILT:
        (tmp_path / "files" / name).write_text(name)
    return tmp_path / "files"


def assemble(helm, files, checkout=ROOT):
    path = os.pathsep.join([str(pathlib.Path(helm.program).parent), str(kubectl().parent), os.environ["PATH"]])
    return subprocess.run([checkout / "deploy/release/assemble", "Acme/bellhop", RELEASE, files], text=True,
                          capture_output=True, env={**helm.environment(), "PATH": path})


def with_the_published_image(documents):
    text = json.dumps(documents)
    assert f"bellhop:{VERSION}" in text
    return json.loads(text.replace(f"bellhop:{VERSION}", IMAGE))


def test_the_manifests_differ_from_the_repositorys_only_in_the_image(helm, files, tmp_path):
    done = assemble(helm, files)
    assert done.returncode == 0, done.stderr
    for name in ("inject", "inject-1.34"):
        assert documents_of((files / f"bellhop-{name}.yaml").read_text()) == with_the_published_image(rendered(name))
    with tarfile.open(files / f"bellhop-{RELEASE}-kubernetes.tar.gz") as archive:
        archive.extractall(tmp_path)
    for name in KUSTOMIZATIONS:
        assert render(tmp_path / f"bellhop-{RELEASE}-kubernetes" / name) == with_the_published_image(rendered(name))

    checked = subprocess.check_output(["sha256sum", "--check", "SHA256SUMS"], cwd=files, text=True)
    assert set(checked.splitlines()) == {f"{name}: OK" for name in os.listdir(files) if name != "SHA256SUMS"}


def test_the_downloads_are_a_helm_repository_whose_chart_names_the_published_image(helm, files):
    assert assemble(helm, files).returncode == 0
    shop = helm.chart(POD)
    shutil.rmtree(shop / "charts")
    handler = functools.partial(http.server.SimpleHTTPRequestHandler, directory=files.parent)
    with http.server.ThreadingHTTPServer(("127.0.0.1", 0), handler) as downloads:
        threading.Thread(target=downloads.serve_forever, daemon=True).start()
        description = json.loads((shop / "Chart.yaml").read_text())
        description["dependencies"] = [
            {"name": "bellhop", "version": RELEASE, "repository": f"http://127.0.0.1:{downloads.server_port}/files"}]
        (shop / "Chart.yaml").write_text(json.dumps(description))
        try:
            helm.run("dependency", "update", shop)
        finally:
            downloads.shutdown()
    pod = one(documents_of(helm.run("template", "shop", shop)), "Pod")
    assert [sidecar["image"] for sidecar in pod["spec"]["initContainers"]] == [IMAGE]


def test_a_release_that_lacks_a_file_is_refused(helm, files):
    (files / BUILT[-1]).unlink()
    done = assemble(helm, files)
    assert done.returncode == 1 and BUILT[-1] in done.stderr and not (files / "SHA256SUMS").exists()


def test_a_manifest_with_an_earlier_version_is_refused(helm, files, tmp_path):
    for folder in (KUBERNETES, ROOT / "deploy/helm", ROOT / "deploy/release"):
        shutil.copytree(folder, tmp_path / "deploy" / folder.name)
    shutil.copy(ROOT / "CMakeLists.txt", tmp_path)
    policy = tmp_path / "deploy/kubernetes/inject/policy.yaml"
    policy.write_text(policy.read_text().replace(f"bellhop:{VERSION}", "bellhop:0.9.0"))
    done = assemble(helm, files, tmp_path)
    assert done.returncode == 1 and "inject/policy.yaml" in done.stderr
