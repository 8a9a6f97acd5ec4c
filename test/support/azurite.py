"""Azurite, Microsoft's emulator of Azure Storage, on loopback, and a client of its own to look into its containers.

    with Azurite(folder) as server:
        stores = {"archive": server.store(prefix="a/")}   # a `type: azure` entry for bellhop's configuration
        server.names("a/"), server.get("a/KEY")

It checks account keys, shared access signatures and checksums. Of a bearer token it checks the times, the issuer and
the audience, and only over TLS. npm's packages are in build/azurite (test/run installs them).
"""

import base64
import contextlib
import email.utils
import hmac
import http.client
import json
import os
import pathlib
import re
import ssl
import subprocess
import urllib.parse

from .bellhop import ROOT
from .s3 import NODE

ACCOUNT = "bellhoptests"
KEY = base64.b64encode(bytes(range(64, 128))).decode()
VERSION = "2021-08-06"


def signed(text):
    return base64.b64encode(hmac.digest(base64.b64decode(KEY), text.encode(), "sha256")).decode()


class Azurite:
    """`tls`: (certificate file, key file, CA file)."""

    container = "claims"

    def __init__(self, folder, tls=None, port=0):
        self.folder, self.tls, self.port = pathlib.Path(folder), tls, port
        self.ca = tls[2] if tls else None
        self.start()
        try:
            self.make_container(self.container)
        except BaseException:
            self.stop()
            raise

    def start(self):
        options = {"directory": str(self.folder / "blobs"), "port": self.port}
        if self.tls:
            options |= {"cert": str(self.tls[0]), "key": str(self.tls[1])}
        environment = {**os.environ, "NODE_PATH": str(ROOT / "build/azurite/node_modules"),
                       "AZURITE_ACCOUNTS": f"{ACCOUNT}:{KEY}"}
        log_path = self.folder / "azurite.log"
        with open(log_path, "ab") as log:
            self.process = subprocess.Popen([*NODE, str(ROOT / "test/support/azurite/serve.js"), json.dumps(options)],
                                            env=environment, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
        line = self.process.stdout.readline()
        assert line, f"Azurite did not start: {log_path.read_text()[-2000:]}"
        self.port = int(line)
        self.address = f"127.0.0.1:{self.port}"
        self.origin = f"{'https' if self.tls else 'http'}://{self.address}"
        self.endpoint = f"{self.origin}/{ACCOUNT}"

    def stop(self):
        self.process.kill()
        self.process.communicate()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def store(self, endpoint=None, **keys):
        """`endpoint`: a proxy's, without the account. `key=None` leaves the key out."""
        store = {"type": "azure", "endpoint": f"{endpoint or self.origin}/{ACCOUNT}", "account": ACCOUNT,
                 "container": self.container, "key": KEY, **keys}
        return {name: value for name, value in store.items() if value is not None}

    def sas(self, permissions="rwdl", expiry="2999-01-01T00:00:00Z"):
        """A service SAS for the container."""
        fields = [permissions, "", expiry, f"/blob/{ACCOUNT}/{self.container}", "", "", "", VERSION, "c", *[""] * 7]
        return urllib.parse.urlencode(
            {"sv": VERSION, "sr": "c", "sp": permissions, "se": expiry, "sig": signed("\n".join(fields))})

    def request(self, method, path, query=(), body=b"", **fields):
        """(status, headers, body). `fields` are x-ms headers without that beginning."""
        path = f"/{ACCOUNT}/{urllib.parse.quote(path)}"
        fields |= {"date": email.utils.formatdate(usegmt=True), "version": VERSION}
        headers = {"x-ms-" + name.replace("_", "-"): value for name, value in sorted(fields.items())}
        text = "\n".join([method, "", "", str(len(body) or ""), *[""] * 8, *(f"{k}:{v}" for k, v in headers.items()),
                          f"/{ACCOUNT}{path}", *(f"{k}:{v}" for k, v in sorted(query))])
        headers["authorization"] = f"SharedKey {ACCOUNT}:{signed(text)}"
        if self.tls:
            context = ssl.create_default_context(cafile=self.ca)
            connection = http.client.HTTPSConnection(self.address, context=context, timeout=120)
        else:
            connection = http.client.HTTPConnection(self.address, timeout=120)
        with contextlib.closing(connection):
            target = path + ("?" + urllib.parse.urlencode(query) if query else "")
            connection.request(method, target, body or None, headers)
            answer = connection.getresponse()
            return answer.status, dict(answer.getheaders()), answer.read()

    def expect(self, status, *request, **options):
        answer = self.request(*request, **options)
        assert answer[0] == status, answer
        return answer[2]

    def make_container(self, container):
        self.expect(201, "PUT", container, [("restype", "container")])

    def names(self, prefix=""):
        """The names of the first 5,000 blobs under the prefix."""
        query = [("restype", "container"), ("comp", "list"), *([("prefix", prefix)] if prefix else [])]
        return sorted(re.findall(r"<Name>([^<]*)</Name>", self.expect(200, "GET", self.container, query).decode()))

    def get(self, name):
        return self.expect(200, "GET", f"{self.container}/{name}")

    def put(self, name, body):
        self.expect(201, "PUT", f"{self.container}/{name}", body=body, blob_type="BlockBlob")

    def delete(self, name):
        self.expect(202, "DELETE", f"{self.container}/{name}")
