"""--against: the same work through several bellhop programs in turn.

Each function of TRIALS starts the bench's program. It returns its works by size, and a trial that takes a queue type
and a work, and gives the rate and CPU time of each thing that it did.
"""

import dataclasses
import os
from functools import partial

from . import advance, amqp10, amqp10_cost, buckets, cloud, directories, hop_cost, lines, processes, whole_way
from .client import CPU, RATE, fresh_queue
from .instructions import instructions
from .report import ratio_line
from .services import Bellhop, Cluster4, bellhop_with_store
from .slow_s3 import SlowS3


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


def c3(bench):
    bellhop, _ = buckets.start_with_bucket(bench, bytes_per_s=10_000_000)

    def trial(queue_type, work):
        messages = {"queue": fresh_queue(), "queue_type": queue_type, "cpu_of": bellhop.pid, **work}
        ways = {"store": bench.client.publish(bellhop.unix, window=1, keep_queue=True, **messages),
                "fetch": bench.client.run("consume", bellhop.unix, prefetch=1, **messages)}
        # The client's rate has one decimal, too few for a message a second.
        return {way: result | {RATE: work["count"] / result["seconds"]} for way, result in ways.items()}

    return {"40 MiB": {"count": 1, "size": 40 << 20}}, trial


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


def p9(bench):
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-s3", SlowS3(0.05).config)
    return {"1 MiB": {"count": 100, "size": 1 << 20, "window": 100}}, lambda kind, work: {
        "publish": bench.client.publish(bellhop.unix, cpu_of=bellhop.pid, queue_type=kind, **work)}


def q4(bench):
    hopping = advance.Hopping(bench)
    return advance.HOPS, lambda *job: {"hops of": hopping.measure("read", *job)}


TRIALS = {"A1": a1, "A2": a2, "C1": c1, "C3": c3, "C6": c6, "E1": e1, "N1": e1, "P1": p1, "P2": p2, "P9": p9, "Q4": q4}
# These ids take the other programs, and compare them in their own way.
OWN_COMPARISONS = {"A3": amqp10_cost.a3, "C10": cloud.c10, "H1": hop_cost.h1,
                   "I": lambda bench, others: instructions(bench, lines.SLIP, others)}
COMPARABLE = [*TRIALS, *OWN_COMPARISONS]


def against(bench, identity, others):
    if identity in OWN_COMPARISONS:
        return OWN_COMPARISONS[identity](bench, others)
    with processes.scope():
        if identity == "N1":
            bench = dataclasses.replace(bench, broker=Cluster4(), sizes=["1MiB"], queue_types=["quorum"])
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
