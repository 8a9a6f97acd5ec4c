"""The host under a spool: its clocks and its disk (spool_host.c).

    host = Host(tmp_path); daemon = bellhop(config, env=host.env)
    host.pass_time(301)                  five minutes for the spool, none for heartbeats
    host.knobs.wall_s = 86400            somebody sets the clock
    host.fail(errno.EIO, after=3)        the fourth write or flush from now; times=ALWAYS: all, until host.mend()
"""

import ctypes
import mmap

from .gate import SUPPORT, preloaded

KILL, HANG = -1, -2
ALWAYS = -1


class Knobs(ctypes.Structure):
    _fields_ = [(name, ctypes.c_int64) for name in ("boot_s", "wall_s", "spared", "fault", "times", "hits", "bad_reads")]


class Host:
    """The daemon appends its writes to the file `record`, if that is there at its start."""

    def __init__(self, folder):
        path, self.record = folder / "host", folder / "record"
        path.write_bytes(bytes(Knobs()))
        with path.open("r+b") as file:
            self.knobs = Knobs.from_buffer(mmap.mmap(file.fileno(), 0))
        self.env = {**preloaded(SUPPORT / "spool_host.c", folder), "BELLHOP_TEST_HOST": str(path), "BELLHOP_TEST_HOST_RECORD": str(self.record)}

    def pass_time(self, seconds):
        self.knobs.boot_s += seconds

    def fail(self, fault, after=0, times=1):
        self.knobs.spared, self.knobs.fault, self.knobs.hits = after, fault, 0
        self.knobs.times = times

    def mend(self):
        self.knobs.times = 0
