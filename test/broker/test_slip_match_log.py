"""The debug log names the rule that chose each hop's input."""

from support.retries import publish
from support.stuck_shop import StuckShop


def test_the_log_names_the_rule_of_each_hop(bellhop, site):
    shop = StuckShop(site, "shop")
    daemon = bellhop({**shop.config, "log": {"level": "debug"}})
    shop.connect(daemon)
    run = shop.hop(shop.start())
    daemon.wait_log(f"input chosen .* rule=tag_and_run input_channel=1 input_tag=1 run={run}")

    with_offset = {**shop.take("reserve").headers, "bellhop-ack": 102}
    for answer, rule in ("ack", "slip input_channel=1 input_tag=2"), ("nack", "gone"):
        assert publish(shop.channel, "bellhop.next", "", b"result", headers=with_offset) == answer
        daemon.wait_log(f"input chosen .* rule={rule} ")

    got = shop.take("charge")
    assert publish(shop.channel, "bellhop.next", "", b"result", headers=got.headers) == "ack"
    shop.channel.ack(got.delivery_tag)
    daemon.wait_log(f"input chosen .* rule=no_tag awaited_by=only_delivery run={run}")
