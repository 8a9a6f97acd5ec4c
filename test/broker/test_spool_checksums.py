"""A message that has changed on the spool's disk is set aside, and no other message is."""

import errno
import json

from support.always import LARGE, Always
from support.backlog import assert_calm, bodies, command, listed, message, numbered, state, wait_for, write_spool
from support.bellhop import run_cli
from support.checksums import documented_checksum, flip, ids, sql, stop
from support.fallback import lose
from support.rabbitmq import wait_until
from support.spool_host import ALWAYS, Host

ROUTES = [{"name": "all", "match": {"routing_key": "#"}, "durability": "spool"}]


def fill(it, some, exchange=""):
    """Leaves the broker away and bellhop stopped."""
    up = it.publisher()
    it.broker_leaves()
    for body in some:
        up.channel.publish(exchange, it.queue, body, content_type="text/plain")
        up.channel.expect("basic.ack")
    up.client.close()
    stop(it.daemon)


def forward(it, **numbers):
    it.broker_returns(wait=False)
    it.daemon.start()
    wait_for(it.daemon, waiting=0, **numbers)
    return bodies(it.direct, it.queue)


def test_a_changed_bit_in_any_field_sets_only_that_message_aside(spooling):
    it = spooling({"routes": ROUTES})
    it.direct.call("queue.bind", queue=it.queue, exchange="amq.direct", routing_key=it.queue)
    columns = ["exchange", "routing_key", "mandatory", "header", "body"]
    sent = numbered(2 * len(columns) + 1)
    fill(it, sent, "amq.direct")
    for place, column in enumerate(columns, 1):
        flip(it.path, 2 * place, column)

    assert forward(it, set_aside=5, damaged_messages=5) == sent[::2]
    shown = [(each["id"], each["damaged"], "damaged" in each["reason"]) for each in listed(it.daemon)]
    assert shown == [(number, True, True) for number in (2, 4, 6, 8, 10)]
    assert it.admin.metrics()["bellhop_spool_set_aside_total", "reason=damaged"] == 5
    assert "5 are damaged" in run_cli("status", "--socket", it.daemon.admin_socket).stdout
    it.daemon.wait_log("spooled message is set aside.*damaged")
    it.daemon.restart()
    wait_for(it.daemon, set_aside=5, damaged_messages=5)


def test_commands_report_the_damage_and_retry_takes_only_intact_messages(spooling, tmp_path):
    it = spooling()
    fill(it, [b"one", b"two", b"three"])
    flip(it.path, 1, "body")
    flip(it.path, 2, "body")
    flip(it.path, 3, "header", at=13)  # it cannot be decoded now
    assert json.loads(command(it.daemon, "show", 1, "--json", code=1).stdout)["damaged"]
    assert forward(it, damaged_messages=3) == []

    assert "message 3 is damaged" in command(it.daemon, "show", 3, code=1).stderr
    saved = tmp_path / "saved"
    assert command(it.daemon, "export", "--to", saved, code=1).stderr.count("is damaged") == 3
    assert [file.read_bytes() for file in sorted(saved.glob("*.payload"))] == [b"ond", b"twn", b"three"]
    assert [json.loads(file.read_text())["damaged"] for file in saved.glob("*.json")] == [True] * 3
    assert "3 damaged messages" in command(it.daemon, "retry", code=1).stderr
    assert [each["id"] for each in listed(it.daemon, "--set-aside")] == [1, 2, 3]

    stop(it.daemon)
    flip(it.path, 2, "body")
    it.daemon.start()
    assert "2 damaged messages" in command(it.daemon, "retry", code=1).stderr
    wait_for(it.daemon, waiting=0, set_aside=2, damaged_messages=2)
    assert bodies(it.direct, it.queue) == [b"two"]
    command(it.daemon, "drop", "--set-aside")
    wait_for(it.daemon, set_aside=0, damaged_messages=0, bytes=0)
    stop(it.daemon)
    assert ids(it.path, "checksum") == []


def test_a_damaged_message_holds_up_no_upload_queue(spooling, tmp_path):
    it = Always(spooling, tmp_path)
    bring_back = lose(it.store)
    it.send(it.files, *[LARGE] * 6, b"damaged", b"behind")
    it.up.client.close()
    stop(it.daemon)
    fields = "mandatory, exchange, routing_key, header, body, store, key, bytes, xxh128"
    [(stored, *row)] = sql(it.path, f"SELECT xxh3, {fields} FROM checksum JOIN message USING (id)"
                                    " JOIN payload USING (id) WHERE id = 1")
    assert stored == documented_checksum(*row)
    for number, column in enumerate(["store", "key", "bytes", "xxh128"], 1):
        flip(it.path, number, column, "payload")
    flip(it.path, 5, "header")
    flip(it.path, 7, "body")
    bring_back()

    it.daemon.start()
    it.expect(it.files, LARGE, b"behind")
    wait_for(it.daemon, waiting=0, set_aside=6, damaged_messages=6)
    wait_until(lambda: len(it.local()) == 5, what="only the payloads of the damaged messages")
    assert len(it.objects()) == 1 and it.direct.count(it.files) == 0


def test_messages_without_a_checksum_are_good_and_forwarded_ones_leave_none(spooling):
    it = spooling(start=False)
    write_spool(it.path, [message(it.queue, b"old", set_aside="312 NO_ROUTE")])
    it.daemon.start()
    fill(it, [b"new"])
    assert ids(it.path, "checksum") == [2]
    command(it.daemon, "retry")
    assert forward(it, set_aside=0) == [b"new", b"old"]
    stop(it.daemon)
    assert ids(it.path, "checksum") == []


def test_no_checksum_goes_stale_under_the_statements_of_an_older_release(spooling):
    """upgrade/test_spool_downgrade.py runs the releases themselves."""
    it = spooling()
    fill(it, [b"rewritten", b"retried", b"forwarded", b"damaged"])
    flip(it.path, 4, "body")

    def renumber(number, to):
        for table in ("message", "log"):
            sql(it.path, f"UPDATE {table} SET id = ? WHERE id = ?", to, number)

    for table in ("message", "log"):
        sql(it.path, f"DELETE FROM {table} WHERE id = 3")
    renumber(2, 3)  # an id that is used again
    renumber(4, 5)
    [row] = sql(it.path, "SELECT exchange, routing_key, mandatory, header FROM message WHERE id = 1")
    sql(it.path, "DELETE FROM message WHERE id = 1")
    sql(it.path, "INSERT INTO message VALUES (1, ?, ?, ?, ?, ?)", *row, b"REWRITTEN")

    assert ids(it.path, "checksum") == [3, 5]
    assert forward(it, damaged_messages=1) == [b"REWRITTEN", b"retried"]


def test_a_copy_into_a_newer_file_keeps_the_damage(spooling, tmp_path):
    host = Host(tmp_path)
    it = spooling(env=host.env)
    fill(it, [b"damaged", b"intact"])
    flip(it.path, 1, "body")
    (it.path / "messages-2.db").touch()  # as after a failed flush
    it.daemon.start()
    host.pass_time(8 * 86400)
    wait_for(it.daemon, waiting=0, set_aside=2)
    wait_until(lambda: not (it.path / "messages-1.db").exists())
    command(it.daemon, "retry")
    stop(it.daemon)
    assert forward(it, set_aside=1, damaged_messages=1) == [b"intact"]


def test_a_disk_that_cannot_set_a_damaged_message_aside_still_forwards_the_others(spooling, tmp_path):
    host = Host(tmp_path)
    it = spooling(env=host.env)
    fill(it, [b"damaged", b"intact"])
    flip(it.path, 1, "body")
    it.daemon.start()
    host.fail(errno.ENOSPC, times=ALWAYS)
    it.broker_returns(wait=False)
    assert it.take(1)[0].body == b"intact"
    it.daemon.wait_log("spooled message is damaged")
    assert_calm(it.daemon)
    assert state(it.daemon)["set_aside"] == 0

    host.mend()
    up = it.publisher().channel
    up.publish("", it.queue, b"later")
    up.expect("basic.ack")
    wait_for(it.daemon, waiting=0, damaged_messages=1)
    assert bodies(it.direct, it.queue) == [b"later"]


def test_a_failed_first_write_leaves_a_spool_that_works(spooling, tmp_path):
    host = Host(tmp_path)
    it = spooling(env=host.env)
    up = it.publisher().channel
    it.broker_leaves()
    assert listed(it.daemon) == []  # the answer follows all earlier writes
    host.fail(errno.ENOSPC)
    up.publish("", it.queue, b"nacked")
    up.expect("basic.nack")
    up.publish("", it.queue, b"confirmed")
    up.expect("basic.ack")
    up.client.close()
    stop(it.daemon)
    assert len(ids(it.path, "checksum")) == 1
    assert forward(it, set_aside=0) == [b"confirmed"]
