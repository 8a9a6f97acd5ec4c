"""A service with its library's defaults loses no more through today's program than through the best earlier release.

All ways meet each event together, with the real waits. README.md describes the events and the exceptions.
"""

import functools
import select
import selectors

import pytest
from default_events import EVENTS, broker_restart
from default_overruns import OVERRUNS
from default_services import LIBRARIES
from default_trial import Trial

from support.old_programs import program_of
from support.rabbitmq import PERMITS_TRANSIENT_QUEUES, TIME_FACTOR
from support.s3 import S3rver

RELEASES = {"0.6.0": "86fde854", "0.7.0": "e2a81e71", "0.8.0": "26df3c5e", "0.9.0": "976a6424", "0.10.0": "2f0e2407",
            "0.11.0": "15909c5a", "0.12.0": "7f1ffbaa"}
TABLE = {**EVENTS, **OVERRUNS}
# Through a sidecar, a Celery process gives up its first publish after 4 s, and a later one after 17 s. If the broker
# returned in between, the loss would depend on which of the pool's processes had published before.
TABLE["broker"] = EVENTS["broker"]._replace(libraries=("python-pika", "python-aio-pika", "node-amqplib"))
TABLE["broker, 20 s"] = EVENTS["broker"]._replace(play=functools.partial(broker_restart, down_s=20))


def select_by_poll(readers, writers, _, timeout=None):
    events = dict.fromkeys(readers, selectors.EVENT_READ)
    for each in writers:
        events[each] = events.get(each, 0) | selectors.EVENT_WRITE
    with selectors.PollSelector() as selector:
        for each, wanted in events.items():
            selector.register(each, wanted)
        ready = selector.select(timeout)
    return ([key.fileobj for key, found in ready if found & selectors.EVENT_READ],
            [key.fileobj for key, found in ready if found & selectors.EVENT_WRITE], [])


@pytest.fixture(autouse=True)
def many_descriptors(monkeypatch):
    """Over all these trials, the numbers of descriptors pass 1,023, which is the highest that select() can watch."""
    monkeypatch.setattr(select, "select", select_by_poll)


@pytest.fixture(scope="module")
def releases():
    return {version: program_of(commit, f"BELLHOP_TEST_{commit.upper()}_BIN") for version, commit in RELEASES.items()}


@pytest.mark.parametrize("name", TABLE)
def test_defaults_lose_no_more_than_through_a_release(name, releases, own_rabbit, tmp_path):
    event = TABLE[name]
    libraries = {library: LIBRARIES[library] for library in event.libraries}
    if not PERMITS_TRANSIENT_QUEUES:  # This Celery declares some.
        libraries.pop("celery", None)
    with S3rver(tmp_path) as s3, Trial(own_rabbit, s3, tmp_path, libraries, releases) as trial:
        event.play(trial)

        def worse():
            return [ways["through"] for ways in trial.rows().values() if trial.unexcused(ways["through"]) >
                    min(trial.unexcused(ways[version]) for version in RELEASES) + event.tolerance_of(ways["through"])]

        # Only time tells a lost message from a late one.
        trial.run(5, until=lambda: not any(map(trial.lost, trial.services)))
        trial.run(15 * TIME_FACTOR, until=lambda: not worse())
        for row, ways in trial.rows().items():
            counts = {way: str(len(trial.lost(ways[way]))) for way in trial.ways}
            print(*row, counts, "unexcused:", *(trial.unexcused(ways[way]) for way in trial.ways))
        assert not worse(), f"{worse()} lost more\n{trial.logs(worse())}"
