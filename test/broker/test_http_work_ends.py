"""`bellhop work` ends its command when the message is to go to another worker, and a drain lets it finish."""

import contextlib
import os
import subprocess

import pytest

from support.bellhop import binary
from support.rabbitmq import wait_until
from support.retries import ERROR, TIMEOUT_S

# It notes whether an earlier command still runs, and then waits for the file `go`.
JOB = ('for other in $(cat pids); do kill -0 $other 2>/dev/null && touch overlap; done; echo $$ >>pids; '
       'until [ -e go ]; do sleep 0.1; done')


@contextlib.contextmanager
def working(line, daemon, *options):
    """Yields the process id of the first command."""
    pids = line.folder / "pids"
    pids.touch()
    with subprocess.Popen([binary(), "work", line.queue("a"), "--socket", daemon.socket, *options,
                           "--", "sh", "-c", JOB],
                          cwd=line.folder) as worker:
        try:
            line.start(b"order")
            yield wait_until(lambda: pids.read_text().split(), TIMEOUT_S, "a command")[0]
        finally:
            (line.folder / "go").touch()
            worker.terminate()


def wait_end(pid):
    wait_until(lambda: not os.path.exists(f"/proc/{pid}"), 15, "the end of the command")


@pytest.mark.parametrize("retry, error", [(["500ms"], "exhausted 2 attempts: timeout"), ([], "timeout")])
def test_the_steps_timeout_ends_the_command(fleet, tmp_path, retry, error):
    line = fleet({"timeout": "2s"}, {}, retry=retry)
    with working(line, line.daemon, "--concurrency", "2") as pid:
        assert line.raw("a.dlq").headers[ERROR] == error
        wait_end(pid)
    assert not (tmp_path / "overlap").exists()


def test_a_drain_waits_for_the_command(fleet, site, tmp_path):
    line = fleet({}, {})
    daemon = line.sidecar(limits={"drain_timeout": "5m"})
    with working(line, daemon):
        daemon.sigterm()
        daemon.wait_log("draining")
        assert line.receive(daemon).status == 503
        assert site.count(line.queue("a")) == 0
        (tmp_path / "go").touch()
        assert daemon.wait() == 0
    assert (line.raw("b").body, site.count(line.queue("a"))) == (b"order", 0)


@pytest.mark.parametrize("how", ["sigterm", "kill"])
def test_a_command_does_not_outlive_its_sidecar(fleet, how):
    line = fleet({}, {})
    daemon = line.sidecar(limits={"drain_timeout": "4s"})
    daemon.expect_exit = None
    with working(line, daemon) as pid:
        getattr(daemon, how)()
        wait_end(pid)
        assert line.raw("a").body == b"order"
