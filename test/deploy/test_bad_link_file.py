"""The file of docs/spool.md for a site with a bad link does what the page says. Only its addresses are replaced."""

import re

from support import amqp
from support.admin import Admin
from support.backlog import state
from support.bellhop import run_cli
from support.documents import ROOT, blocks
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until
from support.s3 import S3rver

TIMEOUT_S = 120
ATTACHMENT = b"an attachment " * 100_000


def test_the_site_publishes_through_a_cut_link(bellhop, rabbit, name, tmp_path):
    [text] = [each for each in blocks(ROOT / "docs/spool.md", "yaml") if "when: always" in each]
    name, address, site = name(), f"127.0.0.1:{free_port()}", tmp_path / "site"
    site.mkdir()
    (site / "age-key.pub").write_text(run_cli("keygen", site / "age-key").stdout)
    rabbit.add_user(name, "secret")
    (tmp_path / "bucket").mkdir()
    with (S3rver(tmp_path / "bucket") as s3, Proxy(rabbit.address) as to_broker, Proxy(s3.address) as to_bucket,
          amqp.connect(rabbit.address) as owner):
        for old, new in {"127.0.0.1:5673": address, "/var/lib/bellhop": str(site), "acme-claims": s3.bucket,
                         "amqps://rabbitmq.example.com": to_broker.url, "username: site": f"username: {name}",
                         "exchange: attachments": f"exchange: {name}", "/etc/bellhop": str(site)}.items():
            assert old in text
            text = text.replace(old, new)
        env = {"PASSWORD": "secret", "AWS_ACCESS_KEY_ID": s3.access_key, "AWS_SECRET_ACCESS_KEY": s3.secret_key,
               "AWS_ENDPOINT_URL_S3": f"http://{to_bucket.address}"}
        setup = owner.channel()
        setup.call("exchange.declare", exchange=name, type="fanout", auto_delete=True)
        setup.declare(name, durable=True, arguments={"x-expires": 600_000})
        setup.call("queue.bind", queue=name, exchange=name)

        daemon = bellhop(text, folder=site, env=env, start=False)
        examined = run_cli("doctor", "-c", daemon.config_path, env=env, timeout=TIMEOUT_S)
        assert examined.returncode == 0 and not re.search("default threshold|fallback", examined.stdout), examined
        daemon.start()
        amqp.connect(address, TIMEOUT_S, username="site", password="secret").close()
        for link in to_broker, to_bucket:
            link.refuse()
            link.cut()

        with amqp.connect(address, TIMEOUT_S, username="site", password="secret") as client:
            channel = client.channel()
            channel.call("confirm.select")
            for exchange, body in (name, ATTACHMENT), ("", b"an event"):
                channel.publish(exchange, name, body)
                assert channel.wait_for(("basic.ack", "basic.nack")).name == "basic.ack"
        assert (state(daemon)["waiting_for_upload"], state(daemon)["waiting_for_broker"]) == (1, 1)
        wait_until(lambda: not Admin(daemon.admin_socket).status()["stores"][0]["works"], TIMEOUT_S, "a failed store")
        assert Admin(daemon.admin_socket).get("/readyz").status == 200

        consumer = bellhop({"stores": {"claims": s3.store(encrypt={"identities": [f"${{file:{site}/age-key}}"]})}})
        with amqp.connect(consumer.socket, TIMEOUT_S) as client:
            channel = client.channel()
            channel.call("basic.consume", queue=name, no_ack=True)
            for link, expected in (to_broker, b"an event"), (to_bucket, ATTACHMENT):
                link.accept()
                assert channel.deliver(timeout=TIMEOUT_S).body == expected
        wait_until(lambda: state(daemon)["bytes"] == 0 and not any((site / "spool/local-payloads").iterdir()),
                   TIMEOUT_S,
                   "an empty spool")
