"""Lets real libraries close their connections in a backlog, side by side on one broker, and counts the messages."""

import collections
import contextlib
import os
import pathlib
import subprocess
import tempfile
import time
import uuid
from typing import NamedTuple

from generated.noise import NOISE_MIN, changes
from generated.trial import DIE_WITH_PARENT
from programs import HERE, NODE_MODULES

from support import amqp
from support.bellhop import Bellhop
from support.claims import Side
from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until

PLAIN_BYTES = 48 << 10  # a backlog of 240 is more than a client's socket holds
CLAIM_BYTES = 80 << 10  # above the default threshold
UNREAD_MAX = 200  # RabbitMQ sends a channel at least so many deliveries that nobody reads
STAGGER_S = 0.2  # between two closes, since many at once would slow each other down
COMMANDS = {
    "pika": ["/usr/bin/python3", HERE / "closing" / "with_pika.py"],
    "amqplib": ["node", HERE / "closing" / "amqplib.js"],
    "kombu": ["/usr/bin/python3", HERE / "closing" / "with_kombu.py"],
    "aio-pika": ["/usr/bin/python3", HERE / "closing" / "with_aio_pika.py"],
}


class Row(NamedTuple):
    library: str
    acks: str
    backlog: int
    work_s: float = 0.002
    has_idle_consumer: bool = False  # with no_ack, on a durable queue. The jobs then have a prefetch of 1


class Column(NamedTuple):
    claims: str = "none"
    has_alarm: bool = False
    may_write: bool = True

    def sizes(self, backlog):
        """One claim stands so far back that a sidecar has not read it when a no_ack consumer closes."""
        claims = {"none": [], "one": [backlog * 3 // 4], "every fifth": range(1, backlog, 5)}[self.claims]
        return tuple(CLAIM_BYTES if number in claims else PLAIN_BYTES for number in range(backlog))


ROWS = {
    **{f"{library} {acks}": Row(library, acks, backlog)
       for library in COMMANDS for acks, backlog in (("ack", 40), ("no_ack", 240))},
    "kombu no_ack, slow": Row("kombu", "no_ack", 240, work_s=0.025),
    "kombu ack, idle no_ack consumer": Row("kombu", "ack", 4, has_idle_consumer=True),
}
COLUMNS = {
    "plain": Column(),
    "claims": Column("every fifth"),
    "alarm": Column("one", has_alarm=True),
    "read-only": Column(may_write=False),
    "read-only+claims": Column("every fifth", may_write=False),
}


class Counts(NamedTuple):
    lost: int
    repeated: int
    parked: int
    close_s: float

    def __str__(self):
        return "{:4} {:8} {:6} {:7.1f}".format(*self)


def changed_counts(before, after):
    """The names of the counts in which two lists of runs differ. Messages are judged like the generated services'
    `lost`, and seconds like their `stop_s`."""
    def differs(name):
        like = "stop_s" if name.endswith("_s") else "lost"
        return changes(*([NOISE_MIN._replace(**{like: getattr(run, name)}) for run in runs]
                         for runs in (before, after)))

    return list(filter(differs, Counts._fields))


class Cell:
    """A client with its queue and its sidecar. `program` is None for a direct connection, and `env` is the sidecar's.

    The client prints `job ID BYTES` for each job that it handles. In its first job it waits for a line, without
    reading its socket. After that job it closes its connection, and prints `closed SECONDS`. With an idle consumer,
    it waits for another line before the close."""

    def __init__(self, row, column, program, has_spool=False, env=None):
        self.row, self.column, self.program, self.has_spool, self.env = row, column, program, has_spool, env
        self.queue, self.sizes = f"closes-{uuid.uuid4().hex}", column.sizes(row.backlog)
        self.side = self.sidecar = self.counts = None
        self.has_awaited_alarm = False  # its close ended only after the alarm
        self._client = self._output = self._wire = None

    def declare(self, broker, stack):
        self.side = Side(broker, self.queue, arguments={})
        if self.row.has_idle_consumer:
            self.side.channel.declare(self.queue + ".idle", durable=True)
        for queue in self.queue, self.side.parked, self.queue + ".idle":
            stack.callback(self.side.channel.call, "queue.delete", queue=queue)

    def start(self, rabbit, user, folder, store, stack):
        address = rabbit.upstream if self.program else rabbit.address
        if self.row.has_idle_consumer:
            self._wire = stack.enter_context(Proxy(address))
            address = self._wire.address
        if self.program:
            config = {"listen": [{"unix": "{socket}"}, {"tcp": f"127.0.0.1:{free_port()}"}],
                      "broker": {"url": f"amqp://{address}"}, "stores": {"claims": store}}
            if self.has_spool:
                config["broker"].update(username=user, password="guest")
                config["listen"][1]["anonymous"] = True
                config.update(spool={"path": f"{folder}/{self.queue}/spool"},
                              routes=[{"name": "all", "match": {"routing_key": "#"}, "durability": "spool"}])
            self.sidecar = Bellhop(config, folder=folder / self.queue, program=self.program, env=self.env)
            stack.callback(self.sidecar.kill)
            address = self.sidecar.tcp
        command = [*DIE_WITH_PARENT, *COMMANDS[self.row.library], f"amqp://{user}:guest@{address}", self.queue,
                   self.row.acks, str(self.row.work_s), *[self.queue + ".idle"] * self.row.has_idle_consumer]
        self._output = folder / f"{self.queue}.out"
        with self._output.open("w") as output:
            self._client = stack.enter_context(subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=output, stderr=subprocess.STDOUT, bufsize=0,
                env={**os.environ, "NODE_PATH": str(NODE_MODULES)}))
        stack.callback(self._client.kill)

    def await_backlog(self):
        """Returns when the client is in its first job, and the broker has sent the backlog."""
        wait_until(lambda: self._said("job") or self.has_ended(), 120, "the first job")
        assert not self.has_ended(), self._output.read_text()
        sent_min = 1 if self.row.has_idle_consumer else min(self.row.backlog, UNREAD_MAX)
        wait_until(lambda: self.side.count() <= self.row.backlog - sent_min, 120, "the backlog's delivery")

    def close(self):
        if self._wire:
            self._close_ahead_of_next_job()
        else:
            self._client.stdin.write(b"\n")

    def has_ended(self):
        return self._client.poll() is not None

    def count(self):
        """Empties the queues. A job with a wrong size, such as a claim without its payload, was not handled."""
        assert self._client.returncode == 0, f"{self.row}, {self.program}:\n{self._output.read_text()[-2000:]}"
        if self.sidecar:
            self.sidecar.stop()
        wait_until(lambda: not self.side.channel.call("queue.declare", queue=self.queue, passive=True).consumer_count,
                   120, "the consumer's end")
        handled = [number for number, size in self._said("job") if self.sizes[int(number)] == int(size)]
        parked = take_ids(self.side, self.side.parked)
        copies = collections.Counter(handled + parked + take_ids(self.side, self.queue))
        [[close_s]] = self._said("closed")
        self.counts = Counts(self.row.backlog - len(copies), copies.total() - len(copies), len(parked), float(close_s))

    def _close_ahead_of_next_job(self):
        """The ack makes the broker send the next job. The wire holds that until the close has begun."""
        self._wire.stall("down")
        self._client.stdin.write(b"\n")
        wait_until(lambda: self._wire.is_holding("down"), 120, "the next job")
        carried = self._wire.carried("up")
        self._client.stdin.write(b"\n")
        wait_until(lambda: self._wire.carried("up") > carried, 120, "the close")
        self._wire.resume()

    def _said(self, word):
        return [line.split()[1:] for line in self._output.read_text().splitlines() if line.startswith(word + " ")]


def take_ids(side, queue):
    if not side.exists(queue):
        return []
    count = side.count(queue)
    tag = side.channel.call("basic.consume", queue=queue, no_ack=True).consumer_tag
    ids = [side.channel.deliver().properties["message_id"] for _ in range(count)]
    side.channel.call("basic.cancel", consumer_tag=tag)
    return ids


def fill(rabbit, cells, store):
    """Cells with the same backlog share its publishes, which go through their own program."""
    groups = collections.defaultdict(list)
    for cell in cells:
        groups[cell.program, cell.sizes].append(cell)
    for (program, sizes), group in groups.items():
        key = group[0].queue
        for cell in group:
            cell.side.channel.call("queue.bind", queue=cell.queue, exchange="amq.direct", routing_key=key)
        with contextlib.ExitStack() as stack:
            config = {"broker": {"url": rabbit.url}, "stores": {"claims": store}}
            address = stack.enter_context(Bellhop(config, program=program)).socket if program else rabbit.address
            channel = stack.enter_context(contextlib.closing(amqp.connect(address, timeout=120))).channel()
            channel.call("confirm.select")
            for number, size in enumerate(sizes):
                channel.publish("amq.direct", key, bytes(size), message_id=str(number))
            assert set(channel.confirms(len(sizes)).values()) == {"ack"}


@contextlib.contextmanager
def alarm(rabbit):
    rabbit.block()
    try:
        yield
    finally:
        rabbit.unblock()


def run(rabbit, cells, alarm_s=12):
    """Gives each cell its counts. If one has an alarm, all have it, until `alarm_s` after the last close began."""
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="bellhop-")))
        (folder / "claims").mkdir()
        store = {"type": "filesystem", "path": str(folder / "claims")}
        reader = folder.name
        rabbit.add_user(reader, "guest", configure="", write="")
        stack.callback(rabbit.delete_user, reader)
        broker = stack.enter_context(amqp.connect(rabbit.address, timeout=120))
        for cell in cells:
            cell.declare(broker, stack)
        fill(rabbit, cells, store)
        for cell in cells:
            cell.start(rabbit, "guest" if cell.column.may_write else reader, folder, store, stack)
        for cell in cells:
            cell.await_backlog()
        has_alarm = any(cell.column.has_alarm for cell in cells)
        with alarm(rabbit) if has_alarm else contextlib.nullcontext():
            for cell in cells:
                time.sleep(STAGGER_S)
                cell.close()
            deadline = time.monotonic() + alarm_s
            while has_alarm and time.monotonic() < deadline and not all(map(Cell.has_ended, cells)):
                time.sleep(0.1)
            for cell in cells:
                cell.has_awaited_alarm = has_alarm and not cell.has_ended()
        wait_until(lambda: all(map(Cell.has_ended, cells)), 120, "the end of the closes", pause_s=0.1)
        for cell in cells:
            cell.count()
