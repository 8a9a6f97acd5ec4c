"""An ack depends on its own hop, however late that comes, and on no other publish."""

import pytest

from support import slips
from support.bellhop import short_waits
from support.claims import body_of
from support.plain_steps import Steps, round_trip
from support.retries import ATTEMPT

PAGES = [b"page %d" % number for number in range(40)]


def put_runs(line, *bodies):
    for body in bodies:
        line.site.put(line.queue("a"), body, message_id=body.decode(), headers=slips.declared("ab"))


def put_pages(line, ids):
    for page in PAGES:
        line.site.put(line.queue("a"), page, headers=line.slip(), message_id="book" if ids == "one" else page.decode())


def hop_page(channel, got, ids, **options):
    message_id = got.properties["message_id"] + " done" * (ids == "changed")
    slips.hop(channel, got, got.body, message_id=message_id, **options)


@pytest.mark.parametrize("place, retry, body", [("channel", ["50ms"], b"result"), ("channel", [], b"result"),
                                                ("connection", [], body_of(200_000))], ids=["retry", "plain", "claim"])
@pytest.mark.parametrize("is_passed_on", [False, True], ids=["ack is held", "broker has the ack"])
def test_a_refused_hop_keeps_the_run_whose_ack_overtook_it(site, bellhop, place, retry, body, is_passed_on):
    line = Steps(site, lambda config: bellhop(config, env=short_waits(late_hop=600_000)), {}, {}, retry=retry)
    line.obstruct("b", "full")
    put_runs(line, b"first", *[b"second"] * is_passed_on)
    worker = line.worker(prefetch=1)
    publisher = worker.client.channel() if place == "channel" else line.channel()
    got = worker.deliver()
    worker.ack(got.delivery_tag)
    second = worker.deliver() if is_passed_on else round_trip(worker)
    slips.hop(publisher, got, body, ack=False)
    if second:
        worker.ack(second.delivery_tag)
    again = worker.deliver()
    assert (again.body, again.headers[slips.RUN]) == (b"first", got.headers[slips.RUN])
    assert again.headers.get(ATTEMPT, 1) == 1
    worker.close()


def test_an_overtaken_hop_ends_no_run(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    put_runs(line, b"order")
    worker = line.worker()
    publisher, got = worker.client.channel(), worker.deliver()
    worker.ack(got.delivery_tag)
    slips.hop(publisher, got, b"result", ack=False)
    line.assert_left(worker, b=1)
    assert "without a hop" not in line.daemon.log


def test_bare_acks_between_hops_end_their_runs(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    put_runs(line, *PAGES)
    worker = line.worker(prefetch=1)
    publisher = worker.client.channel()
    for number in range(len(PAGES)):
        got = worker.deliver()
        worker.ack(got.delivery_tag)
        if number % 2:
            slips.hop(publisher, got, b"result", ack=False)
    line.assert_left(worker, b=len(PAGES) // 2)
    line.daemon.wait_log("without a hop")


def test_a_dropped_notice_with_the_slip_repeats_no_step(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    put_runs(line, b"order")
    worker = line.worker(confirms=True)
    side, got = worker.client.channel(), worker.deliver()
    slips.hop(worker, got, b"result", ack=False)
    worker.expect("basic.ack")
    side.publish("missing", "", b"notice", headers=got.headers)
    side.client.wait_for("channel.close", side.number)
    side.publish("missing", "", b"notice", headers=got.headers)
    worker.ack(got.delivery_tag)
    line.assert_left(worker, b=1)


@pytest.mark.parametrize("ids", ["own", "one", "changed"])
def test_exactly_the_pages_whose_hops_are_refused_come_back(site, bellhop, ids):
    line = Steps(site, bellhop, {}, {})
    line.delete("b")
    line.declare("b", **{"x-max-length": 10, "x-overflow": "reject-publish"})
    put_pages(line, ids)
    worker = line.worker(confirms=True)
    for got in reversed([worker.deliver() for _ in PAGES]):
        hop_page(worker, got, ids, ack=False)
        worker.ack(got.delivery_tag)
    line.assert_left(worker, a=30, b=10)
    assert sorted(line.bodies(30, "a") + line.bodies(10)) == sorted(PAGES)


@pytest.mark.parametrize("ids", ["own", "one", "changed"])
def test_a_stale_hop_settles_no_other_page(site, bellhop, ids):
    line = Steps(site, bellhop, {}, {})
    put_pages(line, ids)
    worker = line.worker(confirms=True)
    first, *_ = [worker.deliver() for _ in PAGES]
    for _ in range(2):
        hop_page(worker, first, ids)
        worker.expect("basic.ack")
    line.assert_left(worker, a=len(PAGES) - 1, b=2)


@pytest.mark.parametrize("ids", ["one", "changed"])
def test_tags_with_an_offset_strand_no_page(site, bellhop, ids):
    line = Steps(site, bellhop, {}, {})
    put_pages(line, ids)
    worker = line.worker(confirms=True)
    for got in [worker.deliver() for _ in PAGES]:
        hop_page(worker, got, ids, headers={"bellhop-ack": got.delivery_tag + 7})
    line.assert_left(worker, b=len(PAGES))


@pytest.mark.parametrize("repeats", [1, 40_000], ids=["small", "claim"])
@pytest.mark.parametrize("second, left", [(b"page 1", 0), (b"page 2", 1)])
def test_only_the_same_body_makes_up_for_a_refused_hop(site, bellhop, second, left, repeats):
    line = Steps(site, bellhop, {}, {})
    mend = line.obstruct("b", "missing")
    put_runs(line, b"book")
    worker = line.worker(confirms=True)
    got = worker.deliver()
    slips.hop(worker, got, b"page 1" * repeats, ack=False)
    worker.expect("basic.nack")
    mend()
    slips.hop(worker, got, second * repeats, ack=False)
    worker.ack(got.delivery_tag)
    line.assert_left(worker, a=left, b=1)


def test_a_page_of_the_same_size_does_not_make_up_for_one_that_was_not_stored(site, bellhop, tmp_path):
    (tmp_path / "claims").mkdir()
    store = {"type": "filesystem", "path": str(tmp_path / "claims")}
    line = Steps(site, bellhop, {}, {}, config={"stores": {"claims": store}})
    put_runs(line, b"book")
    worker = line.worker(confirms=True)
    got = worker.deliver()
    (tmp_path / "claims").rename(tmp_path / "away")
    slips.hop(worker, got, body_of(200_000), ack=False)
    worker.expect("basic.nack")
    (tmp_path / "away").rename(tmp_path / "claims")
    slips.hop(worker, got, b"2" * 200_000, ack=False)
    worker.ack(got.delivery_tag)
    line.assert_left(worker, a=1, b=1)


@pytest.mark.parametrize("awaits_confirm", [False, True])
@pytest.mark.parametrize("is_full, end, left", [(True, "commit", 1), (False, "commit", 0), (False, "rollback", 1)])
def test_an_ack_in_a_transaction_depends_on_its_hop(site, bellhop, awaits_confirm, is_full, end, left):
    line = Steps(site, bellhop, {}, {})
    if is_full:
        line.obstruct("b", "full")
    worker = line.worker()
    worker.call("tx.select")
    put_runs(line, b"order")
    publisher, got = slips.confirming(worker.client), worker.deliver()
    slips.hop(publisher, got, b"result", ack=False)
    if awaits_confirm:
        publisher.expect("basic.nack" if is_full else "basic.ack")
    worker.ack(got.delivery_tag)
    worker.call(f"tx.{end}")
    line.assert_left(worker, a=left, b=1)


@pytest.mark.parametrize("names_tag", [False, True])
def test_a_hop_with_a_new_run_id_is_known_by_its_message_id(site, bellhop, names_tag):
    line = Steps(site, bellhop, {}, {})
    put_runs(line, b"order")
    worker = line.worker(confirms=True)
    got = worker.deliver()
    slips.hop(worker, got, b"result", ack=names_tag, headers={slips.RUN: "new"}, message_id="order")
    worker.expect("basic.ack")
    if not names_tag:
        worker.ack(got.delivery_tag)
    line.assert_left(worker, b=1)
    assert line.arrived().headers[slips.RUN] == "new" and "without a hop" not in line.daemon.log


def test_a_stale_hop_settles_no_other_run_with_its_message_id(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    put_runs(line, b"order")
    before = line.worker()
    stale = before.deliver()
    before.close()
    site.direct.get_wait(line.queue("a"))  # another pod
    put_runs(line, b"order")
    worker = line.worker(confirms=True)
    assert worker.deliver().delivery_tag == stale.delivery_tag
    slips.hop(worker, stale, b"result", message_id="order")
    worker.expect("basic.nack")
    line.assert_left(worker, a=1)


def test_a_message_without_a_slip_on_an_undo_queue_is_handled_once(site, bellhop):
    line = Steps(site, bellhop, {"undo": True}, {}, advance="ack")
    line.declare("a.undo")
    site.put(line.queue("a.undo"), b"refund")
    worker = line.worker("a.undo")
    worker.ack(worker.deliver().delivery_tag)
    line.assert_left(worker)
    assert not site.count(line.queue("a.undo")) and not site.count(line.queue("a.undo.dlq"))
