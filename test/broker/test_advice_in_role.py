"""`status` advises a `peek` only where the permissions of the file's role allow it."""

import shlex

from support.admin import Admin
from support.bellhop import run_cli
from support.retries import TIMEOUT_S


def test_status_advises_only_a_peek_that_works(site, bellhop, name):
    pipeline, user = name("shop"), name("user")
    own, other = f"{pipeline}.pick.parked", f"{pipeline}.pack.parked"
    daemon = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", "username": user, "password": "secret"},
                      "pipelines": {pipeline: {"advance": "publish", "declare": True, "steps": ["pick", "pack"]}},
                      "role": {"serves": [f"{pipeline}.pick"]}}, start=False)
    printed = run_cli("topology", "--permissions", "--config", daemon.config_path).stdout
    configure, write, read = [line.split("\t")[1] for line in printed.splitlines()]
    # RabbitMQ 4.2 counts a queue only for a user who has some permission on it.
    site.node.add_user(user, "secret", f"{configure}|[.]parked$", write, read, vhost=site.vhost)
    for queue in own, other:
        site.direct.declare(queue, durable=True)
        site.put(queue, b"parked")
    daemon.start().wait_log("pipelines declared", TIMEOUT_S)
    problems = {each["subject"]: each for each in Admin(daemon.admin_socket).get("/status?verbose").json()["problems"]}
    assert {subject: each["kind"] for subject, each in problems.items()} == {own: "parked", other: "parked"}
    assert run_cli(*shlex.split(problems[own]["command"])[1:], "--config", daemon.config_path).returncode == 0
    assert "ACCESS_REFUSED" in run_cli("peek", other, "--config", daemon.config_path).stderr
    assert problems[other]["command"] == "" and "at a service that serves" in problems[other]["details"][0]
