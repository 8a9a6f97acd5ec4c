"""`bellhop fleet` at a broker with 1,000 connections and 5,000 queues, against curl (F2). It starts its own broker."""

import json
import os
import re
import resource
import subprocess
import time
from functools import partial
from pathlib import Path

from .report import line, picked, ratio_line, verdict
from .runs import amqp

CONNECTIONS, QUEUES, MEMORY_MIB_MAX = 1000, 5000, 128
# As daemon/cli/fleet/management.cpp asks for them.
QUEUE_LIST = "queues/%2F?columns=name,arguments,policy,consumers,messages"
OTHER_LISTS = ["whoami", "policies/%2F", "exchanges/%2F?disable_stats=true&columns=name,type,arguments,policy",
               "bindings/%2F?columns=source,destination,destination_type,routing_key",
               "consumers/%2F?columns=queue.name,consumer_tag,channel_details.connection_name",
               "vhosts/%2F/connections?columns=name,user,peer_host,protocol,client_properties.product,"
               "client_properties.connection_name,client_properties.bellhop"]


def timed(*command):
    """Its time, peak memory and exit code. The memory is at least this driver's, which the child begins as."""
    began = time.monotonic()
    process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
    _, status, usage = os.wait4(process.pid, 0)
    process.returncode = os.waitstatus_to_exitcode(status)
    return {"ms": (time.monotonic() - began) * 1000, "MiB": usage.ru_maxrss / 1024, "code": process.returncode}


def consume_all(socket, connections, queues):
    channels = [amqp.connect(socket, timeout=600).channel() for _ in range(connections)]
    for number in range(queues):
        channel = channels[number % connections]
        channel.call("basic.consume", queue=channel.declare(f"q{number}", exclusive=True))
    return channels


def last_requests(folder):
    """The paths of the last command, from the broker's access log, which leaves out queries."""
    time.sleep(3)  # the log is written late
    text = "".join(path.read_text() for path in sorted(Path(folder).glob("access/*")))
    return re.findall(r'"GET (\S+)', text[text.rindex('"GET /api/whoami'):])


def measure(bench, managed, config, setting):
    fleet = partial(timed, bench.bellhop_binary, "fleet", "-c", config, "--management", managed.url,
                    "--exchange", "")  # the default exchange reaches every queue
    if not any(fleet()["code"] == 0 for _ in range(30)):
        raise RuntimeError("fleet does not say yes")
    paths = last_requests(bench.folder)
    pages = [f"{QUEUE_LIST}&page={n + 1}&page_size=500" for n in range(sum("/queues/" in path for path in paths))]
    lists = {"the same requests": pages, "each list in one request": [QUEUE_LIST]}
    results = bench.interleaved({"fleet": fleet, **{
        name: partial(timed, "curl", "-sf", "--fail-early", "--noproxy", "*",
                      *(f"{managed.url}/api/{path}" for path in OTHER_LISTS + its))
        for name, its in lists.items()}}, warm_up=False)
    if any(each["code"] for done in results.values() for each in done):
        raise RuntimeError(f"a command failed: {json.dumps(results)}")
    for name in lists:
        ratio_line("F2", setting, f"fleet / curl, {name}", *picked(results, "ms", "fleet", name), "ms", at_most=2)
    line("F2", setting, "requests", str(len(paths)), verdict(len(paths) < 30, "none for each queue or connection"))
    peak = max(each["MiB"] for each in results["fleet"])
    line("F2", setting, "peak memory", f"{peak:.1f} MiB", verdict(peak <= MEMORY_MIB_MAX, f"<= {MEMORY_MIB_MAX} MiB"))


def f2(bench):
    if not bench.bellhop_binary:
        return
    from support.bellhop import Bellhop
    from support.management import ManagedNode
    resource.setrlimit(resource.RLIMIT_NOFILE, (min(resource.getrlimit(resource.RLIMIT_NOFILE)[1], 65536),) * 2)
    connections, queues = bench.scaled(CONNECTIONS), bench.scaled(QUEUES)
    with ManagedNode(statistics_ms=5000, config=f"management.http_log_dir = {bench.folder}/access") as managed:
        config = {"broker": {"url": managed.node.url + "/%2F"}, "limits": {"sessions": connections}}
        with Bellhop(config, program=bench.bellhop_binary) as sidecar:
            channels = consume_all(sidecar.socket, connections, queues)
            measure(bench, managed, sidecar.config_path, f"{connections:,} connections, {queues:,} queues")
            managed.node.kill()
            for channel in channels:
                channel.client.abort()
