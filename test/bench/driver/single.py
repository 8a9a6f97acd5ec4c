"""single: a proxy's CPU time for a varied message of 1 KiB that travels alone."""

from contextlib import closing
from functools import partial

from .alone import RETRY, Consumer, Publisher
from .bench import Bench
from .growth import SETTING
from .processes import cpu_s_of
from .report import ratio_line
from .services import Bellhop, Proxy

MESSAGES = 3000


def cpu_us_each(bench: Bench, connect: type[Publisher] | type[Consumer], proxy: Proxy) -> float:
    count = bench.scaled(MESSAGES)
    with closing(connect(bench, proxy)) as service:
        before_s = cpu_s_of(proxy.pid)
        service.move(count)
        return (cpu_s_of(proxy.pid) - before_s) * 1e6 / count


def single(bench: Bench) -> None:
    if not bench.bellhop_binary:
        return
    retrying = Bellhop(bench.folder, bench.broker, bench.bellhop_binary, "stamp", "bellhop-retry", RETRY)
    plain = {"HAProxy": bench.haproxy, "bellhop": bench.bellhop("stamp")}
    for way, connect, proxies in (("publish", Publisher, plain),
                                  ("consume", Consumer, plain | {"bellhop with retry": retrying})):
        used = bench.interleaved({name: partial(cpu_us_each, bench, connect, proxy) for name, proxy in proxies.items()})
        theirs = used.pop("HAProxy")
        for name, ours in used.items():
            ratio_line("single", SETTING, f"{way}, {name} / HAProxy", ours, theirs, "us")
    retrying.stop()
