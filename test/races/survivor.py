"""Lets a player of AMQP 0-9-1 go on after faults. It connects again, and fails at an error that no fault explains."""

import contextlib
import fcntl
import select
import struct
import termios

from fault_steps import FaultSteps
from generator import CHANNELS, FRAME_MAX
from player import require
from support import amqp

SOCKET_ENDED = "the socket has ended"


class Connection(amqp.Client):
    """It learns of its end only by reading, and knows which publishes the sidecar has read."""

    def __init__(self, address, process):
        super().__init__(address, 60, frame_max=FRAME_MAX)
        self.process, self.written, self.has_failed = process, [], False

    def send_raw(self, data, timeout=None):
        try:
            super().send_raw(data, timeout)
        except amqp.SocketClosed:
            self.has_failed = True

    def publish(self, channel, exchange, *arguments, **properties):
        super().publish(channel, exchange, *arguments, **properties)
        if exchange and not exchange.startswith("bellhop.") and "message_id" in properties and not self.has_failed:
            self.written.append(properties["message_id"])

    def next_event(self, timeout=None):
        try:
            return super().next_event(timeout)
        except amqp.SocketClosed:
            return amqp.Event(0, SOCKET_ENDED, {}, b"")

    def note_reads(self):
        """A Unix socket knows what its peer has not read yet. The peer's close also empties that queue."""
        [unread] = struct.unpack("i", fcntl.ioctl(self.sock, termios.TIOCOUTQ, bytes(4)))
        poll = select.poll()
        poll.register(self.sock, select.POLLHUP)
        if not unread and not poll.poll(0):
            self.process.read.update(self.written)
            self.written = []


class Survivor(FaultSteps):
    def connect(self):
        return self.wait(self.try_to_connect, "a new connection")

    def try_to_connect(self):
        self.supervise()
        with contextlib.ExitStack() as stack:
            try:
                client = stack.enter_context(Connection(self.address, self.arena.process)).handshake()
                stack.pop_all()
                return client
            except (OSError, amqp.SocketClosed, amqp.ConnectionClosed) as error:
                self.trace.append(("  refused", error))
                require(self.has_met("broker", "drain", "kill"), "closed", error)

    def pump(self, seconds):
        self.supervise()
        self.note_reads()
        super().pump(seconds)
        self.note_reads()

    def note_reads(self):
        for client in self.clients.values():
            client.note_reads()

    def handle(self, index, event):
        if event.name not in ("connection.close", SOCKET_ENDED):
            return super().handle(index, event)
        self.trace.append(("  got", index, event.name, *event.args.values()))
        client = self.clients.pop(index)
        if event.name == SOCKET_ENDED:
            # No close may stand inside a message, so a client that has half of one only sees its socket end.
            is_inside_message = client.assembler._open is not None
            require(client.process.ended_by or is_inside_message and self.has_met("broker"), "closed", event)
        else:
            require(event.reply_code == 320 and self.has_met("broker", "drain"), "closed", event)
            client.send(0, "connection.close-ok")
        client.note_reads()
        client.abort()
        for life in [each for each in self.lives.values() if each.client is client]:
            life.close = event
            self.end(life)

    def excuses(self, life, close):
        """Without confirms, a publish that the store has refused closes its channel."""
        return (close.reply_code == 541 and self.has_met("store", "drain") or
                close.reply_code == 406 and "message size" in close.reply_text and self.may_send_any_size() or
                super().excuses(life, close))

    def on_confirm(self, message_id, is_ack):
        require(is_ack or self.faults, "wrong confirm", message_id)
        if not is_ack:
            self.answered.add(message_id)
            self.arrived.add(message_id)  # no reply will come to such a call
        super().on_confirm(message_id, is_ack)

    def do_leave(self, slot, is_dropped):
        self.note_reads()
        for life in self.lives.values():
            if is_dropped and life.slot // CHANNELS == slot // CHANNELS:
                self.answered.update(life.published)  # their nacks may be unread
        super().do_leave(slot, is_dropped)
