"""Follows docs/jobs.md from the text of its page."""

import re

from reader import Reader

from support import amqp
from support.rabbitmq import wait_until


def test_a_job_is_replayed_answered_and_erased_by_its_run_and_a_delayed_one_runs(rabbit, module_vhost, tmp_path):
    reader = Reader("docs/jobs.md", tmp_path, f"{rabbit.address}/{module_vhost}")
    start, later, call, erase = reader.blocks("sh")
    export = later.splitlines()[0]
    with reader.leaves_running(start, until="pipelines declared"):
        assert re.findall("(?m)^(parked|finished)", reader.types(export, call)) == ["parked", "finished"]
        wait_until(lambda: "1 finished" in reader.types(export, "bellhop runs"), 60, "the run's end")
        with amqp.connect(rabbit.address, vhost=module_vhost) as client:
            client.channel().call("queue.delete", queue="bellhop.runs")
        reader.types(later)
        wait_until(lambda: "1 run" in reader.types(export, "bellhop runs || true"), 60, "a stream without that run")
        reader.types(export, "if bellhop runs job-7; then exit 1; fi")
        assert len(list((reader.folder / "claims").glob("[!.]*"))) == 2
        assert "has 2 payloads" in reader.types(export, erase)
    assert list((reader.folder / "claims").glob("[!.]*")) == []
