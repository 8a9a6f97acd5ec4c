"""The scenario for releases since 26df3c5e: the client property by which `bellhop fleet` knows a sidecar's stores."""

import json
import pathlib
import tempfile

from support.bellhop import Bellhop
from support.packing import Key
from support.scripted_broker import ScriptedBroker


def property_for(stores):
    with ScriptedBroker() as fake, Bellhop({"broker": {"url": fake.url}, "service": "shop", "stores": stores,
                                            "claim_check": {"store": "sealed"}}) as daemon:
        client, leg = fake.connect(daemon.socket)
        client.abort()
        leg.abort()
        return json.loads(leg.login.client_properties["bellhop"])


def record():
    with tempfile.TemporaryDirectory() as folder:
        key = Key.make(pathlib.Path(folder))
    bucket = {"type": "s3", "endpoint": "http://127.0.0.1:9", "bucket": "claims", "access_key": "test",
              "secret_key": "test", "probe": False}
    stores = {"plain": bucket, "sealed": {**bucket, "prefix": "sealed/",
                                          "encrypt": {"recipients": [key.recipient], "identities": [key.secret]}}}
    return {"stores": stores, "property": property_for(stores)}
