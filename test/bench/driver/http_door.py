"""P11: publishing by HTTP, against RabbitMQ's management API and against AMQP through the same bellhop; and a large body."""

import os
import shutil
import subprocess
import tempfile
import time

from . import processes
from .client import CPU, RATE, fresh_queue
from .report import line, picked, ratio_line, verdict
from .services import Bellhop, Broker

CONFIG = """\
stores:
  claims: {{ type: filesystem, path: {store} }}
pipelines:
  large: {{ steps: [body], declare: true }}
http: {{ enabled: true, publish: [""], consume: ["#"], confirm_timeout: 2m }}
"""


def bellhop_with_http(bench, broker):
    extra = CONFIG.format(store=tempfile.mkdtemp(dir=bench.folder))
    return Bellhop(bench.folder, broker, bench.bellhop_binary, "stamp", extra=extra, logs_in=True)


def p11(bench):
    if not bench.bellhop_binary:
        return
    # A broker of its own: the management plugin's statistics would slow the other lines.
    folder = os.path.join(bench.folder, "http")
    broker = Broker(folder, management=True)
    bellhop = bellhop_with_http(bench, broker)
    small_bodies(bench, broker, bellhop)
    large_body(bench, bellhop, os.path.join(folder, "payload"))
    bellhop.stop()
    processes.stop(broker.process)
    shutil.rmtree(folder, ignore_errors=True)


def small_bodies(bench, broker, bellhop):
    def publish(mode, endpoint, count):
        return lambda: bench.client.run(mode, [endpoint, broker.endpoint], queue=fresh_queue(), channels=16,
                                        count=bench.scaled(count), cpu_of=bellhop.pid)

    measures = {"http": publish("http", bellhop.unix, 10000), "amqp": publish("channels", bellhop.unix, 10000)}
    if broker.management:
        measures |= {"management": publish("management", broker.management, 1000),
                     "direct": publish("channels", broker.endpoint, 10000)}
    results = bench.interleaved(measures)
    setting = "unix, 16 in flight, classic"
    if broker.management:
        ratio_line("P11", setting, "HTTP / RabbitMQ's management API", *picked(results, RATE, "http", "management"), "/s")
        ratio_line("P11", setting, "direct AMQP / management API: the broker's limit",
                   *picked(results, RATE, "direct", "management"), "/s")
    ratio_line("P11", setting, "HTTP / AMQP through bellhop", *picked(results, RATE, "http", "amqp"), "/s", 0.5)
    ratio_line("P11", setting, "CPU time, HTTP / AMQP", *picked(results, CPU, "http", "amqp"), "us")


def large_body(bench, bellhop, path):
    piece = os.urandom((1 << 20) - 4)
    with open(path, "wb") as file:
        file.writelines(number.to_bytes(4, "big") + piece for number in range(1024))

    def mib_per_s(script):
        began = time.monotonic()
        if subprocess.run(["bash", "-o", "pipefail", "-c", script, bench.bellhop_binary, bellhop.unix.removeprefix("unix:"), path]).returncode != 0:
            raise RuntimeError(f"{script} failed")
        return 1024 / (time.monotonic() - began)

    rate_in = mib_per_s('"$0" publish --socket "$1" --queue large.body "$2"')
    rate_out = mib_per_s('"$0" receive --socket "$1" large.body --wait 2m | cmp - "$2"')
    peak = processes.resident_kib(bellhop.pid, "VmHWM") / 1024
    line("P11", "unix, filesystem store", "1 GiB in and out, compared: peak resident", f"{peak:.1f} MiB; in {rate_in:.0f}, out {rate_out:.0f} MiB/s",
         verdict(peak <= 64, "<= 64 MiB"))
