"""Some rows of test_default_overruns.py, with shorter waits, and with fixed counts in place of direct connections."""

import pytest
from default_overruns import NO_FALLBACK, OVERRUNS
from default_services import LIBRARIES
from default_trial import Trial

from support.rabbitmq import TIME_FACTOR
from support.s3 import S3rver


# A program without confirms may publish once more before it sees that its channel has closed.
@pytest.mark.parametrize("name, library, lost_max", [
    ("outage", "python-pika", 0),
    ("outage, stop", "python-pika", 3),
    ("backlog", "python-kombu", 0),
    ("call", "python-kombu", 0),
])
def test_defaults_lose_no_more_than_a_fixed_count(name, library, lost_max, rabbit, tmp_path):
    with S3rver(tmp_path) as s3, Trial(rabbit, s3, tmp_path, {library: LIBRARIES[library]}, is_brief=True) as trial:
        OVERRUNS[name].play(trial)

        def too_many():
            return {each: trial.unexcused(each) for each in trial.services
                    if trial.unexcused(each) > (3 if each.setting == NO_FALLBACK.name else lost_max)}

        trial.run(15 * TIME_FACTOR, until=lambda: not too_many())
        print({each: (len(trial.lost(each)), trial.unexcused(each)) for each in trial.services})
        assert not too_many(), f"lost: {too_many()}\n{trial.logs(too_many())}"
