"""The connections that bellhop and its commands open for themselves: failed handshakes, refused logins, alarms."""

import contextlib
import os
import signal
import socket
import subprocess

import pytest

from support.bellhop import binary, short_waits
from support.proxy import Proxy
from support.rabbitmq import TIME_FACTOR, free_port, wait_until
from support.retries import TIMEOUT_S
from support.runs import Tracked, fresh_site

GUEST = {"username": "guest", "password": "guest"}
VHOST_LIMIT = 'rabbit_vhost_limit:set(Vhost, [{<<"max-connections">>, %d}], <<"test">>)'
NO_VHOST_LIMIT = 'rabbit_vhost_limit:clear(Vhost, <<"test">>)'
USERS = "rabbit_auth_backend_internal"
# What makes the broker refuse new logins, what ends that, and words of its refusal. Open connections stay.
REFUSALS = {
    "vhost limit": (VHOST_LIMIT % 0, NO_VHOST_LIMIT, "connection limit"),
    "user limit": (USERS + ':set_user_limits(<<"guest">>, #{<<"max-connections">> => 0}, <<"test">>)',
                   USERS + ':clear_user_limits(<<"guest">>, <<"all">>, <<"test">>)', "connection limit"),
    "vhost down": ("persistent_term:put(Vhost, ets:take(rabbit_vhost_sup_sup, Vhost))",
                   "ets:insert(rabbit_vhost_sup_sup, persistent_term:get(Vhost))", "is down"),
    "password": (USERS + ':change_password(<<"guest">>, <<"another">>, <<"test">>)',
                 USERS + ':change_password(<<"guest">>, <<"guest">>, <<"test">>)', "ACCESS_REFUSED")}
# The large one does not fit into the sockets' buffers.
SIZES = pytest.mark.parametrize("body_bytes", [10, 15 << 20], ids=["small", "large"])


@pytest.fixture
def site(own_rabbit, name, bellhop):
    with fresh_site(own_rabbit, name) as made:
        yield made
        made.close()
        for daemon in bellhop.running:  # or they would declare queues while their virtual host is deleted
            daemon.stop()


@contextlib.contextmanager
def changed(site, change, undo):
    """Both are Erlang, and may use Vhost."""
    site.node.eval(f'Vhost = <<"{site.vhost}">>, {change}.')
    try:
        yield
    finally:
        site.node.eval(f'Vhost = <<"{site.vhost}">>, {undo}.')


@pytest.mark.skipif(os.geteuid() != 0, reason="a hosts file of its own needs root")
def test_a_failed_tls_handshake_leads_to_the_next_address(own_rabbit, bellhop, tmp_path):
    hosts, port = tmp_path / "hosts", free_port()
    hosts.write_text("127.0.0.1 nodes.test\n127.0.0.2 nodes.test\n")
    with socket.create_server(("127.0.0.1", port)) as first, socket.create_server(("127.0.0.2", port)) as second:
        daemon = bellhop({"broker": {"url": f"amqps://nodes.test:{port}", **GUEST}}, env={"RESOLV_MULTI": "on"},
                         wrapper=["unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', hosts])
        for listener in (first, second):
            listener.settimeout(TIMEOUT_S)
            with listener.accept()[0] as peer:
                peer.settimeout(TIMEOUT_S)
                assert peer.recv(1) == b"\x16", "a TLS handshake begins"
    daemon.wait_log("broker cannot be reached at start.*127.0.0.2")


@pytest.mark.parametrize("refusal", REFUSALS)
def test_run_events_outwait_a_refused_login(site, bellhop, refusal):
    change, undo, words = REFUSALS[refusal]
    line = Tracked(site, bellhop, "pick")
    with changed(site, change, undo):
        line.start(delivery_mode=1)
        line.daemon.wait_log(f"run events (wait|are dropped).*{words}", TIMEOUT_S)
        assert line.counted("dropped") == 0
        assert ("correct the user" if refusal == "password" else "raise the connection") in line.cli("doctor").stdout
    line.wait_written(1)


def test_the_run_events_of_a_forbidden_virtual_host_are_dropped(site, bellhop):
    line = Tracked(site, bellhop, "pick")
    with changed(site, VHOST_LIMIT % 0, NO_VHOST_LIMIT):
        line.start()
        site.node.eval(f'ok = {USERS}:clear_permissions(<<"guest">>, <<"{site.vhost}">>, <<"test">>).')
    line.daemon.wait_log("run events are dropped.*NOT_ALLOWED", TIMEOUT_S)
    assert line.counted("dropped") == 1


def test_pipelines_are_declared_after_a_connection_limit(site, bellhop):
    with Proxy(site.node.upstream) as proxy:
        daemon = bellhop({"broker": {"url": proxy.url, **GUEST},
                          "pipelines": {"line": {"steps": ["pick"], "declare": True}}},
                         env=short_waits(login_pause=1000))
        daemon.wait_log("pipelines declared", TIMEOUT_S)
        with changed(site, VHOST_LIMIT % 2, NO_VHOST_LIMIT):  # the site's own connection, and the client's
            site.channel(daemon.socket)
            daemon.wait_log("pipelines not declared yet.*connection limit")
            logins = proxy.accepted
            wait_until(lambda: proxy.accepted >= logins + 2, TIMEOUT_S, "more logins, though no client waits")
        site.wait_count("line.pick", 0)
        daemon.stop()


@contextlib.contextmanager
def blocked_replay(site, bellhop, body, env=()):
    """A replay from queue `from` to queue `to`, which has said that an alarm blocks it."""
    config = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", **GUEST}}, start=False).config_path
    for queue in ("from", "to"):
        site.direct.declare(queue, durable=True)
    site.put("from", body)
    site.node.block()
    output = config.with_name("output")
    with output.open("w") as file:
        replay = subprocess.Popen([binary(), "replay", "from", "--to", "/to", "--config", config], stdout=file,
                                  stderr=file, env={**os.environ, **dict(env)})
    try:
        wait_until(lambda: "takes no publishes for now" in output.read_text(), what="word of the alarm")
        yield replay, output
    finally:
        replay.kill()
        replay.wait()
        site.node.unblock()


@SIZES
def test_replay_reports_an_alarm_and_goes_on_after_it(site, bellhop, body_bytes):
    with blocked_replay(site, bellhop, bytes(body_bytes)) as (replay, output):
        site.node.unblock()
        assert (replay.wait(TIMEOUT_S), output.read_text().count("alarm")) == (0, 1)
    assert len(site.direct.get_wait("to").body) == body_bytes
    assert (site.count("from"), site.count("to")) == (0, 0)


@SIZES
@pytest.mark.parametrize("end", ["deadline", "interrupt"])
def test_replay_gives_up_during_an_alarm_and_loses_nothing(site, bellhop, body_bytes, end):
    waits = short_waits(silent_broker=int(4000 * TIME_FACTOR)) if end == "deadline" else {}
    with blocked_replay(site, bellhop, bytes(body_bytes), waits) as (replay, output):
        if end == "interrupt":
            replay.send_signal(signal.SIGINT)
        assert replay.wait(30 * TIME_FACTOR) == 1
        assert "the broker has a memory or disk alarm; run it again after the alarm" in output.read_text()
    site.wait_count("from", 1)
