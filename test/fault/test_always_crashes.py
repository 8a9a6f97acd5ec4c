"""With `spool.when: always`, a kill or a power cut before each flush, link and removal on a payload's way.

One life is recorded, in which the broker is away. At each step the test notes what the spool's folder and the store's
would hold after a crash. Then a daemon starts on each of those states, and must forward all that was confirmed."""

import contextlib
import os
import pathlib
import shutil
import time

from support import amqp, packing
from support.always import Always
from support.disk_steps import DiskSteps
from support.rabbitmq import wait_until

BODIES = [packing.orders(100_000), b"behind", packing.orders(70_000, seed=1)]
# What survives of the names, and of the files' bytes.
CRASHES = {"kill": ("all", "all"), "power cut": ("flushed", "flushed"),
           "power cut that keeps names": ("all", "flushed"), "power cut that keeps bytes": ("flushed", "all")}


class Disk:
    """The folders' files by their inodes. It keeps each file open, so that no inode is used twice."""

    def __init__(self, folders, files):
        self.folders, self.files, self.opened = folders, files, {}
        self.flushed_names = {folder: self.names_in(folder) for folder in folders}
        self.flushed_bytes = {inode: self.read(inode) for inode in self.opened}

    def open(self, path):
        file = self.files.enter_context(open(path, "rb", buffering=0))
        inode = os.fstat(file.fileno()).st_ino
        if self.opened.setdefault(inode, file) is not file:
            file.close()
        return inode

    def read(self, inode):
        self.opened[inode].seek(0)
        return self.opened[inode].readall()

    def names_in(self, folder):
        return {path: self.open(path) for path in folder.iterdir() if path.is_file()}

    def flush(self, link):
        if link.is_file():
            inode = self.open(link)
            self.flushed_bytes[inode] = self.read(inode)
        elif link.readlink() in self.folders:
            self.flushed_names[link.readlink()] = self.names_in(link.readlink())

    def after(self, names, content):
        listings = self.flushed_names.values() if names == "flushed" else map(self.names_in, self.folders)
        return frozenset((path, self.flushed_bytes.get(inode, b"") if content == "flushed" else self.read(inode))
                         for listing in listings for path, inode in listing.items())


def record_a_life(it, steps, disk):
    """Returns {state: (how many messages were confirmed, where)}, and the calls."""
    states, calls, confirmed = {}, [], []

    def note_states(where):
        for crash, survives in CRASHES.items():
            states[disk.after(*survives)] = len(confirmed), f"{crash} {where}"

    def on_step(call, link, _):
        time.sleep(0.02)  # so that a confirm that comes too early is counted before its flush
        with it.daemon.frozen():
            calls.append((call, link.readlink() if link.exists() else None))
            note_states(f"before step {len(calls)}: {calls[-1]}")
            if call == "flush":
                disk.flush(link)

    with steps.watched(it.daemon, on_step):
        for body in BODIES:
            it.send(it.files, body)
            confirmed.append(body)
        wait_until(lambda: len(it.objects()) == 2 and not it.local(), what="the end of both uploads")
    it.daemon.kill()
    note_states("at the end")
    return states, calls


def restore(folders, state):
    for folder in folders:
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir()
    for path, content in state:
        pathlib.Path(path).write_bytes(content)


def test_each_confirmed_message_arrives_once_and_no_file_stays(spooling, tmp_path):
    steps, key = DiskSteps(tmp_path), packing.Key.make(tmp_path)
    it = Always(spooling, tmp_path, store=packing.settings(key, "~age"), env=steps.env)
    it.key = key
    it.broker_leaves()
    folders = [it.path, it.path / "local-payloads", it.store]
    with contextlib.ExitStack() as files:
        states, calls = record_a_life(it, steps, Disk(folders, files))
    assert {("link", folders[1]), ("flush", folders[1]), ("link", it.store), ("flush", it.store),
            ("unlink", folders[1])} <= set(calls)

    it.proxy.accept()
    for state, (confirmed, where) in states.items():
        print(where)
        assert not [path for path, content in state if b"customer" in content]
        restore(folders, state)
        it.daemon.start()
        with amqp.connect(it.daemon.socket) as client:
            channel = client.channel()
            channel.publish("", it.files, b"the end")
            arrived = list(iter(lambda: it.payload_of(it.direct.get_wait(it.files)), b"the end"))
        is_whole = len(arrived) >= confirmed and arrived == BODIES[:len(arrived)]  # pytest would print the bodies
        assert is_whole, f"{confirmed} were confirmed, and these sizes arrived: {[len(each) for each in arrived]}"
        it.wait_drained()
        it.daemon.kill()
    print(len(states), "states at", len(calls), "steps")
