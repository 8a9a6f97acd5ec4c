"""The programs in the manual do what the manual says: the pipeline tutorial's publisher and worker, and the workers and
the caller of docs/pipelines.md, and the Java worker of docs/clients.md.
They are cut out and run as they are, but for names and addresses."""

import contextlib
import os
import subprocess
import sys

import pytest
from programs import NODE_MODULES
from supervisor import JAVA

from support import slips
from support.bellhop import binary
from support.documents import ROOT, blocks
from support.listings import queue_count
from support.rabbitmq import free_port, wait_until

SCAN_BYTES = 20 << 20
SOCKET = "/run/bellhop/bellhop.sock"
PIPELINES = ROOT / "docs/pipelines.md"
TUTORIAL = ROOT / "docs/tutorials/pipeline.md"
PUBLISHER, WORKER = 0, 1  # the tutorial's programs, in its order
CALLER = 3  # the program after the workers of docs/pipelines.md


def remove(broker, pipeline, steps):
    channel = broker.channel()
    for step in steps:
        for queue in ("", ".dlq", ".parked"):
            channel.call("queue.delete", queue=f"{pipeline}.{step}{queue}")
    channel.call("exchange.delete", exchange=pipeline)


@pytest.fixture
def pipeline(broker, name):
    """The name of a pipeline that the tutorial's configuration declares; its queues are deleted with the test, but for the
    wait queues (see HttpShop.remove)."""
    pipeline = name("fulfilment")
    yield pipeline
    remove(broker, pipeline, ("validate", "reserve", "reserve.undo", "dispatch", "failed"))


@pytest.fixture
def daemon(bellhop, rabbit, pipeline, tmp_path):
    """bellhop with the tutorial's configuration, its addresses and the pipeline's name replaced."""
    (text,) = blocks(TUTORIAL, "yaml")
    (tmp_path / "claims").mkdir()
    for old, new in (("@localhost", f"@{rabbit.address}"), ("bellhop.sock", "'{dir}/bellhop.sock'"),
                     ("path: claims", f"path: {tmp_path / 'claims'}"), ("fulfilment", pipeline),
                     ("track: true", "track: false")):  # its stream would stay in the shared virtual host
        assert old in text
        text = text.replace(old, new)
    daemon = bellhop(f"limits: {{ drain_timeout: 4s }}\n{text}")
    daemon.wait_log("pipelines declared", timeout=120)  # sixteen quorum queues
    return daemon


@pytest.fixture
def program(daemon, pipeline, tmp_path):
    """program(PUBLISHER) and program(WORKER) are the commands of the tutorial's programs."""
    (tmp_path / "node_modules").symlink_to(NODE_MODULES)

    def make(number):
        file = tmp_path / f"{number}.mjs"
        text = blocks(TUTORIAL, "js")[number]
        file.write_text(text.replace("fulfilment", pipeline))
        return ["env", f"AMQP_SOCKET={daemon.socket}", "node", file]

    return make


def published(program):
    subprocess.run(program(PUBLISHER), check=True, timeout=120)


class Worker:
    def __init__(self, command):
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, text=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.printed = self.process.communicate()[0]


def payloads(tmp_path):
    return [path for path in (tmp_path / "claims").iterdir() if not path.name.startswith(".")]


def refuse_everything(channel, queue):
    """Deleting the queue would not do: bellhop declares it again."""
    channel.call("queue.delete", queue=queue)
    channel.declare(queue, durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})


def reopened(channel, pipeline, step):
    """Gives the step a queue that takes messages, and returns the first."""
    channel.call("queue.unbind", queue=f"{pipeline}.{step}", exchange=pipeline, routing_key=step)
    channel.call("queue.bind", queue=slips.short_lived(channel, f"{pipeline}.open"), exchange=pipeline, routing_key=step)
    return channel.get_wait(f"{pipeline}.open", timeout=60)


def test_the_worker_fails_once_and_then_passes_its_input_on(program, rabbit, broker, pipeline, tmp_path):
    published(program)
    assert [path.stat().st_size for path in payloads(tmp_path)] == [SCAN_BYTES]
    with Worker(program(WORKER)) as worker:
        wait_until(lambda: queue_count(rabbit, f"{pipeline}.reserve") == 1, what="the hop")
        wait_until(lambda: queue_count(rabbit, f"{pipeline}.validate") == 0, what="the input's acknowledgement")
    m = broker.channel().get(f"{pipeline}.reserve", no_ack=True)
    assert m.body[:3] == b"\xac\x01\x01"
    assert m.properties["content_type"] == "image/tiff"
    assert m.properties["headers"]["x-acemq-route-position"] == 1
    assert [path.name for path in payloads(tmp_path)] == [m.body[3:].decode()]
    assert worker.printed.strip() in TUTORIAL.read_text()
    assert worker.printed.count("\n") == 2


def test_the_workers_hop_is_held_while_the_next_queue_refuses_it(program, daemon, broker, pipeline):
    published(program)
    direct = broker.channel()
    refuse_everything(direct, f"{pipeline}.reserve")
    with Worker(program(WORKER)) as worker:
        daemon.wait_log("a hop is held", timeout=60)
        assert reopened(direct, pipeline, "reserve").headers["x-acemq-route-position"] == 1
    assert worker.printed.count("\n") == 2


def test_unchanged_workers_do_not_name_bellhop():
    consumer, server, *_ = blocks(PIPELINES, "python")
    assert "bellhop" not in (blocks(TUTORIAL, "js")[WORKER] + consumer + server).lower()


@pytest.fixture
def signer():
    """The language of the third worker."""
    return "python"


@pytest.fixture
def invoices(bellhop, rabbit, broker, name, request, signer, tmp_path):
    """The first configuration of docs/pipelines.md with its three workers running: the daemon and the pipeline's name."""
    pipeline, address = name("invoices"), f"127.0.0.1:{free_port()}"
    text = blocks(PIPELINES, "yaml")[0]
    for old, new in (("@localhost", f"@{rabbit.address}"), ("127.0.0.1:5673", address), ("invoices", pipeline),
                     (SOCKET, "{dir}/bellhop.sock"), ("[10s, 1m]", "[100ms]")):
        assert old in text
        text = text.replace(old, new)
    if key := getattr(request, "param", None):  # a later example with this key replaces the pipelines and routes
        [sections] = [block for block in blocks(PIPELINES, "yaml") if key in block]
        text = text[:text.index("pipelines:")] + sections.replace("invoices", pipeline)
    daemon = bellhop(text)
    daemon.tcp = address
    daemon.wait_log("pipelines declared", timeout=120)
    commands = [[sys.executable, "-c", source.replace("invoices", pipeline)]
                for source in blocks(PIPELINES, "python")[:CALLER]]
    if signer == "java":
        (tmp_path / "Sign.java").write_text(blocks(ROOT / "docs/clients.md", "java")[0].replace("invoices", pipeline))
        commands[-1] = [*JAVA[:-1], tmp_path / "Sign.java"]
    with contextlib.ExitStack() as workers:
        for command in commands:
            workers.enter_context(Worker(["env", f"AMQP_URL=amqp://app:secret@{address}", *command]))
        yield daemon, pipeline
    remove(broker, pipeline, ("check", "render", "sign", "mail"))


def typed(line, daemon, pipeline):
    """Runs a line of the page's commands, and returns its output."""
    command = blocks(PIPELINES, "sh")[0].splitlines()[line].replace("invoices", pipeline).replace("bellhop", binary())
    return subprocess.run(command, shell=True, check=True, timeout=120, stdout=subprocess.PIPE, text=True,
                          env={**os.environ, "BELLHOP_CONFIG": str(daemon.config_path)}).stdout


@pytest.mark.parametrize("signer", ["python", "java"])
def test_an_invoice_passes_a_worker_of_each_kind(invoices):
    typed(0, *invoices)
    assert typed(1, *invoices) == "INVOICE 42, signed" == blocks(PIPELINES, "sh")[0].split("# ")[1].strip()


@pytest.mark.parametrize("signer", ["python", "java"])
def test_the_publishing_worker_puts_its_input_back_when_the_hop_is_nacked(invoices, broker):
    daemon, pipeline = invoices
    direct = broker.channel()
    refuse_everything(direct, f"{pipeline}.mail")
    typed(0, *invoices)
    daemon.wait_log("hop failed", timeout=60)
    assert reopened(direct, pipeline, "mail").body == b"INVOICE 42, signed"


@pytest.mark.parametrize("invoices", ["result: reply"], indirect=True)
def test_the_caller_prints_each_routes_answer(invoices):
    daemon, _ = invoices
    [commands] = [block for block in blocks(PIPELINES, "sh") if "call.py" in block]
    for command, expected in (line.split("# ") for line in commands.splitlines()):
        caller = [sys.executable, "-c", blocks(PIPELINES, "python")[CALLER], command.split()[-1]]
        printed = subprocess.check_output(["env", f"AMQP_URL=amqp://app:secret@{daemon.tcp}", *caller], timeout=120)
        assert printed.decode().strip() == expected
