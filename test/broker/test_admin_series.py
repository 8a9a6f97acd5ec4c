"""Which routes and steps have series in /metrics: all of a small configuration, else those that were served."""

import json
import re

import pytest

from support import slips
from support.admin import Admin
from support.bellhop import run_cli
from support.rabbitmq import wait_until
from support.retries import publish
from support.shared_file import beside_shared_file, shared_file
from support.stuck_shop import StuckShop, broker_of

SERIES_MAX = 1000


def series(daemon):
    """Those of routes and steps, without the line that every step has."""
    return {key: value for key, value in Admin(daemon.admin_socket).metrics().items()
            if re.search(r"\b(route|step)=[^(]", key[1]) and key[0] != "bellhop_step_info"}


def shown(daemon):
    """The names of the routes and steps that have series."""
    return {re.search(r"\b(?:route|step)=([^,]+)", labels)[1] for _, labels in series(daemon)}


def reload(daemon, **sections):
    daemon.config_path.write_text(json.dumps({**json.loads(daemon.config_path.read_text()), **sections}))
    done = run_cli("reload", "--socket", daemon.admin_socket)
    assert done.returncode == 0, done.stdout + done.stderr


def sized(steps, routes):
    return {"pipelines": {"p0": {"advance": "publish", "steps": [f"s{i}" for i in range(steps)]}},
            "routes": [{"name": f"r{i}", "match": {"routing_key": f"k{i}"}} for i in range(routes)]}


@pytest.fixture
def shop(site, name):
    return StuckShop(site, name("shop"))


@pytest.mark.parametrize("with_rules", [False, True], ids=["plain", "with rules"])
def test_an_idle_sidecar_with_a_shared_file_has_at_most_1000_series(bellhop, site, with_rules):
    daemon = bellhop({**shared_file(with_rules), "broker": broker_of(site)})
    admin = Admin(daemon.admin_socket)
    assert len(admin.metrics()) <= SERIES_MAX
    assert not shown(daemon)
    assert admin.metrics()["bellhop_step_info", "pipeline=p49,queue=p49.s4,step=s4"] == 1
    listed = {(each["pipeline"], each["step"]) for each in admin.status()["steps"]}
    assert listed >= {(f"p{i}", f"s{k}") for i in range(50) for k in range(5)}


@pytest.mark.parametrize("steps, routes, expected", [(10, 10, 20), (11, 10, 10), (10, 11, 10), (11, 11, 0)])
def test_up_to_ten_steps_and_ten_routes_are_there_from_the_start(bellhop, steps, routes, expected):
    assert len(shown(bellhop(sized(steps, routes)))) == expected


def test_a_step_is_there_at_0_as_soon_as_a_worker_waits_for_it(bellhop, site, shop):
    daemon = bellhop(beside_shared_file(shop.config))
    site.worker(daemon, shop.queue("charge"))
    assert shown(daemon) == {"charge"}
    assert site.channel(daemon.socket).get(shop.queue("reserve.undo"), no_ack=False) is None
    assert shown(daemon) == {"charge", "reserve.undo"}

    small = bellhop(shop.config)
    assert series(daemon) == {key: 0 for key in series(small) if re.search(r"step=(charge|reserve\.undo)$", key[1])}


def test_served_routes_and_steps_count_as_in_a_small_configuration(bellhop, site, shop):
    def counts(config):
        daemon = bellhop(config)
        shop.connect(daemon)
        shop.finished_run()
        shop.undone_run()
        return {key: None if key[0].endswith(("_bucket", "_sum")) else value for key, value in series(daemon).items()}

    assert counts(beside_shared_file(shop.config)) == counts(shop.config)


def test_a_hop_shows_its_step_where_no_worker_took_the_input(bellhop, site, shop):
    daemon = bellhop(beside_shared_file(shop.config))
    headers = slips.declared(["validate", "reserve", "charge", "dispatch"], 2)
    assert publish(site.channel(daemon.socket), "bellhop.next", shop.name, headers=headers) == "ack"
    assert series(daemon)["bellhop_hops_total", f"outcome=forwarded,pipeline={shop.name},step=charge"] == 1
    assert shown(daemon) == {"charge"}


def test_series_outlast_their_sessions_and_their_configuration(bellhop, site, shop):
    daemon = bellhop(beside_shared_file(shop.config))
    shop.connect(daemon)
    shop.failed_run("bellhop.fail")
    worker = site.worker(daemon, shop.queue("charge"))
    before = series(daemon)
    assert shown(daemon) == {"orders", "validate", "charge"} and any(before.values())
    shop.channel.client.close()
    worker.client.close()
    wait_until(lambda: Admin(daemon.admin_socket).metrics()["bellhop_sessions", "door=unix"] == 0, what="their end")
    assert series(daemon) == before
    reload(daemon, **sized(1, 1))
    assert series(daemon) == before


def test_a_configuration_that_grows_keeps_its_series(bellhop):
    daemon = bellhop(sized(2, 1))
    reload(daemon, **sized(3, 2))
    assert shown(daemon) == {"s0", "s1", "s2", "r0", "r1"}
    before = series(daemon)
    reload(daemon, **shared_file())
    assert series(daemon) == before
