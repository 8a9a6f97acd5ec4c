"""During an upgrade, a step whose sidecar is still 9ca5491 damages no field that a fleet of that release would keep."""

import random

import pytest

from common import chosen_seed
from journeys import Course, report
from letters import V0, V1
from random_letters import random_letter
from support.old_programs import program_of
from workers import Clients


@pytest.mark.parametrize("step, verb", [("ack", "ack"), ("reply", "reply small"), ("publish", "forward")])
def test_an_old_sidecar_in_the_middle_is_no_worse_than_an_old_fleet(site, bellhop, step, verb):
    program, chance = program_of("9ca5491", "BELLHOP_TEST_9CA5491_BIN"), random.Random(chosen_seed())
    before = Course(site, bellhop, "ack", step, "ack", name="before", program=program)
    mixed = Course(site, bellhop, "ack", step, "ack")
    stores = {"claims": {"type": "filesystem", "path": str(mixed.daemon.store_path)}}
    old = Clients(site, bellhop({**mixed.config, "stores": stores}, program=program))
    for _ in range(30):
        sent = random_letter(chance)
        sent = sent.without(*sent.fatal, "x-null", "CC", "BCC")  # these end a run in the old fleet
        verbs = ["ack", *["retry"] * chance.randrange(2), verb, "ack"]
        way = [f"{chance.choice((V1, V0))} {each}" for each in verbs]
        damaged = before.travel(sent, way)
        mixed.start(sent)
        for move in way:
            mixed.move(move, old if mixed.position == 1 else None)
        worse = {field: change for field, change in mixed.finish().items() if field not in damaged}
        assert not worse, f"{len(sent.body)} bytes in {sent.protocol} > {' > '.join(way)}{report(worse)}"
    old.close()
    mixed.clients.close()
