"""A3: bellhop's instructions for an AMQP 1.0 publish with its outcome, and for a delivery with its acceptance."""

import os
from collections import Counter
from functools import partial

from .amqp10 import SMALL
from .amqp10_client import consume, open_session, publish
from .client import fresh_queue
from .instructions import compare, count_each, judge, show_functions
from .report import line

SETTING = "tcp, batching, quorum"
INSTRUCTIONS_MAX = 18200  # for both ways of one of A1's messages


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


def count_both_ways(is_varied, what, bench):
    """Prints each way, and returns the instructions by function of both together."""
    both, program = Counter(), os.path.basename(bench.bellhop_binary)
    for way in publish, consume:
        each = count_way(bench, way, is_varied)
        line("A3", SETTING, f"{program}: {way.__name__}, {what}", f"{sum(each.values()):,.0f}")
        show_functions("A3", SETTING, each)
        both.update(each)
    return both


def a3(bench, others=()):
    """`others`: programs to compare with."""
    if not bench.bellhop_binary:
        return
    for is_varied, what, at_most in ((False, "A1's messages", INSTRUCTIONS_MAX),
                                     (True, "with ids and headers that differ", None)):
        total = sum(count_both_ways(is_varied, what, bench).values())
        line("A3", SETTING, f"both ways, {what}", f"{total:,.0f}", judge(bench, total, at_most))
        compare(bench, "A3", SETTING, f"both ways, {what}", total, others, partial(count_both_ways, is_varied, what))
