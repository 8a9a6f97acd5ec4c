"""One function for each id of the targets: it measures, prints its lines, and says with each whether its target is reached."""

import json
import resource
import shutil
import subprocess
import threading
import time
from statistics import median

from . import processes
from .advance import q4
from .amqp10 import a1, a2
from .amqp10_cost import a3
from .buckets import c3, c3_azure, c4
from .client import fresh_queue
from .cloud import c7, c8, c9, c10, c12, cloud
from .crowded_out import p12
from .dead_letters import o1
from .directories import c1, c6
from .erasure import x1
from .fallback import c11
from .fleet import f1
from .growth import g1
from .hop_cost import h1
from .http_door import p11
from .http_workers import w2
from .instructions import instructions
from .late import l1
from .management import f2
from .memory import memory
from .neighbour import n1
from .network_mounts import d1
from .packing import c5
from .pipelines import q1, q2
from .receiving import w1, w3, w4
from .refused_messages import s7, s8
from .report import line, number, ratio_line, verdict
from .runs import q3
from .services import Bellhop, HAProxy, bellhop_with_store
from .single import single
from .slow_s3 import SlowS3
from .spool import backlog, p10
from .spooled_messages import s1, s2
from .spooled_payloads import s3, s6
from .thin import s4
from .thin_events import s5
from .traces import q5
from .whole_way import e1

# Between half a second and a second of publishing each.
PUBLISH_COUNT = {"classic": 22000, "quorum": 40000}
CONSUME_COUNT = 30000
MIB = 1 << 20
# Publishing to a queue that is bound where the pipeline's first step goes.
SLIP = {"bind": "bench-pipeline:one", "exchange": "bench-start", "delivery_mode": 0}
SLIP_DIRECT = {"bind": "bench-pipeline:one", "exchange": "bench-pipeline", "routing_key": "one"}


def p1(bench):
    """Throughput of publishing, 1 KiB persistent, confirms, window 1000, one connection."""
    for queue_type in bench.queue_types:
        p1_queue_type(bench, queue_type)


def p1_queue_type(bench, queue_type):
    def publish(endpoint, **options):
        return lambda: bench.client.publish(endpoint, count=bench.scaled(PUBLISH_COUNT[queue_type]), window=1000,
                                            queue_type=queue_type, **options)["messages_per_s"]

    direct = bench.broker.endpoint
    measures = {"direct": publish(direct), "haproxy": publish(bench.haproxy.tcp)}
    if bench.bellhop_binary:
        stamp, slip = bench.bellhop("stamp"), bench.bellhop("slip")
        measures |= {
            "forward": publish(bench.bellhop("forward").unix),
            "stamp": publish(stamp.unix, delivery_mode=0),
            "direct as stamp": publish(direct, properties=bench.stamped_properties(stamp, delivery_mode=0)),
            "slip": publish(slip.unix, **SLIP),
            "direct as slip": publish(direct, properties=bench.stamped_properties(slip, **SLIP), **SLIP_DIRECT),
        }
    rates = bench.interleaved(measures)

    def show(transport, name, against, text, at_least=None):
        ratio_line("P1", f"{transport}, batching, {queue_type}", text, rates[name], rates[against], "/s", at_least)

    show("tcp", "haproxy", "direct", "HAProxy / direct")
    if bench.bellhop_binary:
        show("unix", "forward", "direct", "bellhop forwarding / direct", 0.95)
        show("unix", "stamp", "direct as stamp", "bellhop stamping id, mode / direct, same bytes", 0.95)
        show("unix", "slip", "direct as slip", "bellhop stamping slip / direct, same bytes", 0.95)


def p2(bench):
    """Throughput of consuming, 1 KiB, prefetch 500, every message acked."""
    for queue_type in bench.queue_types:
        p2_queue_type(bench, queue_type)


def consume_small(bench, endpoint, queue_type, count, pid=0):
    messages = {"queue": fresh_queue(), "queue_type": queue_type, "count": count}
    bench.client.publish(bench.broker.endpoint, keep_queue=True, **messages)
    return bench.client.run("consume", endpoint, prefetch=500, cpu_of=pid, **messages)


def p2_queue_type(bench, queue_type):
    def consume(endpoint):
        return lambda: consume_small(bench, endpoint, queue_type, bench.scaled(CONSUME_COUNT))["messages_per_s"]

    measures = {"direct": consume(bench.broker.endpoint), "haproxy": consume(bench.haproxy.tcp)}
    if bench.bellhop_binary:
        bellhop = bench.bellhop("forward")
        measures |= {"unix": consume(bellhop.unix), "tcp": consume(bellhop.tcp)}
    rates = bench.interleaved(measures)

    def show(transport, name, text, **target):
        return ratio_line("P2", f"{transport}, batching, {queue_type}", text, rates[name], rates["direct"], "/s", **target)

    haproxy = show("tcp", "haproxy", "HAProxy / direct")
    if bench.bellhop_binary:
        show("unix", "unix", "bellhop / direct", at_least=0.96)
        show("tcp", "tcp", "bellhop over TCP / direct", at_least=haproxy, named=" (HAProxy's)")


def p3(bench):
    """Latency from publish to confirm, one at a time, 1 KiB persistent: what a proxy adds."""
    names = {"direct": bench.broker.endpoint, "haproxy tcp": bench.haproxy.tcp, "haproxy unix": bench.haproxy.unix}
    if bench.bellhop_binary:
        bellhop = bench.bellhop("forward")
        names |= {"bellhop tcp": bellhop.tcp, "bellhop unix": bellhop.unix}
    names |= {"echo tcp": "echo-tcp", "echo unix": "echo-unix"}

    rounds = [bench.client.run("latency", list(names.values()), count=500, queue=fresh_queue())
              for _ in range(bench.pairs)]
    medians = {name: [each[at]["median_us"] for each in rounds] for at, name in enumerate(names)}
    p99s = {name: median(each[at]["p99_us"] for each in rounds) for at, name in enumerate(names)}
    setting = "{}, one at a time, classic"
    line("P3", setting.format("tcp"), "direct, publish to confirm",
         f"median {median(medians['direct']):.0f} us, 99th percentile {p99s['direct']:.0f} us")
    for transport in ("tcp", "unix"):
        line("P3", f"{transport}, one at a time", "bare socket echo, round trip",
             f"median {median(medians['echo ' + transport]):.1f} us, "
             f"99th percentile {p99s['echo ' + transport]:.0f} us")

    added = {name: [ours - base for ours, base in zip(values, medians["direct"])] for name, values in medians.items()}
    for transport in ("tcp", "unix"):
        theirs = median(added["haproxy " + transport])
        for proxy in ("haproxy", "bellhop") if bench.bellhop_binary else ("haproxy",):
            name = f"{proxy} {transport}"
            ours = median(added[name])
            figures = (f"median +{ours:.1f} us ({min(added[name]):.1f} to {max(added[name]):.1f}), "
                       f"99th percentile {p99s[name]:.0f} us")
            judged = verdict(ours <= theirs, f"<= {theirs:.1f} us (HAProxy's)") if proxy == "bellhop" else ""
            line("P3", setting.format(transport), f"added by {proxy.replace('haproxy', 'HAProxy')}", figures, judged)


def p4(bench):
    """CPU time that a proxy takes for one 1 KiB publish and its confirm, window 256, over the Unix socket."""
    for batching in ("on", "off"):
        for queue_type in bench.queue_types:
            p4_batching(bench, batching, queue_type)


def p4_batching(bench, batching, queue_type):
    count = bench.scaled(PUBLISH_COUNT["classic"])

    def cpu(proxy, **options):
        return lambda: bench.client.publish(proxy.unix, count=count, window=256, batching=batching, queue_type=queue_type,
                                            cpu_of=proxy.pid, **options)["cpu_us_per_message"]

    measures = {"haproxy": cpu(bench.haproxy)}
    if bench.bellhop_binary:
        measures |= {"forward": cpu(bench.bellhop("forward")), "slip": cpu(bench.bellhop("slip"), **SLIP)}
    used = bench.interleaved(measures)
    setting = f"unix, {'batching' if batching == 'on' else 'one write each'}, {queue_type}"
    line("P4", setting, "HAProxy, CPU a message",
         f"{number(median(used['haproxy']))} us ({min(used['haproxy']):.2f} to {max(used['haproxy']):.2f})")
    if bench.bellhop_binary:
        ratio_line("P4", setting, "bellhop forwarding / HAProxy", used["forward"], used["haproxy"], "us", at_most=0.9)
        ratio_line("P4", setting, "bellhop stamping slip, id, mode / HAProxy", used["slip"], used["haproxy"], "us",
                   at_most=1.2)


def p6(bench):
    """One 2 GiB message, published and fetched, every byte compared: the most memory that bellhop ever had resident."""
    if not bench.bellhop_binary:
        return
    store, bellhop = bellhop_with_store(bench)
    moved = bench.client.run("huge", bellhop.unix, queue=fresh_queue(), size=2048 * MIB)
    peak_mib = processes.resident_kib(bellhop.pid, "VmHWM") / 1024
    line("P6", "unix, one message, classic", "2 GiB published, fetched, compared",
         f"peak {peak_mib:.1f} MiB, {moved['publish_mib_per_s']:.0f} MiB/s in, {moved['fetch_mib_per_s']:.0f} MiB/s out",
         verdict(peak_mib <= 64, "<= 64 MiB"))
    bellhop.stop()
    shutil.rmtree(store)


def p8(bench):
    """200 sessions of 5 channels, each publishing and consuming its own messages: nothing lost or reordered, memory bounded."""
    if not bench.bellhop_binary:
        return
    sessions, channels, each = 200, 5, 100
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-crowd")
    resident = Resident(bellhop.pid)
    rate = bench.client.run("crowd", bellhop.unix, queue=fresh_queue(), sessions=sessions, channels=channels, count=each,
                            window=20, prefetch=20)["messages_per_s"]
    peak_mib, most_mib = resident.peak_mib(), 64 + sessions / 4
    line("P8", "unix, batching, classic", f"{sessions} sessions x {channels} channels x {each} messages",
         f"all confirmed and received in order, {number(rate)} /s, peak {peak_mib:.1f} MiB",
         verdict(peak_mib <= most_mib, f"<= {most_mib:.0f} MiB"))
    bellhop.stop()


def p9(bench):
    """100 bodies of 1 MiB on one channel to an S3 store that answers after 50 ms: all at once against one after the other."""
    if not bench.bellhop_binary:
        return
    slow = SlowS3(0.05)
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-s3", slow.config)

    def publish(window):
        return lambda: 100 / bench.client.publish(bellhop.unix, count=100, size=MIB, window=window)["messages_per_s"]

    times = bench.interleaved({"all": publish(100), "one": publish(1)})
    ratio_line("P9", "unix, one channel, classic", "100 x 1 MiB to S3 with 50 ms, at once / one by one", times["all"], times["one"], "s",
               at_most=0.125)
    bellhop.stop()
    slow.stop()


def churn(bench):
    """Connect, open a channel, publish one confirmed message, close, one after the other: how many a second, and the CPU time of the proxy."""
    for heartbeat_s in (0, 60):
        churn_heartbeat(bench, heartbeat_s)


def churn_heartbeat(bench, heartbeat_s):
    def measure(endpoint, pid=0):
        return lambda: bench.client.run("churn", endpoint, queue=fresh_queue(), count=300, delivery_mode=1, heartbeat=heartbeat_s, cpu_of=pid)

    measures = {"direct": measure(bench.broker.endpoint), "haproxy": measure(bench.haproxy.unix, bench.haproxy.pid)}
    if bench.bellhop_binary:
        bellhop = bench.bellhop("forward")
        measures["bellhop"] = measure(bellhop.unix, bellhop.pid)
    results = bench.interleaved(measures)
    setting = f"unix, {'heartbeats' if heartbeat_s else 'no heartbeats'}, classic"
    rates = {name: [each["connections_per_s"] for each in values] for name, values in results.items()}
    for name, title in (("haproxy", "HAProxy"), ("bellhop", "bellhop forwarding")):
        if name not in rates:
            continue
        ratio_line("churn", setting, f"{title} / direct", rates[name], rates["direct"], "/s")
        cpu = [each["cpu_us_per_connection"] for each in results[name]]
        line("churn", setting, f"{title}, CPU a connection",
             f"{median(cpu):.0f} us ({min(cpu):.0f} to {max(cpu):.0f})")
    if bench.bellhop_binary:
        named = " (as HAProxy, within the noise)"
        ours, theirs = ([each["cpu_us_per_connection"] for each in results[name]] for name in ("bellhop", "haproxy"))
        ratio_line("churn", setting, "connections, bellhop / HAProxy", rates["bellhop"], rates["haproxy"], "/s", at_least=0.96, named=named)
        ratio_line("churn", setting, "CPU a connection, bellhop / HAProxy", ours, theirs, "us", at_most=1.04, named=named)


def sessions(bench):
    """2,000 sessions of one proxy, idle and each publishing once a second: memory, CPU time, threads, and how long a confirm takes."""
    count, seconds = 2000, 10
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    proxies = {"HAProxy": HAProxy(bench.folder, bench.broker, "haproxy-many", f"global\n  maxconn {2 * count}\n")}
    if bench.bellhop_binary:
        limit = f"limits: {{ sessions: {2 * count} }}\n"
        proxies["bellhop"] = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "forward", "bellhop-many", limit)
    many_sessions("direct", bench, bench.broker.endpoint, None, count, seconds)
    for name, proxy in proxies.items():
        many_sessions(name, bench, proxy.unix, proxy.pid, count, seconds)
        proxy.stop()


def many_sessions(name, bench, endpoint, pid, count, seconds):
    before_kib = processes.resident_kib(pid) if pid else 0
    command = bench.client.command("paced", endpoint, sessions=count, count=seconds, queue=fresh_queue(), delivery_mode=1, cpu_of=pid or 0)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as client:
        if client.stdout.readline() != "open\n":
            raise RuntimeError(f"{name}: {count} sessions could not be opened")
        idle_kib, threads = (processes.resident_kib(pid), processes.thread_count(pid)) if pid else (0, 0)
        time.sleep(3)  # what silent sessions cost
        client.stdin.write("\n")
        client.stdin.flush()
        result = json.loads(client.stdout.readline())
    setting = f"{'unix' if pid else 'tcp'}, {count} sessions, classic"
    if pid:
        each_kib = (idle_kib - before_kib) / count
        line("sessions", setting, f"{name}: resident, idle", f"{idle_kib / 1024:.0f} MiB, {each_kib:.1f} KiB a session, {threads} threads",
             verdict(each_kib <= 48, "<= 48 KiB a session") if name == "bellhop" else "")
        line("sessions", setting, f"{name}: CPU", f"{result['cpu_us_per_connection']:.0f} us to open one, {result['silent_cpu_ms_per_s']:.2f} ms a second "
             f"while all are silent, {result['cpu_us_per_message']:.1f} us a message")
    line("sessions", setting, f"{name}: publish to confirm, each once a second",
         f"median {result['median_us']:.0f} us, 99th percentile {result['p99_us']:.0f} us")


class Resident:
    """Watches how far a process's resident memory rises, from when it is made until it is stopped."""

    def __init__(self, pid):
        self.pid = pid
        self.peak_kib = processes.resident_kib(pid)
        self._ended = threading.Event()
        self._thread = threading.Thread(target=self._watch, daemon=True)
        self._thread.start()

    def _watch(self):
        while not self._ended.wait(0.02):
            self.peak_kib = max(self.peak_kib, processes.resident_kib(self.pid))

    def peak_mib(self):
        self._ended.set()
        self._thread.join()
        return self.peak_kib / 1024


def p7(bench):
    """Resident memory idle with one session and with P1 under way; time from start to the first accepted connection."""
    p7_proxy(bench, "HAProxy", lambda name: HAProxy(bench.folder, bench.broker, name), {})
    if bench.bellhop_binary:
        p7_proxy(bench, "bellhop, stamping slip",
                 lambda name: Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "slip", name), SLIP, judged=True)


def p7_proxy(bench, title, make, options, judged=False):
    idle, busy, ready = [], [], []
    for turn in range(bench.pairs):
        proxy = make(f"p7-{turn}")
        ready.append(proxy.ready_ms)
        idle.append(idle_mib(bench, proxy))
        if turn == 0:  # a fresh process, or memory of an earlier run would count
            resident = Resident(proxy.pid)
            bench.client.publish(proxy.unix, count=PUBLISH_COUNT["quorum"], window=1000, queue_type="quorum", **options)
            busy.append(resident.peak_mib())
        proxy.stop()

    def show(setting, what, values, unit, most):
        line("P7", setting, f"{title}: {what}",
             f"{median(values):.1f} {unit} ({min(values):.1f} to {max(values):.1f})",
             verdict(max(values) <= most, f"<= {most} {unit}") if judged else "")

    show("unix, one session", "resident, idle", idle, "MiB", 18)
    show("unix, batching, quorum", "resident, P1 under way", busy, "MiB", 22)
    show("unix", "start to first accept", ready, "ms", 100)


def idle_mib(bench, proxy):
    """Resident memory while one session is open and silent."""
    command = bench.client.command("hold", proxy.unix)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as session:
        if session.stdout.readline() != "open\n":
            raise RuntimeError("no session could be opened")
        resident = processes.resident_kib(proxy.pid) / 1024
        session.stdin.close()
    return resident


LINES = {"A1": a1, "A2": a2, "A3": a3, "D1": d1, "C7": c7, "C8": c8, "C9": c9, "C10": c10, "C12": c12, "cloud": cloud,
         "C1": c1, "C3": c3, "C3-azure": c3_azure, "C4": c4, "C5": c5, "C6": c6, "E1": e1, "F1": f1, "F2": f2, "N1": n1,
         "S1": s1, "S2": s2, "S3": s3, "S6": s6, "S7": s7, "S8": s8,
         "P1": p1, "P2": p2, "P3": p3, "P4": p4, "P6": p6, "P7": p7, "P8": p8, "P9": p9, "P12": p12, "churn": churn, "sessions": sessions,
         "P10": p10, "backlog": backlog, "P11": p11, "Q1": q1, "Q2": q2, "Q3": q3, "Q4": q4, "Q5": q5, "O1": o1,
         "C11": c11, "L1": l1, "memory": memory, "single": single, "S4": s4, "S5": s5, "W1": w1, "W2": w2,
         "W3": w3, "W4": w4, "X1": x1,
         "G1": g1, "H1": h1, "I": lambda bench: instructions(bench, SLIP)}
ON_RABBITMQ_4 = {"A1", "A2", "A3", "E1", "G1", "I", "N1", "W1", "W3", "W4"}
DEFAULT = ("P1", "P2", "P3", "P4", "P7")
