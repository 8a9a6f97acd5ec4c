"""Three sidecars go from the last release to today's program one at a time, while they share a store and queues."""

import functools
import json
import subprocess

from support.backlog import wait_for
from support.claims import body_of
from support.old_programs import last_program
from support.plain_steps import reply
from support.proxy import Proxy
from support.retries import ATTEMPT, nack, publish
from support.runs import Tracked, path_of, run_of

STEPS = {"validate": "ack", "charge": "reply", "pack": "publish", "dispatch": "ack"}
FIELDS = {"content_type": "text/csv", "headers": {"tenant": "Zoë"}}


class Host:
    """A sidecar of the last release, and a service that connects again after the upgrade."""

    def __init__(self, site, daemon):
        self.site, self.daemon = site, daemon
        self.channel = site.channel(daemon.socket)

    def upgrade(self):
        self.channel.client.close()
        self.daemon.sigterm()
        assert self.daemon.wait() == 0
        self.daemon.program = None
        self.channel = self.site.channel(self.daemon.start().socket)


def test_claims_retries_runs_and_a_spool_outlast_a_rolling_upgrade(site, rabbit, bellhop, tmp_path):
    line = Tracked(site, functools.partial(bellhop, program=last_program()),
                   *({"name": step, "advance": way} for step, way in STEPS.items()), retry=["100ms"])
    stores = {"claims": {"type": "filesystem", "path": str(line.daemon.store_path)}}
    first, second = (Host(site, line.sidecar(service, stores=stores)) for service in ("first", "second"))
    runs = {}

    def order(*bodies):
        for body in bodies:
            assert publish(shop.channel, "orders", "new", body, **FIELDS) == "ack"
        return bodies

    def take(host, step, attempt, count):
        """{body: delivery}. A retry may overtake another, so their order is not compared."""
        deliveries = [line.take(step, host.channel) for _ in range(count)]
        for each in deliveries:
            assert (each.headers[ATTEMPT], each.headers["tenant"]) == (attempt, "Zoë")
            assert each.properties["content_type"] == "text/csv"
            assert runs.setdefault(each.body, run_of(each)) == run_of(each)
        return {each.body: each for each in deliveries}

    def fail(host, step, bodies):
        deliveries = take(host, step, 1, len(bodies))
        assert deliveries.keys() == set(bodies)
        for delivery in deliveries.values():
            nack(host.channel, delivery)
        return list(deliveries)

    def serve(host, step, bodies):
        deliveries = take(host, step, 2, len(bodies))
        assert deliveries.keys() == set(bodies)
        for body, delivery in deliveries.items():
            if STEPS[step] == "publish":
                assert line.send_on(delivery, body, host.channel, content_type="text/csv") == "ack"
                continue
            if STEPS[step] == "reply":
                reply(host.channel, delivery, body, content_type="text/csv")
                host.channel.expect("basic.ack")
            host.channel.ack(delivery.delivery_tag)

    def share(steps, bodies, failing, serving):
        for step in steps:
            fail(failing, step, bodies)
            serve(serving, step, bodies)

    with Proxy(rabbit.upstream) as link:
        shop = Host(site, line.sidecar(
            "shop", stores=stores, spool={"path": str(tmp_path / "spool")},
            broker={**line.config["broker"], "url": f"{link.url}/{site.vhost}"},
            routes=[{**route, "durability": "spool"} for route in line.config["routes"]]))

        # The first worker's sidecar is upgraded between two attempts. Then each release continues the other's retries.
        early = order(body_of(200_000), b"a small order")
        fail(first, "validate", early)
        first.upgrade()
        serve(first, "validate", early)
        share(["charge", "pack", "dispatch"], early, first, second)

        # The shop's sidecar is upgraded in an outage, so both releases write to its spool.
        link.refuse()
        link.cut()
        shop.channel.client.abort()
        shop.channel = site.channel(shop.daemon.socket)
        late = order(body_of(200_001), b"spooled before")
        wait_for(shop.daemon, waiting=2)
        shop.upgrade()
        late += order(body_of(200_002), b"spooled after")
        wait_for(shop.daemon, waiting=4)
        link.accept()
        assert fail(second, "validate", late) == list(late)
        wait_for(shop.daemon, waiting=0, set_aside=0)
        serve(first, "validate", late)
        share(["charge", "pack"], late, second, first)

        fail(second, "dispatch", late)
        second.upgrade()
        serve(second, "dispatch", late)

        assert len(set(runs.values())) == len(early + late)
        for run in runs.values():
            history = line.history(run, 1 + 2 * len(STEPS))
            assert history["state"] == "finished"
            assert [event[1:] for event in path_of(history)[1:]] == [(step, n) for step in STEPS for n in (1, 2)]
        # The broker would get back whatever a sidecar has not acknowledged.
        for host in shop, first, second:
            host.channel.client.close()
            host.daemon.sigterm()
            assert host.daemon.wait() == 0
    assert [site.count(line.queue(step)) for step in STEPS] == [0] * len(STEPS)


def test_both_releases_read_the_same_history(site, bellhop):
    """But the last release's events name no stores, so they do not prove to `erase` that nothing is left."""
    line = Tracked(site, bellhop, "pick", "ship")
    line.start(body_of(2_000_000))
    run = line.hop("pick", body_of(2_000_001))
    line.hop("ship")
    history = line.history(run, 3)
    read = subprocess.check_output([last_program(), "runs", run, "--json", "--config", line.daemon.config_path])
    assert (path_of(json.loads(read)), json.loads(read)["state"]) == (path_of(history), "finished")
    assert [line.cli("erase", run, "--yes").returncode for _ in range(2)] == [0, 0]

    stores = {"claims": {"type": "filesystem", "path": str(line.daemon.store_path)}}
    old = site.channel(bellhop({**line.config, "stores": stores}, program=last_program()).socket)
    line.start(body_of(2_000_000))
    run = line.hop("pick", channel=old)
    line.hop("ship")
    line.history(run, 3)
    assert [line.cli("erase", run, "--yes").returncode for _ in range(2)] == [0, 1]
