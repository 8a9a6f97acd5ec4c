"""The journey of two messages through bellhop, each stage shown and checked. deploy/demo does the set-up and runs this.

A shop publishes a small order and a large one (with a scan of 2 MiB) to its local socket. It knows nothing of claims or routing
slips, and neither does the worker that validates orders: it is an ordinary consumer, which acknowledges. It fails
once, and the scan is stored once.
"""

import argparse
import hashlib
import json
import os
import pathlib
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path[:0] = [str(ROOT / "test"), str(ROOT / "deploy")]

import pika  # noqa: E402
import pika_unix  # noqa: E402
from support.rabbitmq import Node, free_port, wait_until  # noqa: E402

CONFIG = """\
listen:
  - unix: {dir}/bellhop.sock{tcp}
broker:
  url: {broker}
  username: guest
  password: guest
stores:
  claims: {{ {store} }}
claim_check: {{ store: claims, threshold: 64KiB, inline_fallback: 8MiB }}
pipelines:
  fulfilment:
    declare: true
    retry: [1s, 1m]
    advance: publish
    steps: [{{ name: validate, advance: ack }}, {later_steps}]
routes:
  - name: orders
    match: {{ exchange: orders, routing_key: "order.#" }}
    slip: {{ pipeline: fulfilment }}
"""
HTTP = 'http: { enabled: true, publish: [orders], consume: ["fulfilment.*"] }\n'

SMALL = b'{"order": 1, "item": "umbrella"}'
# 2 MiB that look like a scan and are the same in every run.
LARGE = hashlib.shake_256(b"scan of order 2").digest(2 << 20)

colour = sys.stdout.isatty()


def bold(text):
    return f"\033[1m{text}\033[0m" if colour else text


def stage(number, text):
    print(f"\n{bold(f'{number}. {text}')}", flush=True)


def line(label, value):
    print(f"   {label:<26} {value}", flush=True)


def check(what, is_true):
    """Every statement that the demo makes is checked; the first false one ends it."""
    print(f"   {'ok  ' if is_true else 'NOT '}{what}", flush=True)
    if not is_true:
        raise SystemExit(f"\nThe demo failed: {what}: not so.")


def digest(data):
    return hashlib.sha256(data).hexdigest()[:16]


def show(data):
    return repr(data) if len(data) < 80 else f"{len(data)} bytes, sha256 {digest(data)}..."


def take(channel, queue, count):
    """Takes `count` messages as a worker does: consume, acknowledge later."""
    taken = []
    for method, properties, body in channel.consume(queue, inactivity_timeout=60):
        if method is None:
            raise SystemExit(f"\nThe demo failed: no delivery from {queue} within 60 s.")
        taken.append((method, properties, body))
        if len(taken) == count:
            break
    return taken


def peek(node, queue, count):
    """What RabbitMQ itself holds: read on a direct connection, and left in the queue."""
    with pika.BlockingConnection(pika.URLParameters(node.url)) as direct:
        channel = direct.channel()
        taken = []
        for _ in range(count):
            taken.append(wait_until(lambda: (lambda got: got if got[0] else None)(channel.basic_get(queue)),
                                    what=f"a message in {queue}"))
        channel.basic_nack(taken[-1][0].delivery_tag, multiple=True, requeue=True)
    return taken


class FolderStore:
    """A filesystem store, and a look into it past bellhop."""

    def __init__(self, folder):
        self.path = folder / "claims"
        self.path.mkdir()
        self.config = f"type: filesystem, path: {self.path}, retention: 30d"
        self.shown = str(self.path)
        self.env = {}

    def objects(self):
        return {p.name: p.read_bytes() for p in self.path.iterdir() if not p.name.startswith(".")}

    def stop(self):
        pass


class BucketStore:
    """A bucket of a real S3 server, https with a private CA, and a look into it past bellhop."""

    PREFIX = "orders/"

    def __init__(self, folder):
        from support.s3 import S3rver, certificates
        (folder / "s3").mkdir()
        self.server = S3rver(folder / "s3", tls=certificates(folder / "s3" / "tls"))
        self.server.put(self.PREFIX + ".keep", b"")  # s3rver removes a prefix with its last object, and the probe's is the first
        # The keys come from the environment.
        self.config = f"type: s3, endpoint: '{self.server.endpoint}', bucket: {self.server.bucket}, prefix: {self.PREFIX}"
        self.shown = f"bucket '{self.server.bucket}' at {self.server.endpoint}, prefix '{self.PREFIX}'"
        self.env = {"AWS_ACCESS_KEY_ID": self.server.access_key, "AWS_SECRET_ACCESS_KEY": self.server.secret_key,
                    "AWS_CA_BUNDLE": str(self.server.ca)}

    def objects(self):
        return {name.removeprefix(self.PREFIX): self.server.get(name) for name in self.server.names(self.PREFIX)
                if not name.startswith(self.PREFIX + ".")}

    def stop(self):
        self.server.stop()


def journey(node, daemon_socket, store):
    stage(3, "The shop publishes two orders to its local socket (pika, unchanged, publisher confirms)")
    shop = pika_unix.connect(daemon_socket)
    channel = shop.channel()
    channel.confirm_delivery()
    for number, body in ((1, SMALL), (2, LARGE)):
        channel.basic_publish("orders", "order.new", body,
                              pika.BasicProperties(content_type="application/octet-stream", headers={"order": number}))
        line(f"order {number}", f"{show(body)} -> exchange 'orders', key 'order.new': confirmed")
    shop.close()

    stage(4, "What RabbitMQ holds (read on a direct connection, queue fulfilment.validate)")
    (m1, p1, b1), (m2, p2, b2) = peek(node, "fulfilment.validate", 2)
    for number, m, p, b in ((1, m1, p1, b1), (2, m2, p2, b2)):
        line(f"order {number}, routed to", f"exchange '{m.exchange}', key '{m.routing_key}'")
        line("  body", f"{len(b)} bytes: {b!r}")
        line("  delivery mode, id", f"{p.delivery_mode}, {p.message_id}")
        for k, v in sorted(p.headers.items()):
            line(f"  {k}", v)
    key = b2[3:].decode()
    check("the small order travels as it is", b1 == SMALL)
    check("the large one is a claim: AC 01 01 and the key of the object", b2[:3] == b"\xac\x01\x01")
    check("both carry a routing slip that stands at its first step",
          all(p.headers["x-acemq-route"] == "validate,dispatch" and p.headers["x-acemq-route-position"] == 0 for p in (p1, p2)))
    check("both are persistent and have a message id", all(p.delivery_mode == 2 and p.message_id for p in (p1, p2)))

    stage(5, "What the store holds")
    line("it is", store.shown)
    objects = store.objects()
    for name, contents in objects.items():
        line("object", name)
        line("  contents", f"{len(contents)} bytes, sha256 {digest(contents)}...")
    check("exactly one object, named by the key, with the original bytes", objects == {key: LARGE})

    stage(6, "An ordinary consumer on the socket takes fulfilment.validate")
    worker = pika_unix.connect(daemon_socket)
    channel = worker.channel()
    deliveries = take(channel, "fulfilment.validate", 2)
    for method, properties, body in deliveries:
        line(f"order {properties.headers['order']}", f"{show(body)}")
    by_number = {p.headers["order"]: (m, p, b) for m, p, b in deliveries}
    check("it got the original bytes of both", by_number[1][2] == SMALL and by_number[2][2] == LARGE)
    check("bellhop's own claim headers are gone", not any(k.startswith("bellhop-claim-") for k in by_number[2][1].headers))

    stage(7, "It fails on order 2 and nacks it: the message waits at the broker for the first delay of `retry`")
    nacked_at = time.monotonic()
    channel.basic_nack(by_number[2][0].delivery_tag)
    (by_number[2],) = take(channel, "fulfilment.validate", 1)
    waited = time.monotonic() - nacked_at
    method, properties, body = by_number[2]
    line("order 2", f"{show(body)}, {waited:.1f} s later")
    check("it came back after the delay, as attempt 2", waited > 0.9 and properties.headers["x-acemq-attempt"] == 2)
    check("with the same bytes, exchange and routing key",
          (body, method.exchange, method.routing_key) == (LARGE, "fulfilment", "validate"))

    stage(8, "It acknowledges both, and no more: with `advance: ack` that sends them to the next step")
    for method, properties, body in by_number.values():
        channel.basic_ack(method.delivery_tag)
        line(f"order {properties.headers['order']}", "acknowledged")
    worker.close()
    for m, p, b in peek(node, "fulfilment.dispatch", 2):
        line(f"order {p.headers['order']} in RabbitMQ", f"queue fulfilment.dispatch, {len(b)} bytes")
        for k, v in sorted(p.headers.items()):
            line(f"  {k}", v)
        check(f"order {p.headers['order']} stands at step 1 of the same run",
              p.headers["x-acemq-route-position"] == 1 and
              p.headers["x-acemq-route-id"] == by_number[p.headers["order"]][1].headers["x-acemq-route-id"])
    check("fulfilment.validate is empty: both inputs were acknowledged",
          wait_until(lambda: node.queues().get("fulfilment.validate") == 0, 120, "an empty queue"))

    stage(9, "The last step's worker consumes fulfilment.dispatch")
    worker = pika_unix.connect(daemon_socket)
    channel = worker.channel()
    for method, properties, body in take(channel, "fulfilment.dispatch", 2):
        line(f"order {properties.headers['order']}", show(body))
        check("the original bytes", body == (SMALL if properties.headers["order"] == 1 else LARGE))
        channel.basic_ack(method.delivery_tag)
    worker.close()
    check("the scan was stored once: the store still has that one object", store.objects() == {key: LARGE})
    check("all queues are empty", wait_until(lambda: not any(node.queues().values()), 120, "empty queues"))


def http_journey(node, bellhop, daemon_socket, store, folder):
    def shell(*command):
        print("   $ " + shlex.join(command), flush=True)
        return subprocess.run(command, cwd=folder, check=True, stdout=subprocess.PIPE, text=True, timeout=120).stdout

    stage(3, "The shop publishes two orders with curl")
    orders = {"small": SMALL, "large": LARGE * 10}  # more than RabbitMQ 4 takes
    for name, body in orders.items():
        (folder / name).write_bytes(body)
        status = shell("curl", "-sS", "-w", "%{http_code}", "--unix-socket", daemon_socket, "-X", "POST", "-T", name,
                       "-H", f"Amqp-Correlation-Id: {name}", "http://bellhop/v1/exchanges/orders/order.new")
        check(f"204, confirmed: {show(body)}", status == "204")
    claim = max((body for _, _, body in peek(node, "fulfilment.validate", 2)), key=len)
    check(f"RabbitMQ holds {len(claim)} bytes of the large one, the store its payload", store.objects() == {claim[3:].decode(): orders["large"]})

    stage(4, "The first step is a command that only reads. Its first attempt at each order fails with exit code 75")
    shell(bellhop, "work", "fulfilment.validate", "--socket", daemon_socket, "--limit", "4", "--", "sh", "-c",
          'test $BELLHOP_ATTEMPT = 2 || exit 75; cat >"validated.$AMQP_CORRELATION_ID"')
    for name, body in orders.items():
        check(f"the retry got {show(body)}", (folder / f"validated.{name}").read_bytes() == body)
    check("the next step's claim names the same object: the payload was stored once",
          claim in [body for _, _, body in peek(node, "fulfilment.shout", 2)] and len(store.objects()) == 1)

    stage(5, "The second step is twelve lines of shell")
    script = ROOT / "deploy" / "service.sh"
    print("\n".join("   | " + text for text in script.read_text().splitlines()))
    service = subprocess.Popen([script, "fulfilment.shout", daemon_socket], start_new_session=True, env={**os.environ, "TMPDIR": str(folder)})
    try:
        check("both results wait at the slip's next step", wait_until(lambda: node.queues()["fulfilment.dispatch"] == 2, 120, "two results"))
    finally:
        os.killpg(service.pid, signal.SIGTERM)
        service.wait()

    stage(6, "The last step is one command, run for each message")
    shell(bellhop, "work", "fulfilment.dispatch", "--socket", daemon_socket, "--limit", "2", "--", "sh", "-c", 'cat >"dispatched.$AMQP_CORRELATION_ID"')
    for name, body in orders.items():
        check(f"it got the second step's result: {show(body.upper())}", (folder / f"dispatched.{name}").read_bytes() == body.upper())
    check("all queues are empty", wait_until(lambda: not any(node.queues().values()), 120, "empty queues"))


def amqp10_journey(node, port, store):
    from proton import Message
    from proton.utils import BlockingConnection

    def connect():
        return BlockingConnection(f"amqp://app:secret@127.0.0.1:{port}", timeout=120, allowed_mechs="PLAIN")

    stage(3, "The shop sends two orders in AMQP 1.0 (Qpid Proton, unchanged)")
    orders = {1: SMALL, 2: LARGE * 10}  # more than RabbitMQ 4 takes
    shop = connect()
    sender = shop.create_sender("/exchanges/orders/order.new")
    for number, body in orders.items():
        sent = sender.send(Message(body, inferred=True, durable=True, subject="new order", properties={"order": number}))
        check(f"order {number}, {show(body)}, to /exchanges/orders/order.new: accepted", sent.remote_state == sent.ACCEPTED)
    shop.close()

    stage(4, "What RabbitMQ and the store hold")
    (_, _, small), (_, properties, claim) = peek(node, "fulfilment.validate", 2)
    line("order 2 in RabbitMQ", f"{len(claim)} bytes: {claim!r}")
    for name, value in sorted(properties.headers.items()):
        line(f"  {name}", value)
    check("the small order travels as it is", small == SMALL)
    check("the large one is a claim, and the store has its payload", store.objects() == {claim[3:].decode(): orders[2]})

    stage(5, "An ordinary receiver takes /queues/fulfilment.validate. It accepts order 1, and releases order 2")
    worker = connect()
    receiver = worker.create_receiver("/queues/fulfilment.validate", credit=10)
    check("it got order 1", receiver.receive().body == SMALL)
    receiver.accept()
    check(f"and order 2: {show(orders[2])}", receiver.receive().body == orders[2])
    released_at = time.monotonic()
    receiver.release(delivered=False)
    again = receiver.receive()
    waited = time.monotonic() - released_at
    check(f"order 2 came back {waited:.1f} s later, as attempt 2",
          waited > 0.9 and again.annotations["x-acemq-attempt"] == 2 and again.body == orders[2])
    receiver.accept()

    stage(6, "With `advance: ack`, each accept sent its order on to /queues/fulfilment.dispatch")
    receiver = worker.create_receiver("/queues/fulfilment.dispatch", credit=10)
    for number, body in orders.items():
        got = receiver.receive()
        check(f"order {number} stands at step 1, with its bytes and its subject",
              (got.properties["order"], got.annotations["x-acemq-route-position"], got.body, got.subject) == (number, 1, body, "new order"))
        receiver.accept()
    worker.close()
    check("the scan was stored once: the store still has that one object", len(store.objects()) == 1)
    check("all queues are empty", wait_until(lambda: not any(node.queues().values()), 120, "empty queues"))


def usage(node, socket_path, store, config):
    print(f"""
{bold('Everything is still running.')} Ctrl-C or SIGTERM ends it and removes it.

   the socket      {socket_path}   (AMQP; any user and password)
   RabbitMQ        {node.url}   (guest, guest)
   the store       {store.shown}
   configuration   {config}

   Publish to exchange 'orders', key 'order.new', on the socket; in Python for example:

       cd {ROOT}/deploy && /usr/bin/python3
       >>> import pika_unix; c = pika_unix.connect("{socket_path}"); ch = c.channel(); ch.confirm_delivery()
       >>> ch.basic_publish("orders", "order.new", b"x" * 1000000)
       >>> ch.basic_get("fulfilment.validate", auto_ack=True)
""", flush=True)


def main():
    parser = argparse.ArgumentParser(prog="deploy/demo", description="The main job of bellhop, shown and checked.")
    parser.add_argument("--bellhop", required=True, help=argparse.SUPPRESS)
    parser.add_argument("--keep", action="store_true", help="leave everything running, and say how to use it")
    parser.add_argument("--s3", action="store_true", help="the store is a bucket of an S3 server on this host, not a folder")
    protocol = parser.add_mutually_exclusive_group()
    protocol.add_argument("--http", action="store_true", help="publisher and workers speak HTTP")
    protocol.add_argument("--amqp10", action="store_true", help="they speak AMQP 1.0, and the broker is RabbitMQ 4")
    options = parser.parse_args()
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, lambda *_: sys.exit(1))

    folder = pathlib.Path(tempfile.mkdtemp(prefix="bellhop-demo-"))
    socket_path, log_path = folder / "bellhop.sock", folder / "bellhop.log"
    node = daemon = store = None
    try:
        stage(1, "A private RabbitMQ")
        node = Node.start(None if options.amqp10 else folder / "rabbitmq")  # RabbitMQ 4 sees only its own root
        line("listening at", node.address)
        store = BucketStore(folder) if options.s3 else FolderStore(folder)
        if options.s3:
            line("and an S3 server at", store.server.endpoint)

        stage(2, "bellhop, with this configuration")
        config = folder / "bellhop.yaml"
        later_steps = "shout, dispatch" if options.http else "dispatch"
        port = free_port()  # Proton opens no Unix sockets
        tcp = f"\n  - {{ tcp: {port}, users: {{ app: secret }} }}" if options.amqp10 else ""
        config.write_text(CONFIG.format(dir=folder, tcp=tcp, broker=node.url, store=store.config, later_steps=later_steps) +
                          (HTTP if options.http else ""))
        print("\n".join("   | " + text for text in config.read_text().splitlines()))
        with open(log_path, "wb") as log:
            # A signal to the whole group, as from Ctrl-C, would make the one below its second, which cuts the drain short.
            daemon = subprocess.Popen([options.bellhop, "run", "--config", str(config)], stdin=subprocess.DEVNULL, stderr=log, env={**os.environ, **store.env},
                                      start_new_session=True)
        wait_until(lambda: b"listening" in log_path.read_bytes() or daemon.poll() is not None, what="bellhop's start")
        check("bellhop listens", daemon.poll() is None)
        # The pipeline's exchange and queues are declared once a broker is reached.
        wait_until(lambda: b"pipelines declared" in log_path.read_bytes(), 120, "the declared pipeline")
        check("it has declared the pipeline's queues fulfilment.validate and fulfilment.dispatch",
              {"fulfilment.validate", "fulfilment.dispatch"} <= set(node.queues()))

        if options.http:
            http_journey(node, options.bellhop, str(socket_path), store, folder)
        elif options.amqp10:
            amqp10_journey(node, port, store)
        else:
            journey(node, str(socket_path), store)
        print(f"\n{bold('All of it is as it should be.')}", flush=True)
        if options.keep:
            usage(node, socket_path, store, config)
            try:
                threading.Event().wait()
            except (KeyboardInterrupt, SystemExit):  # Ctrl-C, SIGTERM
                print()
    except BaseException as error:
        if log_path.exists() and not isinstance(error, KeyboardInterrupt):
            print(f"\nbellhop's log:\n{log_path.read_text(errors='replace')[-5000:]}", file=sys.stderr)
        raise
    finally:
        if daemon is not None and daemon.poll() is None:
            daemon.terminate()
            try:
                daemon.wait(40)
            except subprocess.TimeoutExpired:
                daemon.kill()
                daemon.wait()
        if store is not None:
            store.stop()
        if node is not None:
            node.stop()
        shutil.rmtree(folder, ignore_errors=True)
    if daemon.returncode != 0:
        raise SystemExit(f"bellhop did not end well: exit code {daemon.returncode}")


if __name__ == "__main__":
    os.chdir(ROOT)
    main()
