"""An itinerary's result is stored encrypted exactly if its own stops have had an encrypted input."""

import pytest

from support.fleet import directory
from support.http import Door
from support.packing import Key
from support.retries import publish
from support.slips import itinerary, stop

SECRET = b"the salary is 1000 " * 5000
PUBLIC = b"the weather is fine " * 5000


class Office:
    """One publisher encrypts, and another does not. The worker's sidecar can only decrypt, as in the tutorial."""

    def __init__(self, bellhop, site, folder, entry):
        self.site, self.folder, key = site, folder / "claims", Key.make(folder)
        self.first, self.payroll, self.news = (site.queue(word=word) for word in ("first", "payroll", "news"))
        broker = {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"}

        def sidecar(config, **keys):
            return bellhop({"broker": broker, "stores": {"claims": directory(self.folder, **keys)}, **config})

        self.senders = {SECRET: sidecar({}, encrypt={"recipients": [key.recipient]})}
        rules = {"queues": [{"match": self.first, **entry}]} if entry else {}
        config = {"slip": {"allowed_exchanges": [""]}, "http": {"enabled": True, "consume": ["#"]}, **rules}
        self.daemon = self.senders[PUBLIC] = sidecar(config, encrypt={"identities": [key.identity]})

    def slip(self, last):
        return itinerary(stop("", self.first), stop("", last))

    def send(self, body, last):
        channel = self.site.channel(self.senders[body].socket)
        assert publish(channel, "", self.first, body, headers=self.slip(last)) == "ack"

    def is_encrypted(self, queue):
        """Of the next result in that queue."""
        return self.site.direct.get_wait(queue).body.endswith(b"~age")

    def readable_secrets(self):
        return sum(SECRET[:19] in each.read_bytes() for each in self.folder.glob("[!.]*"))


@pytest.fixture
def office(bellhop, site, tmp_path):
    return lambda **entry: Office(bellhop, site, tmp_path, entry)


def hop(worker, job, headers):
    assert publish(worker, "bellhop.next", "", job.body + b"!", headers=headers) == "ack"


@pytest.mark.parametrize("entry, way", [
    ({}, "hop"), ({}, "hop after the ack"), ({}, "http"),
    ({"retry": ["1h"]}, "hop"), ({"retry": ["1h"]}, "hop without headers"), ({"retry": ["1h"]}, "http")], ids=str)
def test_only_the_result_of_the_encrypted_message_is_encrypted(office, site, entry, way):
    here = office(**entry)
    here.send(SECRET, here.payroll)
    here.send(PUBLIC, here.news)
    worker, door = site.channel(here.daemon.socket), Door(here.daemon.socket)
    for body in SECRET, PUBLIC:
        if way == "http":
            lease = door.post(f"/v1/queues/{here.first}/receive?wait=25s").headers["bellhop-lease"]
            assert door.post(f"/v1/leases/{lease}/next", body + b"!").status == 204
            continue
        job = worker.get_wait(here.first, no_ack=way == "hop after the ack")
        if way == "hop after the ack":
            hop(site.channel(here.daemon.socket), job, job.headers)
        else:
            hop(worker, job, {**(job.headers if way == "hop" else {}), "bellhop-ack": job.delivery_tag})
    assert (here.readable_secrets(), here.is_encrypted(here.news)) == (0, False)
    assert worker.get_wait(here.payroll).body == SECRET + b"!"


def test_an_edited_itinerary_counts_as_encrypted_once_any_was(office, site):
    here = office()
    worker, audit = site.channel(here.daemon.socket), site.queue(word="audit")
    for body in PUBLIC, SECRET:
        here.send(body, here.news if body == PUBLIC else here.payroll)
        hop(worker, worker.get_wait(here.first), here.slip(audit))
        assert here.is_encrypted(audit) == (body == SECRET)


def test_a_public_message_with_the_same_stops_exposes_no_result(office, site):
    here = office()
    for body in PUBLIC, SECRET, PUBLIC:
        here.send(body, here.payroll)
    worker = site.channel(here.daemon.socket)
    _, job, _ = (worker.get_wait(here.first) for _ in range(3))
    hop(worker, job, job.headers)
    assert job.body == SECRET and here.readable_secrets() == 0


def test_a_queue_with_plain_results_stores_them_in_the_clear(office, site):
    here = office(plain_results=True)
    here.send(SECRET, here.news)
    worker = site.channel(here.daemon.socket)
    job = worker.get_wait(here.first)
    hop(worker, job, job.headers)
    assert not here.is_encrypted(here.news)
