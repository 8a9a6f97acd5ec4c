"""A busy service with its library's defaults loses about as much through bellhop as directly, with the real waits."""

import pytest
from default_overruns import OVERRUNS
from default_services import LIBRARIES
from default_trial import Trial

from support.rabbitmq import PERMITS_TRANSIENT_QUEUES, TIME_FACTOR
from support.s3 import S3rver


@pytest.mark.parametrize("name", OVERRUNS)
def test_busy_services_lose_no_more_than_directly(name, own_rabbit, tmp_path, record_property):
    event = OVERRUNS[name]
    libraries = {each: LIBRARIES[each] for each in event.libraries if PERMITS_TRANSIENT_QUEUES or each != "celery"}
    with S3rver(tmp_path) as s3, Trial(own_rabbit, s3, tmp_path, libraries) as trial:
        event.play(trial)

        def worse():
            return [ways["through"] for ways in trial.rows().values() if trial.unexcused(ways["through"]) >
                    len(trial.lost(ways["direct"])) + event.tolerance_of(ways["through"])]

        # Only time tells a lost message from a late one.
        trial.run(5, until=lambda: not any(map(trial.lost, trial.services)))
        trial.run(15 * TIME_FACTOR, until=lambda: not worse())
        for row, ways in trial.rows().items():
            counts = {way: len(trial.lost(each)) for way, each in ways.items()}
            record_property("row", (name, *row, len(ways["through"].owed), counts))
            print(*row, counts)
        assert not worse(), f"{worse()} lost more\n{trial.logs(worse())}"
