"""The page at `/`, in a real browser: what it shows against what was done."""

import json
import os
import pathlib
import re
import time
import urllib.parse

import pytest

from support import slips
from support.admin import Admin
from support.backlog import NO_BROKER, config_for, message, write_spool
from support.bellhop import Bellhop, run_cli
from support.browser import Browser, forwarded
from support.locked_broker import LockedBroker
from support.publishing import declare, publisher
from support.rabbitmq import free_port, wait_until
from support.retries import TIMEOUT_S, Site, verdict
from support.runs import STREAM, event_line
from support.stuck_shop import HEADER, PAYLOAD, REASON, STUCK, StuckShop, eventually
from support.wait_clients import two_waiting_publishers


@pytest.fixture(scope="module")
def chromium(tmp_path_factory):
    with Browser(tmp_path_factory.mktemp("browser")) as made:
        yield made


@pytest.fixture
def browser(chromium):
    yield chromium
    chromium.open("about:blank")
    errors, chromium.errors = chromium.errors, []
    assert not errors


@pytest.fixture
def browse(browser):
    """browse(url) -> the page's document, once it shows a status."""
    def run(url):
        browser.open(url)
        browser.wait("document.querySelector('main')?.hidden === false")
        return browser.value("document.documentElement.outerHTML")

    return run


def cells(document):
    """{"orders/confirmed": "3", …}: what stands in the tables."""
    return dict(re.findall(r'<td[^>]* data-of="([^"]+)"[^>]*>([^<]*)</td>', document))


def tile(document, name):
    return re.findall(rf'data-tile="{name}">.*?<b[^>]*>([^<]*)</b>', document)[0]


@pytest.fixture
def watched(bellhop):
    def start(config):
        port = free_port()
        daemon = bellhop({"service": "orders-api", "admin": {"tcp": f"127.0.0.1:{port}"}, **config})
        return daemon, Admin(daemon.admin_socket), f"http://127.0.0.1:{port}/"
    return start


def test_it_shows_what_was_published(watched, broker, name, browse):
    daemon, admin, url = watched({"routes": [{"name": "orders", "match": {"routing_key": "orders.#"}}, {"name": "idle", "match": {"exchange": "idle"}}]})
    queue = name("orders")
    direct = declare(broker, queue)
    up = publisher(daemon, client_properties={"connection_name": "the <b>shop</b>"})
    for _ in range(3):
        up.channel.publish("", queue, b"y" * 1000)
    up.channel.publish("", queue, b"x" * 200_000)
    up.channel.confirms(4)
    other = name("other")
    direct.declare(other)
    up.channel.publish("", other, b"z")
    up.channel.confirms(5)
    assert up.channel.get_wait(queue).body == b"y" * 1000
    wait_until(lambda: admin.status()["ready"], 20, "the broker")

    document = browse(url)
    shown = cells(document)
    assert shown["orders/confirmed"] == "4" and shown["orders/nacked"] == "0"
    assert shown["orders/bytes"] == "198 KiB"
    assert shown["(no route)/confirmed"] == "1" and shown["idle/confirmed"] == "0"
    assert shown["claims/offloaded"] == "1" and shown["claims/bytes"] == "195 KiB" and shown["claims/state"] == "works"
    assert shown["the &lt;b&gt;shop&lt;/b&gt;/sessions"] == "1" and "<b>shop</b>" not in document
    assert shown["the &lt;b&gt;shop&lt;/b&gt;/channels"] == "1"
    assert tile(document, "broker") == "up" and tile(document, "deliveries") == "1" and tile(document, "held") == "0"
    assert tile(document, "reload") == "no. 1"
    assert ">ready</span>" in document and "<title>orders-api · bellhop</title>" in document


def test_it_shows_200_routes_and_none(watched, browse):
    _, _, url = watched({"routes": [{"name": f"route {i}", "match": {"exchange": f"e{i}"}} for i in range(200)]})
    document = browse(url)
    assert sum(key.startswith("route ") and key.endswith("/confirmed") for key in cells(document)) == 200
    _, _, url = watched({"stores": {}})
    document = browse(url)
    assert "(no route)/confirmed" in cells(document)
    assert '<section id="stores" hidden' in document and "No client is connected." in document


def test_it_says_what_is_wrong(watched, browse):
    daemon, admin, url = watched({"broker": {"url": f"amqp://127.0.0.1:{free_port()}", "connect_timeout": "1s"}})
    wait_until(lambda: admin.status()["broker"]["state"] == "down", 20, "bellhop's look at the broker")
    daemon.config_path.write_text("brokr: {}\n")
    admin.post("/reload")
    wait_until(lambda: admin.status()["config"]["problems"], 20, "the failed reload")
    document = browse(url)
    assert "the last reload failed" in document and "brokr" not in document
    assert ">not ready</span>" in document and "broker: no broker can be reached" in document
    assert tile(document, "broker") == "down"


def test_a_stores_error_is_shown_only_by_the_admin_socket(watched, broker, name, browser, tmp_path):
    store = {"type": "filesystem", "path": str(tmp_path / "unmounted"), "retention": "1d"}
    daemon, _, url = watched({"stores": {"claims": store}})
    declare(broker, name())
    up = publisher(daemon)
    for tags, state in ((), "not available since the start"), ((1, 2, 3), "its last three operations failed"):
        for tag in tags:
            up.channel.publish("", name(), bytes(100_000))
            up.channel.expect("basic.nack", delivery_tag=tag)
        said = " ".join(run_cli("status", "--socket", daemon.admin_socket).stdout.split())
        assert re.search(rf"{state}; next: `bellhop doctor` latest error: [^`]*No such file", said), said
        said = run_cli("health", "--ready", "--socket", daemon.admin_socket).stderr
        assert re.search(rf"{state}; latest error: .*No such file", said), said
    with forwarded(daemon.admin_socket) as own_url:
        for address, shows_error in (own_url, True), (url, False):
            browser.open(address)
            browser.wait("document.querySelector('main')?.hidden === false")
            [problem] = [each for each in browser.texts("#trouble li") if state in each]
            assert ("No such file" in problem, "the log says why" in problem) == (shows_error, not shows_error)
    said = Admin(("127.0.0.1", urllib.parse.urlsplit(url).port)).get("/readyz").body
    assert "the log says why" in said and "No such file" not in said


def test_a_publishers_page_has_no_counts_of_steps(watched, browser, name):
    _, _, url = watched({"broker": {"username": "guest", "password": "guest"},
                         "pipelines": {name(): {"declare": True, "advance": "ack", "steps": ["ocr"]}}})
    browser.open(url)
    browser.wait("document.querySelector('[data-graph=messages]') && document.querySelector('[data-pipeline]') && true")
    assert not {"finished", "retried"} & set(browser.each("[data-tile]", "each.dataset.tile"))
    assert not {"results", "times"} & set(browser.each("figure", "each.dataset.graph"))
    assert browser.each("#steps", "each.hidden") == [True]


def test_it_asks_nobody_but_bellhop(watched):
    _, admin, _ = watched({})
    page = admin.get("/")
    assert "default-src 'none'" in page.headers["Content-Security-Policy"]
    assert not re.findall(r"(?:src|href)=\"(?!data:)", page.body) and "//" not in re.sub(r"^\s*//.*$|<!--.*?-->|; *//.*$", "", page.body, flags=re.M)


def test_it_shows_the_spool(watched, browse, tmp_path):
    write_spool(tmp_path / "spool", [message("k", b"x")] * 3 + [message("k", b"x", set_aside="why")] * 2)
    document = browse(watched(config_for(tmp_path / "spool", {"url": NO_BROKER}))[2])
    assert tile(document, "spool") == "3" and "<li>2 messages are set aside" in document


@pytest.mark.parametrize("role, graphs, sections", [
    ({"starts": ["scans"]}, [], []),
    ({"serves": ["scans.ocr"], "reads_runs": True}, ["results", "times", "delivery-waits"], ["runs", "steps"])],
    ids=["site", "worker"])
def test_it_shows_a_backlog_and_only_what_the_role_can_have(watched, browser, tmp_path, role, graphs, sections):
    write_spool(tmp_path / "spool", [message("k", b"x", age_s=7500)] * 3)
    _, _, url = watched(config_for(tmp_path / "spool", {"url": NO_BROKER}, {"when": "always"}, role=role,
                                   pipelines={"scans": {"track": True, "steps": ["ocr"]}}))
    browser.open(url)
    eventually(lambda: browser.cells().get("backlog/for the broker") == "3", "the graph of the backlog")
    assert browser.texts("[data-tile=oldest] b") == ["2 h 5 min"]
    eventually(lambda: re.search(r"downaway for [1-9]", browser.texts("[data-tile=broker]")[0]), "the broker's absence")
    assert set(browser.each("figure", "each.dataset.graph")) == {"backlog", "messages", "publish-waits", *graphs}
    assert browser.each(":is(#runs, #steps):not([hidden])", "each.id") == sections


def test_a_role_that_serves_only_dead_letters_sees_their_pipeline(rabbit, bellhop, browser, tmp_path):
    port = free_port()
    with LockedBroker(rabbit, bellhop, tmp_path) as shop:
        shop.sidecar({"serves": ["scans.ocr.dlq"]}, pipelines={"scans": {"declare": True, "steps": ["ocr"]}},
                     admin={"tcp": f"127.0.0.1:{port}"})
        shop.direct.publish("", "scans.ocr.dlq", b"scan")
        browser.open(f"http://127.0.0.1:{port}/")
        eventually(lambda: browser.texts("[data-of='scans.ocr/dead']") == ["1"], "the dead letter at its step")


def test_the_brokers_absence_counts_anew_after_its_return(spooling):
    it = spooling()
    admin = Admin(it.daemon.admin_socket)
    up = it.publisher()
    assert "away_seconds" not in admin.status()["broker"]
    it.broker_leaves()
    eventually(lambda: admin.status()["broker"].get("away_seconds", 0) >= 2, "two seconds without the broker")
    it.broker_returns()
    eventually(lambda: admin.status()["broker"]["sessions"] == 1, "the session at the broker")
    assert "away_seconds" not in admin.status()["broker"]
    left_at = time.monotonic()
    it.broker_leaves()
    eventually(lambda: "away_seconds" in admin.status()["broker"], "the second absence")
    assert admin.status()["broker"]["away_seconds"] <= time.monotonic() - left_at
    up.channel.client.abort()


def test_a_broker_that_is_away_is_wrong_although_the_spool_stands_in(spooling, browser):
    it = spooling()
    up = it.publisher()
    it.broker_leaves()
    admin = Admin(it.daemon.admin_socket)
    eventually(lambda: admin.status()["broker"]["state"] == "down", "bellhop's look at the broker")
    with forwarded(it.daemon.admin_socket) as url:
        browser.open(url)
        browser.wait("document.querySelector('main')?.hidden === false")
        assert browser.texts("#state") == ["ready"] and browser.each("#trouble", "each.hidden") == [False]
        assert browser.texts("#trouble li") == ["broker: no broker can be reached; the spool stands in for it"]
    up.channel.client.abort()


def test_it_stacks_the_waiting_sessions_by_reason(bellhop, broker, name, gate, browser):
    port = free_port()
    with two_waiting_publishers(bellhop, broker, name, gate, {"admin": {"tcp": f"127.0.0.1:{port}"}}) as it:
        def has_both_reasons():
            shown = browser.cells()
            return all(re.fullmatch(r"1|1\.\d|0\.9\d?", shown.get(f"publish-waits/{reason}", ""))
                       for reason in ("store", "client"))

        it.publishes.assert_counts("store", "client")
        browser.open(f"http://127.0.0.1:{port}/")
        eventually(has_both_reasons, "one session for each of the two reasons")
        # The client's layer is drawn first and reaches up to both sessions. The store's covers its lower half.
        layers = browser.each("[data-graph=publish-waits] .layer", "[each.style.color, each.getBBox().height]")
        heights = {colour: max(height for each, height in layers if each == colour) for colour, _ in layers}
        store, client = (browser.each(f"span:has(> [data-of='publish-waits/{reason}']) > i", "each.style.color")[0]
                         for reason in ("store", "client"))
        assert list(heights).index(client) < list(heights).index(store) and heights[client] > heights[store] > 0
        assert "no message has passed" in browser.texts("[data-graph=publish-waits] p")[0]
        assert not browser.texts("[data-graph=delivery-waits] :is(.layer, .legend span)")
        assert browser.texts("[data-graph=delivery-waits] p")[0].startswith("No wait in the last ")
        assert browser.texts("#sessions [data-of$='/publish-wait']") == ["client, store"]
        assert browser.texts("#sessions [data-of$='/delivery-wait']") == ["–"]


# -- a pipeline in trouble

ODD_RUN = "<b>the-run's</b> #name&more"


@pytest.fixture(scope="module")
def stuck(rabbit, module_vhost):
    site, port = Site(rabbit, module_vhost, str), free_port()
    shop = StuckShop(site, "fulfilment", track=True)
    with Bellhop({**shop.config, "service": "shop", "admin": {"tcp": f"127.0.0.1:{port}"}}) as daemon, \
            forwarded(daemon.admin_socket) as shop.socket_url:
        try:
            shop.get_stuck(daemon)
            site.put(shop.queue("reserve.undo"), PAYLOAD, headers=slips.declared(["reserve.undo", "failed"], 0, ODD_RUN))
            assert verdict(shop.channel, "bellhop.fail", shop.take("reserve.undo"), REASON) == "ack"
            shop.tcp, shop.tcp_url = Admin(("127.0.0.1", port)), f"http://127.0.0.1:{port}/"
            # Events are written in order. /runs is not asked, because it keeps an answer for up to a minute.
            eventually(lambda: run_cli("runs", ODD_RUN, "-c", daemon.config_path, timeout=TIMEOUT_S).returncode == 0,
                       "the last event")
            yield shop
        finally:
            site.close()


def wait_for_all_parts(browser):
    browser.wait("['.step.stuck', '#runs td', '#run-now', '[data-graph=waiting] .line']"
                 ".every((each) => document.querySelector(each))")


def contrast(text, back):
    """WCAG 2's ratio of two CSS colours."""
    def luminance(colour):
        parts = [int(each) / 255 for each in re.findall(r"\d+", colour)[:3]]
        linear = [each / 12.92 if each <= 0.04045 else ((each + 0.055) / 1.055) ** 2.4 for each in parts]
        return sum(weight * each for weight, each in zip((0.2126, 0.7152, 0.0722), linear)) + 0.05
    return luminance(back) / luminance(text)


@pytest.mark.parametrize("look, width, scheme", [("light", 1280, "light"), ("dark", 1280, "dark"), ("narrow", 360, "light")])
def test_it_draws_the_pipeline_with_the_brokers_numbers(stuck, browser, look, width, scheme):
    """BELLHOP_TEST_SCREENSHOTS names a folder that gets the pictures."""
    browser.open(f"{stuck.socket_url}#run={stuck.runs['undone']}", width=width, scheme=scheme)
    wait_for_all_parts(browser)
    expected = {key: {**STUCK, ("reserve.undo", "dead"): 1}.get(key, 0) for key in stuck.at_broker()}

    def shown():
        values = browser.cells()
        return {(step, figure): int(values.get(f"fulfilment.{step}/{figure}", -1)) for step, figure in expected}

    eventually(lambda: shown() == stuck.at_broker() == expected, "the broker's numbers in the page")
    # One evaluation, because a look that the broker answers late takes the steps off the page for a moment.
    seen = browser.wait("""document.querySelector('.step.stuck') && (() => {
        const all = (selector, of) => [...document.querySelectorAll(selector)].map(of);
        const back = (each) => !getComputedStyle(each).backgroundColor.startsWith('rgba')
            ? getComputedStyle(each).backgroundColor : back(each.parentElement);
        return {steps: all('.steps:nth-child(2) .step', (each) => [each.dataset.step, each.offsetLeft, each.offsetTop]),
                stuck: all('.step.stuck', (each) => each.dataset.step), wrong: all('#trouble li', (each) => each.textContent),
                colours: all('body :is(h1, h2, h3, b, span, td, a)', (each) => [getComputedStyle(each).color, back(each)]),
                width: document.documentElement.scrollWidth};
    })()""")
    if folder := os.environ.get("BELLHOP_TEST_SCREENSHOTS"):
        pathlib.Path(folder, f"{look}.png").write_bytes(browser.screenshot())
    names, lefts, tops = zip(*seen["steps"])
    assert names == tuple(f"fulfilment.{step}" for step in ("validate", "reserve", "charge", "dispatch"))
    along, across = (tops, lefts) if look == "narrow" else (lefts, tops)
    assert list(along) == sorted(set(along)) and len(set(across)) == 1 and seen["width"] <= width
    assert seen["stuck"] == ["fulfilment.dispatch"]
    assert seen["wrong"][0].startswith("fulfilment.dispatch has 229 messages and no worker")
    assert f"fulfilment.charge.parked holds 2 parked messages: bellhop peek fulfilment.charge.parked --vhost {stuck.site.vhost}" \
        in seen["wrong"]
    ratios = {contrast(*each) for each in seen["colours"]}
    assert (max(ratios) < 1 / 4.5) if scheme == "dark" else (min(ratios) > 4.5)


def test_it_tells_counters_from_what_is_there_now(stuck, browser):
    browser.open(stuck.tcp_url)
    eventually(lambda: browser.cells().get("waiting/dispatch") == "229", "the graph of depths")
    assert browser.each("figure", "each.dataset.graph") == ["messages", "results", "waiting", "times", "publish-waits",
                                                            "delivery-waits"]
    heading = ("(() => { let at = each.closest('main > *'); while (at.tagName !== 'H2') at = at.previousElementSibling;"
               " return [at.firstChild.textContent, each.textContent]; })()")
    # This bellhop has parked nothing: the two messages were there.
    eventually(lambda: browser.each("[data-of='fulfilment.charge/parked']", heading) == [["Now", "2"]], "2")
    assert browser.each("[data-tile=finished] b", heading) == [["Since the start", "1"]]
    assert browser.each("h2:not([hidden])", "each.firstChild.textContent")[:2] == ["Runs", "Now"]
    assert browser.each("[data-tile=parked] b", heading) == [["Since the start", "0"]]
    assert browser.each("[data-of='fulfilment.charge/undone']", heading) == [["Since the start", "1"]]


def test_a_failed_run_leads_to_its_timeline_and_text_stays_text(stuck, browser):
    browser.open(stuck.socket_url)
    browser.wait("document.querySelectorAll('#runs a').length === 3")
    assert set(browser.texts("#runs a")) == {stuck.runs["undone"], stuck.runs["dead"], ODD_RUN}
    assert browser.cells()[f"{stuck.runs['dead']}/reason"] == REASON
    assert browser.cells()[f"{stuck.runs['undone']}/step"] == "fulfilment.charge"

    def timeline(run):
        browser.wait(f"document.querySelector('#run-now') && document.querySelector('#run .id').textContent === {json.dumps(run)}")
        return browser.each("#run [data-event]", "each.dataset.event")

    def click(run):
        browser.each("#runs a", f"each.textContent === {json.dumps(run)} && each.click()")
        return timeline(run)

    assert click(stuck.runs["undone"])[1:] == ["validate/hop", "reserve/hop", "charge/retry", "charge/undo", "reserve.undo/end"]
    assert all(re.fullmatch(r"wait .+ · work .+", each) for each in browser.texts("#run .times")[1:])
    assert "attempt 2" in browser.texts("[data-event='charge/undo']")[0]
    assert re.search(r"fulfilment\.failed .* --vhost \S", browser.texts("#run-now code")[0])
    assert click(ODD_RUN) == ["reserve.undo/failure"] and browser.texts("#run .reason") == [REASON]
    assert browser.value("[document.images.length, 'broken_into' in window]") == [0, False]

    def search(run):
        browser.value(f"document.querySelector('#runs input').value = {json.dumps(run)}; document.querySelector('#runs button').click()")

    search(stuck.runs["finished"])
    assert timeline(stuck.runs["finished"])[-1] == "dispatch/end" and browser.texts("#run .pill") == ["finished"]
    search("no-such-run")
    browser.wait("document.querySelector('#run').textContent.includes('no event of this run')")


def test_a_run_that_was_only_acknowledged_is_shown_as_ended(stuck, browser):
    stuck.site.put(STREAM, event_line("acked", "start", "a", 0) + event_line("acked", "ack", "a", 0, work_ms=5))
    browser.open(f"{stuck.tcp_url}#run=acked")
    browser.wait("document.querySelector('#run-now') !== null")
    assert browser.texts("#run .pill.warn") == ["ended"]
    assert "acknowledged without a hop" in browser.texts("[data-event='a/ack']")[0]


def test_the_tcp_address_shows_no_payload_header_or_failure_text(stuck, browser):
    browser.open(f"{stuck.tcp_url}#run={stuck.runs['dead']}")
    wait_for_all_parts(browser)
    assert len(browser.texts("#runs tbody tr")) == 3
    said = [browser.value("document.body.textContent")]
    for path in ("/status?verbose", "/history", "/metrics", "/runs", *[f"/runs?id={run}" for run in stuck.runs.values()]):
        said.append(eventually(lambda: '"reading"' not in (body := stuck.tcp.get(path).body) and body, path))
    for text in (PAYLOAD.decode(), HEADER, "the-reason-text", "card declined", "the-run's"):
        assert not [each for each in said if text in each]
    assert stuck.tcp.get("/runs?since=soon").status == 400
