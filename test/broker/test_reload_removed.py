"""A reload says what `check --against` says, and the queues that it leaves behind stay in sight."""

import json

from support.admin import Admin
from support.bellhop import run_cli, short_waits
from support.rabbitmq import wait_until
from support.retries import LONG, TIMEOUT_S, nack, publish


def test_a_renamed_step_and_a_removed_delay_are_shown_until_their_queues_are_empty(site, bellhop, name, tmp_path):
    line = name("line")
    old, waiting = f"{line}.scan", f"bellhop.wait.{LONG}.{line}.book"

    def pipelines(first, delay):
        return {line: {"declare": True, "advance": "ack", "steps": [first, {"name": "book", "retry": [delay]}]}}

    daemon = bellhop({"broker": {"username": "guest", "password": "guest"}, "pipelines": pipelines("scan", LONG),
                      "routes": [{"name": "start", "slip": {"pipeline": line}}]}, env=short_waits(depths=50))
    worker = site.channel(daemon.socket)
    for _ in range(3):
        assert publish(worker, "bellhop.route", "start", b"run") == "ack"
    worker.send("basic.ack", delivery_tag=worker.get_wait(old, no_ack=False).delivery_tag)
    nack(worker, worker.get_wait(f"{line}.book", no_ack=False))
    site.wait_count(waiting, 1)

    (tmp_path / "old.yaml").write_text(daemon.config_path.read_text())
    daemon.reconfigure(pipelines=pipelines("read", "2h"))
    said = run_cli("check", daemon.config_path, "--against", tmp_path / "old.yaml").stdout
    changes = [each[14:] for each in said[said.index("at risk"):].splitlines()]
    assert len(changes) == 2
    for change in changes:
        daemon.assert_logged(change)
    daemon.reconfigure(log={"level": "debug"})  # a later reload does not forget them

    def is_shown(expected):
        def removed(depths):
            return {each["queue"]: each["messages"] for each in depths["findings"] if each["kind"] == "removed"}
        wait_until(lambda: removed(Admin(daemon.admin_socket).get("/status?verbose").json()["depths"]) == expected,
                   TIMEOUT_S, f"the status to have {expected}")
        # On RabbitMQ 4, one look can meet a renewal, which takes the retry out for a moment.
        command = "pipelines", "-c", daemon.config_path, "--vhost", site.vhost, "--json"
        return wait_until(lambda: removed(json.loads(run_cli(*command).stdout)) == expected, what="the command's list")

    assert is_shown({old: 2, waiting: 1})
    wait_until(lambda: f"REMOVED       {old} has 2 messages" in run_cli("status", "-c", daemon.config_path).stdout,
               what="the line in the status")
    site.direct.call("queue.purge", queue=old)
    assert is_shown({waiting: 1})
    site.put(old, b"a run that was still at an earlier step")
    assert is_shown({old: 1, waiting: 1})
    daemon.reconfigure(pipelines=pipelines("scan", LONG))
    assert is_shown({})
