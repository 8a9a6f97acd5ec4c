"""N1: what large bodies do to a cluster of three nodes, and to a neighbour that publishes small ones."""

import dataclasses
import shutil
from functools import partial
from statistics import median

from . import processes
from .client import RATE, fresh_queue
from .report import line, picked, ratio_line, recorded, verdict
from .services import Cluster4
from .whole_way import DIRECT, WORKS, two_sidecars, whole_way

BODY = {"size": 8 << 20, "window": 1}
BODIES, BODIES_PER_S_MAX = 20, 2
# The share of direct's own pace that it is asked to hold, and the share of that rate which counts as held.
LOAD, HELD = 0.6, 0.95
# A body may delay only one publish. With 100 or more for each body, the 99th percentile could miss them all.
PUBLISHES_PER_BODY = 60
SAMPLES_MIN = 500
SETTING = "unix, three nodes, quorum"


def n1(bench):
    if not bench.bellhop_binary:
        return
    with processes.scope():
        bench = dataclasses.replace(bench, broker=Cluster4())
        store, *sidecars = two_sidecars(bench)
        ways = {name: partial(whole_way, bench, store, *ends, "quorum")
                for name, ends in (("bellhop", sidecars), ("direct", DIRECT))}
        beside_large_bodies(bench, ways)
        for title, work in bench.chosen({"1 MiB": WORKS["1 MiB"]}).items():
            results = bench.interleaved({name: partial(way, work) for name, way in ways.items()})
            ratio_line("N1", SETTING, f"whole way {title}, bellhop / direct",
                       *picked(results, RATE, "bellhop", "direct"), "/s", at_least=3)
    shutil.rmtree(store)


def neighbour(bench, bodies, bodies_per_s):
    """Publishes directly for as long as these bodies take."""
    [result] = bench.client.run("latency", bench.broker.endpoint, queue=fresh_queue(), queue_type="quorum",
                                count=bodies * PUBLISHES_PER_BODY, rate=bodies_per_s * PUBLISHES_PER_BODY)
    return {"p99_ms": result["p99_us"] / 1000, "median_ms": result["median_us"] / 1000, "samples": result["samples"]}


def rate_to_hold(ways):
    """Bodies a second. Finding it also warms the cluster and the sidecars up."""
    unpaced = {name: max(way(BODY | {"count": 4})[RATE] for _ in range(2)) for name, way in ways.items()}
    return min(BODIES_PER_S_MAX, LOAD * unpaced["direct"])


def beside_large_bodies(bench, ways):
    rate, bodies = rate_to_hold(ways), max(2, bench.scaled(BODIES))
    flow, beside = BODY | {"count": bodies, "rate": rate}, partial(neighbour, bench, bodies, rate)
    results = bench.interleaved({**{name: partial(way, flow, beside) for name, way in ways.items()},
                                 "alone": partial(neighbour, bench, bodies // 2, rate)}, warm_up=False)
    for name in ways:
        held = sum(each[RATE] >= HELD * rate for each in results[name])
        line("N1", SETTING, f"8 MiB at {rate:.2f} /s, {name}", f"held in {held} of {bench.pairs} trials",
             verdict(held == bench.pairs, "all"))
        if 2 * held <= bench.pairs:
            raise RuntimeError(f"N1: {name} fell behind in most trials, so the two loads differ: is the machine busy?")
    for name, trials in results.items():
        samples = min(each["samples"] for each in trials)
        line("N1", SETTING, f"neighbour, {name}",
             f"median {median(each['median_ms'] for each in trials):.2f} ms, at least {samples} publishes a trial",
             verdict(samples >= SAMPLES_MIN, f">= {SAMPLES_MIN} publishes"))
    recorded["bodies a second"] = [[rate]]
    for ours, theirs, at_most in (("bellhop", "direct", 0.15), ("alone", "direct", None), ("bellhop", "alone", None)):
        ratio_line("N1", SETTING, f"99th percentile, {ours} / {theirs}", *picked(results, "p99_ms", ours, theirs), "ms",
                   at_most=at_most)
