"""`bellhop fleet`, and what sidecars say and cost at a broker. All tests share one node with the management plugin."""

import http.server
import json
import os
import random
import re
import shlex
import ssl
import textwrap
import threading
import urllib.request

import pytest
import yaml

from support import amqp10, rabbitmq
from support.bellhop import run_cli
from support.certificates import Authority
from support.documents import ROOT, text_of
from support.fleet import directory
from support.locked_broker import printed
from support.management import ManagedNode
from support.packing import Key, settings
from support.retries import TIMEOUT_S, nack, publish
from support.runs import fresh_site

LARGE = b"order".ljust(100_000, b".")
HAS_AMQP10 = rabbitmq.version() >= (4, 0)  # before, it is a plugin, and bellhop does not relay it


@pytest.fixture(scope="module")
def managed():
    plugins = ["rabbitmq_shovel", "rabbitmq_consistent_hash_exchange", *([] if HAS_AMQP10 else ["rabbitmq_amqp1_0"])]
    with ManagedNode(plugins, config=f"max_message_size = {16 << 20}") as made:
        made.node.eval("application:set_env(rabbit, quorum_tick_interval, 200).")  # their statistics
        yield made


@pytest.fixture(scope="module")
def rabbit(managed):
    return managed.node


def until(condition, what):
    return rabbitmq.wait_until(condition, TIMEOUT_S, what, pause_s=0.2)


class Shop:
    """A virtual host, and sidecars that share a directory unless a test gives them other stores."""

    def __init__(self, managed, site, bellhop, folder):
        self.managed, self.site, self.bellhop = managed, site, bellhop
        self.store = directory(folder / "claims")
        self.broker = {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}

    def sidecar(self, service="web", start=True, **sections):
        return self.bellhop({"service": service, "broker": self.broker, "stores": {"claims": self.store}, **sections},
                            start=start)

    def queue(self, name, exchange="amq.fanout", key="", **arguments):
        self.site.direct.declare(name, durable=True, arguments=arguments)
        if exchange:
            self.site.direct.call("queue.bind", queue=name, exchange=exchange, routing_key=key)
        return name

    def consume_directly(self, queue, product="pika"):
        channel = self.site.channel(self.site.node.address, client_properties={"product": product})
        channel.call("basic.consume", queue=queue)
        return channel

    def receiver(self, address, queue):
        connection = amqp10.connect(address, self.site.vhost, properties={amqp10.Symbol("product"): "rhea"})
        self.site.clients.append(connection)
        return connection.session().receiver(("/queues/" if HAS_AMQP10 else "/amq/queue/") + queue, credit=10)

    def fleet(self, daemon, *flags, url=None):
        return run_cli("fleet", "-c", daemon.config_path, *flags, timeout=TIMEOUT_S,
                       env={"BELLHOP_MANAGEMENT": url or self.managed.url})

    def verdicts(self, daemon, *flags, **options):
        done = self.fleet(daemon, "--json", *flags, **options)
        print(done.stderr, end="")
        found = json.loads(done.stdout)["queues"] if done.stdout else []
        assert done.returncode == (0 if {each["verdict"] for each in found} == {"yes"} else 1), done
        return {each["queue"]: f"{each['verdict']}: {each['reason']}" for each in found}

    def await_verdicts(self, daemon, expected, *flags):
        """The broker's statistics lag. `expected` has a pattern for each queue."""
        def are_right():
            found = self.verdicts(daemon, *(flags or ("--exchange", "amq.fanout")))
            print(found)
            return set(found) == set(expected) and all(re.match(expected[name], found[name]) for name in found)
        until(are_right, f"the verdicts {expected}")

    def await_statistics(self):
        until(lambda: all("consumers" in each for each in self.managed.call("GET", "queues", self.site.vhost)),
              "statistics of all queues")

    def properties(self):
        connections = self.managed.call("GET", "vhosts", self.site.vhost, "connections")
        return [each["client_properties"] for each in connections if "client_properties" in each]


@pytest.fixture
def shop(managed, name, bellhop, tmp_path):
    with fresh_site(managed.node, name) as site:
        managed.admit("watcher", site.vhost)
        yield Shop(managed, site, bellhop, tmp_path)


def rewrite(daemon, **sections):
    daemon.config_path.write_text(json.dumps({**json.loads(daemon.config_path.read_text()), **sections}))


def test_the_recipe_for_a_live_service(shop, managed, tmp_path):
    section = text_of(ROOT / "docs/moving.md").split("## Put a live service behind bellhop\n")[1].split("\n## ")[0]
    harmless, status, fleet, route, reload = map(textwrap.dedent, re.findall(r"```\w+\n(.*?) *```", section, re.S))
    site, first = shop.site, yaml.safe_load(harmless)

    def run(command, code=0):
        url = managed.url if rabbitmq.TLS else f"http://127.0.0.1:{managed.port}"
        words = shlex.split(command.replace("https://rabbitmq:15671", url))
        done = run_cli(*words[1:], timeout=TIMEOUT_S, env={"BELLHOP_CONFIG": str(web.config_path)})
        assert done.returncode == code, done
        return done.stdout

    def all_get_the_body():
        assert publish(orders, "orders", "new", LARGE) == "ack"
        for worker in workers.values():
            delivery = worker.deliver()
            assert delivery.body == LARGE
            worker.ack(delivery.delivery_tag)
        assert site.channel(billing.socket).get_wait("archive").body == LARGE

    site.direct.call("exchange.declare", exchange="orders", type="topic", durable=True)
    for queue in ("billing", "audit", "search", "mail", "nightly-export", "shovelled", "ledger"):
        shop.queue(queue, "orders", "#")
    managed.call("PUT", "parameters", "shovel", site.vhost, "far", value={
        "src-uri": f"amqp:///{site.vhost}", "src-queue": "shovelled",
        "dest-uri": f"amqp:///{site.vhost}", "dest-queue": shop.queue("archive", None)})

    # Steps 1 and 2. Two consumers are forgotten, and two have the wrong stores.
    web, billing = shop.sidecar(**first), shop.sidecar("billing", **first)
    search = shop.sidecar("search", stores={"claims": directory(tmp_path / "own")}, **first)
    mail = shop.sidecar("mail", stores={}, **first)
    run("bellhop doctor")
    workers = {"billing": site.worker(billing, "billing", 10), "audit": shop.consume_directly("audit"),
               "search": site.worker(search, "search", 10), "mail": site.worker(mail, "mail", 10)}
    ledger, orders = shop.receiver(site.node.address, "ledger"), site.channel(web.socket)
    all_get_the_body()
    assert publish(orders, "", "nowhere", bytes(16 << 20)) == "ack"
    assert ledger.receive().body == LARGE and not list((tmp_path / "claims").glob("[!.]*"))

    assert re.search(r"all publishes +100\.0 % / 100\.0 % +50\.0 % / 99\.4 % +none\n", run(status))

    names_links = rabbitmq.version() != (4, 0)
    expected = {"billing": "yes", "audit": r"no: connected directly \(user guest, pika, 127.0.0.1\)",
                "search": r"no: service search has another store \(\w+, not \w+\)",
                "mail": "no: service mail has no store",
                "nightly-export": "unknown: nobody consumes now", "shovelled": "no: connected directly.*Shovel far",
                "ledger": "no: connected directly" if names_links else "unknown"}
    shop.await_verdicts(web, expected, "--exchange", "orders")
    assert re.search(r"reads claims of store 'claims'\n +audit +1 +NO: .*\n +billing +1 +yes\n", run(fleet, code=1))

    for queue, daemon in ("audit", billing), ("search", search), ("mail", mail):
        rewrite(daemon, stores={"shared": shop.store})
        assert run_cli("reload", "-c", daemon.config_path).returncode == 0
        workers[queue].client.close()
        workers[queue] = site.worker(daemon, queue, 10)
    ledger.session.connection.abort()
    site.wait_count("ledger", 1)
    site.direct.call("queue.purge", queue="ledger")
    if HAS_AMQP10:
        ledger = shop.receiver(billing.socket, "ledger")
    else:
        workers["ledger"] = site.worker(billing, "ledger", 10)
    trust = " --trust nightly-export --trust shovelled" + ("" if names_links else " --trust ledger")
    shop.await_verdicts(web, dict.fromkeys(expected, "yes"), "--exchange", "orders", *trust.split())
    assert "clients that poll" in run(fleet + trust)

    rewrite(web, **yaml.safe_load(route))
    run(reload)
    all_get_the_body()
    assert publish(orders, "", "nowhere", LARGE) == "ack" and len(list((tmp_path / "claims").glob("[!.]*"))) == 1
    if HAS_AMQP10:
        assert ledger.receive().body == LARGE
        assert {"product", "bellhop"} in [set(each) for each in shop.properties() if each.get("product") == "rhea"]


def test_a_yes_needs_the_stores_id_and_an_identity_but_not_its_name(shop, tmp_path):
    key, other = Key.make(tmp_path), Key.make(tmp_path)
    web = shop.sidecar(stores={"claims": {**shop.store, **settings(key, reads=False)}})
    right = {**shop.store, **settings(key)}
    readers = {"renamed": {"stores": {"theirs": right}}, "keyless": {},
               "rotated": {"stores": {"claims": {**shop.store, **settings(other)}}},
               "forgetful": {"stores": {"claims": {"type": "memory"}}},
               "narrow": {"stores": {"claims": right, "own": directory(tmp_path / "own")},
                          "claim_check": {"store": "own"}, "consume": {"stores": ["own"]}}}
    sidecars = {service: shop.sidecar(service, **sections) for service, sections in readers.items()}
    for service, daemon in sidecars.items():
        shop.site.worker(daemon, shop.queue(service))
    shop.site.worker(sidecars["renamed"], shop.queue("crowded"), client_properties={"note": "x" * 3880})
    shop.site.worker(sidecars["renamed"], shop.queue("mixed"))
    shop.consume_directly("mixed")
    shop.await_verdicts(web, {"renamed": "yes", "keyless": "no: .* no identity", "rotated": "no: .* no identity",
                              "forgetful": "unknown: .* without an id", "narrow": "no: .* another store",
                              "crowded": "unknown: .* no room", "mixed": "no: connected directly"})
    assert key.recipient in str(shop.properties()) and "AGE-SECRET" not in str(shop.properties())
    assert shop.verdicts(sidecars["forgetful"], "--queue", "forgetful") == {
        "forgetful": "unknown: store 'claims' has no id here"}


def test_a_bucket_at_another_endpoint_is_unknown(shop):
    bucket = {"type": "s3", "endpoint": f"http://127.0.0.1:{rabbitmq.free_port()}", "bucket": "claims", "probe": False,
              "region": "eu-west-1", "access_key": "hunter2", "secret_key": "hunter2"}
    for service, keys in {"same": {}, "other": {"prefix": "other/"},
                          "far": {"endpoint": f"http://127.0.0.1:{rabbitmq.free_port()}"}}.items():
        shop.site.worker(shop.sidecar(service, stores={"claims": {**bucket, **keys}}), shop.queue(service))
    web = shop.sidecar(start=False, stores={"claims": shop.store, "bucket": bucket}, claim_check={"store": "claims"},
                       routes=[{"name": "r", "match": {"exchange": "amq.fanout"}, "claim_check": {"store": "bucket"}}])
    shop.await_verdicts(web, {"same": "yes", "other": "no: .* another store", "far": "unknown: .* another endpoint"})
    assert not re.search("hunter2|127.0.0.1", str(shop.properties()))


def test_a_key_narrows_the_reach_and_idle_dead_letters_need_no_trust(shop):
    web = shop.sidecar()
    shop.site.worker(web, shop.queue("eu", "amq.topic", "eu.*", **{"x-dead-letter-exchange": "amq.direct"}))
    shop.queue("us", "amq.topic", "us.*")
    shop.queue("dead", "amq.direct", "eu.new")
    shop.queue("eu.parked", None)
    flags = "--exchange", "amq.topic", "--key", "eu.new"
    shop.await_verdicts(web, {"eu": "yes", "dead": "yes: dead letters", "eu.parked": "yes: dead letters"}, *flags)
    assert set(shop.verdicts(web, *flags[:2])) == {"eu", "us", "dead", "eu.parked"}
    shop.consume_directly("dead")
    shop.await_verdicts(web, {"eu": "yes", "dead": "no", "eu.parked": "yes"}, *flags)
    assert shop.verdicts(web, "--queue", "eu") == {"eu": "yes: "}
    assert shop.verdicts(web, "--queue", "ue") == {"ue": "unknown: the broker lists no such queue"}


def test_an_idle_queue_behind_a_delay_is_no_dead_letter_queue(shop):
    shop.queue("delay", **{"x-message-ttl": 1000, "x-dead-letter-exchange": "amq.direct"})
    shop.queue("work", "amq.direct")
    shop.await_verdicts(shop.sidecar(start=False), dict.fromkeys(["delay", "work"], "unknown: nobody consumes"))


def test_routes_lead_through_steps_undos_and_itineraries(shop):
    stops = [{"exchange": "", "routing_key": name} for name in (shop.queue("first", None), "second")]
    web = shop.sidecar(start=False, pipelines={"p": {"advance": "publish",
                                                     "steps": [{"name": "a", "undo": True}, "b", "c"]}}, routes=[
        {"name": "run", "match": {"exchange": "in", "routing_key": "run"}, "slip": {"pipeline": "p", "skip": ["b"]}},
        {"name": "trip", "match": {"exchange": "in"}, "slip": {"itinerary": stops}}])
    shop.site.direct.call("exchange.declare", exchange="p", type="direct", durable=True)
    steps = {"p.a", "p.a.undo", "p.c", "p.failed", shop.queue("audit", "p", "c")}
    assert set(shop.verdicts(web, "--exchange", "in", "--key", "run")) == steps
    assert set(shop.verdicts(web, "--exchange", "in")) == steps | {"first", "second"}
    assert set(shop.verdicts(web, "--exchange", "bellhop.route", "--key", "trip")) == {"first", "second"}


@pytest.mark.parametrize("seed", map(int, os.environ.get("BELLHOP_TEST_SEED", "1 2 3 4").split()))
def test_every_queue_that_gets_a_message_was_judged(shop, managed, seed):
    chance, direct = random.Random(seed), shop.site.direct
    pick, keys, queues = chance.choice, ["a", "b", "a.b", ""], [f"q{n}" for n in range(14)]
    types = {f"x{n}": pick(["direct", "topic"] * 2 + ["fanout", "headers", "x-consistent-hash"]) for n in range(8)}
    exchanges = list(types)

    def as_arguments_or_policy(name, prefix, definition):
        way = pick(["neither", "arguments", "policy"])
        if way == "policy":
            managed.call("PUT", "policies", shop.site.vhost, name, pattern=f"^{name}$", definition=definition)
        return {prefix + key: value for key, value in definition.items() if way == "arguments"}

    def binding(source):
        patterns = {"topic": ["a", "*", "a.#", "*.b", "#"], "x-consistent-hash": ["1"]}.get(types[source], keys)
        return {"routing_key": pick(patterns), "arguments": {"kind": pick("ab")}}

    for name, kind in types.items():
        direct.call("exchange.declare", exchange=name, type=kind, durable=True,
                    arguments=as_arguments_or_policy(name, "", {"alternate-exchange": pick(exchanges)}))
    for name in queues:
        target, key = pick([("", pick(queues)), (pick(exchanges), pick(keys[:3])), (pick(exchanges), None)])
        shop.queue(name, None, **as_arguments_or_policy(name, "x-", {
            "dead-letter-exchange": target, **({"dead-letter-routing-key": key} if key else {})}))
        direct.call("queue.bind", queue=name, exchange=(source := pick(exchanges)), **binding(source))
    for source in chance.sample(exchanges, 3):
        direct.call("exchange.bind", source=source, destination=pick(exchanges), **binding(source))
    web = shop.sidecar(routes=[
        {"name": name, "to": pick([{"exchange": pick(exchanges)}, {"routing_key": pick(keys[:3])}]),
         "match": {"exchange": name, **pick([{}, {"routing_key": "a.#"}, {"headers": {"kind": "a"}}])}}
        for name in chance.sample(exchanges, 3)])
    channel = shop.site.channel(web.socket)
    shop.await_statistics()

    def one_of_each():
        return [(name, got) for name in queues if (got := direct.get(name))]

    def queues_with_the_message():
        """Each rejects it once for each routing key, which ends the cycles."""
        seen = set()
        # A queue answers a get after it has sent its dead letters on, maybe to one that was asked before it.
        while found := one_of_each() or one_of_each():
            for name, got in found:
                if (name, got.routing_key) in seen:
                    direct.ack(got.delivery_tag)
                else:
                    nack(direct, got, requeue=False)
                seen.add((name, got.routing_key))
        return {name for name, _ in seen}

    reached_count = judged_count = 0
    for exchange in exchanges:
        for_any_key = set(shop.verdicts(web, "--exchange", exchange))
        for key in chance.sample(keys, 2):
            assert publish(channel, exchange, key, b"x", headers={"kind": pick("ab")}) == "ack"
            reached, judged = queues_with_the_message(), set(shop.verdicts(web, "--exchange", exchange, "--key", key))
            assert reached <= judged <= for_any_key, (exchange, key)
            reached_count, judged_count = reached_count + len(reached), judged_count + len(judged)
    assert 0 < reached_count <= judged_count < 2 * len(exchanges) * len(queues)


def test_the_list_has_sidecars_direct_consumers_and_missing_bindings(shop, managed):
    queue = shop.queue("jobs\x1b[2J é", None)
    web = shop.sidecar(broker={**shop.broker, "topology": "external"}, role={"serves": [shop.queue("mail", None)]})
    managed.call("POST", "definitions", **printed(web.config_path))
    shop.site.worker(web, "mail")
    shop.consume_directly(queue, "pika\n\x9b")

    def listed():
        return json.loads(shop.fleet(web, "--json").stdout)
    direct = [{"queue": queue, "consumers": 1, "client": "user guest, pika\n\x9b, 127.0.0.1"}]
    until(lambda: listed()["direct_consumers"] == direct, "the direct consumer")
    [sidecar], status = listed()["sidecars"], json.loads(run_cli("status", "--json", "-c", web.config_path).stdout)
    assert (sidecar["service"], sidecar["version"]) == ("web", status["version"])
    for done in shop.fleet(web, "--queue", queue), shop.fleet(web):
        assert "pika" in done.stdout and not re.search("\x1b|\x9b|pika\n", done.stdout)
    assert done.returncode == 0 and f"claims ({status['stores'][0]['id']})" in done.stdout

    shop.site.direct.call("queue.unbind", queue="mail", exchange="bellhop.return.mail", routing_key="")
    done = shop.fleet(web)
    assert done.returncode == 1
    assert re.findall("MISSING (.*)", done.stdout) == ["binding of queue mail to exchange bellhop.return.mail"]


def test_each_connection_of_a_tracked_worker_is_named_and_within_the_cost(shop, managed):
    web = shop.sidecar(pipelines={"p": {"declare": True, "track": True, "advance": "ack", "steps": ["a", "b"]}},
                       routes=[{"name": "in", "match": {"exchange": "in"}, "slip": {"pipeline": "p"}}])
    web.wait_log("pipelines declared", TIMEOUT_S)
    worker = shop.site.worker(web, "p.a")
    assert publish(worker, "in", "", b"job") == "ack"
    worker.ack(worker.deliver().delivery_tag)

    def are_all_open():
        run_cli("status", "-c", web.config_path)
        return sorted("bellhop" in each for each in shop.properties()) == [False] + [True] * 5
    until(are_all_open, "the test's own connection, and all of the sidecar's but the status page's")
    said = run_cli("check", web.config_path).stdout
    assert "up to 6 connections with one client connection, 2 more" in said
    assert f"up to {len(managed.call('GET', 'queues', shop.site.vhost))} queues" in said


@pytest.fixture
def relay(managed, tmp_path, monkeypatch):
    """The real API with pages of two items, behind `edit(path, answer)`, for gaps that a broker shows by chance."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            path = self.path.removeprefix("/prefix").replace("page_size=500", "page_size=2")
            request = urllib.request.Request(f"http://127.0.0.1:{managed.port}{path}", headers=self.headers)
            answer = json.load(urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request))
            body = json.dumps(server.edit(path, answer)).encode()
            self.send_response_only(200)
            self.send_header("Content-Length", len(body))  # libcurl 8 takes an end without close_notify for a cut
            self.end_headers()
            self.wfile.write(body)

    authority, tls = Authority(tmp_path / "tls"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    own = authority.issue("broker")
    tls.load_cert_chain(own.cert, own.key)
    monkeypatch.setenv("CURL_CA_BUNDLE", str(authority.ca))
    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
        server.url = "https" + managed.url[4:].replace(str(managed.port), f"{server.server_port}/prefix/api/")
        threading.Thread(target=server.serve_forever).start()
        yield server
        server.shutdown()


def test_it_reads_all_pages_and_no_gap_gives_a_yes(shop, relay, monkeypatch):
    web = shop.sidecar()
    for queue in "abcdee":
        shop.site.worker(web, shop.queue(queue))
    until(lambda: shop.managed.call("GET", "queues", shop.site.vhost)[-1].get("consumers") == 2, "both consumers")
    shop.await_verdicts(web, dict.fromkeys("abcde", "yes"))
    for listing, edit, verdict in [
            ("queues", lambda page: page, "yes"),
            ("queues", lambda page: {**page, "items": [{"name": "e"}]}, "unknown: .* no statistics"),
            ("consumers", lambda _: [], "unknown: .* all its consumers"),
            ("consumers", lambda items: sorted(items, key=lambda each: each["queue"]["name"])[:-1], "unknown"),
            ("consumers", lambda items: [{**each, "channel_details": []} for each in items], "unknown: .* connection"),
            ("vhosts", lambda _: [], "unknown: .* connection"), ("bindings", lambda _: "a login page", "refused")]:
        relay.edit = lambda path, answer: edit(answer) if path.startswith("/api/" + listing) else answer
        assert re.match(verdict, shop.verdicts(web, "--queue", "e", url=relay.url).get("e", "refused")), listing
    monkeypatch.delenv("CURL_CA_BUNDLE")
    assert "certificate" in shop.fleet(web, url=relay.url).stderr


def test_what_hides_the_broker_is_an_error(shop, managed):
    web = shop.sidecar(start=False)

    def refusal(*flags, url=None, code=1):
        done = shop.fleet(web, "--json", *flags, url=url)
        assert (done.returncode, done.stdout) == (code, "") and "s3cret" not in done.stderr, done
        return done.stderr
    narrow = managed.add_user("narrow", "management")
    managed.admit("narrow", shop.site.vhost)
    assert "give it the tag `monitoring`" in refusal(url=narrow)
    assert "permissions" in refusal(url=managed.add_user("stranger", "monitoring"))
    assert "status 401" in refusal(url=managed.url.replace("word", "wrong"))
    assert "connect" in refusal(url=managed.url.replace(str(managed.port), str(rabbitmq.free_port())))
    assert "--vhost" in refusal("--vhost", "typo")
    assert "reaches no queue" in refusal("--exchange", "typo")
    assert "http[s]://" in refusal(url=managed.url.replace("http", "amqp"), code=2)
    assert "--key needs --exchange" in refusal("--key", "k", code=2)
    assert "excludes" in refusal("--exchange", "x", "--queue", "q", code=2)
    switch = "application:set_env(rabbitmq_management_agent, disable_metrics_collector, {})."
    managed.node.eval(switch.format("true"))
    try:
        assert "metrics collector" in refusal("--queue", shop.queue("jobs"), "--trust", "jobs")
    finally:
        managed.node.eval(switch.format("false"))
    rewrite(web, broker={**shop.broker, "url": "amqps://127.0.0.1:1"})
    assert "only over TLS" in refusal(url=f"http://127.0.0.1:{managed.port}", code=2)


def test_a_new_direct_subscriber_fails_the_next_scheduled_run(shop, managed):
    job = yaml.safe_load(text_of(ROOT / "deploy/kubernetes/fleet/cronjob.yaml"))["spec"]["jobTemplate"]
    commands = [job["spec"]["template"]["spec"]["containers"][0]["args"],
                re.search("ExecStart=(.*)", text_of(ROOT / "deploy/systemd/bellhop-fleet.service"))[1].split()[1:]]
    web = shop.sidecar()

    def runs():
        return [run_cli(*(web.config_path if word.endswith(".yaml") else word for word in words), timeout=TIMEOUT_S,
                        env={"BELLHOP_MANAGEMENT": managed.url}) for words in commands]
    shop.site.direct.call("exchange.declare", exchange="orders", type="fanout", durable=True)
    shop.site.worker(web, shop.queue("billing", "orders"))
    until(lambda: all(done.returncode == 0 for done in runs()), "a yes")
    shop.consume_directly(shop.queue("newcomer", "orders"))
    assert all(done.returncode == 1 and "newcomer" in done.stdout for done in runs())


def test_exchanges_and_queues_may_be_repeated(shop):
    web = shop.sidecar()
    shop.site.worker(web, shop.queue("a", **{"x-dead-letter-exchange": "amq.direct"}))
    shop.queue("b", "amq.direct")
    shop.await_verdicts(web, {"a": "yes", "b": "yes: dead letters"})
    for first, second in ("amq.fanout", "amq.direct"), ("amq.direct", "amq.fanout"), ("", "amq.fanout"):
        shop.await_verdicts(web, {"a": "yes", "b": "unknown"}, "--exchange", first, "--exchange", second)
    assert set(shop.verdicts(web, "--queue", "a", "--queue", "[b,c]")) == {"a", "[b,c]"}
    done = shop.fleet(web, "--json", "--exchange", "amq.fanout", "--exchange", "typo")
    assert done.returncode == 1 and "'typo' reaches no queue" in done.stderr and not json.loads(done.stdout)["ok"]


def test_a_run_that_starts_from_an_event_is_judged_to_its_end(shop):
    steps = [{"name": "a", "undo": True}, {"name": "b", "undo": True}, {"name": "old", "retired": True},
             {"name": "c", "queue": shop.queue("legacy", "amq.direct")}, "d"]
    web = shop.sidecar(pipelines={"p": {"advance": "ack", "steps": steps}})
    worker, direct = shop.site.worker(web, shop.queue("p.b")), shop.consume_directly("legacy")
    assert publish(shop.site.channel(web.socket), "amq.fanout", "", LARGE) == "ack"
    worker.ack(worker.deliver().delivery_tag)
    assert len(direct.deliver().body) == 39
    shop.await_verdicts(web, {"p.b": "yes", "legacy": "no", "p.d": "", "p.b.undo": "", "p.failed": ""})
    assert set(shop.verdicts(web, "--queue", "p.b")) == {"p.b"}
    assert set(shop.verdicts(web, "--exchange", "amq.direct")) == {"legacy"}


def test_it_says_which_readers_it_cannot_see(shop):
    web = shop.sidecar(start=False)
    assert "MQTT" in shop.fleet(web, "--exchange", "amq.topic").stderr
    assert "reply queues" in shop.fleet(web, "--queue", shop.queue("a")).stdout

    def notes(exchange):
        return "".join(json.loads(shop.fleet(web, "--json", "--exchange", exchange).stdout)["notes"])
    assert "reply queues" in notes("") and not notes("amq.fanout")
    shop.site.direct.call("exchange.bind", source="amq.fanout", destination="amq.topic")
    assert "MQTT" in notes("amq.fanout")


def test_trust_by_pattern_shows_the_no_that_it_hides(shop):
    web = shop.sidecar(start=False)
    flags = "--exchange", "amq.fanout", *shlex.split(re.search("`(--trust-matching '.*')`",
                                                               text_of(ROOT / "docs/fleet.md"))[1])
    shop.queue("celery_delayed_0")
    shop.consume_directly(shop.queue("celery_delayed_27"))
    until(lambda: "trusted, despite NO: connected directly" in shop.fleet(web, *flags).stdout, "the hidden NO")
    assert set(shop.verdicts(web, *flags).values()) == {"yes: trusted"}
    idle, direct = json.loads(shop.fleet(web, "--json", *flags).stdout)["queues"]
    assert "despite" not in idle and "pika" in direct["despite"]
    other = shop.queue("celery_delayed_x")
    assert shop.verdicts(web, *flags)[other].startswith("unknown")
    for pattern, code, words in ("(", 2, "regular"), ("", 2, "every queue"), (r"\d", 2, "[0-9]"), ("z", 1, "none of"):
        done = shop.fleet(web, *flags[:3], pattern)
        assert done.returncode == code and words in done.stderr, done


def test_the_list_names_kept_queues_that_hold_messages(shop):
    web, kept = shop.sidecar(start=False), ["a.dlq", "bellhop.parked", "p.failed"]
    shop.queue("empty.dlq")
    for name in "a", "bellhop.wait.1s.a", *kept:
        kind = "quorum" if name == "a.dlq" else "classic"
        shop.site.put(shop.queue(name, **{"x-queue-type": kind}), b"1", b"2")
    expected = [{"queue": name, "messages": 2} for name in kept]
    until(lambda: json.loads(shop.fleet(web, "--json").stdout)["kept_queues"] == expected, "the kept queues")
    done = shop.fleet(web)
    assert done.returncode == 0 and re.search(r"a\.dlq +2\n", done.stdout)


def test_a_pasted_url_works_and_a_wrong_one_has_its_cause(shop, managed):
    web = shop.sidecar(start=False)
    for end in "/#/queues", "\n", "/#/nodes/rabbit@localhost\r\n", "/#", "/index.html#/":
        assert shop.fleet(web, url=managed.url + end).returncode == 0, end

    def refusal(port, prefix=""):
        done = shop.fleet(web, "--vhost", "/", url=managed.url.replace(str(managed.port), f"{port}{prefix}"))
        assert done.returncode == 1, done
        return done.stderr

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            _, mode, path = self.path.replace("%2F", "/").split("/", 2)
            broker = http.client.HTTPConnection("127.0.0.1", managed.port)
            broker.request("GET", "/" + (re.sub("/+", "/", path) if mode == "merges" else path), headers=self.headers)
            answer = broker.getresponse()
            self.send_response_only(302 if mode == "redirects" else answer.status)
            self.send_header("Location", "/login?token=1")
            self.end_headers()
            self.wfile.write(answer.read())

    assert "AMQP port" in refusal(managed.node.port)
    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever).start()
        try:
            assert "redirects to '/login'" in refusal(proxy.server_port, "/redirects")
            for mode in "/decodes", "/merges":
                assert "proxy decodes the %2F" in refusal(proxy.server_port, mode)
        finally:
            proxy.shutdown()
