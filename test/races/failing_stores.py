"""A directory and a bucket that fail or stall for a while, and then recover by themselves."""

import threading

from support.s3_proxy import UNAVAILABLE, Answer, S3Proxy


class FailingStore:
    """A subclass has settings(), read(name), _begin(how) and _end(). A new fault replaces the one before it."""

    def __init__(self):
        self.timer = None

    def fail(self, how, milliseconds):
        """`how` is "fails", "refuses", "stalls writes" or "stalls reads"."""
        self.mend()
        self._begin(how)
        self.timer = threading.Timer(milliseconds / 1000, self._end)
        self.timer.start()

    def mend(self):
        if self.timer:
            self.timer.cancel()
            self.timer.join()
        self._end()

    def close(self):
        self.mend()


class FailingDirectory(FailingStore):
    """It fails like a mount that has vanished."""

    def __init__(self, folder, gate):
        super().__init__()
        self.path, self.away, self.gate = folder / "claims", folder / "away", gate
        self.path.mkdir()

    def settings(self):
        return {"type": "filesystem", "path": str(self.path)}

    def read(self, name):
        return (self.path / name).read_bytes()

    def _begin(self, how):
        if how.startswith("stalls"):
            self.gate.close(call="fsync" if how == "stalls writes" else "pread")
        else:
            self.path.rename(self.away)

    def _end(self):
        self.gate.open()
        if self.away.exists():
            self.away.rename(self.path)


class FailingBucket(FailingStore):
    def __init__(self, server):
        super().__init__()
        self.server, self.proxy, self.is_mended = server, S3Proxy(server.address), threading.Event()

    def settings(self):
        return self.server.store(endpoint=self.proxy.endpoint, probe=False)

    def read(self, name):
        status, _, body = self.server.client.request("GET", f"/{self.server.bucket}/{name}")
        if status != 200:
            raise FileNotFoundError(f"{name}: {status}")
        return body

    def close(self):
        super().close()
        self.proxy.close()

    def _begin(self, how):
        self.is_mended = is_mended = threading.Event()

        def rule(request):
            if how == ("stalls writes" if request.method == "PUT" else "stalls reads"):
                is_mended.wait()
            return {"fails": UNAVAILABLE, "refuses": Answer(403, "AccessDenied")}.get(how)
        self.proxy.rule = rule

    def _end(self):
        self.proxy.rule = None
        self.proxy.requests.clear()
        self.is_mended.set()
