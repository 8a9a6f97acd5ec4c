"""The handler of docs/without-sidecar.md, with boto3 and messages that a sidecar has published."""

import base64
import functools
import os

import boto3
import pytest

from support.documents import ROOT, blocks
from support.retries import publish
from support.s3 import REGION


def test_the_function_reads_every_plain_body_and_refuses_the_rest(site, bellhop, plain_s3rver, monkeypatch):
    s3, queue, got = plain_s3rver, site.queue(), []
    monkeypatch.setattr(boto3, "client", functools.partial(
        boto3.client, endpoint_url=s3.endpoint, region_name=REGION, aws_access_key_id=s3.access_key,
        aws_secret_access_key=s3.secret_key))
    [code], function = blocks(ROOT / "docs/without-sidecar.md", "python"), {"process": got.append}
    exec(code.replace("acme-claims", s3.bucket), function)

    def sidecar(**keys):
        return site.channel(bellhop({"stores": {"claims": s3.store(prefix="orders/", **keys)}}).socket)

    def sent(channel, body):
        assert publish(channel, "", queue, body) == "ack"
        message = site.direct.get_wait(queue)
        return message.body, message.headers

    def invoke(body, headers=None):
        """Lambda writes a text header as a list of bytes, and null for no headers."""
        headers = {name: {"bytes": list(value.encode())} if isinstance(value, str) else value
                   for name, value in (headers or {}).items()}
        message = {"basicProperties": {"headers": headers or None}, "data": base64.b64encode(body).decode()}
        function["handler"]({"eventSource": "aws:rmq", "rmqMessagesByQueue": {f"{queue}::/": [message]}}, None)
        return got.pop()

    plain, large = sidecar(), os.urandom(200_000)
    for body in b"", b"raw", b"\xac\x01", b"\xac\x01\x01looks framed", b"\xac\x01\x00this too", large:
        assert invoke(*sent(plain, body)) == body
    claim, headers = sent(plain, large)
    assert len(claim) == 39 and invoke(claim) == invoke(claim, sent(plain, large * 2)[1]) == large
    with pytest.raises(ValueError, match="compressed or encrypted"):
        invoke(*sent(sidecar(compress="zstd"), bytes(200_000)))
    for key in b"", b"../secret", claim[3:] + b"\n", b"\xff":
        with pytest.raises(ValueError, match="not a claim's key"):
            invoke(claim[:3] + key)
    s3.put("orders/" + claim[3:].decode(), b"cut")
    with pytest.raises(ValueError, match="3 bytes instead of 200000"):
        invoke(claim, headers)
    function["BYTES_MAX"] = 2
    with pytest.raises(ValueError, match="BYTES_MAX"):
        invoke(claim)
