"""D1: claims on a distant NFS or SMB server, in the tests' qemu guest."""

import os
import sys
from statistics import median

from .client import fresh_queue
from .report import line, number, ratio_line, verdict
from .services import SUPPORT


def d1(bench):
    if not bench.bellhop_binary or os.geteuid() != 0:
        raise RuntimeError("D1 needs bellhop, and root for the guest's disk")
    sys.path.insert(0, os.path.dirname(SUPPORT))
    from guest.file_servers import Nfs, Smb
    from guest.machine import Guest
    from guest.round_trips import measure
    from guest.sidecar import Sidecar
    from support import amqp

    queue = fresh_queue()
    client = amqp.connect(("127.0.0.1", bench.broker.port))
    client.channel().declare(queue, durable=True)
    client.close()
    with Guest(outside={5672: bench.broker.port}) as guest:
        guest.put(bench.bellhop_binary, "/usr/bin/bellhop")
        for title, server, options in ("NFS 4.1", Nfs(guest), ["vers=4.1"]), ("SMB", Smb(guest), []):
            sidecar = Sidecar(guest, server.mount(server.export(), *options))
            report(title, [measure(sidecar, queue) for _ in range(bench.pairs)])


def report(title, trials):
    setting = f"{title}, 40 ms, 96 of 100 kB"
    ours, bare = [each.round_trips for each in trials], [each.bare for each in trials]
    if title.startswith("NFS"):
        for what, value, most in (("round trips of time", median(ours), 2.5),
                                  ("requests", median(each.requests for each in trials), 5)):
            line("D1", setting, f"{what} a claim", number(value), verdict(value <= most, f"<= {most}"))
    ratio_line("D1", setting, "time of a bare program / bellhop", bare, ours, "round trips", at_least=0.8)
