"""The tests' own RabbitMQ node, which deploy/demo uses too: nothing of it is left behind."""

import signal
import socket
import subprocess
import sys
import tempfile

import pytest

from support import rabbitmq
from support.bellhop import ROOT
from support.rabbitmq import Node, alive, free_port, wait_until

START = """
import sys
sys.path.insert(0, "test")
from support.rabbitmq import Node
node = Node(sys.argv[1])
node.port, node.epmd_port, node.dist_port, node.tls_port = map(int, sys.argv[2:])
import atexit
atexit.register(node.stop)
node.launch()
"""


def ports(node):
    node.port, node.epmd_port, node.dist_port, node.tls_port = (free_port() for _ in range(4))
    return node


@pytest.fixture
def folder():
    """One that the node can see, in whichever root it runs."""
    with tempfile.TemporaryDirectory(dir=rabbitmq.ROOT / "tmp", ignore_cleanup_errors=True) as path:
        yield path


def test_a_start_that_is_interrupted_leaves_no_epmd(folder):
    node = ports(Node(folder))
    starting = subprocess.Popen([sys.executable, "-B", "-c", START, folder, *map(str, (node.port, node.epmd_port, node.dist_port, node.tls_port))],
                                cwd=ROOT, stderr=subprocess.DEVNULL)
    epmd = wait_until(node._find_epmd, 60, what="epmd's start")
    starting.send_signal(signal.SIGINT)
    starting.wait(60)
    wait_until(lambda: not alive(epmd), 60, what="the end of epmd")
    assert node._find_epmd() is None


def test_a_node_in_a_root_greets_clients_without_dns():
    """It resolves the host's name for each connection.start."""
    if not rabbitmq.CHROOT:
        pytest.skip("the host's broker has the host's resolver")
    name = socket.gethostname().partition(".")[0]
    found = subprocess.run([*rabbitmq.CHROOT, "getent", "--service=files", "hosts", name], capture_output=True, text=True)
    assert found.stdout.startswith("127.0.0.1 ")
