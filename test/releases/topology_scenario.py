"""The scenario for releases since e2a81e71: what `bellhop topology` prints for the services of a locked-down broker."""

import json
import tempfile

from support.locked_broker import printed

RULES = {
    "pipelines": {"loans": {"advance": "ack", "track": True, "result": "reply", "retry": ["50ms"], "steps": [
        {"name": "reserve", "undo": True}, {"name": "scan", "advance": "publish"}, {"name": "pay", "queue": "till"}]}},
    "routes": [{"name": "apply", "match": {"exchange": "applications"}, "slip": {"pipeline": "loans"}}],
    "queues": [{"match": "jobs.#", "retry": ["50ms"]}],
}
OWN_QUEUES = ["till", "jobs.mail"]
ROLES = {
    "web": {"starts": ["loans"]},
    "stock": {"serves": ["loans.reserve", "loans.reserve.undo"], "reads_runs": True},
    "office": {"serves": ["loans.scan", "till"]},
    "mailer": {"serves": ["jobs.mail"]},  # It answers no caller, so it may not write to amq.default.
}


def record():
    """{service: its configuration without broker and store, its definitions and its permissions}"""
    services = {}
    for service, role in ROLES.items():
        config = {**RULES, "role": role}
        with tempfile.NamedTemporaryFile("w") as file:
            json.dump({**config, "broker": {"url": "amqp://app:secret@127.0.0.1/shop", "topology": "external"},
                       "stores": {"claims": {"type": "filesystem", "path": "/mnt/claims"}}}, file)
            file.flush()
            services[service] = {"configuration": config, "definitions": printed(file.name),
                                 "permissions": printed(file.name, "--permissions")}
    return services
