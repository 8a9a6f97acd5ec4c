"""A1 and A2: AMQP 1.0 through bellhop against the same client direct. They start RabbitMQ 4.3, which needs root."""

import contextlib
import ctypes
import os
import shutil
import subprocess
import sys
import tempfile
import time
import types
from functools import partial

from . import processes
from .amqp10_client import consume, open_session, publish
from .client import fresh_queue
from .directories import CLAIM_BYTES, empty
from .floor import aio_context, seconds_at_floor
from .report import ratio_line
from .services import Bellhop, HAProxy

KIB, MIB = 1 << 10, 1 << 20
SUPPORT = os.path.join(os.path.dirname(__file__), "..", "..", "support")
QUEUE_TYPES = ("classic", "quorum")
SMALL = {"size": KIB, "count": 20000, "window": 500}
LARGE = {"1 MiB": {"size": MIB, "count": 192, "window": 32}, "10 MiB": {"size": 10 * MIB, "count": 30, "window": 10}}


@contextlib.contextmanager
def rabbitmq_4(bench):
    if os.geteuid() != 0:
        raise RuntimeError("A1 and A2 run RabbitMQ 4.3 in a Debian root of its own: run them with sudo")
    root = subprocess.run([os.path.join(SUPPORT, "later_rabbitmq"), "4.3"], stdout=subprocess.PIPE, text=True,
                          check=True).stdout.strip()
    log_path = os.path.join(bench.folder, "rabbitmq-4.log")

    def port():
        with open(log_path) as log:
            address = log.readline()
        return address.startswith("127.0.0.1:") and address.endswith("\n") and int(address.partition(":")[2])

    with tempfile.TemporaryDirectory(prefix="bellhop-bench-", dir=os.path.join(root, "tmp")) as folder:
        process = processes.start([sys.executable, "-B", os.path.join(SUPPORT, "rabbitmq.py"), folder], log_path,
                                  stdin=subprocess.PIPE, env={**os.environ, "BELLHOP_TEST_RABBITMQ_ROOT": root})
        try:
            processes.wait_until(port, "RabbitMQ 4.3", process, log_path)
            yield types.SimpleNamespace(port=port(), endpoint=f"tcp:127.0.0.1:{port()}")
        finally:
            processes.stop(process, patience_s=40)


def cpu_s_of(pid):
    clock = ctypes.c_int()
    if ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)) != 0:
        raise RuntimeError(f"no CPU clock of process {pid}")
    return time.clock_gettime(clock.value)


def round_trip(broker, proxy, queue_type, size, count, window):
    """Publishes to a new queue, then consumes it. For each way: messages a second, and the proxy's CPU us a message."""
    queue, session, figures = fresh_queue(), open_session(broker.endpoint), {}
    manage = session.management()
    manage("PUT", f"/queues/{queue}", {"durable": True, "arguments": {"x-queue-type": queue_type}})
    for way in (publish, consume):
        before = proxy and cpu_s_of(proxy.pid)
        rate = way(proxy.tcp if proxy else broker.endpoint, queue, size, count, window)
        figures[way.__name__] = rate, proxy and (cpu_s_of(proxy.pid) - before) * 1e6 / count
    if left := manage("DELETE", f"/queues/{queue}").value["message_count"]:
        raise RuntimeError(f"{left} messages were left in {queue}")
    session.connection.close()
    return figures


def show(identity, queue_type, title, results, ours, theirs, figure, **target):
    """Returns the median ratio of each way."""
    return {way: ratio_line(identity, f"tcp, batching, {queue_type}", f"{way} {title}, {ours} / {theirs}",
                            *([each[way][figure] for each in results[name]] for name in (ours, theirs)),
                            ("/s", "us")[figure], **target)
            for way in results[theirs][0]}


def a1(bench):
    """1 KiB with a credit of 500."""
    with rabbitmq_4(bench) as broker:
        proxies = {"HAProxy": HAProxy(bench.folder, broker, "haproxy-amqp10")}
        if bench.bellhop_binary:
            proxies["bellhop"] = Bellhop(bench.folder, broker, bench.bellhop_binary, "stamp", "bellhop-amqp10")
        for queue_type in QUEUE_TYPES:
            results = bench.interleaved({name: partial(round_trip, broker, proxy, queue_type, **SMALL)
                                         for name, proxy in {"direct": None, **proxies}.items()})
            show("A1", queue_type, "1 KiB", results, "HAProxy", "direct", 0)
            if bench.bellhop_binary:
                show("A1", queue_type, "1 KiB", results, "bellhop", "direct", 0, at_least=0.9)
                show("A1", queue_type, "1 KiB", results, "bellhop", "HAProxy", 0, at_least=0.9)
                show("A1", queue_type, "1 KiB, CPU", results, "bellhop", "HAProxy", 1, at_most=4)
        for proxy in proxies.values():
            proxy.stop()


def a2(bench):
    """1 MiB and 10 MiB, by way of a directory with fsync."""
    if not bench.bellhop_binary:
        return
    store = os.path.join(bench.folder, "store")
    os.mkdir(store)
    with rabbitmq_4(bench) as broker:
        bellhop = Bellhop(bench.folder, broker, bench.bellhop_binary, "stamp", "bellhop-amqp10",
                          extra=f"stores:\n  claims: {{ type: filesystem, path: {store} }}\n")

        def measure(proxy, queue_type, work):
            empty(store)
            return round_trip(broker, proxy, queue_type, **work)

        def floor(queue_type, work):
            empty(store)
            seconds = seconds_at_floor(broker, queue_type, bytes(CLAIM_BYTES), store, **work)
            return {"publish": (work["count"] / seconds,)}

        for title, work in LARGE.items():
            for queue_type in QUEUE_TYPES:
                measures = {name: partial(measure, proxy, queue_type, work)
                            for name, proxy in (("direct", None), ("bellhop", bellhop))}
                if aio_context(0):
                    measures["floor"] = partial(floor, queue_type, work)
                results = bench.interleaved(measures)
                ratios = show("A2", queue_type, title, results, "bellhop", "direct", 0, at_least=1)
                if ratios["publish"] < 1 and "floor" in results:
                    show("A2", queue_type, title, results, "bellhop", "floor", 0, at_least=0.9)
        bellhop.stop()
    shutil.rmtree(store)
