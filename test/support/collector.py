"""A receiver of OTLP over HTTP on loopback. It keeps what it gets, and answers as the test says.

    with Collector() as collector:
        bellhop({"traces": {"endpoint": collector.url}, ...})
        collector.wait_spans(3)
"""

import collections
import http.server
import json
import threading

from .rabbitmq import wait_until
from .retries import TIMEOUT_S

Request = collections.namedtuple("Request", "path headers body")
Span = collections.namedtuple("Span", "trace id parent name began_ns ended_ns attributes error links resource scope")


def values_of(attributes):
    return {each["key"]: int(value) if kind == "intValue" else value
            for each in attributes for kind, value in each["value"].items()}


def spans_of(body):
    return [Span(span["traceId"], span["spanId"], span.get("parentSpanId"), span["name"],
                 int(span["startTimeUnixNano"]), int(span["endTimeUnixNano"]), values_of(span["attributes"]),
                 span["status"]["message"] if span.get("status", {}).get("code") == 2 else None,
                 [(link["traceId"], link["spanId"]) for link in span.get("links", [])],
                 values_of(resource["resource"]["attributes"]), scope["scope"]["name"])
            for resource in json.loads(body)["resourceSpans"] for scope in resource["scopeSpans"]
            for span in scope["spans"]]


def response(status, body=b"{}", **headers):
    lines = [f"HTTP/1.1 {status} -", "content-type: application/json", f"content-length: {len(body)}",
             *(f"{name.replace('_', '-')}: {value}" for name, value in headers.items())]
    return "\r\n".join(lines).encode() + b"\r\n\r\n" + body


class Collector:
    """`answer(request)` returns the bytes to send back, or None to stay silent. Without it, all spans are taken."""

    def __init__(self, port=0):
        self.answer, self.requests, self.taken, self.spans = None, [], [], []
        self._hung_up = threading.Event()
        collector = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_POST(self):
                collector._serve(self)

        self._server = http.server.ThreadingHTTPServer(("127.0.0.1", port), Handler)
        self._server.handle_error = lambda *_: None  # a sender may give up at any time
        self.url = f"http://127.0.0.1:{self._server.server_port}"
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    @staticmethod
    def _body_of(handler):
        if "content-length" in handler.headers:
            return handler.rfile.read(int(handler.headers["content-length"]))
        body = b""
        while size := int(handler.rfile.readline(), 16):
            body += handler.rfile.read(size + 2)[:-2]
        handler.rfile.readline()
        return body

    def _serve(self, handler):
        request, answer = Request(handler.path, handler.headers, self._body_of(handler)), self.answer
        self.requests.append(request)
        if answer is None:
            self.taken.append(request.body)
            self.spans += spans_of(request.body)
            handler.wfile.write(response(200))
            return
        handler.close_connection = True
        if (raw := answer(request)) is None:
            self._hung_up.wait()
        else:
            handler.wfile.write(raw)

    def wait_spans(self, count):
        wait_until(lambda: len(self.spans) >= count, TIMEOUT_S, f"{count} spans")
        return list(self.spans)

    def hang_up(self):
        """Closes the connections of the requests that got no answer."""
        self._hung_up.set()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.hang_up()
        self._server.shutdown()
        self._server.server_close()
