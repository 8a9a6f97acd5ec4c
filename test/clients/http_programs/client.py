"""One request by requests, with its adapter for Unix sockets. ../test_http_clients.py says what the arguments are."""

import sys
import urllib.parse

import requests_unixsocket

address, method, target, file, *lines = sys.argv[1:]
headers = dict(line.split(": ", 1) for line in lines)
base = "http+unix://" + urllib.parse.quote(address, safe="") if address.startswith("/") else "http://" + address
body = source = open(file, "rb") if file else None
if headers.pop("Transfer-Encoding", None):
    body = iter(lambda: source.read(1 << 16), b"")
session = requests_unixsocket.Session()
session.trust_env = False
answer = session.request(method, base + target, data=body, headers=headers, stream=True)
print(f"HTTP/1.1 {answer.status_code}", *(f"{name}: {value}" for name, value in answer.headers.items()), sep="\n", file=sys.stderr)
sys.stdout.buffer.writelines(answer.iter_content(1 << 20))
