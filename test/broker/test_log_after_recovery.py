"""After a recovery, the log's last word about a trouble is that it is over."""

import pytest

from support.proxy import Proxy
from support.rabbitmq import wait_until


@pytest.mark.parametrize("remedy", ["the broker returns", "a reload"])
def test_no_warning_about_declarations_follows_their_success(remedy, bellhop, rabbit, name):
    with Proxy(rabbit.upstream) as proxy:
        proxy.refuse()
        # Both URLs fail alike, so the first round already leaves a repeat for the summary.
        daemon = bellhop({"broker": {"url": [proxy.url, proxy.url], "username": "guest", "password": "guest"},
                          "pipelines": {name("shop"): {"declare": True, "steps": ["pick"]}}})
        daemon.wait_log("pipelines not declared yet")
        if remedy == "a reload":
            daemon.reconfigure(broker={"url": rabbit.url})
        else:
            proxy.accept()
        recovery = daemon.wait_log(r"answers the pipelines' declarations again.* times=(\d+)", 90)
        assert int(recovery[1]) > 1
        daemon.sigterm()  # the exit writes all summaries that are due later
        assert daemon.wait() == 0
    wait_until(lambda: daemon.process.stderr.closed, what="the whole log")
    assert "not declared" not in daemon.log[recovery.end():]
