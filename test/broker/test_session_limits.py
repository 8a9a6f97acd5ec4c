"""The limits on client connections: their defaults, and where refusals show."""

import contextlib

import pytest

from support import amqp
from support.admin import Admin
from support.bellhop import Bellhop, run_cli, short_waits
from support.browser import Browser
from support.rabbitmq import free_port, wait_until

LISTEN = [{"unix": "{socket}"}, {"tcp": "127.0.0.1:0"}]


def tcp_of(daemon):
    return daemon.wait_log(r"listening address=tcp:(\S+)").group(1)


def status_of(daemon):
    return run_cli("status", "--config", daemon.config_path).stdout


def refuse_one(address):
    with contextlib.closing(amqp.connect(address)), pytest.raises(amqp.ConnectionClosed):
        amqp.connect(address)


def test_tcp_takes_most_sessions_and_leaves_room_for_the_unix_socket(bellhop):
    daemon = bellhop({"listen": LISTEN})
    tcp = tcp_of(daemon)
    with contextlib.ExitStack() as clients:
        for _ in range(223):
            clients.callback(amqp.connect(tcp).close)
        clients.callback(amqp.connect(daemon.socket).close)
        refuse_one(tcp)


@pytest.mark.parametrize("sessions, over_tcp", [(128, 128), (1000, 875)])
def test_the_default_follows_the_limit_of_all_sessions(tmp_path, sessions, over_tcp):
    keys = {"broker": {"url": "amqp://127.0.0.1:1"}, "limits": {"sessions": sessions}}
    config = Bellhop(keys, folder=tmp_path, start=False).config_path
    assert f"{sessions} sessions, {over_tcp} " in run_cli("check", config).stdout


def test_a_refusal_shows_in_status_metrics_and_page(bellhop, tmp_path):
    port = free_port()
    daemon = bellhop({"listen": LISTEN, "limits": {"tcp_sessions": 1}, "admin": {"tcp": f"127.0.0.1:{port}"}},
                     env=short_waits(refusing=600_000))
    refuse_one(tcp_of(daemon))
    assert status_of(daemon).startswith("REFUSING      connections are refused at limits.tcp_sessions, 1 since")
    admin = Admin(daemon.admin_socket)
    assert admin.metrics()["bellhop_sessions_refused_total", "limit=tcp_sessions"] == 1 and admin.status()["ready"]
    with Browser(tmp_path) as browser:
        browser.open(f"http://127.0.0.1:{port}/")
        browser.wait("/refused at limits.tcp_sessions/.test(document.querySelector('#trouble')?.textContent)")


def test_an_old_refusal_is_only_counted(bellhop):
    daemon = bellhop({"limits": {"sessions": 1}}, env=short_waits(refusing=100))
    refuse_one(daemon.socket)
    wait_until(lambda: status_of(daemon).startswith("ready"), what="the end of the warning")
    assert {"limit": "sessions", "count": 1, "recent": False} in Admin(daemon.admin_socket).status()["sessions_refused"]
