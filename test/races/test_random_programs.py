"""Random programs, as README.md here describes them: fixed seeds in CI, and new ones in the label `long`."""

import contextlib
import os
import random

import pytest

from trials import Failure, Trials, programs, report


def test_random_programs_lose_nothing_and_fare_as_directly(rabbit):
    count = int(os.environ.get("BELLHOP_TEST_NEW_PROGRAMS", 0))
    first_seed = int(os.environ.get("BELLHOP_TEST_SEED") or (random.randrange(1 << 40) if count else 0))
    with Trials(rabbit.address) as trials:
        with contextlib.closing(trials.failures(programs(first_seed, count or 60))) as failures:
            failure = next(failures, None)
        if failure:
            pytest.fail(report(trials.shrink(failure, 240)), pytrace=False)
        # bellhop relies on this: no confirm, return or reply comes behind the broker's close.
        assert set(trials.behind_close()) - {"channel.close-ok"} == {"basic.deliver"}
        assert trials.reached()["a drained spool"]


def test_shrinking_keeps_only_the_steps_of_the_same_fault():
    class Known(Trials):
        def play(self, program):
            if 7 in program["steps"]:
                return Failure(program, "lost" if 30 in program["steps"] else "closed", "", "")
    trials = Known(None)
    assert trials.shrink(trials.play({"steps": list(range(50))}), 60).program["steps"] == [7, 30]
