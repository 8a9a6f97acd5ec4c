"""During an upgrade, a step with an older sidecar damages no field that a fleet of its release would keep."""

import random

import pytest

from common import chosen_seed
from journeys import Course, report
from letters import V0, V1, letter
from random_letters import random_letter
from support.old_programs import program_of
from workers import Clients


@pytest.mark.parametrize("step, verb", [("ack", "ack"), ("reply", "reply small"), ("publish", "forward")])
@pytest.mark.parametrize("release", ["9ca5491", "6d508ee8", "86fde854", "e2a81e71", "26df3c5e", "976a6424",
                                     "2f0e2407", "15909c5a", "7f1ffbaa"])
def test_an_old_sidecar_in_the_middle_is_no_worse_than_an_old_fleet(site, bellhop, release, step, verb):
    program, chance = program_of(release, f"BELLHOP_TEST_{release.upper()}_BIN"), random.Random(chosen_seed())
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


def test_6d508ee8_restores_a_large_part(site, bellhop):
    line = Course(site, bellhop, "ack", "ack")
    old = Clients(site, bellhop(line.config, program=program_of("6d508ee8", "BELLHOP_TEST_6D508EE8_BIN")))
    line.start(letter(V0, headers={"items": {f"n,%{number}": [number, b"\xff\0"] for number in range(110)}}))
    line.move("1.0 ack", old)
    line.move("0-9-1 ack", old)
    assert line.finish() == {}
    old.close()
