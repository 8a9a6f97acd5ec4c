"""A worker of each kind. Each method takes the queue's next message and settles it:

    ack, retry, reject    as they say
    reply, publish        with a text as the result; `publish` copies all else of its input, as in the manual
    forward               publishes the input as it is
"""

import functools

from common import at, send
from letters import V0, V1
from support import amqp10, http, slips
from support.amqp10 import Composite, data, encode, message
from support.bellhop import run_cli
from support.plain_steps import reply
from support.retries import TIMEOUT_S, nack

HTTP, WORK = "HTTP", "work"
NEXT = "/exchanges/bellhop.next"
FRAME_BYTES_MAX = 1 << 17


class Clients:
    """A connection of each protocol, to a sidecar or else to the broker."""

    def __init__(self, site, daemon=None):
        self.site, self.daemon = site, daemon
        self.address = daemon.socket if daemon else site.node.address
        self.channel = site.channel(self.address)
        site.clients.append(amqp10.connect(self.address, site.vhost))
        self.session = site.clients[-1].session(allows_gaps=not daemon)

    def look(self, protocol, queue):
        """The next message, which stays in its queue."""
        if protocol == V1:
            session = self.session.connection.session(allows_gaps=not self.daemon)
            delivery = session.receiver(at(queue), credit=1).receive()
            session.end()
        else:
            channel = self.channel.client.channel()
            delivery = channel.get_wait(queue, no_ack=False)
            channel.close()
            assert len(delivery.headers_raw or b"") < FRAME_BYTES_MAX, "the headers fit no frame"
        return delivery

    def cli(self, command, *args):
        done = run_cli(command, "--config", self.daemon.config_path, *args, timeout=TIMEOUT_S)
        assert done.returncode == 0, f"{command}: {done.stderr}{done.stdout}"
        return done.stdout

    def close(self):
        """Fails if either connection was closed before."""
        self.session.connection.close()
        self.channel.close()
        self.channel.client.close()


class Amqp10Worker:
    def __init__(self, clients, queue):
        self.session = clients.session
        self.input = self.session.receiver(at(queue), credit=1).receive()

    def _settle(self, outcome, **fields):
        self.input.settle(outcome, **fields)
        self.input.link.detach()

    ack = functools.partialmethod(_settle, "accepted")
    retry = functools.partialmethod(_settle, "modified", delivery_failed=True)
    reject = functools.partialmethod(_settle, "rejected")

    def answer(self, address, result):
        send(self.session, address, result)
        self.ack()

    def reply(self, text):
        self.answer(self.input.properties.reply_to, message(text, content_type="text/plain"))

    def publish(self, text):
        fields = {**self.input.properties.fields, "content_type": "text/plain", "content_encoding": None}
        sections = {name: raw for name, _, raw in self.input.sections}
        head = sections["header"] + sections["message-annotations"] + encode(Composite("properties", **fields))
        self.answer(NEXT, head + sections.get("application-properties", b"") + data(text))

    def forward(self):
        self.answer(NEXT, self.input.raw)


class Amqp091Worker:
    def __init__(self, clients, queue):
        self.channel = clients.channel
        self.input = self.channel.get_wait(queue, no_ack=False)

    def ack(self):
        self.channel.ack(self.input.delivery_tag)

    def retry(self):
        nack(self.channel, self.input)

    def reject(self):
        nack(self.channel, self.input, requeue=False)

    def reply(self, text):
        reply(self.channel, self.input, text, content_type="text/plain")
        self._wait_confirm()
        self.ack()

    def publish(self, text):
        self.forward(text, content_type="text/plain", content_encoding=None)

    def forward(self, body=None, **changes):
        slips.hop(self.channel, self.input, self.input.body if body is None else body,
                  **{**self.input.properties, "headers": None, **changes})
        self._wait_confirm()

    def _wait_confirm(self):
        assert self.channel.wait_for(("basic.ack", "basic.nack")).name == "basic.ack", "the hop was refused"


class HttpWorker:
    def __init__(self, clients, queue):
        self.door = http.Door(clients.address)
        self.input = self.door.post(f"/v1/queues/{queue}/receive?wait=60s&lease=5m", timeout=TIMEOUT_S)
        assert self.input.status == 200, f"receive: {self.input.status} {self.input.body}"

    def _settle(self, verb, body=b"", headers=None):
        answer = self.door.post(f"/v1/leases/{self.input.headers['bellhop-lease']}/{verb}", body, headers,
                                timeout=TIMEOUT_S)
        assert answer.status == 204, f"{verb}: {answer.status} {answer.body}"

    ack = functools.partialmethod(_settle, "ack")
    retry = functools.partialmethod(_settle, "nack")
    reject = functools.partialmethod(_settle, "reject")
    reply = publish = functools.partialmethod(_settle, "next", headers={"Content-Type": "text/plain"})


class ShellWorker:
    """`bellhop work`. It parks where the others reject."""

    def __init__(self, clients, queue):
        self.clients, self.queue = clients, queue

    def _run(self, script, *options):
        self.clients.cli("work", self.queue, "--limit", 1, *options, "--", "sh", "-c", script)

    ack = functools.partialmethod(_run, "exit 0")
    retry = functools.partialmethod(_run, "exit 75")
    reject = functools.partialmethod(_run, "exit 65")

    def publish(self, text):
        path = self.clients.daemon.folder / "result"
        path.write_bytes(text)
        self._run(f"cat '{path}'", "-H", "Content-Type: text/plain")

    reply = publish


WORKERS = {V1: Amqp10Worker, V0: Amqp091Worker, HTTP: HttpWorker, WORK: ShellWorker}
