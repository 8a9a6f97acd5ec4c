"""The recipe of docs/topology.md, with the page's own files and commands."""

import json
import re
import shutil

from support import rabbitmq
from support.claims import body_of
from support.documents import ROOT, blocks
from support.fleet import directory
from support.locked_broker import PASSWORD, LockedBroker, command, complaints, findings
from support.page_commands import run_commands
from support.retries import ATTEMPT, TIMEOUT_S, nack, publish

PAGE = ROOT / "docs/topology.md"
SHARED, SERVICE = blocks(PAGE, "yaml")
SET_UP, REVIEW = blocks(PAGE, "sh")
LARGE = body_of(3_000_000)


class Checkout:
    """Only the broker's address and the names of virtual host and users differ from the page."""

    def __init__(self, shop):
        self.shop, self.folder = shop, shop.folder / "checkout"
        self.folder.mkdir()
        (self.folder / "pipelines.yaml").write_text(SHARED)

    def localised(self, text, user):
        text = text.replace("@rabbitmq", "@" + self.shop.node.address)
        return text.replace("shop", self.shop.vhost).replace("scanner", user)

    def run(self, block, daemon, code=0):
        done = run_commands(self.localised(block, daemon.user), self.shop.node, self.folder, 500 * rabbitmq.TIME_FACTOR)
        assert done.returncode == code, done
        return done.stdout

    def service(self, role=None):
        daemon = self.shop.bellhop("", start=False)
        daemon.user = self.shop.add_user()
        daemon.config_path = self.folder / f"{daemon.user}.yaml"
        text = re.sub("role: .*", f"role: {role}", SERVICE) if role else SERVICE
        store = json.dumps(directory(self.shop.folder / "claims", retention="30d"))
        daemon.config_path.write_text(self.localised(text, daemon.user)
                                      + f"listen: [{{ unix: {daemon.socket} }}]\nstores: {{ claims: {store} }}\n")
        self.run(SET_UP, daemon)
        return daemon.start()


def finish(worker, attempt=None):
    delivery = worker.deliver()
    assert delivery.body == LARGE and attempt in (None, delivery.headers.get(ATTEMPT))
    worker.ack(delivery.delivery_tag)


def test_the_recipe(rabbit, bellhop, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSWORD", PASSWORD)
    with LockedBroker(rabbit, bellhop, tmp_path) as shop:
        checkout = Checkout(shop)
        scanner = checkout.service()
        portal = checkout.service("{ starts: [loans], reads_runs: true }")
        ledger = checkout.service("{ serves: [loans.reserve, loans.reserve.undo, loans.pay] }")
        starts, scan = shop.channel(portal.socket), shop.worker(scanner, "loans.scan")
        reserve, undo, pay = (shop.worker(ledger, f"loans.{step}") for step in ("reserve", "reserve.undo", "pay"))

        def run_with_a_retry():
            assert publish(starts, "applications", "", LARGE) == "ack"
            finish(reserve)
            nack(scan, scan.deliver())
            finish(scan, attempt=2)

        run_with_a_retry()
        nack(pay, pay.deliver(), requeue=False)
        finish(undo)
        shop.wait_count("loans.failed", 1)
        assert command(ledger, "replay", "loans.failed", "--step", "reserve").stderr == ""

        # The payload is away while the run reaches the scanner.
        delivery = reserve.deliver()
        scan.close()
        reserve.ack(delivery.delivery_tag)
        shop.wait_count("loans.scan", 1)
        [payload] = (tmp_path / "claims").glob("[!.]*")
        payload.rename(tmp_path / "away")
        scan = shop.worker(scanner, "loans.scan")
        shop.wait_count("loans.scan.parked", 1)
        (tmp_path / "away").rename(payload)
        assert command(scanner, "replay", "loans.scan.parked").stderr == ""
        finish(scan)
        finish(pay)

        shutil.copytree(checkout.folder, tmp_path / "base")
        checkout.run(REVIEW, scanner)
        (checkout.folder / "pipelines.yaml").write_text(SHARED.replace("1s", "200ms"))
        said = checkout.run(REVIEW, scanner, code=1)
        assert "adds queue bellhop.wait.200ms.loans.scan\n" in said and "import this first" in said
        checkout.run(SET_UP, scanner)
        command(scanner, "reload")
        run_with_a_retry()
        finish(pay)

        def finished():
            return json.loads(command(portal, "runs", "--json").stdout)["states"]["finished"]
        rabbitmq.wait_until(lambda: finished() == 2, TIMEOUT_S, "two finished runs", pause_s=0.5)
        for daemon in (portal, scanner, ledger):
            assert "MISSING" not in command(daemon, "status").stdout
            assert complaints(daemon.log) == []

        # This refusal shows that the broker's log is up to date.
        shop.grant(portal, read="^$")
        assert "cannot show runs" in findings(portal, "fail", code=1)[0]
        rabbitmq.wait_until(lambda: any(portal.user in line for line in shop.refusals()), TIMEOUT_S,
                            "a refusal in the broker's log")
        # By an unbind, `doctor` makes sure that the other roles cannot read the runs.
        assert [line for line in shop.refusals()
                if "'bellhop.runs'" not in line or not (portal.user in line or "queue.unbind" in line)] == []
