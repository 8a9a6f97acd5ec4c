"""The recipes of docs/without-sidecar.md, from the page's text. test/s3/test_function_recipe.py has the fourth."""

import base64
import contextlib
import http.client
import json
import pathlib
import re
import shlex
import socket
import ssl
import subprocess

import celery
import paho.mqtt.client
import pika
import pytest
import yaml

from support import rabbitmq
from support.bellhop import run_cli
from support.certificates import Authority
from support.documents import ROOT, blocks, text_of
from support.fleet import directory
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S, Site, publish

PAGE = ROOT / "docs/without-sidecar.md"
INLINE, SHOVEL, REMOTE = blocks(PAGE, "yaml")
TLS_FRONT, BALANCER = blocks(PAGE, "haproxy")
LARGE = b"order".ljust(100_000, b".")
BROKER_BYTES_MAX = 16 << 20


@pytest.fixture(scope="module")
def mqtt_port():
    return free_port()


@pytest.fixture(scope="module")
def rabbit(mqtt_port):
    node = rabbitmq.Node.start(plugins=["rabbitmq_shovel", "rabbitmq_mqtt"], config=(
        f"max_message_size = {BROKER_BYTES_MAX}\nmqtt.listeners.tcp.1 = 127.0.0.1:{mqtt_port}"))
    yield node
    node.kill()
    node.stop()


@pytest.fixture
def site(rabbit, name, bellhop):
    with contextlib.closing(Site(rabbit, "/", name)) as made:
        yield made


@pytest.fixture
def publisher(site, bellhop, tmp_path):
    return site.channel(bellhop({"stores": {"claims": directory(tmp_path / "claims")}}).socket)


@pytest.fixture
def file_of(rabbit, tmp_path):
    def config(text):
        text = re.sub(r"amqp://\w+:5672", rabbit.url, text.replace(":5673", f":{free_port()}"))
        text = text.replace("/run/bellhop/bellhop.sock", '"{socket}"')
        return yaml.safe_load(text.replace("/mnt/claims", str(tmp_path / "claims")).replace("[10s]", "[100ms]"))
    return config


def test_an_mqtt_subscriber_gets_the_body_only_with_the_route(site, bellhop, publisher, mqtt_port):
    device, events = paho.mqtt.client.Client(), []
    device.on_connect = lambda *_: device.subscribe("scans/#")
    device.on_subscribe = lambda *_: events.append("subscribed")
    device.on_message = lambda _, __, message: events.append(message.payload)

    def next_event():
        wait_until(lambda: device.loop(0.1) == 0 and events, TIMEOUT_S, "an MQTT packet")
        return events.pop()
    device.username_pw_set("guest", "guest")
    device.connect("127.0.0.1", mqtt_port)
    assert next_event() == "subscribed"
    assert publish(publisher, "amq.topic", "scans.new", LARGE) == "ack" and len(next_event()) == 39
    routed = bellhop({**yaml.safe_load(INLINE), "claim_check": {"inline_framing": "always"}})
    assert publish(site.channel(routed.socket), "amq.topic", "scans.new", LARGE) == "ack" and next_event() == LARGE
    device.disconnect()


def test_a_shovel_passes_a_kill_and_a_body_that_is_too_large(site, bellhop, publisher, file_of):
    for exchange, queue in ("orders", "orders.copy"), ("orders.whole", "partner"):
        site.direct.call("exchange.declare", exchange=exchange, type="topic", durable=True)
        site.direct.declare(queue, durable=True, arguments={"x-queue-type": "quorum"})
        site.direct.call("queue.bind", queue=queue, exchange=exchange, routing_key="order.#")
    daemon, partner = bellhop(file_of(SHOVEL)), site.channel(site.node.address)
    partner.call("basic.consume", queue="partner", no_ack=True)

    def send(bodies):
        assert all(publish(publisher, "orders", "order.new", body) == "ack" for body in bodies)
        return set(bodies)

    def await_all(missing):
        while missing:
            missing.discard(partner.deliver().body)

    send([bytes(BROKER_BYTES_MAX + 1)])
    behind = send([b"small %d" % number for number in range(20)])
    [command] = blocks(PAGE, "sh")
    site.node.ctl(*shlex.split(command.replace("app:secret@127.0.0.1:5673", f"guest:guest@{daemon.tcp}"))[1:])
    await_all(behind)
    site.wait_count("orders.copy.dlq", 1)
    assert site.direct.get_wait("orders.copy.dlq").headers["bellhop-claim-size"] == BROKER_BYTES_MAX + 1
    with daemon.frozen():
        in_flight = send([b"%d" % number + LARGE for number in range(30)])
        daemon.kill()
    daemon.restart()
    await_all(in_flight)


@pytest.fixture
def authority(tmp_path):
    made = Authority(tmp_path / "tls")
    own = made.issue("bellhop")
    (tmp_path / "bellhop.pem").write_text(pathlib.Path(own.cert).read_text() + pathlib.Path(own.key).read_text())
    return ssl.create_default_context(cafile=made.ca)


@pytest.fixture
def haproxy(tmp_path, authority):
    """Starts one with this configuration, and returns its port."""
    def start(text):
        with socket.create_server(("127.0.0.1", 0)) as listener:
            port = listener.getsockname()[1]
            text = text.replace("bind :5671", f"bind fd@{listener.fileno()}").replace("/etc/haproxy", str(tmp_path))
            (tmp_path / f"{port}.cfg").write_text(text)
            process = running.enter_context(subprocess.Popen(
                ["/usr/sbin/haproxy", "-n", "100", "-f", tmp_path / f"{port}.cfg"], pass_fds=[listener.fileno()]))
        running.callback(process.kill)
        return port
    with contextlib.ExitStack() as running:
        yield start


def test_a_remote_client_reads_over_tls_with_its_own_login(site, bellhop, publisher, file_of, haproxy, authority):
    port, queue = haproxy(TLS_FRONT.replace("127.0.0.1:5673", bellhop(file_of(REMOTE)).tcp)), site.queue()

    def connect(password):
        return pika.BlockingConnection(pika.ConnectionParameters(
            "127.0.0.1", port, "/", pika.PlainCredentials("guest", password), ssl_options=pika.SSLOptions(authority)))
    assert publish(publisher, "", queue, LARGE * 200) == "ack"
    with connect("guest") as connection:
        assert next(connection.channel().consume(queue, True, inactivity_timeout=TIMEOUT_S))[2] == LARGE * 200
    with pytest.raises(pika.exceptions.ProbableAuthenticationError):
        connect("wrong")


def test_leases_at_two_replicas_need_the_stick_table(site, bellhop, publisher, file_of, haproxy, authority):
    queue, sticky = site.queue(), TLS_FRONT.split("listen")[0] + BALANCER
    for host in "bellhop-a", "bellhop-b":
        config = {**file_of(REMOTE), "http": {"enabled": True, "consume": [queue]}}
        config["broker"].update(username="guest", password="guest")
        config["listen"][1]["users"] = {"app": "secret"}
        port = haproxy(TLS_FRONT.replace("127.0.0.1:5673", bellhop(config).tcp))
        sticky = sticky.replace(f"{host}:5671", f"127.0.0.1:{port}")

    def post(port, path, host="bellhop"):
        connection = http.client.HTTPSConnection("127.0.0.1", port, context=authority, timeout=TIMEOUT_S)
        with contextlib.closing(connection):
            connection.request("POST", "/v1/" + path, headers={
                "Host": host, "Authorization": b"Basic " + base64.b64encode(b"app:secret")})
            answer = connection.getresponse()
            return answer.status, answer.getheader("Bellhop-Lease"), answer.read()

    for text, status in (sticky, 204), (sticky.replace("stick on src", "balance roundrobin"), 410):
        port = haproxy(text)
        assert publish(publisher, "", queue, LARGE) == "ack"
        _, lease, body = post(port, f"queues/{queue}/receive?wait=20s")
        assert body == LARGE and post(port, f"leases/{lease}/ack")[0] == status
    assert post(port, f"leases/{lease}/ack")[0] == 204
    assert post(port, f"queues/{queue}/receive", "bellhop.example.com")[0] == 204


def test_moving_leads_a_celery_user_to_a_route_that_offloads(bellhop):
    line, match = re.search("as in `(.*?)`.*?`(match: .*?)`", text_of(ROOT / "docs/moving.md"), re.S).groups()
    daemon = bellhop({"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                      "claim_check": {"threshold": "1MiB"}})

    def send_task():
        with celery.Celery(broker=f"amqp://guest:guest@{daemon.tcp}//") as app, app.connection_for_write(
                transport_options={"confirm_publish": True}) as connection:
            app.send_task("scan", [LARGE.decode()], connection=connection)
    send_task()
    assert line in run_cli("status", "-c", daemon.config_path).stdout and not daemon.objects()
    daemon.restart({**json.loads(daemon.config_path.read_text()),
                    "routes": [{"name": "tasks", **yaml.safe_load(match), "claim_check": {"threshold": "64KiB"}}]})
    send_task()
    assert len(daemon.objects()) == 1
