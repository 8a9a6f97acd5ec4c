"""C7 to C10, C12, and the manual's table: claims of 100 kB in a model of a cloud's bucket (model_bucket.py)."""

import contextlib
import http.client
import json
import os
import pathlib
import ssl
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import mean, median, quantiles

from . import processes
from .buckets import DEBIAN_PYTHON, HERE
from .client import fresh_queue
from .report import line, picked, ratio_line, verdict
from .runs import confirming
from .services import Bellhop

SYSTEM_AUTHORITIES = pathlib.Path("/etc/ssl/certs/ca-certificates.crt")
ACTIONS = ("publish", "fetch")
# What the bucket does, and whether bellhop has seen it healthy before.
HARDSHIPS = {"2 s a request": ({"fixed_s": 2}, False), "suddenly 2 s a request": ({"fixed_s": 2}, True),
             "a link of 1 MB/s": ({"link_bytes_per_s": 1_000_000}, False),
             "50 writes a second": ({"writes_per_s": 50}, False)}


class Route:
    """A bucket of its own, and the way to it: through the bellhop `program`, or as pika_client.py's `by_hand`."""

    def __init__(self, bench, program=None, by_hand=None, one_authority=False, threshold="64KiB", behaviour=None):
        self.folder, self.by_hand = pathlib.Path(tempfile.mkdtemp(dir=bench.folder)), by_hand
        self.port, [self.bucket_port] = bench.broker.port, processes.free_ports(1)
        self.certificate, key, log = (self.folder / name for name in ("bucket.pem", "bucket.key", "log"))
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-noenc", "-subj", "/CN=model", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-out", self.certificate, "-keyout", key],
                       check=True, capture_output=True)
        bucket = processes.start([sys.executable, os.path.join(HERE, "model_bucket.py"), str(self.bucket_port),
                                  self.certificate, key], log)
        processes.wait_until(lambda: processes.accepts(f"tcp:127.0.0.1:{self.bucket_port}"), "the bucket", bucket, log)
        self.behave(**behaviour or {})
        if program:
            self.start_bellhop(bench, program, b"" if one_authority else SYSTEM_AUTHORITIES.read_bytes(), threshold)

    def start_bellhop(self, bench, program, authorities, threshold):
        bundle = self.folder / "bundle.pem"
        bundle.write_bytes(authorities + self.certificate.read_bytes())
        extra = (f"stores:\n  claims: {{ type: s3, endpoint: 'https://127.0.0.1:{self.bucket_port}', bucket: bench, "
                 f"access_key: bench, secret_key: bench }}\nclaim_check: {{ threshold: {threshold} }}\n")
        self.bellhop = Bellhop(bench.folder, bench.broker, program, "stamp", "cloud", extra,
                               ["env", f"AWS_CA_BUNDLE={bundle}"])
        self.port, log = self.bellhop.tcp_port, pathlib.Path(self.bellhop.log_path)
        processes.wait_until(lambda: "store can be written" in log.read_text(), "the probe", self.bellhop.process, log)

    def behave(self, **behaviour):
        """Returns the number of requests since the last call."""
        tls = ssl.create_default_context(cafile=self.certificate)
        with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", self.bucket_port, context=tls)) as control:
            control.request("POST", "/", json.dumps(behaviour))
            return int(control.getresponse().read())

    def run(self, work, count, behaviour=None, **options):
        self.behave(**behaviour or {})
        arguments = {"work": work, "port": self.port, "count": count, "by_hand": self.by_hand,
                     "bucket": [self.bucket_port, str(self.certificate)], **options}
        done = subprocess.run([DEBIAN_PYTHON, os.path.join(HERE, "pika_client.py"), json.dumps(arguments)], text=True,
                              env={"HOME": self.folder, "AWS_EC2_METADATA_DISABLED": "true"}, capture_output=True,
                              timeout=600)
        if done.returncode != 0:
            raise RuntimeError(f"pika_client.py {arguments}\n{done.stderr}")
        return json.loads(done.stdout)

    def rates(self, work, count):
        rates = {action: 1 / mean(seconds) for action, seconds in self.run(work, count).items()}
        return rates | {"requests": self.behave() / (2 * count)}


def side_by_side(trials):
    """For trials that mostly wait. They start a second apart, so that their work does not coincide."""
    with ThreadPoolExecutor(len(trials)) as pool:
        running = {}
        for name, trial in trials.items():
            running[name] = pool.submit(trial)
            time.sleep(1)
        return {name: each.result() for name, each in running.items()}


@processes.scope()
def c7(bench):
    if not bench.bellhop_binary:
        return
    routes = {"bellhop": Route(bench, bench.bellhop_binary), "bare": Route(bench, by_hand="bare"),
              "one authority": Route(bench, bench.bellhop_binary, one_authority=True)}

    def trial(route, count, pause_s):
        def cpu_s():
            return 0 if route.by_hand else processes.cpu_s_of(route.bellhop.pid)
        before_s = cpu_s()
        took_ms = {action: 1000 * median(each) for action, each in route.run("single", count, pause_s=pause_s).items()}
        return took_ms | {"cpu": 1000 * (cpu_s() - before_s) / (2 * count)}

    steady = bench.interleaved({name: partial(trial, route, bench.scaled(30), 0) for name, route in routes.items()})
    paused = side_by_side({name: lambda route=route: [trial(route, bench.pairs, 10)] for name, route in routes.items()})
    for setting, results in ("one at a time", steady), ("each after a pause of 10 s", paused):
        for action in ACTIONS:
            ratio_line("C7", setting, f"{action}, bellhop / bare request and message",
                       *picked(results, action, "bellhop", "bare"), "ms", at_most=1.15)
        ratio_line("C7", setting, "CPU time, the system's authorities / one",
                   *picked(results, "cpu", "bellhop", "one authority"), "ms", at_most=1.2)


@processes.scope()
def c8(bench):
    if not bench.bellhop_binary:
        return
    routes = {"bellhop": Route(bench, bench.bellhop_binary), "boto3": Route(bench, by_hand="boto3")}
    results = bench.interleaved({name: partial(route.rates, "burst", bench.scaled(1000))
                                 for name, route in routes.items()})
    setting, most = "no confirms, prefetch 250", max(each["requests"] for each in results["bellhop"])
    for action in ACTIONS:
        ratio_line("C8", setting, f"{action}, bellhop / boto3, 16 threads", *picked(results, action, *routes), "/s",
                   at_least=1.5)
    line("C8", setting, "requests a payload", f"{most:.3f}", verdict(most <= 1.02, "<= 1.02"))


@processes.scope()
def c9(bench):
    if not bench.bellhop_binary:
        return

    def show(what, seconds, at_most):
        line("C9", "50 a second, one channel", what, f"{seconds:.2f} s", verdict(seconds <= at_most, f"<= {at_most} s"))

    route = Route(bench, bench.bellhop_binary)
    delays = route.run("paced", 2000, {"straggle_every": 1000})
    show("1 in 1,000 takes 5 s: 99th percentile", quantiles(delays, n=100)[98], 1.5)
    show("1 in 1,000 takes 5 s: longest", max(delays), 3)
    for what, behaviour in {"a PUT hangs": {"hangs": "PUT"}, "a GET hangs": {"hangs": "GET"},
                            "a GET trickles": {"trickles": True},
                            "ten dead connections": {"silences_connections": True}}.items():
        route.run("burst", 10)
        show(f"{what}: longest", max(route.run("paced", 100, behaviour)), 5)


def endure(route, behaviour, count):
    """Publishes with confirms, all at once, and then consumes what was confirmed."""
    route.behave(**behaviour)
    channel, queue, body = confirming(f"127.0.0.1:{route.port}"), fresh_queue(), os.urandom(100_000)
    channel.declare(queue, durable=True)
    began = time.monotonic()
    for _ in range(count):
        channel.publish("", queue, body)
    acks = list(channel.confirms(count, timeout=300).values()).count("ack")
    writes = route.behave(**behaviour)
    channel.call("basic.qos", prefetch_count=250)
    channel.call("basic.consume", queue=queue)
    for _ in range(acks):
        channel.send("basic.ack", delivery_tag=channel.expect("basic.deliver", timeout=300).delivery_tag)
    seconds = time.monotonic() - began
    channel.client.close()
    return {"seconds": seconds, "nacks": count - acks, "requests": max(writes, route.behave()) / count}


@processes.scope()
def c10(bench, others=()):
    if not bench.bellhop_binary:
        return
    programs, count = [bench.bellhop_binary, *others], bench.scaled(400)

    def once(program, behaviour, was_healthy):
        route = Route(bench, program, behaviour={} if was_healthy else behaviour)
        if was_healthy:
            endure(route, {}, 100)
        return [endure(route, behaviour, count)]

    results = bench.interleaved({("2 % errors", each): partial(endure, Route(bench, each), {"fail_every": 50}, count)
                                 for each in programs})
    results |= side_by_side({(name, each): partial(once, each, *hardship)
                             for name, hardship in HARDSHIPS.items() for each in programs})
    for (name, program), trials in results.items():
        nacks, requests = (max(each[figure] for each in trials) for figure in ("nacks", "requests"))
        ours, theirs = picked(results, "seconds", (name, programs[0]), (name, program))
        if program == programs[0]:
            most = 2.3 if name == "50 writes a second" else 1.3
            line("C10", name, f"{count} payloads", f"{nacks} nacks, {requests:.2f} requests each, {median(ours):.1f} s",
                 verdict(nacks == 0 and requests <= most, f"no nack, <= {most} requests"))
        else:
            ratio_line("C10", name, f"time / {os.path.basename(program)}, with {nacks} nacks", ours, theirs, "s",
                       at_most=None if nacks else 1.1)


@processes.scope()
def c12(bench):
    if not bench.bellhop_binary:
        return
    for share in 0.15, 0.25:
        # It returns only once every message has arrived.
        seconds = 20 + Route(bench, bench.bellhop_binary).run("paced", 1000, {"refused_share": share})[-1]
        line("C12", f"{share:.0%} of writes refused", "1,000 claims at 50 a second", f"{seconds:.1f} s",
             verdict(seconds <= 23, "<= 23 s"))


@processes.scope()
def cloud(bench):
    if not bench.bellhop_binary:
        return
    routes = {"direct": Route(bench), "boto3": Route(bench, by_hand="boto3"),
              "bellhop": Route(bench, bench.bellhop_binary),
              "below the threshold": Route(bench, bench.bellhop_binary, threshold="1MiB")}
    for work, count in ("single", 50), ("burst", 1000):
        results = bench.interleaved({name: partial(route.rates, work, bench.scaled(count))
                                     for name, route in routes.items()})
        for action in ACTIONS:
            for name in list(routes)[1:]:
                ratio_line("cloud", "pika, tcp, classic", f"{work} {action}, {name} / direct",
                           *picked(results, action, name, "direct"), "/s")
