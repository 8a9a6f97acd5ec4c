"""Makes a cluster of the API server: controllers and a scheduler on the host, and one node in a guest.

The kubelet and containerd change cgroups, mounts and firewall rules, so they must never run on the host.
"""

import json
import pathlib
import re
import shutil
import uuid

import pytest

import service_images
from guest.file_servers import Nfs
from guest.machine import ADDRESS, OUTSIDE, Guest
from manifests import render
from support import built_image
from support.rabbitmq import wait_until

TIMEOUT_S = 900
NAME = "localhost"  # the API server reaches the kubelet by its node's name
BROKER = f"{OUTSIDE}:5672"
CONTAINERD = """version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "pause:1"
disable_apparmor = true
cni = { bin_dir = "/usr/lib/cni" }
"""
NETWORK = {"cniVersion": "0.4.0", "name": "pods", "type": "ptp", "ipMasq": True,
           "ipam": {"type": "host-local", "subnet": "10.1.0.0/24", "routes": [{"dst": f"{OUTSIDE}/32"}]}}


def with_patient_probes(documents):
    """As JSON for kubectl. Under emulation, runc alone may take longer than a probe's 2 s."""
    text = json.dumps({"apiVersion": "v1", "kind": "List", "items": documents})
    return re.sub(r'(timeoutSeconds[\\"\']*: )2\b', r"\g<1>60", text)


class KubeNode:
    def __init__(self, server, guest, image_names):
        self.server, self.guest, self.nfs = server, guest, Nfs(guest)
        server.kubectl("apply", "-f-", text=with_patient_probes(render(server.policy)))
        server.kubectl("delete", "pods", "--all", "--all-namespaces")  # they only showed that the policy is in force
        self._start_containerd()
        self.load(service_images.archive(server.folder / "images", image_names))
        self._start_controllers()
        self._start_kubelet()
        wait_until(self._takes_pods, TIMEOUT_S, "the node", pause_s=5)

    def _start_containerd(self):
        self.guest.write("/etc/containerd/config.toml", CONTAINERD)
        self.guest.write("/etc/cni/net.d/pods.conf", json.dumps(NETWORK))
        self.guest.start("containerd", "containerd.log")
        self.guest.run("until ctr version; do sleep 1; done")
        self.guest.put(pathlib.Path(__file__).with_name("keep_logs.py"), "keep_logs.py")
        self.guest.start("python3 keep_logs.py", "keep_logs.log")

    def _start_controllers(self):
        common = ("--kubeconfig=config", "--leader-elect=false", "--secure-port=0")
        self.server.start("kube-scheduler", *common)
        # ApiServer.namespace() makes the accounts.
        self.server.start("kube-controller-manager", *common, "--controllers=*,-serviceaccount-controller",
                          "--node-monitor-grace-period=2h", "--flex-volume-plugin-dir=plugins")

    def _start_kubelet(self):
        login = json.loads((self.server.folder / "config").read_text())
        login["clusters"][0]["cluster"] = {"server": f"https://{OUTSIDE}:6443", "tls-server-name": "127.0.0.1",
                                           "certificate-authority": "server.crt"}
        self.guest.write("login.json", json.dumps(login))
        self.guest.write("kubelet.json", json.dumps({
            "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration", "port": self.guest.port(),
            "authentication": {"anonymous": {"enabled": True}}, "authorization": {"mode": "AlwaysAllow"}}))
        self.guest.put(self.server.certificate, "server.crt")
        self.guest.put(shutil.which("kubelet"), "/usr/bin/kubelet")
        self.guest.start(f"kubelet --config=kubelet.json --kubeconfig=login.json --hostname-override={NAME} "
                         f"--node-ip={ADDRESS} --housekeeping-interval=1m", "kubelet.log")

    def _takes_pods(self):
        self.guest.run("pidof kubelet || { cat kubelet.log; false; }")
        return any("taints" not in each["spec"] for each in self.server.ask("GET", "nodes")["items"])

    def ctr(self, arguments):
        self.guest.run(f"ctr --namespace k8s.io {arguments}", timeout=TIMEOUT_S)

    def load(self, archive):
        with self.guest.shared(archive) as path:
            self.ctr(f"images import {path}")

    def nfs_volume(self):
        """A new folder, and the fields that make it a PersistentVolume."""
        folder = self.nfs.export()
        return folder, {"nfs": {"server": "127.0.0.1", "path": folder}}

    def local_volume(self):
        """Likewise. Only root can use it, until the kubelet applies a pod's fsGroup."""
        folder = f"/srv/{uuid.uuid4().hex}"
        self.guest.run(f"mkdir -m 700 {folder}")
        here = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [NAME]}]}
        return folder, {"local": {"path": folder}, "nodeAffinity": {"required": {"nodeSelectorTerms": [here]}}}


@pytest.fixture(scope="module")
def image_names():
    """The services' images to load, which is slow in the guest. A module with other services overrides this."""
    return ["orders", "billing"]


@pytest.fixture(scope="module")
def further_ports():
    """{port at OUTSIDE: loopback port of the host}. A module with servers of its own overrides this."""
    return {}


@pytest.fixture(scope="module")
def node(server, own_rabbit, further_ports, image_names):
    """With bellhop's image and those of the services, and `own_rabbit` at BROKER."""
    if missing := [name for name in ("kubelet", "kube-scheduler", "kube-controller-manager") if not shutil.which(name)]:
        pytest.skip(f"not on the PATH beside kube-apiserver: {', '.join(missing)}")
    image = built_image.archive()
    with Guest(outside={6443: server.port, 5672: own_rabbit.port, **further_ports}, memory="4G") as guest:
        made = KubeNode(server, guest, image_names)
        made.load(image)
        made.ctr(f"images tag docker.io/library/{built_image.NAME} docker.io/library/bellhop:{built_image.VERSION}")
        yield made
