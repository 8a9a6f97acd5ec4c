"""`replay --from` continues the runs in 0.6.0's folder of `discard --save`, though their store is gone."""

import pathlib
import subprocess

from scenario import LARGE, SMALL

from support.bellhop import run_cli
from support.retries import TIMEOUT_S
from support.runs import fresh_site

ARCHIVE = pathlib.Path(__file__).resolve().parent / "86fde854/saved.tar.gz"


def test_saved_runs_go_on(rabbit, name, bellhop, tmp_path):
    subprocess.run(["tar", "-xmf", ARCHIVE, "--no-same-owner", "-C", tmp_path, "saved"], check=True)
    with fresh_site(rabbit, name) as site:
        daemon = bellhop({"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                          "pipelines": {"mailing": {"declare": True, "advance": "ack", "steps": ["send", "file"]}}})
        daemon.wait_log("pipelines declared", TIMEOUT_S)
        done = run_cli("replay", "--from", tmp_path / "saved", "--vhost", site.vhost, "--config", daemon.config_path,
                       timeout=TIMEOUT_S)
        assert done.returncode == 0, done
        worker = site.channel(daemon.socket)
        for body in LARGE, SMALL:
            for step in "send", "file":
                delivery = worker.get_wait(f"mailing.{step}", no_ack=False)
                assert delivery.body == body
                worker.ack(delivery.delivery_tag)
