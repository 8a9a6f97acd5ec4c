"""`check --broker` and `doctor` with a user who has only the permissions of the file's role."""

import pytest

from support.locked_broker import LockedBroker, command

OTHERS = {"pipelines": {"p": {"steps": [{"name": "a", "undo": True}, {"name": "b", "queue": "theirs"}, "c"],
                              "retry": ["1s"]}},
          "queues": [{"match": "mine", "retry": ["1s"]}, {"match": "other", "retry": ["1s"]}]}


@pytest.fixture(scope="module")
def broker_of_module(rabbit, tmp_path_factory):
    with LockedBroker(rabbit, None, tmp_path_factory.mktemp("role")) as made:
        yield made


@pytest.fixture
def shop(broker_of_module, bellhop):
    broker_of_module.bellhop = bellhop
    return broker_of_module


def test_check_excuses_only_refusals_outside_the_role(shop):
    shop.direct.call("exchange.declare", exchange="p", type="direct", durable=True)
    for queue in ("p.a", "theirs", "p.c", "mine", "other"):
        shop.direct.call("queue.declare", queue=queue, durable=True)
    daemon = shop.sidecar({"serves": ["mine"]}, topology="declared", start=False, **OTHERS)
    said = command(daemon, "check", "--broker").stdout
    assert "ACCESS_REFUSED" not in said and "outside the file's role" in said
    assert "queue mine.dlq: not there yet" in said

    shop.grant(daemon, configure="^$")
    refusals = [line for line in command(daemon, "check", "--broker", code=1).stdout.splitlines()
                if "ACCESS_REFUSED" in line]
    assert any("queue mine.dlq: " in line for line in refusals) and not any("other" in line for line in refusals)
