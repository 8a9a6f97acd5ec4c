"""C5: what encryption costs in a directory, and what compression saves and costs in a distant bucket."""

import json
import os
import random
import shutil
import subprocess

from .buckets import MIB, Minio
from .client import fresh_queue
from .directories import WORKS, empty
from .report import ratio_line
from .services import Bellhop


def c5(bench):
    if bench.bellhop_binary:
        encryption(bench)
        compression(bench)


def bellhop_with(bench, name, store_keys):
    extra = f"stores:\n  claims: {{ {store_keys} }}\nclaim_check: {{ store: claims }}\n"
    return Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", f"bellhop-{name}", extra)


def compare(bench, store_keys, more_keys, measure):
    """Runs `measure(bellhop)` without and with `more_keys`; a function that picks a figure's pairs: with, without."""
    plain, packing = bellhop_with(bench, "plain", store_keys), bellhop_with(bench, "packing", store_keys + more_keys)
    results = bench.interleaved({"plain": lambda: measure(plain), "packing": lambda: measure(packing)})
    plain.stop()
    packing.stop()
    return lambda figure: ([each[figure] for each in results[name]] for name in ("packing", "plain"))


def encryption(bench):
    store, key = os.path.join(bench.folder, "store"), os.path.join(bench.folder, "age.key")
    os.mkdir(store)
    recipient = subprocess.run([bench.bellhop_binary, "keygen", key], capture_output=True, text=True, check=True).stdout
    size, count, window = (WORKS["10 MiB"][each] for each in ("size", "count", "window"))

    def measure(bellhop):
        messages = {"queue": fresh_queue(), "size": size, "count": bench.scaled(count)}
        published = bench.client.publish(bellhop.unix, window=window, keep_queue=True, **messages)
        consumed = bench.client.run("consume", bellhop.unix, prefetch=window, **messages)
        bench.client.publish(bench.broker.endpoint, keep_queue=True, **{**messages, "size": 256})
        bare = bench.client.run("decrypt", bench.broker.endpoint, directory=store, prefetch=window, **messages)
        empty(store)
        return {"publish": published["messages_per_s"], "consume": consumed["messages_per_s"],
                "bare": bare["messages_per_s"]}

    pairs = compare(bench, f"type: filesystem, path: {store}",
                    f", encrypt: {{ recipients: [{recipient.strip()}], identities: ['${{file:{key}}}'] }}", measure)
    setting = f"unix, window {window}, directory"
    for action, at_least in (("publish", 0.7), ("consume", None)):
        ratio_line("C5", setting, f"{action} 10 MiB, encrypted / plain", *pairs(action), "/s", at_least)
    (encrypted, plain), (bare, _) = pairs("consume"), pairs("bare")
    ratio_line("C5", setting, "a bare program that decrypts / consume plain", bare, plain, "/s")
    ratio_line("C5", setting, "consume encrypted / that program", encrypted, bare, "/s", at_least=0.9)
    shutil.rmtree(store)
    os.unlink(key)


def write_orders(path, size):
    """JSON lines, of which zstd leaves about a seventh."""
    chance = random.Random(1)
    with open(path, "w") as file:
        while file.tell() < size:
            items = [{"sku": f"A-{chance.randrange(5000)}", "quantity": chance.randrange(1, 9),
                      "price_cents": chance.randrange(99, 20000)} for _ in range(chance.randrange(1, 5))]
            print(json.dumps({"order": chance.randrange(10**9), "customer": f"c-{chance.randrange(10**6)}",
                              "status": chance.choice(["open", "paid", "sent"]), "currency": "EUR", "items": items}),
                  file=file)


def compression(bench):
    bucket, body = Minio(bench.folder, 10_000_000, 0), os.path.join(bench.folder, "orders.json")
    write_orders(body, 40 * MIB)

    def measure(bellhop):
        messages = {"queue": fresh_queue(), "size": 40 * MIB, "count": 1}
        stored = bench.client.publish(bellhop.unix, window=1, keep_queue=True, body_file=body, **messages)
        sent = sum(os.path.getsize(os.path.join(folder, name))
                   for folder, _, names in os.walk(os.path.join(bucket.folder, "data", "bench")) for name in names)
        fetched = bench.client.run("consume", bellhop.unix, prefetch=1, **messages)
        bucket.empty()
        return {"store": stored["seconds"], "fetch": fetched["seconds"], "sent": sent / MIB}

    pairs = compare(bench, f"{bucket.store_keys()}, probe: false", ", compress: zstd", measure)
    setting = "unix, one message, 10 MB/s each"
    ratio_line("C5", setting, "bytes of 40 MiB of JSON, compressed / plain", *pairs("sent"), "MiB", at_most=0.3)
    for action in ("store", "fetch"):
        ratio_line("C5", setting, f"time to {action} it, compressed / plain", *pairs(action), "s", at_most=1.2)
    bucket.stop()
