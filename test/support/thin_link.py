"""A site behind a thin link, which the kernel shapes. It needs root, `ip` and `tc`.

    site ── router ── far side ··· relays ··· the servers on this host's loopback

These are three network namespaces without a route to anywhere else. The router has the queues, as at a real site: a
queue on the sender's own device would slow the sender down before any packet is lost.
"""

import contextlib
import ctypes
import json
import os
import socket
import subprocess
import threading

CLONE_NEWNET = 0x40000000
FAR_HOST = "127.2.0.2"
LIBC = ctypes.CDLL(None, use_errno=True)


def checked(result):
    if result != 0:
        raise OSError(ctypes.get_errno(), "cannot use a network namespace: " + os.strerror(ctypes.get_errno()))


def current_namespace():
    return open("/proc/thread-self/ns/net", "rb")


@contextlib.contextmanager
def entered(namespace=None):
    """Moves this thread into a namespace, or a new one. Its new sockets, threads and processes stay there."""
    with current_namespace() as home:
        checked(LIBC.setns(namespace.fileno(), CLONE_NEWNET) if namespace else LIBC.unshare(CLONE_NEWNET))
        try:
            yield
        finally:
            checked(LIBC.setns(home.fileno(), CLONE_NEWNET))


def run_in(namespace, script):
    with entered(namespace):
        return subprocess.run(["sh", "-ec", script], env={"PATH": os.environ["PATH"] + ":/usr/sbin"}, check=True,
                              stdout=subprocess.PIPE, text=True).stdout


def pass_on(source, target):
    with contextlib.suppress(OSError):
        while piece := source.recv(1 << 16):
            target.sendall(piece)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_RDWR)


class ThinLink:
    """Each direction carries `kbit` a second, and queues packets for up to `queue_ms`."""

    def __init__(self, kbit, queue_ms=200):
        self._sockets, self._namespaces = [], []
        for _ in range(3):
            with entered():
                self._namespaces.append(current_namespace())
        self._site, self._router, self._far = self._namespaces
        for each in self._namespaces:
            # The rest of 127/8 is then free for the link.
            run_in(each, """ip link set lo up; ip address del 127.0.0.1/8 dev lo; ip address add 127.0.0.1/16 dev lo
                            echo 1 >/proc/sys/net/ipv4/conf/all/route_localnet
                            echo 1 >/proc/sys/net/ipv4/ip_forward""")
        for end, device, net in (self._site, "downlink", "127.1.0"), (self._far, "uplink", "127.2.0"):
            namespace = f"/proc/{os.getpid()}/fd/{end.fileno()}"
            run_in(self._router, f"""ip link add {device} type veth peer name wan netns {namespace}
                                     ip address add {net}.1/24 dev {device} scope global; ip link set {device} up""")
            run_in(end, f"""ip address add {net}.2/24 dev wan scope global; ip link set wan gso_max_segs 1 up
                            ip route add 127.0.0.0/8 via {net}.1""")
        self.shape(kbit, queue_ms)

    def shape(self, kbit, queue_ms=200):
        bucket = f"tbf rate {kbit}kbit burst 10kb latency {queue_ms}ms"
        for device in "uplink", "downlink":
            run_in(self._router, f"tc qdisc replace dev {device} root {bucket}")

    @contextlib.contextmanager
    def silent(self):
        """The router drops every packet, and tells nobody."""
        run_in(self._router, "echo 0 >/proc/sys/net/ipv4/ip_forward")
        try:
            yield
        finally:
            run_in(self._router, "echo 1 >/proc/sys/net/ipv4/ip_forward")

    def site(self):
        """A context in which this thread's new sockets and processes belong to the site."""
        return entered(self._site)

    def across(self, port):
        """Lets the site reach a port of this host through the link. Returns the address to use."""
        return self._relay(self._far, FAR_HOST, port)

    def beside(self, port):
        """The same without the link, so the address is 127.0.0.1 with that port."""
        return self._relay(self._site, "127.0.0.1", port)

    def carried_bytes(self, direction):
        """All that has crossed the link "up" from the site, or "down" to it, with the packets' headers."""
        return json.loads(run_in(self._router, f"tc -json -statistics qdisc show dev {direction}link"))[0]["bytes"]

    def _relay(self, namespace, host, port):
        with entered(namespace):
            listener = socket.create_server((host, port))
        self._sockets.append(listener)

        def accept():
            with contextlib.suppress(OSError):
                while True:
                    ends = listener.accept()[0], socket.create_connection(("127.0.0.1", port))
                    self._sockets += ends
                    for source, target in ends, ends[::-1]:
                        source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                        threading.Thread(target=pass_on, args=(source, target), daemon=True).start()
        threading.Thread(target=accept, daemon=True).start()
        return f"{host}:{port}"

    def __enter__(self):
        return self

    def __exit__(self, *_):
        for each in self._sockets:
            with each, contextlib.suppress(OSError):
                each.shutdown(socket.SHUT_RDWR)
        for each in self._namespaces:
            each.close()
