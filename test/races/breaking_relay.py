"""A pausing relay that also breaks the broker's connections, and records which publishes bellhop has sent.

It reads each connection of bellhop to its end, even after it has cut it. So a publish counts as sent once bellhop has
written it whole, whether or not the broker gets it.
"""

import collections
import contextlib
import dataclasses
import datetime
import math
import queue
import socket
import struct
import threading
import time

from pausing_relay import PausingRelay
from support import amqp

BODY_BYTES_MAX = 200_000  # less than the programs' largest body
BROKER_CONFIG = f"max_message_size = {BODY_BYTES_MAX}"
LATE = "bellhop late publishes"


@dataclasses.dataclass
class Trap:
    """A fault that waits for a number of frames, in either direction and on any connection."""
    how: str  # cut, close or stall
    frames: int
    hits_all: bool
    milliseconds: int  # of the stall, or of the outage that follows


class Passage:
    """One connection of bellhop to the broker."""

    def __init__(self, sidecar, broker):
        self.sidecar, self.broker, self.writing = sidecar, broker, threading.RLock()
        self.name, self.is_broken, self.is_open, self.stalled_until = "", False, False, 0
        self.port = broker.getsockname()[1]
        self.assembler = amqp.Assembler()  # of the broker's frames
        self.is_inside_message = False
        self.refused = set()  # the channels that have had an oversized body
        self.first_used_at = math.inf  # when bellhop first wrote on a channel, so its client no longer waited
        self.was_opened = False
        self.consuming = {}  # by channel: the consumer tag of a consume that awaits its answer

    def wait_out_stall(self):
        time.sleep(max(0, self.stalled_until - time.monotonic()))

    def send_down(self, frame):
        with self.writing:
            if not self.is_broken:
                event = self.assembler.feed(amqp.Frame(frame[0], int.from_bytes(frame[1:3], "big"), frame[7:-1]))
                self.is_inside_message = event is None and frame[0] != amqp.FRAME_HEARTBEAT
                if event and event.name in ("connection.open-ok", "connection.close", "connection.close-ok"):
                    self.is_open = event.name == "connection.open-ok"
                    self.was_opened |= self.is_open
                if event and event.name in ("basic.consume-ok", "channel.open-ok"):
                    self.consuming.pop(event.channel, None)
                self.sidecar.sendall(frame)

    def end(self, last_bytes=b"", is_cut=True):
        with self.writing, contextlib.suppress(OSError):
            if not self.is_broken:
                self.is_broken = True
                self.sidecar.sendall(last_bytes)
                if is_cut:
                    self.sidecar.shutdown(socket.SHUT_WR)
        with contextlib.suppress(OSError):
            self.broker.shutdown(socket.SHUT_RDWR)

    def close(self, code, text):
        self.end(amqp.method_frame(0, "connection.close", reply_code=code, reply_text=text), is_cut=False)


class BreakingRelay(PausingRelay):
    def __init__(self, upstream):
        self.passages, self.traps, self.lock = set(), [], threading.Lock()
        self.down_until = 0
        self.forget()
        super().__init__(upstream)

    def forget(self):
        self.sent, self.sent_late = set(), set()  # message ids
        self.discarded = set()  # those behind an oversized body, for which the broker closes their channel
        self.refuses_late_logins, self.refused_logins = False, collections.Counter()
        # By connection name: the refused logins that no waiting client explains, and when the last refusal was.
        self.unawaited_logins, self.refused_at = collections.Counter(), {}
        self.clients = []  # the passages of clients' sessions
        self.trials_to_cut = self.broken_count = 0
        self.early_cancels, self.history = [], []

    def mend(self):
        with self.lock:
            self.traps, self.down_until, self.trials_to_cut = [], 0, 0

    def set_trap(self, trap):
        with self.lock:
            self.traps.append(trap)

    def _note(self, passage, text):
        """With the time as bellhop's log has it."""
        self.history.append(f"{datetime.datetime.utcnow():%H:%M:%S.%f} {passage.port} {passage.name}: {text}")

    def _count_frame(self, passage, next_down=b""):
        with self.lock:
            for trap in self.traps:
                trap.frames -= 1
            sprung = [trap for trap in self.traps if trap.frames <= 0]
            self.traps = [trap for trap in self.traps if trap.frames > 0]
            passages = list(self.passages)
        for trap in sprung:
            until = time.monotonic() + trap.milliseconds / 1000
            if trap.how != "stall":
                self.down_until = until
            for each in passages if trap.hits_all else [passage]:
                self._note(each, trap.how)
                self.broken_count += trap.how != "stall"
                with each.writing:
                    if trap.how == "stall":
                        each.stalled_until = until
                    elif trap.how == "close" and each.is_open and not each.is_inside_message:
                        each.close(320, "CONNECTION_FORCED - broker forced connection closure with reason 'shutdown'")
                    else:
                        each.end(next_down[:self.dice.randrange(8)] if each is passage else b"")

    def _serve(self, sidecar):
        if time.monotonic() < self.down_until:
            return sidecar.close()
        with sidecar, amqp.open_socket(self.upstream) as broker:
            broker.settimeout(None)
            sidecar.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            passage, upward = Passage(sidecar, broker), queue.SimpleQueue()
            with self.lock:
                self.passages.add(passage)
            threads = [threading.Thread(target=self._pass_up, args=(passage, upward), daemon=True),
                       threading.Thread(target=self._pass_down, args=(passage,), daemon=True)]
            for thread in threads:
                thread.start()
            with contextlib.suppress(OSError), sidecar.makefile("rb") as stream:
                for frame in self._record(passage, stream):
                    upward.put(frame)
            upward.put(None)
            for thread in threads:
                thread.join()
            with self.lock:
                self.passages.remove(passage)

    def _pass_up(self, passage, upward):
        with contextlib.suppress(OSError):
            while frame := upward.get():
                self._count_frame(passage)
                passage.wait_out_stall()
                if passage.is_broken:
                    return
                passage.broker.sendall(frame)
            passage.broker.shutdown(socket.SHUT_WR)

    def _pass_down(self, passage):
        with contextlib.suppress(OSError, struct.error), passage.broker.makefile("rb") as stream:
            for frame in self._frames_091(stream):
                if len(frame) != 8 + int.from_bytes(frame[3:7], "big"):
                    break  # a trap has ended the connection inside this frame
                self._pause()
                self._count_frame(passage, frame)
                passage.wait_out_stall()
                passage.send_down(frame)
        # bellhop's last publishes may still be on their way up.
        with passage.writing, contextlib.suppress(OSError):
            if not passage.is_broken:
                passage.sidecar.shutdown(socket.SHUT_WR)

    def _record(self, passage, stream):
        """Yields what bellhop writes, frame by frame."""
        yield stream.read(8)
        assemblers = collections.defaultdict(amqp.Assembler)  # by channel
        while len(head := stream.read(7)) == 7:
            kind, channel, size = struct.unpack("!BHI", head)
            if len(rest := stream.read(size + 1)) <= size:
                return
            if event := assemblers[channel].feed(amqp.Frame(kind, channel, rest[:-1])):
                self._record_method(passage, event)
            yield head + rest

    def _record_method(self, passage, event):
        if event.name == "connection.start-ok":
            self._log_in(passage, event.client_properties)
        elif event.name == "connection.close-ok":
            with contextlib.suppress(OSError):
                passage.sidecar.shutdown(socket.SHUT_WR)
        elif event.name == "channel.open":
            passage.first_used_at = min(passage.first_used_at, time.monotonic())
            passage.refused.discard(event.channel)
        elif event.name == "basic.consume" and not event.nowait:
            passage.consuming[event.channel] = event.consumer_tag
        elif event.name == "basic.cancel" and passage.consuming.get(event.channel) == event.consumer_tag:
            self.early_cancels.append(event)
        elif event.name == "basic.publish":
            self._record_publish(passage, event)

    def _record_publish(self, passage, publish):
        message_id = publish.properties.get("message_id")
        self._note(passage, f"channel {publish.channel} sends {message_id} in {publish.body_size} bytes")
        (self.discarded if publish.channel in passage.refused else self.sent).add(message_id)
        if publish.body_size > BODY_BYTES_MAX:
            passage.refused.add(publish.channel)
        if passage.name.startswith(LATE):
            self.sent_late.add(message_id)
        is_size_trial = not message_id and publish.body_size > 0
        if is_size_trial and self.trials_to_cut:
            self.trials_to_cut -= 1
            self.broken_count += 1
            self._note(passage, "cut")
            passage.end()

    def _log_in(self, passage, properties):
        name = passage.name = properties.get("connection_name") or properties["product"]
        if not name.startswith("bellhop"):
            self.clients.append(passage)
        if self.refuses_late_logins and name.startswith(LATE):
            self.refused_logins[name] += 1
            # bellhop chose to log in after the last refusal, and may do so while it holds back a client's open-ok.
            last_at, self.refused_at[name] = self.refused_at.get(name, math.inf), time.monotonic()
            if not any(each.was_opened and each.first_used_at > last_at for each in self.clients):
                self.unawaited_logins[name] += 1
            passage.close(403, "ACCESS_REFUSED - Login was refused using authentication mechanism PLAIN")
