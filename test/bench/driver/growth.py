"""G1: bellhop's instructions for a varied message that travels alone, as a service gains channels or routes."""

import dataclasses
import pathlib
import re
import subprocess
import tempfile
from collections import Counter
from collections.abc import Callable
from functools import partial
from statistics import median_high

from .alone import EXCHANGE, RETRY, TENANT, Amqp10Publisher, Consumer, Publisher
from .bench import Bench
from .instructions import by_function, judge, show_functions
from .report import line
from .services import Bellhop

SETTING = "unix, one at a time, classic"
SIZES = (1, 50, 500)
ROUNDS_MAX, MESSAGES_IN_ROUND = 5, 200
CHANNELS_RATIO_MAX, ROUTES_RATIO_MAX = 1.2, 1.5
ROUTED_TO = "amq.fanout"


@dataclasses.dataclass
class Row:
    """Both functions take the service's size as their last argument."""

    title: str
    ratio_max: float
    config: Callable[[int], str]
    connect: Callable[[Bench, Bellhop, int], Publisher | Amqp10Publisher | Consumer]
    sizes: tuple[int, ...] = SIZES


@dataclasses.dataclass(order=True)
class Round:
    instructions_each: float
    profile: pathlib.Path


def routes(condition: str, count: int) -> str:
    """Each route has its tenant in the condition. Only the last one matches, and only it leads to the queue."""
    exchanges = {str(number): "amq.direct" for number in range(count - 1)} | {TENANT: ROUTED_TO}
    return "routes:\n" + "".join(f"  - name: tenant-{tenant}\n"
                                 f"    match: {{ exchange: {EXCHANGE}, {condition % tenant} }}\n"
                                 f"    to: {{ exchange: {exchange} }}\n" for tenant, exchange in exchanges.items())


def routed_publisher(bench: Bench, bellhop: Bellhop, _size: int) -> Publisher:
    return Publisher(bench, bellhop, routed_to=ROUTED_TO)


ROWS = (
    Row("channels, one publishes", CHANNELS_RATIO_MAX, lambda _: "", Publisher),
    Row("channels, one consumes", CHANNELS_RATIO_MAX, lambda _: "", Consumer),
    # With this prefetch, bellhop always has copies of deliveries, and their timeouts are running.
    Row("channels, one consumes with retry", CHANNELS_RATIO_MAX, lambda _: RETRY, partial(Consumer, prefetch=3)),
    # By default, RabbitMQ allows a connection 64 sessions.
    Row("AMQP 1.0 sessions, one publishes", CHANNELS_RATIO_MAX, lambda _: "", Amqp10Publisher, (1, 50)),
    Row("routes by a key's pattern", ROUTES_RATIO_MAX, partial(routes, 'routing_key: "shop.%s.*"'), routed_publisher),
    Row("routes by a header's value", ROUTES_RATIO_MAX, partial(routes, 'headers: { tenant: "%s" }'), routed_publisher),
)


def command_callgrind(bellhop: Bellhop, command: str) -> None:
    done = subprocess.run(["vgdb", f"--pid={bellhop.pid}", command], capture_output=True, text=True, timeout=60)
    if done.returncode != 0:
        raise RuntimeError(f"vgdb {command} failed:\n{done.stderr}")


def count_rounds(bench: Bench, row: Row, size: int, messages: int) -> list[Round]:
    """All rounds share a process. Its start, the client's setup and a first round are not counted."""
    folder, rounds = pathlib.Path(tempfile.mkdtemp(dir=bench.folder)), []
    store = f"stores: {{ claims: {{ type: filesystem, path: {tempfile.mkdtemp(dir=folder)} }} }}\n"
    callgrind = ["valgrind", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={folder}/round"]
    bellhop = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-growth",
                      store + "claim_check: { store: claims }\n" + row.config(size), callgrind)
    service = row.connect(bench, bellhop, size)
    command_callgrind(bellhop, "instrumentation on")
    service.move(messages)
    command_callgrind(bellhop, "zero")
    for number in range(min(bench.pairs, ROUNDS_MAX)):
        service.move(messages)
        command_callgrind(bellhop, "dump")  # which also zeroes the counts
        profile = folder / f"round.{number + 1}"
        rounds.append(Round(int(re.search(rb"^totals: (\d+)", profile.read_bytes(), re.M)[1]) / messages, profile))
    command_callgrind(bellhop, "instrumentation off")
    service.close()
    bellhop.stop()
    return rounds


def g1(bench: Bench) -> None:
    if not bench.bellhop_binary:
        return
    messages = bench.scaled(MESSAGES_IN_ROUND)
    for row in ROWS:
        for size in row.sizes:
            rounds = count_rounds(bench, row, size, messages)
            middle, what = median_high(rounds), f"{row.title}: {size}"
            figures = (f"{middle.instructions_each:,.0f} instructions "
                       f"({min(rounds).instructions_each:,.0f} to {max(rounds).instructions_each:,.0f})")
            if size == row.sizes[0]:
                smallest = middle
                line("G1", SETTING, what, figures)
                continue
            ratio = middle.instructions_each / smallest.instructions_each
            line("G1", SETTING, what, f"{figures}, ratio {ratio:.3f}", judge(bench, ratio, row.ratio_max))
            if ratio > row.ratio_max:
                functions = by_function(middle.profile)
                show_functions("G1", SETTING, Counter({name: total / messages for name, total in functions.items()}))
