"""What test_incidents.py needs to rehearse an incident: a service, its recorded metrics, and the shipped rules.

A rehearsal takes seconds, and records the real metrics of the broker and of each sidecar at six moments. Its *timeline*
puts minutes between those recordings. With busy traffic, a counter rises evenly from one recording to the next. With
sparse traffic, one message comes halfway between two recordings, and changes the counters and gauges in one step. With
busy traffic, a gauge keeps its value until the next recording. A timeline with *scattered* failures is like a busy one,
but its counters rise in whole steps, so that minutes lie between two failures.
An age of the spool that has grown between two recordings grows by all the minutes between them.

    idle ── healthy ─ onset ──────── lasting ─ remedied ──────── healthy again
"""

import concurrent.futures
import contextlib
import dataclasses
import http.client
import pathlib
import re
import socket
import tempfile
import threading
import time

from support import amqp
from support.admin import Admin
from support.alert_rules import RULES, firings
from support.amqp.errors import AmqpError
from support.bellhop import Bellhop, run_cli, short_waits
from support.disks import Mount
from support.proxy import Proxy
from support.rabbitmq import Node, free_port, wait_until
from support.retries import nack
from support.s3_proxy import S3Proxy

METRICS = set(re.findall(r"\b(?:bellhop|process|rabbitmq)_\w+", " ".join(rule["expr"] for rule in RULES)))
TIMEOUT_S = 120
SCRAPE_S = 30
ONSET_S = 300
AGES = ("bellhop_spool_oldest_seconds", "bellhop_spool_stalled_seconds")


def series_in(text):
    """{series: value} of the metrics that a rule names."""
    found = re.findall(r"(?m)^(\w+)(\{.*\})? (\S+)$", text)
    return {(name, labels[1:-1]): float(value) for name, labels, value in found if name in METRICS}


class Broker:
    """A node with RabbitMQ's Prometheus plugin, whose depths are about a second old."""

    def __init__(self):
        self.port, self.lock, self.scraped_at, self.latest = free_port(), threading.Lock(), 0, {}
        self.node = Node.start(plugins=["rabbitmq_prometheus"], config=(
            f"prometheus.tcp.ip = 127.0.0.1\nprometheus.tcp.port = {self.port}\ncollect_statistics_interval = 500\n"))
        self.node.eval("application:set_env(rabbit, quorum_tick_interval, 1000).")

    def scrape(self):
        if self.node.process.poll() is not None:
            return {}
        with self.lock:
            if time.monotonic() > self.scraped_at + 0.4:
                with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=TIMEOUT_S)) as ask:
                    ask.request("GET", "/metrics/detailed?family=queue_coarse_metrics")
                    self.latest, self.scraped_at = series_in(ask.getresponse().read().decode()), time.monotonic()
            return self.latest

    def stop(self):
        self.node.kill()
        self.node.stop()


def has_any(recordings, suffix):
    """Whether a series whose name has that ending is above 0."""
    return any(value and name.endswith(suffix) for each in recordings for (name, _), value in each.items())


class Worker(threading.Thread):
    """An ordinary consumer with a prefetch of 1. It nacks a body that `service.fails` accepts."""

    def __init__(self, service, step):
        super().__init__(daemon=True)
        self.service, self.step, self.taken, self.is_stopped = service, step, 0, False
        self.permits = None  # a semaphore, of which each job needs one
        self.client = amqp.connect(service.sidecars[service.worker_side].socket, TIMEOUT_S)
        self.channel = self.client.channel()
        self.channel.call("basic.qos", prefetch_count=1)
        self.channel.call("basic.consume", queue=service.queue(step))
        self.start()

    def run(self):
        with contextlib.suppress(AmqpError, OSError):  # its sidecar or its broker has gone
            while True:
                job = self.channel.deliver(timeout=3600)
                permits = self.permits
                self.taken += 1
                if permits is not None:
                    permits.acquire()
                if self.is_stopped:
                    return
                if self.service.fails(job.body):
                    time.sleep(0.05)  # the work
                    nack(self.channel, job)
                    continue
                self.channel.ack(job.delivery_tag)
                if self.step == "archive":
                    self.service.archived.add(job.body)

    def pause(self):
        self.permits = threading.Semaphore(0)

    def resume(self):
        permits, self.permits = self.permits, None
        if permits is not None:
            permits.release()

    def stop(self):
        self.is_stopped = True
        with contextlib.suppress(OSError):
            self.client.sock.shutdown(socket.SHUT_RDWR)
        self.resume()
        self.join()
        self.client.abort()


class Service:
    """A publisher and the workers of the steps ocr and archive, behind two sidecars. Each body goes to a bucket."""

    def __init__(self, name, broker, s3, stack, *, burst, store=None, has_owned_queue=False, waits=None, spools=False,
                 disk_size=None, keeps_forwarding=False, site_label=""):
        self.name, self.broker, self.stack, self.burst = name, broker, stack, burst
        self.looking, self.looked_at, self.seen = threading.Lock(), 0, {}
        self.bucket = stack.enter_context(S3Proxy(s3.address))
        self.fails = lambda body: False
        self.sent, self.unanswered, self.confirmed, self.archived = 0, [], set(), set()
        self.sidecars, self.workers, self.recordings = {}, {}, []
        self.publisher_side, self.worker_side = "publisher", "worker"
        self.env = short_waits(depths=400, session_tick=250, broker_watch=500, login_pause=1000, **waits or {})
        broker.node.add_user(name, "secret")
        self.steps = [{"name": "ocr", **({"queue": name} if has_owned_queue else {"retry": ["100ms"]})}, "archive"]
        if has_owned_queue:
            with amqp.connect(broker.node.address, TIMEOUT_S) as owner:
                owner.channel().declare(self.queue("ocr"), durable=True)
        self.config = {
            "broker": {"url": broker.node.url, "username": name, "password": "secret"},
            "stores": {"claims": s3.store(endpoint=self.bucket.endpoint, **store or {})},
            "claim_check": {"threshold": "1KiB", "inline_fallback": 0},
            "limits": {"drain_timeout": "5s"},
            "pipelines": {name: {"declare": True, "advance": "ack", "steps": self.steps}},
            "routes": [{"name": "scans", "match": {"exchange": "scans"}, "slip": {"pipeline": name}}]}
        self.links = []
        self.site_label, self.is_site_scraped = site_label, True  # the publisher's target at Prometheus
        self.ages = AGES[:1] if keeps_forwarding else AGES  # a stall that has grown by chance is none
        self.start_sidecar(self.publisher_side, self.remote_site(disk_size) if spools else {})
        self.start_sidecar(self.worker_side)
        stack.callback(self.disconnect)
        self.connect()

    def queue(self, step):
        return self.steps[0].get("queue", f"{self.name}.ocr") if step == "ocr" else f"{self.name}.{step}"

    def remote_site(self, disk_size):
        """The sections of a publisher that always spools, and reaches the broker and the bucket through `links`."""
        self.links = to_broker, to_bucket = [self.stack.enter_context(Proxy(each)) for each in (
            self.broker.node.address, f"127.0.0.1:{self.bucket.port}")]
        folder = self.stack.enter_context(tempfile.TemporaryDirectory())
        if disk_size:
            folder = self.disk = self.stack.enter_context(Mount.tmpfs(pathlib.Path(folder, "disk"), disk_size)).folder
        store = {**self.config["stores"]["claims"], "endpoint": f"http://{to_bucket.address}"}
        return {"broker": {**self.config["broker"], "url": to_broker.url}, "stores": {"claims": store},
                "spool": {"path": f"{folder}/spool", "when": "always"},
                "routes": [{**each, "durability": "spool"} for each in [*self.config["routes"], {"name": "rest"}]]}

    def start_sidecar(self, side, sections=None):
        sidecar = self.stack.enter_context(Bellhop({**self.config, **(sections or {})}, env=self.env))
        sidecar.wait_log("pipelines declared", TIMEOUT_S)
        with self.looking:
            self.sidecars[side] = sidecar

    def retire_sidecar(self, side):
        """From now on nobody looks at it."""
        with self.looking:
            return self.sidecars.pop(side)

    def connect(self):
        self.publisher = amqp.connect(self.sidecars[self.publisher_side].socket, TIMEOUT_S).channel()
        self.publisher.call("confirm.select")
        self.answered = 0
        for step in "ocr", "archive":
            self.start_worker(step)

    def disconnect(self):
        for worker in self.workers.values():
            worker.stop()
        if self.workers:
            self.publisher.client.abort()

    def start_worker(self, step):
        self.workers[step] = Worker(self, step)

    def reconfigure(self, **sections):
        for sidecar in self.sidecars.values():
            sidecar.reconfigure(**sections)

    def change_steps(self, steps):
        self.steps = steps
        self.reconfigure(pipelines={self.name: {**self.config["pipelines"][self.name], "steps": steps}})

    def run(self, *words):
        done = run_cli(*words, "--config", self.sidecars[self.worker_side].config_path, timeout=TIMEOUT_S)
        assert done.returncode == 0, done
        return done.stdout

    # -- traffic

    def publish(self, mark=b""):
        self.sent += 1
        self.unanswered.append(b"%s%d " % (mark, self.sent) + b"x" * 2048)
        self.publisher.publish("scans", "", self.unanswered[-1])

    def await_confirms(self, expected="basic.ack"):
        while self.unanswered:
            answer = self.publisher.wait_for(("basic.ack", "basic.nack"))
            assert answer.name == expected, answer
            count = answer.delivery_tag - self.answered if answer.multiple else 1
            if expected == "basic.ack":
                self.confirmed.update(self.unanswered[:count])
            del self.unanswered[:count]
            self.answered += count

    def await_archive(self):
        self.await_confirms()
        wait_until(lambda: self.archived >= self.confirmed, TIMEOUT_S, "all confirmed messages at the last step", 0.05)

    # -- what an operator sees

    def status(self, side):
        return Admin(self.sidecars[side].admin_socket).get("/status?verbose").json()

    def problems(self):
        """Their kinds, by sidecar. `seen` keeps a text for each sidecar and kind that any call has found."""
        with self.looking:
            found = {}
            for side in self.sidecars:
                for each in self.status(side)["problems"]:
                    found.setdefault(side, set()).add(each["kind"])
                    self.seen[side, each["kind"]] = each["text"]
            self.looked_at = time.monotonic()
            return found

    @contextlib.contextmanager
    def watched(self):
        """Meanwhile, problems() is called twice a second or more."""
        is_over = threading.Event()

        def watch():
            while not is_over.wait(self.looked_at + 0.5 - time.monotonic()):
                if time.monotonic() >= self.looked_at + 0.5:
                    self.problems()

        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            watcher = pool.submit(watch)
            try:
                yield
            finally:
                is_over.set()
        watcher.result()

    def text(self):
        return "".join(run_cli("status", "--socket", each.admin_socket).stdout for each in self.sidecars.values())

    def count(self, side, name, label):
        series = series_in(Admin(self.sidecars[side].admin_socket).get("/metrics").body)
        return sum(value for (its_name, labels), value in series.items() if its_name == name and label in labels)

    def record(self, problems=None, filled=()):
        """Waits until `status` has exactly these problems, and only the `filled` queues have ready messages."""
        seen = None

        def settled():
            nonlocal seen
            broker = {key: value for key, value in self.broker.scrape().items()
                      if re.search(rf'queue="{self.name}[."]', key[1])}
            ready = {re.search('queue="(.*?)"', labels)[1] for (name, labels), value in broker.items()
                     if value and (name.endswith("_ready") or ".dlq" in labels)}
            seen = self.problems(), ready
            if seen != (problems or {}, set(map(self.queue, filled))):
                return None
            targets = {side: {("up", ""): 1, **series_in(Admin(each.admin_socket).get("/metrics").body)}
                       for side, each in self.sidecars.items()}
            if not self.is_site_scraped:
                targets["publisher"] = {("up", ""): 0}
            # A loop's gauge outlasts its remedy by a minute. With the broker's count of a job that has just passed,
            # the timeline would turn that minute into a lasting loop.
            if not problems and has_any(targets.values(), "_step_looping") and has_any([broker], "_queue_messages"):
                return None
            return self.problems() == seen[0] and {**targets, "broker": broker}
        try:
            self.recordings.append(wait_until(settled, TIMEOUT_S, pause_s=0.4))
        except AssertionError as error:
            raise AssertionError(f"recording {len(self.recordings)} has {seen}:\n{self.text()}") from error


@dataclasses.dataclass
class Timeline:
    """The seconds at which the recordings count."""
    lasting_s: int
    end_s: int

    @property
    def recovery_s(self):
        return ONSET_S + self.lasting_s

    def moments(self):
        return [0, ONSET_S, ONSET_S + SCRAPE_S, self.recovery_s, self.recovery_s + SCRAPE_S, self.end_s]

    def values(self, name, recorded, is_age, is_busy, is_scattered):
        """A value for each scrape. None in `recorded`: the series was not there."""
        moments, values, aged_s = self.moments(), [], 0
        for begin, end, first, last in zip(moments, moments[1:], recorded, recorded[1:]):
            rises = name.endswith(("_total", "_count", "_bucket")) and None not in (first, last)
            ages = is_age and first and last and last > first
            for at in range(begin, end, SCRAPE_S):
                share = (at - begin) / (end - begin)
                if is_age and first:
                    values.append(first + aged_s + (at - begin if ages else 0))
                elif is_scattered:
                    values.append(first + int((last - first) * share) if rises else first)
                elif is_busy:
                    values.append(first + (last - first) * share if rises else first)
                else:
                    values.append(first if share < 0.5 else last)
            aged_s = aged_s + end - begin if ages else 0
        words = ["stale" if each is None else repr(float(each)) for each in values + recorded[-1:]]
        return " ".join(words)

    def series(self, service, is_busy, is_scattered):
        keys = {(target, *key) for each in service.recordings for target, found in each.items() for key in found}
        counted = {(target, labels) for each in service.recordings for target, found in each.items()
                   for (_, labels), value in found.items() if value}
        for target, name, labels in sorted(keys):
            recorded = [each.get(target, {}).get((name, labels)) for each in service.recordings]
            # Such series would triple promtool's time, and the healthy hour shows that they fire nothing. A rule may
            # add two series with the same labels, so a series of zeros stays if the other one has a count.
            is_idle = (target, labels) not in counted and re.search(r"\b(outcome|result|reason|kind|limit)=", labels)
            if is_idle and service.name != "healthy-hour":
                continue
            job = "rabbitmq" if target == "broker" else "bellhop"
            own = f'namespace="{service.name}",job="{job}",instance="{service.name}-{target}"'
            if target == "publisher" and service.site_label:
                own += "," + service.site_label
            yield {"series": f"{name}{{{own},{labels}}}",
                   "values": self.values(name, recorded, name in service.ages, is_busy, is_scattered)}

    def alerts(self, services, folder):
        """{service's name: [Firing]} for all alerts that fire. `services`: (service, is_busy, is_scattered)."""
        # About 30 services reach promtool's limit for a batch.
        batches = [[each for row in services[at:at + 16] for each in self.series(*row)]
                   for at in range(0, len(services), 16)]
        found = {service.name: [] for service, *_ in services}
        for each in firings(batches, SCRAPE_S, self.end_s, folder / f"{self.lasting_s}.json"):
            found[each.labels["namespace"]].append(each)
        return found
