"""`bellhop work --post` as a process, and a web service whose answers a test chooses.

    service = WebService(answer(503), answer(204))      # the last answer repeats
    with service.listening(), Posting(door, queue, service.url, "-n", 1) as work:
        assert work.outcomes() == ["done"]
    service.requests[0].headers["content-type"]

An answer is bytes, or a function that gets the request and returns bytes. No bytes close the connection.
"""

import contextlib
import json
import os
import socket
import socketserver
import subprocess
import tempfile
import threading
import types

from .bellhop import SANITIZER, binary
from .rabbitmq import TIME_FACTOR, free_port, wait_until


def answer(status, body=b"", *headers):
    lines = [f"HTTP/1.1 {status} Whatever", f"Content-Length: {len(body)}", *headers, "", ""]
    return "\r\n".join(lines).encode() + body


class WebService:
    def __init__(self, *answers, tls=None):
        """`tls` is an ssl.SSLContext."""
        self.answers, self.tls, self.requests = list(answers), tls, []
        self.port = free_port()
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}/jobs"

    @contextlib.contextmanager
    def listening(self):
        server = _Server(("127.0.0.1", self.port), lambda connection, *_: self._serve(connection))
        threading.Thread(target=server.serve_forever, args=[0.02], daemon=True).start()
        try:
            yield self
        finally:
            server.shutdown()
            server.server_close()

    def wait_requests(self, count):
        wait_until(lambda: len(self.requests) >= count, what=f"{count} requests")

    def _serve(self, connection):
        with contextlib.suppress(OSError), contextlib.ExitStack() as stack:
            if self.tls:
                connection = stack.enter_context(self.tls.wrap_socket(connection, server_side=True))
            stream = stack.enter_context(connection.makefile("rb"))
            first = stream.readline().decode().strip()
            if not first:  # work only wanted to know whether it can connect
                return
            lines = []
            while line := stream.readline().decode("latin-1").strip():
                lines.append(line.split(":", 1))
            headers = {name.lower(): value.strip() for name, value in lines}
            request = types.SimpleNamespace(line=first, headers=headers, connection=connection,
                                            body=stream.read(int(headers["content-length"])))
            chosen = self.answers.pop(0) if len(self.answers) > 1 else self.answers[0]
            self.requests.append(request)
            connection.sendall(chosen(request) if callable(chosen) else chosen)


class _Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = daemon_threads = True
    request_queue_size = socket.SOMAXCONN


def hang(request):
    """An answer that waits until work closes the connection."""
    return request.connection.recv(1)


class Posting:
    """For `with`, which ends the process."""

    def __init__(self, door, queue, url, *options, env=None):
        self._output, self._errors = tempfile.TemporaryFile(), tempfile.TemporaryFile()
        self.process = subprocess.Popen(
            [binary(), "work", queue, "--socket", door.address, "--json", "--post", url, *map(str, options)],
            stdout=self._output, stderr=self._errors, env={**os.environ, **(env or {})})

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        errors = self.errors
        self._output.close()
        self._errors.close()
        print(errors)  # pytest shows it after a failure
        assert not SANITIZER.search(errors)

    @staticmethod
    def _text_of(file):
        return os.pread(file.fileno(), 1 << 24, 0).decode()

    @property
    def errors(self):
        return self._text_of(self._errors)

    @property
    def output(self):
        return self._text_of(self._output)

    def outcomes_so_far(self):
        return [json.loads(line)["outcome"] for line in self.output.split("\n")[:-1]]

    def outcomes(self, exit_code=0, timeout=60):
        """Waits for the process to end."""
        assert self.process.wait(timeout * TIME_FACTOR) == exit_code
        return self.outcomes_so_far()

    def wait_error(self, text):
        wait_until(lambda: text in self.errors, what=f"'{text}' in the output of work")
