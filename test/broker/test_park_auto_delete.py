"""An auto-delete queue that has gone leaves no parked queue of its own."""

import pytest

from support.claims import MISSING, Marker, claim


@pytest.mark.parametrize("ending, others", [("cancel", 0), ("channel", 0), ("connection", 0), ("exit", 0),
                                            ("cancel", 1), ("exit", 1)])
def test_unread_results_are_parked_by_whether_their_queue_stays(site, bellhop, name, ending, others):
    daemon = bellhop()
    Marker(daemon).remove()
    caller = site.channel(daemon.socket)
    queue = caller.declare(name("results"), auto_delete=True)
    site.put(queue, claim(MISSING), b"small")
    caller.call("basic.consume", queue=queue, no_ack=True, consumer_tag="caller")
    daemon.wait_log("delivery held")
    caller.count(queue)  # its answer follows the deliveries
    for _ in range(others):
        site.channel(site.node.address).call("basic.consume", queue=queue)
    {"cancel": lambda: caller.call("basic.cancel", consumer_tag="caller"), "channel": caller.close,
     "connection": caller.client.close, "exit": caller.client.abort}[ending]()
    parked = queue + ".parked" if others else "bellhop.parked"
    site.wait_count(parked, 2)
    assert [site.direct.get_wait(parked).body for _ in range(2)] == [claim(MISSING), b"small"]
    assert others or site.count(queue + ".parked") is None


def test_a_queue_in_use_keeps_its_own(site, bellhop, name):
    daemon = bellhop()
    queue = site.channel(daemon.socket).declare(name(), auto_delete=True)
    site.worker(daemon, queue)
    site.put(queue, claim(MISSING))
    site.wait_count(queue + ".parked", 1)


def test_a_user_without_the_shared_queue_keeps_its_own(site, bellhop, name):
    user = name("user")
    site.node.add_user(user, "secret", "^orders", "^(orders|amq.default$)", "^orders", site.vhost)
    daemon = bellhop({"broker": {"url": site.node.url, "username": user, "password": "secret"}})
    Marker(daemon).remove()
    caller = site.channel(daemon.socket)
    site.put(caller.declare("orders", auto_delete=True), claim(MISSING))
    caller.call("basic.consume", queue="orders", no_ack=True)
    daemon.wait_log("delivery held")
    caller.client.close()
    site.wait_count("orders.parked", 1)
