"""What /metrics says to the programs that read it: promtool finds nothing to complain of, and a real Prometheus scrapes it."""

import http.server
import json
import re
import shutil
import subprocess
import threading
import urllib.error
import urllib.parse
import urllib.request

import pytest

from support import slips
from support.admin import Admin
from support.alert_rules import ALERTS, expanded
from support.documents import ROOT
from support.publishing import declare, publisher
from support.rabbitmq import free_port, wait_until
from support.retries import publish
from support.shared_file import beside_shared_file
from support.stuck_shop import StuckShop
from support.wait_clients import two_waiting_publishers
from support.wait_times import reasons

CONFIG = {
    "pipelines": {"fulfilment": {"advance": "publish", "steps": ["validate", "dispatch"]}},
    "routes": [{"name": 'a "quoted" \\ name', "match": {"exchange": "orders"}}, {"name": "audit", "match": {"exchange": "audit"}}],
}
WAIT_PANELS = {"publish": "Sessions whose publishes wait", "delivery": "Sessions whose deliveries wait"}


def program(name):
    found = shutil.which(name)
    assert found, f"{name} is not installed (test/run installs it)"
    return found


def test_promtool_has_no_complaint(bellhop, broker, name):
    daemon = bellhop(CONFIG)
    queue = name()
    declare(broker, queue)
    up = publisher(daemon)
    up.channel.publish("", queue, b"x" * 100_000)
    up.channel.expect("basic.ack")
    text = Admin(daemon.admin_socket).get("/metrics").body
    done = subprocess.run([program("promtool"), "check", "metrics"], input=text, capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert done.returncode == 0
    bad = subprocess.run([program("promtool"), "check", "metrics"], input=text.replace("_total", "_count"), capture_output=True, text=True)
    assert bad.returncode != 0, "the check can fail"


def test_every_family_is_there_from_the_start_with_its_labels(bellhop):
    metrics = Admin(bellhop(CONFIG).admin_socket).metrics()
    for key in [("bellhop_sessions", "door=tcp"), ("bellhop_sessions_closed_total", "door=unix,reason=broker lost"),
                ("bellhop_broker_connects_total", "result=failed"), ("bellhop_broker_blocked", ""),
                ("bellhop_publishes_total", "outcome=nacked,route=audit"), ("bellhop_publishes_total", "outcome=confirmed,route=(no route)"),
                ("bellhop_publish_seconds_bucket", "le=0.001,route=audit"), ("bellhop_publish_seconds_bucket", "le=+Inf,route=audit"),
                ("bellhop_publish_seconds_count", "route=audit"), ("bellhop_deliveries_total", "kind=inline"),
                ("bellhop_offloads_total", "result=failed,store=claims"), ("bellhop_offload_bytes_total", "store=claims"),
                ("bellhop_restores_total", "result=corrupt,store=claims"), ("bellhop_store_seconds_count", "operation=fetch,store=claims"),
                ("bellhop_held_deliveries", ""), ("bellhop_parked_total", "reason=store unavailable"),
                ("bellhop_hops_total", "outcome=forwarded,pipeline=fulfilment,step=validate"),
                ("bellhop_slips_finished_total", "pipeline=fulfilment"), ("bellhop_inflight_bytes", ""), ("bellhop_scratch_bytes", ""),
                ("bellhop_log_lines_dropped_total", "")]:
        assert metrics[key] == 0, key
    assert metrics["bellhop_config_last_reload_successful", ""] == 1
    assert metrics["bellhop_config_generation", ""] == 1
    assert metrics["bellhop_config_last_reload_success_timestamp_seconds", ""] > 1.7e9
    assert any(name == "bellhop_build_info" for name, _ in metrics)
    for name in ("cpu_seconds_total", "resident_memory_bytes", "open_fds", "max_fds", "threads", "start_time_seconds"):
        assert metrics[f"process_{name}", ""] > 0, name


@pytest.fixture
def prometheus(tmp_path):
    """A Prometheus that scrapes 127.0.0.1:PORT each second: start(PORT) -> a function that asks it a query."""
    running = []

    def start(port):
        own = free_port()
        config = tmp_path / "prometheus.yml"
        config.write_text(json.dumps({"global": {"scrape_interval": "1s"},
                                      "scrape_configs": [{"job_name": "bellhop", "static_configs": [{"targets": [f"127.0.0.1:{port}"]}]}]}))
        running.append(subprocess.Popen(
            [program("prometheus"), f"--config.file={config}", f"--storage.tsdb.path={tmp_path}/data", f"--web.listen-address=127.0.0.1:{own}"],
            stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL))

        def ask(query):
            try:
                with urllib.request.urlopen(f"http://127.0.0.1:{own}/api/v1/query?query={urllib.parse.quote(query)}", timeout=10) as answer:
                    return [(each["metric"], float(each["value"][1])) for each in json.load(answer)["data"]["result"]]
            except urllib.error.HTTPError as error:
                assert error.code == 503, f"{query}: {error.read()}"
                return []
            except OSError:
                return []  # it starts

        return ask

    yield start
    for each in running:
        each.terminate()
        each.wait(30)


def test_a_real_prometheus_scrapes_it(bellhop, broker, name, prometheus):
    port = free_port()
    daemon = bellhop({**CONFIG, "admin": {"tcp": f"127.0.0.1:{port}"}})
    ask = prometheus(port)
    queue = name()
    declare(broker, queue)
    up = publisher(daemon)
    for _ in range(7):
        up.channel.publish("", queue, b"hello")
    up.channel.confirms(7)

    def value(query):
        answer = ask(query)
        return answer[0][1] if answer else None

    wait_until(lambda: value('up{job="bellhop"}') == 1, 60, "a scrape")
    wait_until(lambda: value("bellhop_sessions{door='unix'}") == 1, 30, "the session")
    wait_until(lambda: value("bellhop_publishes_total{route='(no route)',outcome='confirmed'}") == 7, 30, "the publishes")
    wait_until(lambda: value("histogram_quantile(1, bellhop_publish_seconds_bucket{route='(no route)'})") is not None, 30, "the histogram")


def test_every_query_of_the_dashboard_has_an_answer(bellhop, site, name, prometheus):
    dashboard = json.loads((ROOT / "deploy/grafana/bellhop.json").read_text())
    port = free_port()
    shop = StuckShop(site, name("shop"))
    daemon = bellhop({**shop.config, "admin": {"tcp": f"127.0.0.1:{port}"}})
    ask = prometheus(port)
    wait_until(lambda: ask("bellhop_build_info"), 60, "a scrape before any traffic")
    shop.connect(daemon)
    shop.finished_run()
    shop.undone_run()
    shop.failed_run("bellhop.fail")
    shop.channel.publish("", shop.queue("dispatch"), b"x" * 100_000)
    shop.channel.wait_for("basic.ack")
    settled = Admin(daemon.admin_socket).metrics()["bellhop_offload_bytes_total", "store=claims"]
    wait_until(lambda: [value for _, value in ask("bellhop_offload_bytes_total")] == [settled], 60, "a scrape after it")

    variables = {"__rate_interval": "10m", "__rate_interval_ms": "600000", "__range": "10m"}

    def answer(query):
        filled = re.sub(r"\$(\w+)", lambda found: variables[found[1]], query)
        return wait_until(lambda: ask(filled), 60, f"an answer to {filled}")

    for variable in dashboard["templating"]["list"][1:]:
        series, label = re.fullmatch(r"label_values\((.*), (\w+)\)", variable["query"]).groups()
        assert all(label in labels for labels, _ in answer(series))
        variables[variable["name"]] = variable["allValue"]
    moving = set()
    for panel in dashboard["panels"]:
        for target in panel.get("targets", []):
            for labels, value in answer(target["expr"]):
                assert set(re.findall(r"{{(\w+)}}", target["legendFormat"])) <= set(labels), panel["title"]
                if value > 0:
                    moving.add(panel["title"])
    may_round_to_0 = {"CPU", *WAIT_PANELS.values()}
    still = {panel["title"] for panel in dashboard["panels"] if panel["type"] != "row"} - moving - may_round_to_0
    assert still == {"Sidecars without a broker", "Parked", "Run events dropped", "Results not taken", "Store failures",
                     "Messages that wait in a sidecar"}


def test_the_dashboard_stacks_the_waiting_sessions_by_reason(bellhop, broker, name, gate, prometheus):
    panels = {each["title"]: each for each in json.loads((ROOT / "deploy/grafana/bellhop.json").read_text())["panels"]}
    variables = {"__rate_interval": "4s", "job": ".*", "instance": ".*"}
    port = free_port()
    ask = prometheus(port)

    def drawn(direction):
        panel = panels[WAIT_PANELS[direction]]
        assert panel["fieldConfig"]["defaults"]["custom"]["stacking"]["mode"] == "normal"
        query = re.sub(r"\$(\w+)", lambda word: variables[word[1]], panel["targets"][0]["expr"])
        return {labels["reason"]: round(value) for labels, value in ask(query)}

    nobody = dict.fromkeys(reasons(), 0)
    with two_waiting_publishers(bellhop, broker, name, gate, {"admin": {"tcp": f"127.0.0.1:{port}"}}):
        wait_until(lambda: drawn("publish") == {**nobody, "store": 1, "client": 1} and drawn("delivery") == nobody,
                   120, "one session for each of the two reasons")


@pytest.fixture
def turnstile():
    """start(daemon) -> a port that serves its /metrics, and a lock that makes scrapes wait."""
    servers = []

    def start(daemon):
        lock = threading.Lock()

        class Handler(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                with lock:
                    answer = Admin(daemon.admin_socket).get("/metrics")
                self.send_response(answer.status)
                self.send_header("Content-Type", answer.headers["Content-Type"])
                self.end_headers()
                self.wfile.write(answer.body.encode())

        servers.append(http.server.HTTPServer(("127.0.0.1", 0), Handler))
        threading.Thread(target=servers[-1].serve_forever, daemon=True).start()
        return servers[-1].server_port, lock

    yield start
    for each in servers:
        each.shutdown()
        each.server_close()


def test_alerts_and_panels_see_failures_in_series_born_between_two_scrapes(bellhop, site, name, turnstile, prometheus):
    shop = StuckShop(site, name("shop"))
    daemon = bellhop(beside_shared_file(shop.config))
    port, between_scrapes = turnstile(daemon)
    ask = prometheus(port)
    wait_until(lambda: ask("bellhop_broker_up"), 60, "a scrape before any traffic")
    shop.connect(daemon)
    with between_scrapes:
        shop.undone_run()
        shop.failed_run("bellhop.fail")
        delivery = shop.start()
        site.direct.call("queue.delete", queue=shop.queue("reserve"))
        slips.hop(shop.channel, delivery, b"")
        shop.channel.wait_for(("basic.ack", "basic.nack"))
        site.direct.declare("k199", durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
        for _ in range(2):
            assert publish(shop.channel, "", "k199") == "nack"
    wait_until(lambda: ask("count_over_time(bellhop_publishes_total{route='r199'}[10m]) > 1"), 60, "two more scrapes")
    assert ask("increase(bellhop_undos_total[10m])") and not ask("increase(bellhop_undos_total[10m]) > 0")

    found = {(rule["alert"], labels.get("route") or labels["step"])
             for rule in ALERTS.values() for labels, _ in ask(expanded(rule["expr"]))
             if labels.keys() & {"route", "step"}}
    # The one failed hop pages nobody.
    assert found == {("BellhopRetriesExhausted", "charge"), ("BellhopPublishesFail", "r199")}

    panels = {each["title"]: each for each in json.loads((ROOT / "deploy/grafana/bellhop.json").read_text())["panels"]}
    variables = {"__rate_interval": "10m", "__rate_interval_ms": "600000", "__range": "10m",
                 "job": ".*", "instance": ".*", "pipeline": ".*"}

    def drawn(title):
        return {labels.get("step") or labels.get("outcome"): value for target in panels[title]["targets"]
                for labels, value in ask(re.sub(r"\$(\w+)", lambda word: variables[word[1]], target["expr"])) if value > 0}

    once = pytest.approx(1 / 600)
    assert drawn("Dead letters") == drawn("Undos") == {None: 1}
    assert drawn("Failed for good") == {"validate": once, "charge": once}
    assert drawn("Retries")["charge"] == once
    assert drawn("Results not taken") == {"validate": once}
    assert drawn("Publishes")["nacked"] == pytest.approx(2 / 600)
    assert drawn("Steps done").keys() == {"validate", "reserve", "reserve.undo"}
