"""--against: the same work through several bellhop programs in turn.

Each function of TRIALS starts the bench's program. It returns its works by size, and a trial that takes a queue type
and a work, and gives the rate and CPU time of each thing that it did.
"""

import dataclasses
import os
from functools import partial

from . import advance, amqp10, cloud, directories, lines, processes, whole_way
from .client import CPU, RATE
from .report import ratio_line
from .services import bellhop_with_store


def a1(bench):
    bellhop = bench.bellhop("stamp")
    return {"1 KiB": amqp10.SMALL}, lambda kind, work: amqp10.round_trip(bench.broker, bellhop, kind, **work)


def a2(bench):
    store, bellhop = bellhop_with_store(bench)

    def trial(queue_type, work):
        directories.empty(store)
        return amqp10.round_trip(bench.broker, bellhop, queue_type, **work)

    return amqp10.LARGE, trial


def c1(bench):
    store, bellhop = bellhop_with_store(bench)
    return directories.WORKS, lambda *job: {"publish": directories.publish_claims(bench, store, bellhop, *job)}


def c6(bench):
    store, bellhop = bellhop_with_store(bench)
    return directories.WORKS, lambda *job: {"consume": directories.consume_claims(bench, store, bellhop, bellhop, *job)}


def e1(bench):
    sidecars = whole_way.two_sidecars(bench)
    return whole_way.WORKS, lambda *job: {"whole way": whole_way.whole_way(bench, *sidecars, *job)}


def p1(bench):
    def trial(queue_type, work):
        return {name: bench.client.publish(bench.bellhop(name).unix, cpu_of=bench.bellhop(name).pid,
                                           queue_type=queue_type, **work, **options)
                for name, options in (("forward", {}), ("slip", lines.SLIP))}

    return {"1 KiB": {"count": lines.PUBLISH_COUNT["classic"], "window": 1000}}, trial


def p2(bench):
    bellhop = bench.bellhop("forward")
    return {"1 KiB": {"count": lines.CONSUME_COUNT}}, lambda kind, work: {
        "consume": lines.consume_small(bench, bellhop.unix, kind, work["count"], bellhop.pid)}


def q4(bench):
    hopping = advance.Hopping(bench)
    return advance.HOPS, lambda *job: {"hops of": hopping.measure("read", *job)}


TRIALS = {"A1": a1, "A2": a2, "C1": c1, "C6": c6, "E1": e1, "P1": p1, "P2": p2, "Q4": q4}
COMPARABLE = [*TRIALS, "C10"]


def against(bench, identity, others):
    if identity == "C10":
        return cloud.c10(bench, others)
    with processes.scope():
        works, trials = zip(*(TRIALS[identity](dataclasses.replace(bench, bellhop_binary=program))
                              for program in (bench.bellhop_binary, *others)))
        for queue_type in bench.queue_types:
            for title, work in bench.chosen(works[0]).items():
                ours, *rest = bench.interleaved({each: partial(each, queue_type, work) for each in trials}).values()
                for program, theirs in zip(others, rest):
                    show(identity, f"{queue_type}, against {os.path.basename(program)}", title, ours, theirs)


def show(identity, setting, title, ours, theirs):
    for way in ours[0]:
        for name, figure, unit in (("rate", RATE, "/s"), ("CPU time", CPU, "us")):
            is_judged = (identity, title, figure) == ("Q4", "1 KiB", RATE)
            ratio_line(identity, setting, f"{way} {title}, {name}",
                       *([each[way][figure] for each in results] for results in (ours, theirs)), unit,
                       advance.KEPT_RATE if is_judged else None, named=" (no slower, within the noise)")
