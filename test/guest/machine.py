"""A running guest. It has Debian's kernel, so NFS, SMB, netem and a kubelet work there whatever the host is.

    with Guest(outside={5672: rabbit.port}) as guest:   # in the guest, outside:5672 is that loopback port of the host
        guest.put(binary(), "/usr/bin/bellhop")
        port = guest.port()                             # on the host, 127.0.0.1:port is the guest's ADDRESS:port
        guest.write("/root/a.yaml", "...")
        pid = guest.start("bellhop run --config a.yaml", log="a.log")
        guest.run("cat a.log").stdout

The guest reaches nothing but the ports in `outside`, and changes no file of the host. Several can run at once. Its
processor is emulated and slow, so keep brokers and clients outside, and count round trips rather than seconds.
"""

import contextlib
import json
import pathlib
import shlex
import shutil
import socket
import subprocess
import tempfile
import uuid

from support.rabbitmq import TIME_FACTOR, free_port, wait_until

from . import agent
from .disk import boot_files

# The script `boot` has these addresses too.
ADDRESS, OUTSIDE = "10.0.2.15", "10.0.2.100"
KERNEL_ARGUMENTS = ("root=/dev/vda rw console=ttyS0 quiet panic=-1 net.ifnames=0 mitigations=off no_timer_check "
                    "nowatchdog cryptomgr.notests init=/usr/bin/tini -- /boot/init")


class Guest:
    def __init__(self, outside=None, memory="2G", ports=64):
        files = boot_files()
        self.folder = pathlib.Path(tempfile.mkdtemp(prefix="bellhop-guest-"))
        for name in ("boot", "agent.py"):
            shutil.copy(pathlib.Path(__file__).with_name(name), self.folder)
        self.agent_port, *self._ports = (free_port() for _ in range(ports + 1))
        with open(self.folder / "console", "w") as console:
            self.process = subprocess.Popen([
                "setpriv", "--pdeathsig=KILL", "qemu-system-x86_64", "-nodefaults", "-no-reboot", "-display", "none",
                "-serial", "stdio", "-machine", "q35,accel=tcg", "-cpu", "Nehalem", "-smp", "1", "-m", memory,
                "-kernel", files / "kernel", "-initrd", files / "initrd", "-append", KERNEL_ARGUMENTS,
                "-drive", f"file={files}/disk,format=raw,if=virtio,snapshot=on", "-nic", self._network(outside or {}),
                "-virtfs", f"local,path={self.folder},mount_tag=share,security_model=none,readonly=on",
            ], stdin=subprocess.DEVNULL, stdout=console, stderr=console)
        try:
            wait_until(self._has_booted, 600, "the guest's start", pause_s=0.5)
        except BaseException:
            self.close()
            raise

    def _network(self, outside):
        inward = {self.agent_port: agent.PORT, **{port: port for port in self._ports}}
        return ",".join([
            "user,model=virtio-net-pci,ipv6=off,restrict=on",
            *(f"hostfwd=tcp:127.0.0.1:{host}-{ADDRESS}:{guest}" for host, guest in inward.items()),
            # socat's standard error is the connection too, so its log must go elsewhere.
            *(f"guestfwd=tcp:{OUTSIDE}:{guest}-cmd:socat -lf/dev/null -b65536 - TCP:127.0.0.1:{host},,nodelay"
              for guest, host in outside.items())])

    def _has_booted(self):
        console = (self.folder / "console").read_text(errors="replace")
        assert self.process.poll() is None, console[-4000:]
        return agent.READY in console

    def port(self):
        """An unused port that leads into the guest. qemu accepts a connection even if nothing listens there."""
        return self._ports.pop()

    def run(self, script, check=True, timeout=300):
        """Runs `bash -e` as root in /root. Returns a CompletedProcess whose stdout has stderr as well. Thread-safe."""
        with socket.create_connection(("127.0.0.1", self.agent_port), timeout * TIME_FACTOR) as connection:
            connection.sendall(json.dumps(script).encode() + b"\n")
            with connection.makefile() as answer:
                code, output = json.loads(answer.readline())
        assert not check or code == 0, f"{script}: {code}\n{output[-4000:]}"
        return subprocess.CompletedProcess(script, code, output)

    def start(self, command, log):
        """Starts a command in the background, and returns its process id."""
        return int(self.run(f"{command} >{log} 2>&1 & echo $!").stdout)

    def write(self, path, text):
        self.run(f"mkdir -p {pathlib.Path(path).parent}; printf %s {shlex.quote(text)} >{path}")

    @contextlib.contextmanager
    def shared(self, file):
        """Yields a path at which the guest can read a file of the host."""
        copy = shutil.copy(file, self.folder / uuid.uuid4().hex)
        yield f"/share/{copy.name}"
        copy.unlink()

    def put(self, file, path):
        with self.shared(file) as source:
            self.run(f"cp {source} {path}")

    def close(self):
        self.process.kill()
        self.process.wait()
        shutil.rmtree(self.folder)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
