"""A real kube-apiserver and etcd on free loopback ports. There is no kubelet and no controller, so no pod runs."""

import contextlib
import http.client
import json
import re
import secrets
import shutil
import ssl
import subprocess

import pytest

from manifests import KUBERNETES, kubectl
from support.rabbitmq import free_port, wait_until

TIMEOUT_S = 300


class Refused(Exception):
    pass


class ApiServer:
    def __init__(self, folder, cleanup):
        self.folder, self.cleanup = folder, cleanup
        self.port, self.token, self.processes = free_port(), secrets.token_hex(), []
        self.certificate = folder / "apiserver.crt"
        minor = int(re.search(r"v1\.(\d+)", self._output("kube-apiserver", "--version"))[1])
        if minor < 34:
            pytest.skip(f"kube-apiserver is 1.{minor}, and the policy needs 1.34")
        self.policy = KUBERNETES / ("inject" if minor >= 36 else "inject-1.34")
        self._start_server(self._start_etcd())
        cluster = {"server": f"https://127.0.0.1:{self.port}", "certificate-authority": str(self.certificate)}
        (folder / "config").write_text(json.dumps({
            "clusters": [{"name": "t", "cluster": cluster}], "users": [{"name": "t", "user": {"token": self.token}}],
            "contexts": [{"name": "t", "context": {"cluster": "t", "user": "t"}}], "current-context": "t"}))
        wait_until(self._is_ready, TIMEOUT_S, "the API server")

    @staticmethod
    def _output(*command, text=None):
        done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=TIMEOUT_S)
        assert done.returncode == 0, done.stderr
        return done.stdout

    def start(self, *command):
        with open(self.folder / "log", "a") as log:
            process = subprocess.Popen(["setpriv", "--pdeathsig=KILL", *command], stdout=log, stderr=log,
                                       cwd=self.folder)
        self.processes.append(self.cleanup.enter_context(process))
        self.cleanup.callback(process.kill)

    def _start_etcd(self):
        url, peer = (f"http://127.0.0.1:{free_port()}" for _ in range(2))
        self.start("etcd", f"--listen-client-urls={url}", f"--advertise-client-urls={url}",
                   f"--listen-peer-urls={peer}", f"--initial-advertise-peer-urls={peer}",
                   f"--initial-cluster=default={peer}")
        return url

    def _start_server(self, etcd):
        (self.folder / "key").write_text(self._output("openssl", "genrsa", "2048"))
        (self.folder / "tokens").write_text(f"{self.token},admin,1,system:masters\n")
        documented_flags = re.findall(r"--\S+=true", (self.policy / "kustomization.yaml").read_text())
        self.start("kube-apiserver", f"--etcd-servers={etcd}", f"--secure-port={self.port}", "--cert-dir=.",
                   "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none",
                   "--token-auth-file=tokens", "--service-account-issuer=https://localhost",
                   "--service-account-key-file=key", "--service-account-signing-key-file=key", *documented_flags)

    def _is_ready(self):
        assert all(each.poll() is None for each in self.processes), (self.folder / "log").read_text()[-3000:]
        with contextlib.suppress(OSError, Refused):
            return self.ask("GET", "namespaces/default")

    def ask(self, method, path, document=None):
        """Of the core API. It is much cheaper than kubectl."""
        context = ssl.create_default_context(cafile=self.certificate)
        connection = http.client.HTTPSConnection("127.0.0.1", self.port, timeout=TIMEOUT_S, context=context)
        with contextlib.closing(connection):
            connection.request(method, f"/api/v1/{path}", document and json.dumps(document),
                               {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"})
            answer = connection.getresponse()
            if answer.status >= 300:
                raise Refused(answer.read().decode())
            return json.load(answer)

    def kubectl(self, *args, text=None):
        return self._output(kubectl(), f"--kubeconfig={self.folder}/config", f"--cache-dir={self.folder}/cache",
                            "--warnings-as-errors", *args, text=text)

    def namespace(self, name, level):
        """With that Pod Security Standard, and the account that a controller would add."""
        labels = {f"pod-security.kubernetes.io/{mode}": level for mode in ("enforce", "warn")}
        self.ask("POST", "namespaces", {"metadata": {"name": name, "labels": labels}})
        self.ask("POST", f"namespaces/{name}/serviceaccounts", {"metadata": {"name": "default"}})

    def create(self, template, namespace="open"):
        """The pod that the server makes of a template."""
        pod = {"metadata": {"generateName": "pod-", **template["metadata"]}, "spec": template["spec"]}
        return self.ask("POST", f"namespaces/{namespace}/pods?fieldValidation=Strict", pod)

    def restrict(self, namespace, quota=None, ranges=()):
        """Makes a namespace with a quota, which has the status that a controller would give it, and LimitRanges."""
        self.namespace(namespace, "privileged")
        for number, limits in enumerate(ranges):
            self.ask("POST", f"namespaces/{namespace}/limitranges",
                     {"metadata": {"name": f"range{number}"}, "spec": {"limits": limits}})
        if quota:
            path = f"namespaces/{namespace}/resourcequotas"
            made = self.ask("POST", path, {"metadata": {"name": "quota"}, "spec": {"hard": quota}})
            self.ask("PUT", f"{path}/quota/status",
                     {**made, "status": {"hard": quota, "used": dict.fromkeys(quota, "0")}})

    def wait_for_the_other_policies(self):
        """Until they are in force, and know every quota and LimitRange so far: they learn of those in order."""
        namespace = f"probe-{secrets.token_hex(4)}"
        self.restrict(namespace, {"limits.cpu": "1M"}, [[{"type": "Container", "min": {"memory": "65Mi"}}]])
        container = {"name": "a", "image": "a", "resources": {"limits": {"cpu": "1"}}}

        def answer(user):
            metadata = {"labels": {"bellhop": "inject"}, "annotations": {"bellhop/user": user}}
            try:
                pod = self.create({"metadata": metadata, "spec": {"containers": [container]}}, namespace)
                return json.dumps(pod["spec"]["initContainers"][0]["resources"])
            except Refused as error:
                return str(error)
        wanted = {"limits": {"cpu": "500m", "memory": "512Mi"}, "requests": {"cpu": "50m", "memory": "65Mi"}}
        wait_until(lambda: answer("") == json.dumps(wanted) and "bellhop/user" in answer("?"), TIMEOUT_S,
                   "the other policies")


@pytest.fixture(scope="session")
def server(tmp_path_factory):
    """With the policy in force, and the namespaces `open` and `restricted`."""
    if missing := [program for program in ("kube-apiserver", "etcd") if not shutil.which(program)]:
        pytest.skip(f"not on the PATH: {', '.join(missing)} (with micromamba, test/run installs them)")
    with contextlib.ExitStack() as cleanup:
        made = ApiServer(tmp_path_factory.mktemp("kubernetes"), cleanup)
        made.namespace("open", "privileged")
        made.namespace("restricted", "restricted")
        made.kubectl("apply", "-k", made.policy)
        pod = {"metadata": {"labels": {"bellhop": "inject"}}, "spec": {"containers": [{"name": "a", "image": "a"}]}}

        def injects():
            try:
                return "initContainers" in made.create(pod)["spec"]
            except Refused as error:
                assert "ServiceUnavailable" in str(error)  # until the server has loaded the schema of pods
        wait_until(injects, TIMEOUT_S, "the policy in force")
        made.wait_for_the_other_policies()
        yield made
