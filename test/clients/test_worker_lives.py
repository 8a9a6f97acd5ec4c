"""Every client library serves each kind of step, retries, fails for good, and outlives two restarts of its sidecar.

A library's worker takes an address and queues. For each delivery it prints the body, and reads what to do:

    ack, nack, reject   settle it; only nack requeues
    reply               publish the body and a "+" to reply_to, and acknowledge
    an exchange         publish the body and a "+" there, with the input's headers and bellhop-ack
"""

import contextlib
import os
import select
import signal
import subprocess
from typing import NamedTuple

import pytest
from programs import BUILD, HERE, NODE_MODULES, PLUGINS, PROGRAMS
from supervisor import JAVA

from support.rabbitmq import TIME_FACTOR, free_port, wait_until
from support.retries import TIMEOUT_S
from support.runs import Tracked

PYTHON = ["/usr/bin/python3", "-B"]
NEXT, RETRY, FAIL = "bellhop.next", "bellhop.retry", "bellhop.fail"
# The test kills the sidecar while the handler runs, and starts it again. The handler then ends as its next call does.
KILL = "kill"
# The library consumes again after that handler, beside it, or instead of it, by ending its thread.
AFTER, BESIDE, INSTEAD = "after", "beside", "instead"


class Order(NamedTuple):
    acts: list  # one for each delivery
    end: str = "ship"  # the queue where it arrives
    failed_step: str | None = None


STEPS = [{"name": "reserve", "advance": "ack", "undo": True}, {"name": "charge", "advance": "reply"},
         {"name": "pack", "advance": "publish"}]
ORDERS = {"good": Order(["ack", "reply", NEXT]),
          "late": Order(["nack", "ack", "nack", "reply", RETRY, NEXT]),
          "dead": Order(["nack", "nack"], "reserve.dlq"),
          "rejected": Order(["ack", "reject", "ack"], "failed", "charge"),
          "exhausted": Order(["ack", "reply", RETRY, RETRY, "ack"], "failed", "pack"),
          "refused": Order(["ack", "reply", FAIL, "ack"], "failed", "pack")}
INTERRUPTED = {"in-ack": Order([KILL, "ack", "reply", NEXT]),
               "in-reply": Order(["ack", KILL, "reply", NEXT]),
               "in-hop": Order(["ack", "reply", KILL, NEXT])}
CLAIMS, CLAIM_BYTES = {"late", "rejected", "in-hop"}, 1024  # these orders travel through the store


class Library(NamedTuple):
    command: list
    recovery: str = AFTER
    keys: dict = {}  # of the pipeline
    steps: list = STEPS
    orders: dict = ORDERS
    interrupted: dict = INTERRUPTED


LIBRARIES = {
    "java-amqp-client": Library([*JAVA[:-1], "StepWorker"], BESIDE),
    "python-pika": Library([*PYTHON, HERE / "python_pika" / "worker.py"]),
    "python-aio-pika": Library([*PYTHON, HERE / "python_aio_pika" / "worker.py"]),
    "python-kombu": Library([*PYTHON, HERE / "python_kombu" / "worker.py"]),
    "node-amqplib": Library(["node", HERE / "node_amqplib" / "worker.js"], BESIDE),
    "node-rabbitmq-client": Library(["node", HERE / "node_rabbitmq_client" / "worker.js"]),
    "node-cloudamqp": Library(["node", HERE / "node_cloudamqp" / "worker.js"], BESIDE),
    "ruby-bunny": Library(["ruby", HERE / "ruby_bunny" / "worker.rb"], INSTEAD),
    "php-amqplib": Library(["php", "-d", "display_errors=stderr", HERE / "php_amqplib" / "worker.php"]),
    "php-extension": Library(["php", "-d", "display_errors=stderr", HERE / "php_extension" / "worker.php"]),
    "go-amqp091": Library([BUILD / "go_amqp091_worker"]),
    # It cannot read 64-bit integers, such as the slip's position.
    "perl-anyevent": Library(["perl", HERE / "perl_anyevent" / "worker.pl"], keys={"text_headers": True}),
    "erlang-amqp-client": Library(["env", f"ERL_LIBS={PLUGINS}", "escript",
                                   HERE / "erlang_amqp_client" / "worker.escript"]),
    # Its commands show no properties, so they can neither reply nor hop. They fail as a crashing worker does: the first
    # time is free, and the last attempt is granted again only if the one before ended otherwise.
    "amqp-tools": Library([HERE / "amqp_tools" / "worker.sh"], steps=STEPS[:1],
                          orders={"good": Order(["ack"]), "late": Order(["nack", "nack", "ack"]),
                                  "dead": Order(["nack"] * 4, "reserve.dlq")},
                          interrupted={"in-ack": Order([KILL, "ack"])}),
    "c-librabbitmq": Library([BUILD / "c_librabbitmq_worker"]),
}


class Life(contextlib.ExitStack):
    """A library's worker and its sidecar. Another sidecar starts the runs and reads their ends."""

    def __init__(self, site, bellhop, store, name):
        super().__init__()
        self.site, self.library = site, LIBRARIES[name]
        self.line = Tracked(site, bellhop, *self.library.steps, "ship", retry=["10ms"], track=False,
                            config={"stores": {"claims": {"type": "filesystem", "path": str(store)}},
                                    "claim_check": {"threshold": CLAIM_BYTES}}, **self.library.keys)
        self.queues = [self.line.queue(step["name"]) for step in [*self.library.steps, {"name": "reserve.undo"}]]
        tcp = f"127.0.0.1:{free_port()}"
        self.sidecar = self.line.sidecar("worker", listen=[{"unix": "{socket}"}, {"tcp": tcp, "anonymous": True}])
        address = tcp if PROGRAMS[name].transport == "tcp" else self.sidecar.socket
        self.worker = self.enter_context(subprocess.Popen(
            [*self.library.command, address, *self.queues], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0,
            start_new_session=True, env={**os.environ, "NODE_PATH": str(NODE_MODULES)}))
        self.callback(os.killpg, self.worker.pid, signal.SIGKILL)

    def has_consumers(self, count):
        return all(self.site.direct.call("queue.declare", queue=queue, passive=True).consumer_count == count
                   for queue in self.queues)

    def unsettled(self):
        names = ", ".join(f'<<"{queue}">>' for queue in self.queues)
        return int(self.site.node.eval(
            f'lists:sum([Count || Name <- [{names}], '
            f'{{ok, Queue}} <- [rabbit_amqqueue:lookup(rabbit_misc:r(<<"{self.site.vhost}">>, queue, Name))], '
            '{_, Count} <- rabbit_amqqueue:info(Queue, [messages])]).'))

    def restart_sidecar(self, ending, held=0, is_awaited=True):
        # An input is acknowledged after its hop, so an earlier step could otherwise run again.
        wait_until(lambda: self.unsettled() == held, TIMEOUT_S, "the earlier acknowledgements")
        self.sidecar.process.send_signal(ending)
        assert self.sidecar.wait() == (0 if ending == signal.SIGTERM else -ending)
        wait_until(lambda: self.has_consumers(0), TIMEOUT_S, "the end of the consumers")
        self.sidecar.restart()
        if is_awaited:
            wait_until(lambda: self.has_consumers(1), TIMEOUT_S, "the worker's recovery")

    def next_body(self, what):
        assert select.select([self.worker.stdout], [], [], TIMEOUT_S * TIME_FACTOR)[0], f"no delivery for {what}"
        return self.worker.stdout.readline().decode().rstrip("\n")

    def answer(self, act):
        self.worker.stdin.write(f"{act}\n".encode())

    def serve(self, name, order):
        body = name.ljust(CLAIM_BYTES, ".") if name in CLAIMS else name
        self.line.start(body.encode())
        for number, act in enumerate(order.acts):
            assert self.next_body(f"act {number} of {name}") == body, (name, number)
            if act == KILL:
                self.restart_sidecar(signal.SIGKILL, held=1, is_awaited=self.library.recovery != AFTER)
                if self.library.recovery != INSTEAD:
                    self.answer(order.acts[number + 1])
            else:
                self.answer(act)
            body += "+" * (act in ("reply", NEXT))
        self.site.wait_count(self.line.queue(order.end), 1)
        end = self.line.channel.get_wait(self.line.queue(order.end), no_ack=True)
        assert (end.body.decode(), end.headers.get("bellhop-failed-step")) == (body, order.failed_step)


def test_every_library_has_a_worker():
    assert set(LIBRARIES) == set(PROGRAMS)


@pytest.mark.parametrize("library", LIBRARIES)
def test_a_workers_life(site, bellhop, tmp_path, library):
    with Life(site, bellhop, tmp_path, library) as life:
        orders = life.library.orders
        for name, order in orders.items():
            life.serve(name, order)
        life.restart_sidecar(signal.SIGTERM)
        for name, order in {**life.library.interrupted, **orders}.items():
            life.serve(name, order)
        wait_until(lambda: life.unsettled() == 0, TIMEOUT_S, "the last acknowledgement")
    assert not [order.end for order in orders.values() if site.count(life.line.queue(order.end))]
