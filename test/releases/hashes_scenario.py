"""Pipelines with each key and each of its choices, and the label `rules` that a program gives them."""

import re

from old_configurations import with_advance

from support.admin import Admin
from support.bellhop import Bellhop
from support.rabbitmq import free_port

FORMS = [{"json": "error"}, {"header": "error"}, {"type": "error"}]
OF_ALL = {"retry": [[], ["1s", "5m"]], "on_crash": ["retry", "requeue"], "timeout": ["off", "90s"],
          "on_timeout": ["close_channel", "close_connection"], "text_headers": [False, True],
          "payload": ["none", "read", "change"]}
OF_QUEUES = {**OF_ALL, "plain_results": [False, True]}
INHERITED = {**OF_ALL, "advance": ["publish", "ack", "reply"], "undo": [False, True]}
OF_PIPELINES = {**INHERITED, "declare": [False, True], "dead_letter": [False, True], "track": [False, True],
                "envelope": ["none", "acemq"], "result": ["discard", "reply"],
                "reply_address": ["queue", "exchange_and_key"], "failure_reply": FORMS}
OF_STEPS = {**INHERITED, "queue": ["büro"], "routing_key": ["", "jobs"], "retired": [False, True], "error_reply": FORMS,
            "own_retries": ["dead_letter", {"exchanges": ["later", "delays"]}], "undo_queue": ["refunds"],
            "plain_results": [False, True],
            "fails_to": [[{"exchange": "errors*"}, {"exchange": "", "routing_key": "failed", "id": {"json": "uuid"}}]]}


def choices(level, keys):
    return [(f"{level}-{key}-{number}", {key: value}) for key in keys for number, value in enumerate(keys[key])]


def configuration():
    pipelines, queues = {"plain": {"steps": ["a", "b"]}}, []
    for name, keys in choices("pipeline", OF_PIPELINES):
        pipelines[name] = {"steps": ["a", "b"], **keys}
    for name, keys in choices("step", OF_STEPS):
        needed = {"advance": "reply"} if "error_reply" in keys else {}
        pipelines[name] = {"steps": [{"name": "a", "undo": True, **needed, **keys}, "b"]}
    for name, keys in choices("queue", OF_QUEUES):
        pipelines[name] = {"steps": ["a", "b"]}
        queues.append({"match": f"{name}.a", **keys})
    # The order in which keys enter the hash shows only when they meet.
    step = {key: values[-1] for key, values in OF_STEPS.items()} | {"name": "a", "queue": "all", "undo_queue": "back"}
    pipelines["all"] = {key: values[-1] for key, values in OF_PIPELINES.items()} | {"steps": [step, "b"]}
    return with_advance({"pipelines": pipelines, "queues": queues})


def hashes(config):
    """{pipeline: its label}. The daemon needs no broker for that."""
    broker = {"url": f"amqp://127.0.0.1:{free_port()}", "username": "guest", "password": "guest"}
    with Bellhop({**config, "broker": broker}) as daemon:
        return dict(re.fullmatch("pipeline=(.*),rules=(.*)", labels).groups()
                    for name, labels in Admin(daemon.admin_socket).metrics() if name == "bellhop_pipeline_info")
