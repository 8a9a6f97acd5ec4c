"""The broker and the two proxies that a run compares: each private to the run, on free loopback ports, in its own folder."""

import atexit
import os
import shutil
import subprocess
import sys
import tempfile
import time

from . import processes

RABBITMQ_SERVER = "/usr/lib/rabbitmq/bin/rabbitmq-server"
SUPPORT = os.path.join(os.path.dirname(__file__), "..", "..", "support")


class Broker:
    """A RabbitMQ node of its own name, data folder and port mapper. Its schedulers do not spin, or they would take the CPU that is
    being measured."""

    def __init__(self, folder, management=False, settings=""):
        """`settings`: more lines of rabbitmq.conf."""
        self.folder = os.path.join(folder, "rabbitmq")
        self.port, epmd_port, distribution_port, management_port = processes.free_ports(4)
        self.management = f"tcp:127.0.0.1:{management_port}" if management else None
        self.endpoint = f"tcp:127.0.0.1:{self.port}"
        self.log_path = os.path.join(self.folder, "console.log")
        for name in ("home", "mnesia", "log"):
            os.makedirs(os.path.join(self.folder, name))
        environment = self._environment(epmd_port, distribution_port, settings)
        # Started here rather than by the node, which would leave it behind.
        processes.start(["epmd", "-address", "127.0.0.1", "-port", str(epmd_port)],
                        os.path.join(self.folder, "epmd.log"), env=environment)
        processes.wait_until(lambda: processes.accepts(f"tcp:127.0.0.1:{epmd_port}"), "epmd")
        self.process = processes.start([RABBITMQ_SERVER], self.log_path, env=environment)
        processes.wait_until(self._is_up, "RabbitMQ", self.process, self.log_path)

    def _is_up(self):
        with open(self.log_path, errors="replace") as log:
            return "Server startup complete" in log.read()

    def _environment(self, epmd_port, distribution_port, settings):
        def write(name, text):
            path = os.path.join(self.folder, name)
            with open(path, "w") as file:
                file.write(text)
            return path

        os.chmod(write("home/.erlang.cookie", "bellhopbench"), 0o400)
        plugins = ""
        if self.management:
            plugins = "rabbitmq_management"
            settings += f"management.tcp.ip = 127.0.0.1\nmanagement.tcp.port = {self.management.rpartition(':')[2]}\n"
        quiet = "+sbwt none +sbwtdcpu none +sbwtdio none"
        return {
            "PATH": os.environ["PATH"],
            "LANG": "C.UTF-8",
            "HOME": os.path.join(self.folder, "home"),
            "RABBITMQ_NODENAME": f"bench{os.getpid()}@localhost",
            "RABBITMQ_CONFIG_FILE": write(
                "rabbitmq.conf", f"listeners.tcp.1 = 127.0.0.1:{self.port}\nlog.console = true\nlog.file = false\n{settings}"),
            "RABBITMQ_CONF_ENV_FILE": "/dev/null",
            "RABBITMQ_MNESIA_BASE": os.path.join(self.folder, "mnesia"),
            "RABBITMQ_LOG_BASE": os.path.join(self.folder, "log"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": write("enabled_plugins", f"[{plugins}].\n"),
            "RABBITMQ_PID_FILE": os.path.join(self.folder, "pid"),
            "RABBITMQ_DIST_PORT": str(distribution_port),
            "ERL_EPMD_ADDRESS": "127.0.0.1",
            "ERL_EPMD_PORT": str(epmd_port),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": f"-kernel inet_dist_use_interface {{127,0,0,1}} {quiet}",
        }

    def version(self):
        with open(self.log_path, errors="replace") as log:
            for line in log:
                if "Starting RabbitMQ" in line:
                    return line.split("Starting RabbitMQ", 1)[1].split()[0]
        return "?"


class Broker4(Broker):
    """RabbitMQ 4.3, in the tests' Debian root."""

    management = None

    def __init__(self):
        if os.geteuid() != 0:
            raise RuntimeError("RabbitMQ 4.3 runs in a Debian root of its own: use sudo")
        root = subprocess.run([os.path.join(SUPPORT, "later_rabbitmq"), "4.3"], stdout=subprocess.PIPE, text=True,
                              check=True).stdout.strip()
        self.folder = tempfile.mkdtemp(prefix="bellhop-bench-", dir=os.path.join(root, "tmp"))
        atexit.register(shutil.rmtree, self.folder, ignore_errors=True)
        self.log_path, output_path = (os.path.join(self.folder, name) for name in ("console.log", "output"))

        def port():
            with open(output_path) as output:
                address = output.readline()
            return address.startswith("127.0.0.1:") and address.endswith("\n") and int(address.partition(":")[2])

        self.process = processes.start([sys.executable, "-B", *self._program()], output_path, stdin=subprocess.PIPE,
                                       env={**os.environ, "BELLHOP_TEST_RABBITMQ_ROOT": root})
        processes.wait_until(port, "RabbitMQ 4.3", self.process, output_path, patience_s=120)
        self.port = port()
        self.endpoint = f"tcp:127.0.0.1:{self.port}"

    def _program(self):
        return [os.path.join(SUPPORT, "rabbitmq.py"), self.folder]


class Cluster4(Broker4):
    """Three such nodes. Clients use the first, which so leads every queue."""

    def _program(self):
        return [os.path.join(os.path.dirname(__file__), "three_nodes.py")]


class Proxy:
    """A program in front of the broker, with a Unix socket and a TCP port."""

    def __init__(self, folder, name):
        self.name = name
        self.folder = tempfile.mkdtemp(prefix=f"{name}-", dir=folder)
        self.log_path = os.path.join(self.folder, "log")
        self.unix = "unix:" + os.path.join(self.folder, "socket")
        self.tcp_port = processes.free_ports(1)[0]
        self.tcp = f"tcp:127.0.0.1:{self.tcp_port}"

    def launch(self, command):
        """Returns once a connection is taken on both sockets; `ready_ms` is the time to the first."""
        started = time.monotonic()
        self.process = processes.start(command, self.log_path)
        while not processes.accepts(self.unix):
            if self.process.poll() is not None or time.monotonic() > started + 20:
                with open(self.log_path, errors="replace") as log:
                    raise RuntimeError(f"{self.name} does not accept:\n{log.read()}")
            time.sleep(0.0005)
        self.ready_ms = (time.monotonic() - started) * 1000
        processes.wait_until(lambda: processes.accepts(self.tcp), self.name, self.process, self.log_path)

    @property
    def pid(self):
        return self.process.pid

    def stop(self):
        processes.stop(self.process)
        shutil.rmtree(self.folder)


class HAProxy(Proxy):
    """HAProxy in TCP mode, one process in the foreground, otherwise as Debian's package comes."""

    def __init__(self, folder, broker, name="haproxy", extra=""):
        super().__init__(folder, name)
        path = os.path.join(self.folder, "haproxy.cfg")
        with open(path, "w") as file:
            file.write(f"""\
{extra}defaults
  mode tcp
  timeout connect 5s
  timeout client 1h
  timeout server 1h
listen broker
  bind 127.0.0.1:{self.tcp_port}
  bind unix@{self.unix.removeprefix("unix:")}
  server broker 127.0.0.1:{broker.port}
""")
        self.launch(["haproxy", "-db", "-f", path])


class BareProxy(Proxy):
    """The least that makes or restores the claims of a store's folder: client/offload.cpp or client/restore.cpp."""

    def __init__(self, bench, mode, store):
        super().__init__(bench.folder, mode)
        command = bench.client.command(mode, [bench.broker.endpoint, self.unix], directory=store, window=4)
        self.process = processes.start(command, self.log_path)
        processes.wait_until(lambda: processes.accepts(self.unix), self.name, self.process, self.log_path)


BELLHOP_STAMPS = {
    # Every message is relayed as it came.
    "forward": "stamp: { delivery_mode: keep, message_id: keep }\n",
    # What a bellhop does when nothing is said: delivery mode and message id are filled in.
    "stamp": "",
    # A route stamps a routing slip as well.
    "slip": """\
pipelines:
  bench-pipeline:
    advance: publish
    steps: [one, two, three]
routes:
  - name: bench
    match: { exchange: bench-start }
    slip: { pipeline: bench-pipeline }
""",
}


class Bellhop(Proxy):
    """A bellhop without store; `stamps` is a key of BELLHOP_STAMPS, `extra` more configuration, `wrapper` a command that runs it.
    `logs_in`: it has the broker's credentials."""

    def __init__(self, folder, broker, binary, stamps, name=None, extra="", wrapper=(), logs_in=False):
        super().__init__(folder, name or "bellhop-" + stamps)
        path = os.path.join(self.folder, "bellhop.yaml")
        with open(path, "w") as file:
            file.write(f"""\
listen:
  - unix: {self.unix.removeprefix("unix:")}
  - tcp: 127.0.0.1:{self.tcp_port}
    {"anonymous: true" if logs_in else ""}
broker:
  url: amqp://{"guest:guest@" if logs_in else ""}127.0.0.1:{broker.port}
{BELLHOP_STAMPS[stamps]}{extra}""")
        self.launch([*wrapper, binary, "run", "--config", path])


def bellhop_with_store(bench, store=None):
    """The folder of a filesystem store, new unless it is given, and a fresh bellhop with that store."""
    store = store or tempfile.mkdtemp(prefix="store-", dir=bench.folder)
    extra = f"stores:\n  claims: {{ type: filesystem, path: {store} }}\nclaim_check: {{ store: claims }}\n"
    return store, Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-store", extra)
