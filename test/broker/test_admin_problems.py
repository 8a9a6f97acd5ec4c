"""`status`, its JSON and the page show one list of problems, and the page makes failures readable."""

import os
import pathlib
import re
import traceback

import pytest

from support import slips
from support.admin import Admin
from support.bellhop import run_cli
from support.browser import Browser, forwarded
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S, nack, verdict
from support.stuck_shop import StuckShop, broker_of, eventually


@pytest.fixture(scope="module")
def browser(tmp_path_factory):
    with Browser(tmp_path_factory.mktemp("browser")) as made:
        yield made
        assert not made.errors


def save_picture(browser, name):
    if folder := os.environ.get("BELLHOP_TEST_SCREENSHOTS"):
        pathlib.Path(folder, f"{name}.png").write_bytes(browser.screenshot())


def trace_of_charge(card):
    try:
        return int(card)
    except ValueError:
        return traceback.format_exc()


def test_a_loop_shows_everywhere_and_leaves_bellhop_ready(bellhop, site, browser):
    shop, port = StuckShop(site, "looping"), free_port()
    daemon = bellhop({**shop.config, "admin": {"tcp": f"127.0.0.1:{port}"}})
    worker = site.worker(daemon, "looping.dispatch")
    site.put("looping.dispatch", b"job", headers=slips.declared(["dispatch"], 0, "<b>private</b>"))
    for _ in range(25):
        nack(worker, worker.deliver())
    last = worker.deliver()

    [problem] = Admin(daemon.admin_socket).status()["problems"]
    text, command = "looping.dispatch has requeued run <b>private</b> 25 times", "bellhop tap"
    assert [problem[key] for key in ("kind", "subject", "text", "command")] == \
        ["looping", "looping.dispatch", text, command]
    done = run_cli("status", "--socket", daemon.admin_socket)
    assert done.returncode == 0 and done.stdout.startswith(f"ready\nLOOPING       {text}; next: `{command}`\n")
    by_tcp = Admin(("127.0.0.1", port)).get("/status").body
    assert "has requeued messages 25 times" in by_tcp and "private" not in by_tcp
    with forwarded(daemon.admin_socket) as url:
        browser.open(url)
        assert browser.wait("document.querySelector('#trouble li')?.innerText").startswith(f"{text}: {command}\n")
        save_picture(browser, "looping")
    worker.ack(last.delivery_tag)


def test_a_run_that_is_being_undone_shows_its_failed_step_and_its_exception(bellhop, site, browser):
    shop, trace = StuckShop(site, "shop", track=True), trace_of_charge("4111-x")
    daemon = bellhop(shop.config)
    shop.connect(daemon)
    assert verdict(shop.channel, "bellhop.fail", shop.start(), trace) == "ack"  # only an ended run has a group
    shop.hop(shop.start())
    run = shop.hop(shop.take("reserve"))
    for _ in range(2):
        assert verdict(shop.channel, "bellhop.retry", shop.take("charge"), trace) == "ack"
    eventually(lambda: run in run_cli("runs", "--failed", "--json", "-c", daemon.config_path, timeout=TIMEOUT_S).stdout,
               "the undo's event")
    with forwarded(daemon.admin_socket) as url:
        browser.open(f"{url}#run={run}")
        browser.wait("['#runs td', '#run-now'].every((each) => document.querySelector(each))")
        save_picture(browser, "undoing")
        shown = browser.cells()
        assert [shown[f"{run}/{name}"] for name in ("state", "step", "reason")] == \
            ["undoing", "shop.charge", trace.splitlines()[-1]]
        assert trace.strip() in browser.each("#run .reason", "each.innerText")[-1]
        widths = browser.each("#groups th", "each.offsetWidth")
        assert widths[1] > 0.4 * sum(widths)


def test_peek_and_runs_print_a_trace_as_indented_lines(bellhop, site):
    shop = StuckShop(site, "lines", track=True)
    daemon = bellhop(shop.config)
    shop.connect(daemon)
    got = shop.start()
    assert verdict(shop.channel, "bellhop.fail", got, "Error: no card\r\n\tat charge\nnow \x1b[2J\n") == "ack"
    for words in ("peek", "lines.validate.dlq"), ("runs", got.headers[slips.RUN]):
        def output():
            return run_cli(*words, "-c", daemon.config_path, timeout=TIMEOUT_S).stdout
        eventually(lambda: "no card" in output(), "the failure")
        assert re.search(r"Error: no card\n( +)    at charge\n\1now \\x1b\[2J\n", output())


def test_a_step_that_the_broker_does_not_count_is_no_alarm(bellhop, site, browser):
    """Every broker refuses to count another connection's exclusive queue, as newer ones do for another role's."""
    site.direct.declare("roles.theirs", exclusive=True)
    for queue in "roles.ours", "roles.ours.dlq":
        site.direct.declare(queue, durable=True)
    site.put("roles.ours.dlq", b"dead")
    daemon = bellhop({"broker": broker_of(site), "pipelines": {"roles": {"advance": "publish",
                                                                         "steps": ["ours", "theirs"]}}})
    with forwarded(daemon.admin_socket) as url:
        browser.open(url)
        marks = browser.wait("[...document.querySelectorAll('.step .pill')]"
                             ".map((each) => [each.textContent, each.closest('.doubtful') !== null])")
        save_picture(browser, "roles")
        assert marks == [["dead letters", True], ["not counted", False]]


def test_a_store_that_was_never_reached_is_not_said_to_work(bellhop):
    bucket = {"type": "s3", "endpoint": f"http://127.0.0.1:{free_port()}", "bucket": "claims", "region": "eu-west-1",
              "access_key": "key", "secret_key": "secret"}
    daemon = bellhop({"stores": {"claims": bucket}})
    shown = wait_until(lambda: "store 'claims'" in (out := run_cli("status", "-c", daemon.config_path).stdout) and out,
                       what="the store among the problems")
    assert ["claims", "FAILS"] in [line.split()[:2] for line in shown.splitlines()]
