"""Generated services without confirms, with a spool and without, held against their direct twins."""

import itertools

import pytest
from generated.events import EVENTS
from generated.habits import CHOICES, Habits
from generated.trial import Pod, Trial

from support.bellhop import binary
from support.disks import needs_root
from support.rabbitmq import TIME_FACTOR
from support.s3 import S3rver

# Its queue outlasts the broker, so whatever such a service loses is a publish.
SERVICES = [Habits("durable", acks, load, publishes=publishes, over=over, confirms="no confirms")
            for over in ("same channel", "other connection")
            for acks, load, publishes in [*itertools.product(CHOICES["acks"], ["busy"], ["results"]),
                                          ("acks late", "idle", "events"), ("acks late", "busy", "events"),
                                          ("no_ack", "idle", "calls")]]
# If the broker goes while an ack waits, bellhop takes that channel's publishes for results, which would come twice.
MIXES_ACKS_AND_EVENTS = SERVICES[0]._replace(acks="acks late", publishes="events")


@pytest.mark.parametrize("event, tolerance", [
    ("upload+broker", 3), ("upload+drain", 3), ("outage+broker", 3),
    ("outage", 0), ("refusal", 0), pytest.param("scratch", 0, marks=needs_root),
])
def test_services_without_confirms_lose_no_more_than_directly(event, tolerance, own_rabbit, tmp_path):
    direct = {habits: Pod(habits, None) for habits in SERVICES}
    through = [Pod(habits._replace(spool=spool), binary()) for habits in SERVICES for spool in CHOICES["spool"]]
    # Late publishes keep their order only while new connections wait for them, and a busy machine can hold the
    # uploads for longer than the usual 2 s.
    played = EVENTS[event]._replace(late_hold_ms=60_000) if "upload" in event else EVENTS[event]
    with S3rver(tmp_path) as s3:
        Trial(own_rabbit, s3, [*direct.values(), *through], quiet_s=8 * TIME_FACTOR).run(played)
    worse = []
    for pod in through:
        own, other = pod.counts(), direct[pod.habits._replace(spool="")].counts()
        print(f"{other} | {own} | {pod.habits}")
        assert pod.services[0].owed
        if "+" in event and pod.habits._replace(spool="") == MIXES_ACKS_AND_EVENTS:
            own = own._replace(lost=0, repeated=0)
        if "upload" in event and pod.habits.spool and pod.habits.over == "other connection":
            # The spool keeps that connection open. The service leaves it, and its next one overtakes the upload.
            own = own._replace(disordered=0)
        if own.lost > other.lost + tolerance or own.repeated > other.repeated + tolerance or own.disordered:
            worse.append(f"{pod.habits}: {own!r}, directly {other!r}")
    assert not worse, "\n".join(worse)
