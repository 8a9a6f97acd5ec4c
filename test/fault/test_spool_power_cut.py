"""A power cut at every write. The daemon's writes, flushes and confirms are recorded once. For each moment of the record the test makes the
files that a disk may hold: all that was flushed, and of the rest nothing, everything, or sectors at random. BELLHOP_TEST_SEED chooses those."""

import contextlib
import os
import random
import shutil
import sqlite3

from support.backlog import command, config_for, listed
from support.publishing import pattern
from support.spool_host import Host

SECTOR = 512
SEED = int(os.environ.get("BELLHOP_TEST_SEED", "1"))


class File:
    def __init__(self):
        self.flushed, self.pending = b"", []  # (offset, sector); without a sector the file is cut there

    def content(self, survives):
        content = bytearray(self.flushed)
        for offset, sector in self.pending:
            if survives():
                content.extend(bytes(max(0, offset - len(content))))
                content[offset:offset + len(sector) if sector else None] = sector
        return content


class Disk:
    """A file's name is safe, or safely gone, only after a flush of the folder."""

    def __init__(self):
        self.names, self.flushed_names = {}, {}

    def do(self, call, name, offset, data):
        if name == "spool":
            self.flushed_names = dict(self.names)
            return
        file = self.names.setdefault(name, File())
        if call == "unlink":
            del self.names[name]
        elif call == "flush":
            file.flushed, file.pending = file.content(lambda: True), []
        elif call == "truncate":
            file.pending.append((offset, b""))
        while data:
            count = SECTOR - offset % SECTOR
            file.pending.append((offset, data[:count]))
            offset, data = offset + count, data[count:]

    def cut(self, folder, survives):
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
        (folder / "lock").touch()
        for name in sorted({*self.names, *self.flushed_names}):
            if file := (self.names if survives() else self.flushed_names).get(name):
                (folder / name).write_bytes(file.content(survives))


def events(record):
    with record.open("rb") as file:
        while line := file.readline():
            call, name, offset, count = line.decode().split()
            yield call, name, int(offset), file.read(int(count))


def waiting_in(folder):
    with contextlib.closing(sqlite3.connect(folder / "messages-1.db")) as database:
        database.executescript("PRAGMA locking_mode = EXCLUSIVE; PRAGMA synchronous = OFF")
        assert database.execute("PRAGMA integrity_check").fetchall() == [("ok",)]
        return dict(database.execute("SELECT id, body FROM log JOIN message USING (id)"))


def record_a_life(it, host):
    """Appends and deletes; the log is moved into the database after a kill and at an end in order, and is then used again."""
    def note(what, number, body=b""):
        with host.record.open("ab", buffering=0) as file:
            file.write(b"%s - %d %d\n%s" % (what, number, len(body), body))

    it.publisher()
    it.broker_leaves()
    number = 0
    for is_killed in (True, False, False):
        channel = it.publisher().channel
        for size in (10, 9000, 0, 3000, 20_000):
            number += 1
            channel.publish("", it.queue, pattern(size, number))
            channel.wait_for("basic.ack")
            note(b"confirmed", number, pattern(size, number))
        note(b"dropping", number - 3)
        command(it.daemon, "drop", number - 3)
        if is_killed:
            it.daemon.kill()
        it.daemon.restart()
    it.daemon.kill()


def test_whatever_was_confirmed_is_there(spooling, bellhop, tmp_path):
    host = Host(tmp_path)
    host.record.touch()
    record_a_life(spooling(env=host.env), host)
    after, chance = tmp_path / "after", random.Random(SEED)
    reader = bellhop(config_for(after), start=False)
    disk, confirmed, cuts = Disk(), {}, 0
    for moment, (call, name, number, data) in enumerate(events(host.record)):
        if call == "confirmed":
            confirmed[number] = data
        elif call == "dropping":
            del confirmed[number]
        else:
            disk.do(call, name, number, data)
        for share in (0, 1, 0.5, 0.95) if confirmed else ():
            disk.cut(after, lambda: chance.random() < share)
            where = f"event {moment} ({call} {name}), share {share}, seed {SEED}"
            cuts += 1
            if cuts % 41 == 0:  # the same SQLite recovers both times; a process for every cut would take minutes
                assert confirmed.keys() <= {each["id"] for each in listed(reader)}, where
            assert confirmed.items() <= waiting_in(after).items(), where
    print(cuts, "cuts")
    assert len(confirmed) == 12 and cuts > 800
