"""W1: `work --post` against `work -- curl`. W2: HTTP receives by many workers from a distant broker."""

import os
import socket
import subprocess
import time
import types
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection

from . import processes
from .client import fresh_queue
from .http_door import bellhop_with_http
from .refused_messages import distant_broker
from .report import ratio_line

WORKERS = 16
ROUND_TRIP_S = 0.02


def backlog(bench, count):
    queue = fresh_queue()
    bench.client.publish(bench.broker.endpoint, queue=queue, count=count, keep_queue=True)
    return queue


def w1(bench):
    if not bench.bellhop_binary:
        return
    [port] = processes.free_ports(1)
    url, log_path = f"http://127.0.0.1:{port}/", os.path.join(bench.folder, "web-service.log")
    with processes.scope():
        service = processes.start(["node", os.path.join(os.path.dirname(__file__), "web_service.js"), str(port)],
                                  log_path)
        processes.wait_until(lambda: processes.accepts(f"tcp:127.0.0.1:{port}"), "Node", service, log_path)
        bellhop = bellhop_with_http(bench, bench.broker)

        def rate(count, *how):
            command = [bench.bellhop_binary, "work", backlog(bench, count), "--json", "--limit", str(count),
                       "--socket", bellhop.unix.removeprefix("unix:"), "--concurrency", str(WORKERS), *how]
            began = time.monotonic()
            done = subprocess.run(command, capture_output=True, text=True, timeout=300)
            seconds = time.monotonic() - began
            if done.returncode != 0 or done.stdout.count('"outcome":"done"') != count:
                raise RuntimeError(f"{' '.join(command)}\n{done.stderr}")
            return count / seconds

        rates = bench.interleaved({
            "post": lambda: rate(bench.scaled(4000), "--post", url),
            "curl": lambda: rate(bench.scaled(500), "--", "curl", "-sSf", "--noproxy", "*", "--data-binary", "@-",
                                 url)})
    ratio_line("W1", f"unix, {WORKERS} at once, classic", "work --post / work -- curl", rates["post"], rates["curl"],
               "/s", 5)


def receive_and_ack(path, queue, count):
    connection = HTTPConnection("bellhop")
    connection.sock = socket.socket(socket.AF_UNIX)
    connection.sock.connect(path)

    def post(target, status):
        connection.request("POST", target)
        answer = connection.getresponse()
        body = answer.read()
        if answer.status != status:
            raise RuntimeError(f"{target}: {answer.status} {body!r}")
        return answer

    for _ in range(count):
        post(f"/v1/leases/{post(f'/v1/queues/{queue}/receive?wait=20s', 200).headers['Bellhop-Lease']}/ack", 204)
    connection.close()


def w2(bench):
    if not bench.bellhop_binary:
        return
    with processes.scope():
        port = distant_broker(bench, ROUND_TRIP_S).rpartition(":")[2]
        path = bellhop_with_http(bench, types.SimpleNamespace(port=port)).unix.removeprefix("unix:")

        def rate(workers):
            each = bench.scaled(20)
            queue = backlog(bench, workers * each + 1)
            receive_and_ack(path, queue, 1)  # a queue's first receive also probes it
            began = time.monotonic()
            with ThreadPoolExecutor(workers) as pool:
                list(pool.map(lambda _: receive_and_ack(path, queue, each), range(workers)))
            return workers * each / (time.monotonic() - began)

        rates = bench.interleaved({"many": lambda: rate(WORKERS), "one": lambda: rate(1)})
    ratio_line("W2", "unix, broker 20 ms away, classic", f"receive and ack, {WORKERS} workers / one", rates["many"],
               rates["one"], "/s")
