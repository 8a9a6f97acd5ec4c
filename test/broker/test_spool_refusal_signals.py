"""`status` and `spool list` name the exchange and the cause of spooled messages that the broker does not take."""

import pytest

from support import amqp
from support.admin import Admin
from support.backlog import command, config_for, listed, message, state, wait_for, write_spool
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S


def named(admin):
    return [each for each in admin.status()["problems"] if (each["kind"], each["subject"]) == ("spooling", "spool")]


@pytest.mark.parametrize("when", ["always", "outage"])
def test_each_refused_exchange_is_named_for_as_long_as_its_messages_wait(site, bellhop, name, tmp_path, when):
    user, good, full, port = name("site"), name("good"), name("full"), free_port()
    site.node.add_user(user, "secret", write="^amq[.](default|topic)$", vhost=site.vhost)
    site.direct.declare(good, durable=True)
    site.direct.declare(full, durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    addresses = [("amq.direct", "a"), ("amq.direct", "b"), ("amq.fanout", ""), ("", full), ("", good)]
    write_spool(tmp_path / "spool", [message(key, b"event", exchange, site.vhost) for exchange, key in addresses])
    with Proxy(site.node.address) as link:
        daemon = bellhop(config_for(
            tmp_path / "spool", {"url": f"{link.url}/{site.vhost}", "username": user, "password": "secret"},
            {"when": when}, routes=[{"name": "all", "durability": "spool"}], admin={"tcp": f"127.0.0.1:{port}"}))
        admin = Admin(daemon.admin_socket)

        def assert_named():
            nacked, direct, fanout = named(admin)
            assert "the default exchange" in nacked["text"] and f"routing key '{full}'" in nacked["details"][0]
            assert "'amq.direct'" in direct["text"] and "'amq.fanout'" in fanout["text"]
            assert "403" in direct["text"] and "ACCESS_REFUSED" in direct["details"][0]
            return {(each["exchange"], each["routing_key"]): each.get("refusal") for each in listed(daemon)}

        wait_for(daemon, waiting=4)
        wait_until(lambda: len(named(admin)) == 3, TIMEOUT_S, "the three refusals")
        with amqp.connect(daemon.socket, TIMEOUT_S, vhost=site.vhost) as client:
            channel = client.channel()
            channel.call("confirm.select")
            for count in range(2, 6):
                channel.publish("", good, b"event")
                channel.expect("basic.ack")
                site.wait_count(good, count)
                refusals = assert_named()
        assert "'amq.direct'" in refusals["amq.direct", "b"] and "basic.nack" in refusals["", full]
        assert command(daemon, "list").stdout.count("ACCESS_REFUSED") == 3
        public = Admin(("127.0.0.1", port)).status()["spool"]["vhosts"][0]["refusals"]
        assert len(public) == 3 and user not in str(public) and full not in str(public)

        command(daemon, "drop", "3")
        wait_until(lambda: len(named(admin)) == 2, TIMEOUT_S, "the end of the dropped message's refusal")
        link.refuse()
        link.cut()
        daemon.wait_log("spool is not forwarded")
        assert len(state(daemon)["vhosts"][0]["refusals"]) == 2, "a cut link hides no refusal"
        command(daemon, "drop", "4")
        assert "nacked" not in [each["cause"] for each in state(daemon)["vhosts"][0]["refusals"]]
        site.node.set_permissions(user, vhost=site.vhost)
        site.direct.call("queue.bind", queue=good, exchange="amq.direct", routing_key="a")
        site.direct.call("queue.bind", queue=good, exchange="amq.direct", routing_key="b")
        link.accept()
        wait_for(daemon, waiting=0)
        assert named(admin) == []
    site.node.delete_user(user)
