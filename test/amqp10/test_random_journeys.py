"""Random messages of either protocol pass random hops, retries, dead letters and replays, by workers of every kind.
No connection is closed, and a last consumer of either protocol gets what it would get directly."""

import random

import pytest

from common import FULL_SIZE, chosen_seed
from journeys import STEPS, Course, report
from random_letters import random_letter

JOURNEYS = 200 if FULL_SIZE else 12


@pytest.mark.parametrize("first", [*STEPS, "plain queue"])
def test_a_message_arrives_as_it_would_directly(site, bellhop, first):
    seed = chosen_seed(None if FULL_SIZE else "1")
    chance = random.Random(f"{seed} {first}")
    steps = [first, *chance.choices(list(STEPS), k=chance.randrange(3))] if first in STEPS else []
    declare = bool(steps) and chance.random() < 0.5
    course = Course(site, bellhop, *steps, declare=declare)
    for number in range(JOURNEYS):
        sent, has_sidecar = random_letter(chance), bool(steps) or chance.random() < 0.3
        way = course.random_way(chance, sent.protocol)
        story = (f"BELLHOP_TEST_SEED={seed}, journey {number}, {steps=}, {declare=}, {has_sidecar=}:\n"
                 f"{len(sent.body)} bytes in {sent.protocol} > {' > '.join(way)}")
        try:
            differences = course.travel(sent, way, has_sidecar)
        except Exception as error:
            raise AssertionError(f"{story}\n  at step {course.position}: {error}") from error
        if differences:
            pytest.fail(story + report(differences), pytrace=False)
    course.clients.close()
