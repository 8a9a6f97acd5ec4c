"""What happens to the generated services. A new event is a coroutine that takes a Trial, and a row in EVENTS."""

import asyncio
import functools
import threading
import time
from typing import Callable, NamedTuple

from support.s3_proxy import UNAVAILABLE, Answer, Delay

from .trial import until


async def restart_sidecar(pod):
    if pod.sidecar:
        await asyncio.sleep(pod.delay_s)
        began = time.monotonic()
        pod.sidecar.sigterm()
        await until(lambda: pod.sidecar.process.poll() is not None, lambda: f"no exit:\n{pod.sidecar.log}")
        pod.stop_s = time.monotonic() - began
        assert pod.sidecar.process.returncode in (0, 1), pod.sidecar.log
        await asyncio.to_thread(pod.sidecar.start, wait=False)
    await pod.finish()


async def restart_sidecars(trial):
    """For a direct connection, the nearest thing is a close by the broker."""
    await trial.close_connections(trial.direct_user)
    await asyncio.gather(*map(restart_sidecar, trial.pods))


async def restart_broker(trial):
    """Its Erlang VM stays, which saves most of a start's processor time."""
    await asyncio.to_thread(trial.rabbit.eval, "ok = rabbit:stop(), ok = rabbit:start().", 300)


async def drain_node(trial):
    await asyncio.to_thread(trial.rabbit.eval, "ok = rabbit_maintenance:drain(), ok = rabbit_maintenance:revive().")


async def close_connections(trial):
    await asyncio.gather(*map(trial.close_connections, (trial.direct_user, trial.sidecar_user)))


async def fail_store(trial, answer, seconds, then=None):
    """The fault lasts until the event `then` is over too."""
    trial.store.rule = lambda request: answer
    await asyncio.sleep(seconds)
    if then:
        await then(trial)
    trial.store.rule = None


def is_attentive(habits):
    """Whether the service is a consumer that notices its lost connection while an upload is held. A spool keeps the
    other connection open, so a worker that awaits its result's confirm there notices nothing."""
    awaits_upload = habits.spool and habits.over == "other connection" and habits.confirms == "confirms"
    return habits.queue and habits.reads == "reads ahead" and habits.load in ("idle", "busy") and not awaits_upload


async def hold_uploads(trial, then):
    """They end once the attentive consumers have lost their connections. An upload that ended while the broker was
    closing would be another event, which test_steady_publishers.py has."""
    is_over = threading.Event()
    trial.store.rule = lambda request: is_over.wait() and None
    try:
        await asyncio.sleep(2)
        errors = {each: each.error for each in trial.services.values() if is_attentive(each.habits)}
        event = asyncio.create_task(then(trial))
        await until(lambda: all(each.error is not error for each, error in errors.items()),
                    lambda: "a consumer has kept its connection")
        await asyncio.sleep(0.2)
    finally:
        is_over.set()
    await event


class Event(NamedTuple):
    play: Callable
    large_bytes: int = 2000
    scratch_size: str = ""  # of a tmpfs for each sidecar, which only root may mount
    stagger_s: float = 0  # between two sidecars' Pod.delay_s, since many starts at once would stall the services
    store_wait_s: int = 60
    late_hold_ms: int = 2000


# After 2 s, a steady publisher's first large body has about seven small ones behind it.
def during_upload(then):
    return Event(functools.partial(hold_uploads, then=then))


def during_outage(then):
    return Event(functools.partial(fail_store, answer=UNAVAILABLE, seconds=2, then=then))


EVENTS = {
    "sidecar": Event(restart_sidecars, stagger_s=0.3),
    "broker": Event(restart_broker),
    "operator": Event(close_connections),
    "refusal": Event(functools.partial(fail_store, answer=Answer(403, "AccessDenied"), seconds=3)),
    "outage": Event(functools.partial(fail_store, answer=UNAVAILABLE, seconds=8), store_wait_s=4),
    "upload+broker": during_upload(restart_broker),
    "upload+drain": during_upload(drain_node),
    "outage+broker": during_outage(restart_broker),
    "scratch": Event(functools.partial(fail_store, answer=Delay(3), seconds=5), 1_200_000, "2m"),
}
