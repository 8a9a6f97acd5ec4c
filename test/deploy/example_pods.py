"""Fixtures that run the example's pods in front of the tests' RabbitMQ."""

import json
import os
import re
import uuid

import pytest

from manifests import KUBERNETES, MODULES, example, one
from pod import Image, Pod
from support import amqp
from support.admin import Admin
from support.bellhop import SANITIZER, binary
from support.rabbitmq import free_port

AS_ROOT = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give each container its own user and mounts")
PASSWORD = "for the pods alone"
SYSTEM = {path: path for path in ("/usr/lib", "/usr/lib64") if os.path.isdir(path)}


def images():
    """bellhop's has the program and libraries, where the Dockerfile puts them. The others have this host's."""
    service = {"/usr": "/usr", "/etc": "/etc", "/node_modules": MODULES}
    return {"bellhop": Image({**SYSTEM, "/usr/bin/bellhop": binary(), "/etc/hosts": "/etc/hosts"},
                             ["/usr/bin/bellhop"]),
            **{name: Image({**service, "/service": KUBERNETES / "example" / name}, folder="/service")
               for name in ("orders", "billing")}}


@pytest.fixture(scope="module")
def vhost(rabbit):
    """The pods' own: the example's queues have names that other tests use too."""
    name = f"pods-{uuid.uuid4().hex[:8]}"
    rabbit.add_vhost(name)
    rabbit.add_user(name, PASSWORD, vhost=name)
    rabbit.set_permissions("guest", vhost=name)
    yield name
    rabbit.delete_user(name)
    rabbit.delete_vhost(name)


@pytest.fixture
def broker(rabbit, vhost):
    client = amqp.connect(rabbit.address, vhost=vhost)
    yield client
    client.abort()


@pytest.fixture
def pods(rabbit, vhost, broker, tmp_path):
    """pods(document) -> a pod that is not started. Its broker is the test's own, and its ports are free ones."""
    made = []

    def make(document, url=f"{rabbit.url}/{vhost}"):
        port = free_port()
        text = json.dumps([document, example()])
        for old, new in {"amqp://rabbitmq:5672": url, "127.0.0.1:5673": f"127.0.0.1:{free_port()}",
                         "0.0.0.0:9419": f"127.0.0.1:{port}"}.items():
            text, times = re.subn(rf"{re.escape(old)}\b", new, text)
            assert times, old
        document, documents = json.loads(text)
        one(documents, "Secret")["stringData"].update(username=vhost, password=PASSWORD)
        folder = tmp_path / str(len(made))
        folder.mkdir()
        made.append(Pod(document, documents, folder, images()))
        made[-1].port = port
        return made[-1]

    yield make
    for pod in made:
        pod.kill()
        assert not SANITIZER.search(pod["bellhop"].log), pod["bellhop"].log[-6000:]
    for queue in ("fulfilment.validate", "fulfilment.validate.parked", "fulfilment.invoice"):  # for the next test
        broker.channel().call("queue.delete", queue=queue)


def started(pod):
    """A busy broker may take longer over the pipeline's quorum queues than bellhop lets a first client wait for them.
    Nor may the test's end delete one that is half made."""
    pod.start_sidecars()
    pod.wait_log("bellhop", "pipelines declared", timeout=120)
    return pod.start_containers()


def metric(pod, name, labels=""):
    return Admin(("127.0.0.1", pod.port)).metrics()[name, labels]
