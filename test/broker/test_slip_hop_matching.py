"""Where tags and message ids mislead, a hop still strands no page and takes no other run."""

from support import slips
from support.plain_steps import Steps


def put_run(line, body=b"order", **headers):
    line.site.put(line.queue("a"), body, message_id="order", headers={**slips.declared("ab"), **headers})


def test_an_offset_strands_no_page_when_it_names_a_later_runs_tag(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    for page in (b"one", b"two"):
        site.put(line.queue("a"), page, headers=line.slip(), message_id="book")
    put_run(line)
    worker = line.worker(confirms=True)
    for got in reversed([worker.deliver() for _ in range(3)]):
        slips.hop(worker, got, got.body, message_id=got.properties["message_id"],
                  headers={"bellhop-ack": got.delivery_tag + 1})
        worker.expect("basic.ack")
    line.assert_left(worker, b=3)


def test_a_hop_from_before_a_restart_takes_no_run_that_was_sent_at_another_time(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    put_run(line, **{"bellhop-sent-at": 1000})
    stale = site.direct.get_wait(line.queue("a"))
    put_run(line, **{"bellhop-sent-at": 2000})
    worker = line.worker(confirms=True)
    slips.hop(worker, stale, b"result", message_id="order", headers={"bellhop-ack": worker.deliver().delivery_tag})
    worker.expect("basic.nack")
    line.assert_left(worker, a=1)


def test_a_bare_ack_is_not_held_when_its_worker_has_nothing_else(site, bellhop):
    line = Steps(site, bellhop, {}, {})
    for number in range(21):
        put_run(line, b"%d" % number)
    worker, publisher = line.worker(prefetch=1), line.channel()
    got = worker.deliver()
    slips.hop(publisher, got, b"result", ack=False)
    line.arrived()
    worker.ack(got.delivery_tag)
    worker.ack(worker.deliver().delivery_tag)  # bellhop learns that this step ends runs
    for number in range(4, 21, 2):
        worker.ack(worker.deliver().delivery_tag)
        # The ack has freed the consumer for the next message, so a get finds the one after that.
        assert worker.get(line.queue("a"), no_ack=True).body == b"%d" % number
