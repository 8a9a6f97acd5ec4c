"""What a web page can do at the admin socket, and what admin.tcp gives away."""

from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.claims import body_of
from support.rabbitmq import free_port, wait_until
from support.retries import publish


def test_a_post_with_an_origin_is_refused(bellhop):
    admin = Admin(bellhop().admin_socket)
    for headers in {"Origin": "https://other.example"}, {"origin": "null"}, {"Origin": ""}:
        for path in "/log-level", "/reload", "/spool", "/drain":
            assert admin.ask("POST", path, "debug", headers).status == 403
        status = admin.ask("GET", "/status", headers=headers).json()
        assert (status["draining"], status["log_level"], status["config"]["generation"]) == (False, "info", 1)
    assert admin.post("/log-level", "debug").status == 200


def test_only_the_socket_shows_a_claims_key_and_the_files_text(bellhop, site, tmp_path):
    port, queue = free_port(), site.queue()
    recipient = run_cli("keygen", tmp_path / "identity").stdout.strip()
    store = {"type": "filesystem", "path": str(tmp_path), "encrypt": {"recipients": [recipient]}}
    daemon = bellhop({"admin": {"tcp": f"127.0.0.1:{port}"}, "stores": {"claims": store}},
                     env=short_waits(long_wait=100))
    by_socket, by_tcp = Admin(daemon.admin_socket), Admin(("127.0.0.1", port))
    assert publish(site.channel(daemon.socket), "", queue, body_of(70_000)) == "ack"
    [key] = [each.name[:36] for each in tmp_path.glob("*-*-*-*-*")]
    site.worker(daemon, queue)
    daemon.config_path.write_text("broker: { url: 'amqp://127.0.0.1:1', username: app, password: top,s3cret }")
    by_socket.post("/reload")
    for secret in key, "s3cret":
        wait_until(lambda: secret in by_socket.get("/status").body, what=f"{secret} at the socket")
        for path in "/status", "/status?verbose", "/readyz?verbose", "/metrics", "/history":
            assert secret not in by_tcp.get(path).body
    whole, shown = by_socket.status(), by_tcp.status()
    assert shown["long_waits"][0].keys() == whole["long_waits"][0].keys() and shown["config"]["problems"]
    assert [each["kind"] for each in shown["problems"]] == [each["kind"] for each in whole["problems"]]
