"""The client property `bellhop` in a login's frame. What a real broker makes of it is in broker/test_management.py."""

import json

import pytest

from support import amqp
from support.bellhop import Bellhop
from support.scripted_broker import ScriptedBroker


@pytest.fixture(scope="module")
def login_of():
    stores = {f"store{n}": {"type": "memory"} for n in range(6)}
    with ScriptedBroker() as fake, Bellhop({"broker": {"url": fake.url}, "service": "shop", "stores": stores,
                                            "claim_check": {"store": "store3"}}) as daemon:
        def log_in(**options):
            client, leg = fake.connect(daemon.socket, channels=(), **options)
            client.abort()
            leg.abort()
            return leg.login
        yield log_in


@pytest.mark.parametrize("limit", [4096, 8192])
def test_it_shrinks_and_then_goes_rather_than_take_a_login_across_a_limit(login_of, limit):
    counts = []
    for room in range(400, -1, -20):
        login = login_of(client_properties={}, password="t" * (limit - room - 39))
        assert limit - room <= len(login.payload) + 8 <= limit
        if "bellhop" in login.client_properties:
            said = json.loads(login.client_properties["bellhop"])
            counts.append(len(said["stores"]))
            assert said["service"] == "shop" and said.get("partial", False) == (counts[-1] < 6)
            assert all(store["name"] == "store3" for store in said["stores"][:1])
    assert {6, 1, 0} <= set(counts) and login.client_properties == {}


def test_a_clients_property_of_that_name_stays(login_of):
    assert amqp.encode_table({"bellhop": "mine"}) in login_of(client_properties={"bellhop": "mine"}).payload
