"""A connection: its socket, its opening and its frames."""

import contextlib
import select
import struct
import time
import uuid

from ..amqp import TIME_FACTOR, Timeout, open_socket
from .composites import Composite, frame
from .errors import Ended, require
from .session import Session
from .values import decode

AMQP_HEADER, SASL_HEADER = b"AMQP\x00\x01\x00\x00", b"AMQP\x03\x01\x00\x00"
TIMEOUT_S = 90


class Connection:
    """Use connect(), or go through the stages: login(), open(). Nothing is read unless somebody waits or sends."""

    def __init__(self, address, max_frame_size=1 << 17, timeout=TIMEOUT_S):
        self.sock = open_socket(address)
        self.sock.setblocking(False)
        self.max_frame_size, self.timeout = max_frame_size, timeout
        self.remote = None  # the peer's open
        self.ended = None
        self.protocol_headers, self.sasl_frames, self.heartbeats = [], [], 0
        self.sessions, self._by_remote_channel = {}, {}
        self._received, self._corked = bytearray(), None
        self._has_closed = self._is_at_end = False
        self._sent_at = time.monotonic()

    def login(self, username="guest", password="guest", mechanism="PLAIN"):
        response = f"\0{username}\0{password}".encode() if mechanism == "PLAIN" else b""
        self.send_raw(SASL_HEADER)
        self.wait(lambda: self.sasl_frames, "the SASL mechanisms")
        self.send_raw(frame(0, Composite("sasl_init", mechanism=mechanism, initial_response=response), is_sasl=True))
        self.wait(lambda: len(self.sasl_frames) > 1, "the SASL outcome")
        if code := self.sasl_frames[1].code:
            raise Ended("sasl", Composite("error", condition=code))

    def open(self, vhost=None, wait=True, **fields):
        self.send_raw(AMQP_HEADER)
        self.send(0, Composite("open", container_id=uuid.uuid4().hex, hostname=vhost and f"vhost:{vhost}",
                               max_frame_size=self.max_frame_size, **fields))
        if wait:
            self.wait(lambda: self.remote, "the open")

    def session(self, channel=None, wait=True, **options):
        if channel is None:
            channel = min(set(range(len(self.sessions) + 1)) - self.sessions.keys())
        session = self.sessions[channel] = Session(self, channel, **options)
        if wait:
            session.wait(lambda: session.remote, "the begin")
        return session

    def close(self):
        self._send_close()
        ended = self.wait_ended()
        require((ended.how, ended.condition) == ("close", None), f"a close was answered by {ended}")
        self.abort()

    def abort(self):
        self.sock.close()

    def wait_ended(self):
        return self.wait(lambda: self.ended, "the connection's end")

    def wait(self, condition, what, ended=lambda: None):
        """Handles frames until the condition is true, and returns its value."""
        self._uncork()
        deadline = time.monotonic() + self.timeout * TIME_FACTOR
        while not (value := condition()):
            if reason := ended() or self.ended:
                raise reason
            if time.monotonic() > deadline:
                raise Timeout(f"waited {self.timeout} s for {what}")
            self.pump(0.2)
        return value

    def pump(self, seconds=0):
        """Handles what arrives first within this time."""
        if select.select([self.sock], [], [], seconds)[0]:
            self._read()
        while self._handle_next():
            pass
        if self._is_at_end:
            self.ended = self.ended or Ended("socket")
        elif self.remote and time.monotonic() - self._sent_at > (self.remote.idle_time_out or 1 << 32) / 2000:
            self.send_raw(struct.pack("!IBBH", 8, 2, 0, 0))
        for session in list(self.sessions.values()):
            session.flush()

    def listen(self, seconds):
        """Handles frames for so long, for a test of what must not come."""
        deadline = time.monotonic() + seconds
        while (left := deadline - time.monotonic()) > 0 and not self.ended:
            self.pump(left)

    @contextlib.contextmanager
    def corked(self):
        """Frames go out with one write, at the next wait."""
        self._corked = []
        yield
        self._uncork()

    def _uncork(self):
        frames, self._corked = self._corked, None
        if frames:
            self.send_raw(b"".join(frames))

    def send(self, channel, performative, payload=b""):
        send = self.send_raw if self._corked is None else self._corked.append
        send(frame(channel, performative, payload))

    def send_raw(self, data):
        """Reads meanwhile, since the peer may not read before it has written. A lost peer shows at the next wait."""
        left, self._sent_at = memoryview(data), time.monotonic()
        while left:
            try:
                left = left[self.sock.send(left):]
            except BlockingIOError:
                readable, writable, _ = select.select([self.sock], [self.sock], [], self.timeout * TIME_FACTOR)
                if not readable and not writable:
                    raise Timeout(f"the peer has not read for {self.timeout} s") from None
                if readable and not self._read():
                    return
            except ConnectionError:
                return

    def _read(self):
        try:
            piece = self.sock.recv(1 << 20)
        except ConnectionError:
            piece = b""
        self._received += piece
        self._is_at_end = not piece
        return bool(piece)

    def _send_close(self):
        if not self._has_closed:
            self._has_closed = True
            self.send(0, Composite("close"))

    def _handle_next(self):
        received = self._received
        if len(received) < 8:
            return False
        if received.startswith(b"AMQP"):
            self.protocol_headers.append(bytes(received[:8]))
            del received[:8]
            return True
        size, offset, is_sasl, channel = struct.unpack_from("!IBBH", received)
        require(8 <= 4 * offset <= size <= self.max_frame_size, f"a frame of {size} bytes with the offset {offset}")
        if len(received) < size:
            return False
        body = bytes(received[4 * offset:size])
        del received[:size]
        if not body:
            self.heartbeats += 1
            return True
        value, at = decode(body)
        performative = Composite.of(value)
        require(performative.kind == "transfer" or at == len(body), f"{performative} has a payload")
        if is_sasl:
            self.sasl_frames.append(performative)
        else:
            self._handle(channel, performative, body[at:])
        return True

    def _handle(self, channel, performative, payload):
        require(not self.ended, f"{performative} after the close")
        require((performative.kind == "open") == (self.remote is None), f"{performative}: open comes first, and once")
        if performative.kind == "open":
            self.remote = performative
        elif performative.kind == "close":
            self.ended = Ended("close", performative.error)
            self._send_close()
        else:
            if performative.kind == "begin":
                require(channel not in self._by_remote_channel, f"a second begin on channel {channel}")
                require(performative.remote_channel in self.sessions, f"nobody asked for {performative}")
                self._by_remote_channel[channel] = self.sessions[performative.remote_channel]
            require(channel in self._by_remote_channel, f"{performative} on channel {channel}, which has no session")
            self._by_remote_channel[channel].handle(performative, payload)
            if performative.kind == "end":
                del self.sessions[self._by_remote_channel.pop(channel).channel]


def connect(address, vhost=None, username="guest", password="guest", mechanism="PLAIN", max_frame_size=1 << 17,
            **fields):
    """An open connection; without SASL if the mechanism is None. `fields` are those of the open."""
    connection = Connection(address, max_frame_size)
    try:
        if mechanism:
            connection.login(username, password, mechanism)
        connection.open(vhost, **fields)
    except BaseException:
        connection.abort()
        raise
    return connection
