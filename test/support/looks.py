"""What the tests of the commands' queue reader share."""

import json
import subprocess

from .bellhop import Bellhop, binary, run_cli
from .retries import ERROR, TIMEOUT_S

UNLIMITED = 2**31 - 1
LONG = 300  # more than a command copies to keep the order


def ids(count, begin=0):
    return [f"m{number}" for number in range(begin, begin + count)]


def reason_of(name):
    return ("no stock", "bank is down", "bad address")[int(name[1:]) % 3]


class Letters:
    """The queue `dead`, whose messages a replay sends to `target`."""

    def __init__(self, site, folder, kind="quorum", limit=None, policy=None, arguments=None):
        self.site, self.folder = site, folder
        self.target, self.dead = site.queue(), site.name("dead")
        if policy is not None:
            site.set_policy(f"^{self.dead}$", {"delivery-limit": policy})
        site.direct.declare(self.dead, durable=True, arguments={
            "x-queue-type": kind, **({} if limit is None else {"x-delivery-limit": limit}), **(arguments or {})})
        self.configure()

    def configure(self, username="guest", **keys):
        broker = {"url": f"{self.site.node.url}/{self.site.vhost}", "username": username, "password": "guest"}
        self.keys = {"broker": broker, **keys}
        self.config = Bellhop(self.keys, folder=self.folder / "commands", start=False).config_path

    def put(self, names, queue=None, exchange="", **properties):
        channel = self.site.channel(self.site.node.address)
        for name in names:
            channel.publish(exchange, queue or self.dead, name.encode(), message_id=name,
                            headers={ERROR: reason_of(name)}, **properties)
        channel.confirms(len(names), timeout=TIMEOUT_S)

    def poison(self, names, limit):
        """They reach another queue's delivery limit, whose count RabbitMQ 4.3 carries over. Returns that queue."""
        before = self.site.count(self.dead)
        source = self.site.queue("quorum", f"source{names[0]}", **{
            "x-delivery-limit": limit, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.dead})
        self.put(names, source)
        worker = self.site.channel(self.site.node.address)
        worker.call("basic.consume", queue=source)
        for _ in range(len(names) * (limit + 1)):
            worker.send("basic.reject", delivery_tag=worker.deliver().delivery_tag, requeue=True)
        self.site.wait_count(self.dead, before + len(names))
        worker.close()
        return source

    def words(self, command, *words):
        place = {"where": ["--queue"], "replay": [] if "--to" in words else ["--to", f"/{self.target}"]}
        return [command, *place.get(command, []), self.dead, *map(str, words), "--config", self.config]

    def run(self, *words, code=0):
        done = run_cli(*self.words(*words), timeout=4 * TIMEOUT_S)
        assert code in (None, done.returncode), done
        return done

    def json(self, *words, code=0):
        return json.loads(self.run(*words, "--json", code=code).stdout)

    def start(self, *words, **options):
        return subprocess.Popen([binary(), *self.words(*words)],
                                **{"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True, **options})

    def drain(self, queue=None):
        """The messages' ids, in their order. A command has ended, so nothing needs to be waited for."""
        channel = self.site.channel(self.site.node.address)
        channel.call("basic.qos", prefetch_count=65535)
        count = self.count(queue)
        channel.call("basic.consume", queue=queue or self.dead, no_ack=True)
        return [channel.deliver().properties["message_id"] for _ in range(count)]

    def count(self, queue=None):
        """A busy quorum queue answers with 0."""
        return next(filter(None, (self.site.count(queue or self.dead) for _ in range(20))), 0)
