"""Writes an invoice for each scan. With IDLE_SECONDS it ends when its queue has been empty for so long."""

import hashlib
import os
import signal
import threading

import pika

ending = threading.Event()
signal.signal(signal.SIGTERM, lambda *_: ending.set())
idle_s, idle_max_s = 0, float(os.environ.get("IDLE_SECONDS", "inf"))

with pika.BlockingConnection(pika.URLParameters(os.environ["AMQP_URL"])) as connection:
    channel = connection.channel()
    channel.basic_qos(prefetch_count=1)
    for delivery, _, scan in channel.consume("fulfilment.invoice", inactivity_timeout=1):
        if delivery:
            print(f"invoiced {len(scan)} bytes, SHA-256 {hashlib.sha256(scan).hexdigest()}", flush=True)
            channel.basic_ack(delivery.delivery_tag)
        idle_s = 0 if delivery else idle_s + 1
        if ending.is_set() or idle_s >= idle_max_s:
            break
