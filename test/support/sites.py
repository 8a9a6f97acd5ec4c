"""A site and the centre of docs/many-sites.md, from the page's own files and commands. Only addresses are replaced.

    with Sites(node, server, bellhop, tmp_path) as it:    # `node` is the test's own, since the page's names are fixed
        it.prepare_broker()
        it.site.start()
        it.send("events", "door", b"open")
"""

import contextlib

from . import amqp
from .bellhop import run_cli
from .documents import ROOT, blocks
from .page_commands import run_commands
from .proxy import Proxy
from .rabbitmq import free_port
from .s3_proxy import Answer, S3Proxy

PAGE = ROOT / "docs/many-sites.md"
TIMEOUT_S = 120


def block_with(language, words):
    [text] = [each for each in blocks(PAGE, language) if words in each]
    return text


def replaced(text, replacements):
    for old, new in replacements.items():
        assert old in text, f"the page no longer has {old}"
        text = text.replace(old, new)
    return text


class Sites:
    """`line` carries the site's broker connections, and `bucket` its requests. `owner` is a channel at the broker."""

    def __init__(self, node, s3, bellhop, folder):
        self.node, self.s3, self.folder, self.address = node, s3, folder, f"127.0.0.1:{free_port()}"
        self._ends = contextlib.ExitStack()
        self.line = self._ends.enter_context(Proxy(node.address))
        self.bucket = self._ends.enter_context(S3Proxy(s3.address))
        self.bucket.admit = self._allow_only_writes
        self.owner = self._ends.enter_context(amqp.connect(node.address, TIMEOUT_S)).channel()
        (folder / "age-key.pub").write_text(run_cli("keygen", folder / "age-key").stdout)
        self.site = self._sidecar(bellhop, "site", self.line.url, self.bucket.endpoint, {
            "127.0.0.1:5673": self.address, "0.0.0.0:9419": f"127.0.0.1:{free_port()}",
            "/var/lib/bellhop": str(folder / "site")})
        self.centre = self._sidecar(bellhop, "centre", node.url, s3.endpoint, {
            "broker:": "listen: [{ unix: {dir}/bellhop.sock }]\nbroker:"})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._ends.close()

    def _allow_only_writes(self, request):
        is_write = request.method in ("PUT", "POST") or request.method == "DELETE" and "uploadId=" in request.target
        if not (is_write and request.target.startswith(f"/{self.s3.bucket}/oslo/")):
            return Answer(403, "AccessDenied", "Access Denied")

    def _sidecar(self, bellhop, name, url, endpoint, more):
        text = replaced(block_with("yaml", f"# {name}.yaml"), {
            "amqps:": "amqp:", "rabbitmq.example.com": url.partition("://")[2], "acme-claims": self.s3.bucket,
            "/etc/bellhop": str(self.folder), **more})
        env = {"PASSWORD": "secret", "APP_PASSWORD": "app-secret", "AWS_ACCESS_KEY_ID": self.s3.access_key,
               "AWS_SECRET_ACCESS_KEY": self.s3.secret_key, "AWS_ENDPOINT_URL_S3": endpoint}
        daemon = bellhop(text, folder=self.folder / name, env=env, start=False)
        (daemon.folder / "intake.yaml").write_text(block_with("yaml", "# intake.yaml"))
        (daemon.folder / f"{name}.yaml").symlink_to(daemon.config_path)
        return daemon

    def run_block(self, words):
        """Runs the page's commands that have these words, in the site's folder."""
        done = run_commands(block_with("sh", words), self.node, self.site.folder, 3 * TIMEOUT_S)
        assert done.returncode == 0, done

    def prepare_broker(self):
        """What the page has its reader create, and then the page's commands."""
        self.node.add_user("oslo", "secret", "^$", "^$", "^$")
        self.node.add_user("centre", "secret")
        self.node.add_vhost("urgent")
        self.node.set_permissions("guest", vhost="urgent")
        with amqp.connect(self.node.address, TIMEOUT_S, vhost="urgent") as client:
            for channel, exchange, queue, key in ((self.owner, "events", "events", "#"),
                                                  (self.owner, "commands", "commands.oslo", "oslo"),
                                                  (client.channel(), "alarms", "alarms", "#")):
                channel.call("exchange.declare", exchange=exchange, type="topic", durable=True)
                channel.declare(queue, durable=True)
                channel.call("queue.bind", queue=queue, exchange=exchange, routing_key=key)
            channel.declare("commands.oslo", durable=True)  # in `urgent`
        self.run_block("--permissions")
        self.run_block("-p urgent")

    def connect(self, vhost="/"):
        """A service of the site."""
        return amqp.connect(self.address, TIMEOUT_S, username="app", password="app-secret", vhost=vhost)

    def send(self, exchange, key, *bodies, vhost="/"):
        with self.connect(vhost) as client:
            channel = client.channel()
            channel.call("confirm.select")
            for body in bodies:
                channel.publish(exchange, key, body)
            assert set(channel.confirms(len(bodies), timeout=TIMEOUT_S).values()) == {"ack"}

    def command(self, daemon, *words):
        return run_cli(*words, "--config", daemon.config_path, env=daemon.env, timeout=TIMEOUT_S)

    def cut(self):
        self.line.refuse()
        self.line.cut()
