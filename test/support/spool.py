"""What the tests of the spool share: a daemon whose broker can be taken away.

    it = spooling({...config...})    # the fixture of conftest.py
    up = it.publisher()              # a client; publishes to the default exchange with key it.queue may be spooled
    it.broker_leaves()
    ...
    it.broker_returns()
    it.take(3)                       # the next three messages, as the broker has them
"""

from . import publishing
from .admin import Admin
from .proxy import Proxy
from .rabbitmq import wait_until

MARK = "x-bellhop-spooled"


class Spooling:
    """.daemon, .proxy, .admin, .path (the spool's), .direct (a channel at the broker), .queue (its route spools), .plain (a queue without a route).
    A config without `routes` gets the one for .queue. `options` are Bellhop's."""

    def __init__(self, bellhop, node, broker, name, path, config=None, **options):
        self.proxy, self.path = Proxy(node.upstream), path
        self.queue, self.plain = name("spooled"), name("plain")
        self.direct = publishing.declare(broker, self.queue, durable=True)
        self.direct.declare(self.plain, durable=True)
        config = dict(config or {})
        config["broker"] = {"url": self.proxy.url, "username": "guest", "password": "guest", **config.get("broker", {})}
        config["spool"] = {"path": str(path), **config.get("spool", {})}
        config.setdefault("routes", [{"name": "kept", "match": {"exchange": "", "routing_key": "spooled.#"}, "durability": "spool"}])
        self.daemon = bellhop(config, **options)
        self.admin = Admin(self.daemon.admin_socket)

    def publisher(self, **options):
        return publishing.publisher(self.daemon, **options)

    def sessions_at_broker(self):
        return [each["at_broker"] for each in self.admin.status()["sessions"]]

    def broker_leaves(self):
        """Returns when every session knows it."""
        self.proxy.refuse()
        self.proxy.cut()
        self.proxy.resume()
        wait_until(lambda: not any(self.sessions_at_broker()), what="sessions without a broker")

    def broker_returns(self, wait=True):
        self.proxy.accept()
        if wait:
            wait_until(lambda: all(self.sessions_at_broker()), what="all sessions at the broker")

    def take(self, count, queue=None):
        return [self.direct.get_wait(queue or self.queue) for _ in range(count)]


def during_outage(it):
    it.publisher().client.close()
    it.broker_leaves()
    return it


def allow_one_connection(rabbit, user):
    rabbit.eval(f'ok = rabbit_auth_backend_internal:set_user_limits(<<"{user}">>, #{{<<"max-connections">> => 1}}, '
                '<<"test">>).')
