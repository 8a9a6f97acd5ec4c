"""The broker goes while a no_ack consumer's backlog waits in bellhop behind a payload, so nothing can be parked."""

import pytest

from support.claims import Marker, body_of, claim, put_object
from support.fleet import status_of
from support.plain_steps import round_trip
from support.proxy import Proxy
from support.rabbitmq import wait_until
from support.retries import TIMEOUT_S

SMALL = [b"news %d" % number for number in range(20)]
# As `rabbitmqctl close_connection` does it. The node is shared, so only the connections with this name are closed.
CLOSE_CONNECTION = """
[rabbit_networking:close_connection(Pid, "maintenance")
 || Pid <- rabbit_networking:local_connections(),
    [{client_properties, Properties}] <- [catch rabbit_reader:info(Pid, [client_properties])],
    is_list(Properties), lists:member({<<"connection_name">>, longstr, <<"NAME">>}, Properties)].
"""


@pytest.fixture
def proxy(rabbit):
    with Proxy(rabbit.upstream) as made:
        yield made


@pytest.mark.parametrize("store, end", [("away", "cut"), ("away", "closed"), ("slow", "cut")])
def test_small_messages_are_handed_over_and_the_claim_is_reported(rabbit, proxy, bellhop, site, gate, store, end):
    queue = site.queue()
    daemon = bellhop({"broker": {"url": proxy.url}}, env=gate.env)
    key = put_object(daemon, body_of(300_000))
    if store == "slow":
        gate.close(300_000, "pread")
    else:
        Marker(daemon).remove()
        (daemon.store_path / key).unlink()
    site.put(queue, claim(key), *SMALL)
    consumer = site.channel(daemon.socket, client_properties={"connection_name": queue})
    consumer.call("basic.consume", queue=queue, no_ack=True)
    site.wait_count(queue, 0)
    round_trip(consumer)
    if store == "away":
        daemon.wait_log("delivery held")

    proxy.cut() if end == "cut" else rabbit.eval(CLOSE_CONNECTION.replace("NAME", queue))
    assert [consumer.deliver().body for _ in SMALL] == SMALL
    close = consumer.client.expect("connection.close")
    assert (close.reply_code, "maintenance" in close.reply_text) == (320, end == "closed")
    consumer.client.abort()
    gate.open()

    wait_until(lambda: not status_of(daemon)["sessions"], TIMEOUT_S, "the session's end")
    [loss] = [each for each in status_of(daemon)["problems"] if each["kind"] == "not delivered"]
    assert loss["subject"] == queue and loss["text"].startswith("1 ")
    daemon.wait_log(f"message not parked, it is lost.*{key}")
    daemon.assert_logged("message not parked, it is lost")
