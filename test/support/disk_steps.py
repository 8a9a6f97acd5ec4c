"""Stops a daemon before each flush, link and removal (disk_steps.c).

    steps = DiskSteps(tmp_path); daemon = bellhop(config, env=steps.env)
    with steps.watched(daemon, lambda call, path, name: ...):    # "flush", "link" or "unlink"
        ...

The function runs in a thread of its own, for one step at a time. `path` is a link in /proc to the flushed file, or to
the folder of `name`.
"""

import contextlib
import pathlib
import socket
from concurrent.futures import ThreadPoolExecutor

from .gate import SUPPORT, preloaded


class DiskSteps:
    def __init__(self, folder):
        self._address = folder / "steps"
        self.env = {**preloaded(SUPPORT / "disk_steps.c", folder), "BELLHOP_TEST_STEPS": str(self._address)}

    @contextlib.contextmanager
    def watched(self, daemon, on_step):
        def serve():
            with listener:
                while True:
                    with listener.accept()[0] as step:
                        said = step.recv(4200).decode()
                        if said == "end":
                            return
                        if said:
                            call, fd, name = said.split(" ", 2)
                            on_step(call, pathlib.Path(f"/proc/{daemon.pid}/fd/{fd}"), name)

        listener = socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET)
        listener.bind(str(self._address))
        listener.listen()
        with ThreadPoolExecutor(1) as pool:
            served = pool.submit(serve)
            try:
                yield
            finally:
                with socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET) as end, contextlib.suppress(OSError):
                    end.connect(str(self._address))
                    end.send(b"end")
                self._address.unlink()
            served.result()
