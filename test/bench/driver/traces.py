"""What `traces` costs a tracked hop, with every run sampled (Q5)."""

import json
import os
import re
import socket
import subprocess
import threading
from functools import partial

from . import processes
from .report import line, ratio_line
from .runs import STREAM, bellhop_for_hops, confirming, measure_hops


def take_spans(listener):
    """A collector that reads each request and says yes. A real one would have processors of its own."""
    with listener, listener.accept()[0] as connection, connection.makefile("rb") as requests:
        for header in requests:
            if length := re.match(rb"content-length: (\d+)", header, re.IGNORECASE):
                body_bytes = int(length[1])
            elif header == b"\r\n":
                requests.read(body_bytes)
                connection.sendall(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\n{}")


def span_counts(bench, bellhop):
    command = [bench.bellhop_binary, "status", "--json", "--config", os.path.join(bellhop.folder, "bellhop.yaml")]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["spans"]


def q5(bench):
    if not bench.bellhop_binary:
        return
    direct = confirming(f"127.0.0.1:{bench.broker.port}")
    for queue_type in bench.queue_types:
        port, = processes.free_ports(1)
        threading.Thread(target=take_spans, args=(socket.create_server(("127.0.0.1", port)),), daemon=True).start()
        extras = {f"traced-{queue_type}": f"traces: {{ endpoint: 'http://127.0.0.1:{port}' }}\n",
                  f"silent-{queue_type}": ""}
        sidecars = {name: bellhop_for_hops(bench, direct, queue_type, {name: True}, extra)
                    for name, extra in extras.items()}
        rates = bench.interleaved({name: partial(measure_hops, bench, direct, each, name)
                                   for name, each in sidecars.items()})
        setting = f"unix, batching, {queue_type}"
        ratio_line("Q5", setting, "tracked hops of 1 KiB, with traces / without", *rates.values(), "/s", at_least=0.9)
        counts = span_counts(bench, sidecars[f"traced-{queue_type}"])
        line("Q5", setting, "spans", f"{counts['sent']:,} sent, {counts['dropped']:,} dropped")
        for each in sidecars.values():
            each.stop()
    direct.call("queue.delete", queue=STREAM)
    direct.client.close()
