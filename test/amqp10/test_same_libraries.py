"""Client libraries see the same through bellhop as straight at RabbitMQ, and can use what bellhop adds."""

import pytest

from common import KIB, MIB, at, with_tcp
from libraries import KINDS, PROGRAMS, able_to
from support import slips
from support.claims import MISSING, claim

SIZES = (10, 300 * KIB)  # below and above the threshold


def bodies(program, queue):
    program.sender("out", at(queue()))
    program.receiver("in", at(queue.last))
    for kind in (kind for kind in KINDS if program.name in able_to(kind)):
        for size in (0,) if kind == "null" else SIZES:
            assert program.send("out", size, kind) == "accepted"
            program("credit", "in", 1)
            got = program.receive("in")
            assert (got.kind, got.size) == (kind, size)


def outcomes(program, queue):
    program.sender("jobs", at(queue("quorum")))
    program.receiver("worker", at(queue.last), credit=3)
    assert program.send("jobs", SIZES[1]) == "accepted"
    for outcome in ("released", "modified", "rejected"):
        program.receive("worker", outcome)


def anonymous_relay(program, queue):
    program.sender("anywhere", None)
    program.receiver("relayed", at(queue()), credit=2)
    for size in SIZES:
        program.send("anywhere", size, to="/exchanges/amq.direct/unbound")
        assert program.send("anywhere", size, to="/exchanges/missing/key") == "rejected"
        assert program.send("anywhere", size, to=at(queue.last)) == "accepted"
        assert program.receive("relayed").size == size


def refusals(program, _):
    assert program("sender", "lost", at("missing"), "unsettled") == "refused amqp:not-found"


def drain(program, queue):
    program.sender("fill", at(queue()))
    program.receiver("drained", at(queue.last))
    for sizes, credit in (((), 2), (SIZES[::-1], 5), (SIZES, 2)):
        for size in sizes:
            assert program.send("fill", size) == "accepted"
        assert program("drain", "drained", credit) == "drained"
        assert tuple(program.receive("drained").size for _ in sizes) == sizes


def settled(program, queue):
    program.sender("fire", at(queue()), "settled")
    program.receiver("forget", at(queue.last), credit=4, mode="settled")
    sizes = (10, 100 * KIB) * 2  # RabbitMQ refuses go-amqp's pre-settled messages of several frames
    for size in sizes:
        program("send", "fire", "data", size, None)
    assert tuple(program.receive("forget", outcome=None).size for _ in sizes) == sizes


def offset(program, queue):
    program.sender("append", at(queue("stream")))
    for size in (1, 2, *SIZES):
        assert program.send("append", size) == "accepted"
    program.receiver("replay", at(queue.last), credit=2, offset=2)
    assert tuple(program.receive("replay").size for _ in SIZES) == SIZES


def manage(program, queue):
    path = at(f"{queue.prefix}.managed")
    assert program("manage", "PUT", path) == "201"
    if program.name in able_to("null"):  # the body of these requests
        assert [program("manage", method, path) for method in ("GET", "DELETE", "GET")] == ["200", "200", "404"]


class Queues:
    """Makes the queues of one run. `last` is the newest."""

    def __init__(self, site, prefix):
        self.site, self.prefix, self.made = site, site.name(prefix), []

    def __call__(self, kind="classic"):
        self.last = self.site.direct.declare(f"{self.prefix}.{len(self.made)}", durable=True,
                                             arguments={"x-queue-type": kind})
        self.made.append((self.last, kind))
        return self.last


@pytest.mark.parametrize("which", PROGRAMS)
def test_a_library_cannot_tell_bellhop_from_the_broker(site, library, bellhop, which):
    def transcript(daemon, prefix):
        program, queue = library(which, daemon), Queues(site, prefix)
        for step in (bodies, outcomes, anonymous_relay, drain, settled, offset, manage, refusals):
            if which in able_to(step.__name__):
                step(program, queue)
        program.close()
        assert [name for name, kind in queue.made if kind != "stream" and site.count(name)] == []
        return [line.replace(queue.prefix, "Q") for line in program.transcript]

    expected, daemon = transcript(None, "first"), bellhop(with_tcp())
    assert transcript(daemon, "again") == expected
    assert len(daemon.objects()) >= 6


@pytest.mark.parametrize("which", PROGRAMS)
def test_a_library_serves_a_pipeline_with_20_mib(site, library, bellhop, which):
    line = slips.Line(site.direct, site.name("line"), "check", "render", "mail")
    steps = [{"name": "check", "advance": "ack"}, {"name": "render", "advance": "reply"}, "mail"]
    program = library(which, bellhop(with_tcp({
        "pipelines": {line.name: {"advance": "publish", "steps": steps, "retry": ["50ms"]}},
        "routes": [{"name": "orders", "match": {"exchange": "orders"}, "slip": {"pipeline": line.name}}]})))
    site.put(line.queue("check"), claim(MISSING))
    program.sender("shop", "/exchanges/orders/new")
    assert program.send("shop", 20 * MIB) == "accepted"

    program.receiver("check", at(line.queue("check")), credit=2)
    tries = [program.receive("check", outcome) for outcome in ("released", "accepted")]
    assert [(each.size, each.attempt) for each in tries] == [(20 * MIB, 1), (20 * MIB, 2)]

    program.receiver("render", at(line.queue("render")), credit=1)
    program.sender("reply", program.receive("render", outcome=None).reply_to)
    assert program.send("reply", SIZES[1], "string") == "accepted"
    program("settle", "render", "accepted")

    program.receiver("mail", at(line.queue("mail")), credit=1)
    got = program.receive("mail")
    assert (got.kind, got.size) == ("string", SIZES[1])
    program.close()
    assert [site.count(line.queue(step)) for step in (*line.steps, "check.parked")] == [0, 0, 0, 1]
