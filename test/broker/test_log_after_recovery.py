"""After a recovery, the log's last word about a trouble is that it is over."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from support.proxy import Proxy
from support.rabbitmq import free_port, wait_until


@pytest.mark.parametrize("remedy", ["the broker returns", "a reload"])
def test_no_warning_about_declarations_follows_their_success(remedy, bellhop, rabbit, name):
    with Proxy(rabbit.upstream) as proxy:
        proxy.refuse()
        # A closed port fails alike twice, so the first round already leaves a repeat for the summary. The proxy's
        # reason varies between a close and a reset. Its URL comes last, so its warning shows that the round is over.
        closed = f"amqp://127.0.0.1:{free_port()}"
        daemon = bellhop({"broker": {"url": [closed, closed, proxy.url], "username": "guest", "password": "guest"},
                          "pipelines": {name("shop"): {"declare": True, "steps": ["pick"]}}})
        daemon.wait_log(f"pipelines not declared yet.* broker={proxy.url} ")
        if remedy == "a reload":
            daemon.reconfigure(broker={"url": rabbit.url})
        else:
            proxy.accept()
        recovery = daemon.wait_log(r"answers the pipelines' declarations again", 90)
        daemon.sigterm()  # the exit writes all summaries that are due later
        assert daemon.wait() == 0
    wait_until(lambda: daemon.process.stderr.closed, what="the whole log")
    assert max(map(int, re.findall(r"declarations again.* times=(\d+)", daemon.log))) > 1
    assert "not declared" not in daemon.log[recovery.end():]


def test_a_failure_of_the_old_broker_during_a_reload_is_not_logged(bellhop, rabbit, name):
    with Proxy(rabbit.upstream) as old, Proxy(rabbit.upstream) as new, ThreadPoolExecutor() as pool:
        old.stall()
        new.stall()
        daemon = bellhop({"broker": {"url": old.url, "username": "guest", "password": "guest", "connect_timeout": "1m"},
                          "limits": {"handshake_timeout": "2m"},
                          "pipelines": {name("shop"): {"declare": True, "steps": ["pick"]}}})
        wait_until(lambda: old.is_holding("up"), what="a login at the old broker")
        reload = pool.submit(daemon.reconfigure, broker={"url": new.url})
        wait_until(lambda: new.is_holding("up"), what="a login at the new broker")
        attempts = old.accepted
        old.cut()
        wait_until(lambda: old.accepted > attempts or reload.done(), what="the next attempt at the old broker")
        new.resume()
        reload.result()
        daemon.wait_log("pipelines declared")
        daemon.sigterm()
        assert daemon.wait() == 0
    wait_until(lambda: daemon.process.stderr.closed, what="the whole log")
    assert "not declared" not in daemon.log
