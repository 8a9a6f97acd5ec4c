"""`status` names the store of a held claim, unless the writer only has another name for the reader's store."""

import pytest

from support import amqp
from support.admin import Admin
from support.claims import Consumer, Side, body_of
from support.rabbitmq import wait_until


@pytest.mark.parametrize("is_renamed", [False, True], ids=["another store", "another name"])
def test_a_failing_store_hides_no_store_that_the_file_lacks(bellhop, broker, name, tmp_path, is_renamed):
    side, reader, body = Side(broker, name()), bellhop(), body_of(200_000)
    (tmp_path / "central").mkdir()
    central = {"type": "filesystem", "path": str(reader.store_path if is_renamed else tmp_path / "central"),
               "marker": "optional"}
    with amqp.connect(bellhop({"stores": {"central": central}}).socket) as client:
        channel = client.channel()
        channel.call("confirm.select")
        channel.publish("", side.queue, body)
        channel.expect("basic.ack")
    if is_renamed:  # the reader learns its store's id
        consumer = Consumer(reader, side.queue)
        assert consumer.deliver().body == body
        consumer.client.close()
    away = reader.store_path.rename(tmp_path / "away")
    consumer, admin = Consumer(reader, side.queue), Admin(reader.admin_socket)
    wait_until(lambda: admin.status()["held"] == 1, what="the hold")
    status = admin.status()
    assert ("store 'central'" in status["waits_for"]) == (status["held_for_unknown_stores"] == 1) != is_renamed

    away.rename(reader.store_path)
    if not is_renamed:
        reader.reconfigure(stores={"central": central}, claim_check={"store": "claims"})
    delivery = consumer.deliver()
    consumer.ack(delivery.delivery_tag)
    assert delivery.body == body and admin.status()["held_for_unknown_stores"] == 0
