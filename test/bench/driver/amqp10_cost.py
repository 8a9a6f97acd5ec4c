"""A3: bellhop's instructions for an AMQP 1.0 publish with its outcome, and for a delivery with its acceptance."""

import dataclasses
import os

from .amqp10 import SMALL
from .amqp10_client import consume, open_session, publish
from .client import fresh_queue
from .instructions import count_each, show_functions
from .report import line, verdict

SETTING = "tcp, batching, quorum"
SHARE_MAX = 0.5  # of the instructions of 0.9.0


def count_way(bench, counted_way, is_varied):
    """Instructions by function of one message. The other way goes straight to the broker."""
    def work(bellhop, messages):
        queue, session = fresh_queue(), open_session(bench.broker.endpoint)
        manage = session.management()
        manage("PUT", f"/queues/{queue}", {"durable": True, "arguments": {"x-queue-type": "quorum"}})
        endpoints = {publish: bench.broker.endpoint, consume: bench.broker.endpoint, counted_way: bellhop.tcp}
        publish(endpoints[publish], queue, SMALL["size"], messages, SMALL["window"], is_varied)
        consume(endpoints[consume], queue, SMALL["size"], messages, SMALL["window"])
        manage("DELETE", f"/queues/{queue}")
        session.connection.close()

    return count_each(bench, "stamp", work)


def a3(bench, others=()):
    """`others`: programs to compare with. The target is judged against the first."""
    if not bench.bellhop_binary:
        return
    for is_varied, what in ((False, "A1's messages"), (True, "with ids and headers that differ")):
        totals = []
        for program in (bench.bellhop_binary, *others):
            ways = {way.__name__: count_way(dataclasses.replace(bench, bellhop_binary=program), way, is_varied)
                    for way in (publish, consume)}
            totals.append(sum(sum(each.values()) for each in ways.values()))
            for name, each in ways.items():
                line("A3", SETTING, f"{os.path.basename(program)}: {name}, {what}", f"{sum(each.values()):,.0f}")
                if not others:
                    show_functions("A3", SETTING, each)
        for at, (program, total) in enumerate(zip(others, totals[1:])):
            share = totals[0] / total
            line("A3", SETTING, f"both ways, {what}, against {os.path.basename(program)}",
                 f"{totals[0]:,.0f} / {total:,.0f} = {share:.2f}",
                 verdict(share <= SHARE_MAX, f"<= {SHARE_MAX}") if at == 0 and not is_varied else "")
