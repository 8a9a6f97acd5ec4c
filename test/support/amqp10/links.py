"""Links, their credit, and what they carry (part 2.6 of the standard)."""

import collections
import uuid

from .composites import Composite
from .errors import Ended, require
from .messages import Message

TRANSFER_BYTES_MAX = 64  # of a frame without its payload


def serial(number):
    return number & 0xffffffff


def ahead(one, other):
    """By how much a serial number is ahead of another."""
    return serial(one - other + (1 << 31)) - (1 << 31)


class Link:
    """`fields` are those of the attach. `remote` is the peer's attach."""

    def __init__(self, session, role, settled, wait, name=None, **fields):
        self.session, self.role, self.settled, self.name = session, role, settled, name or uuid.uuid4().hex
        self.handle = min(set(range(len(session.links) + 1)) - session.links.keys())
        self.remote = self.ended = None
        self._has_detached = False
        session.links[self.handle] = self
        fields.setdefault("snd_settle_mode", 1 if settled else 0)
        session.send("attach", name=self.name, handle=self.handle, role=role, **fields)
        if wait:  # a refusal is an attach without a terminus, and a detach
            self.wait(lambda: self.remote and (self.remote.source if role else self.remote.target), "the attach")

    @property
    def credit_left(self):
        return ahead(self.limit, self.delivery_count)

    def count_delivery(self):
        self.delivery_count = serial(self.delivery_count + 1)

    def detach(self):
        self.session.wait_sent()
        self._send_detach()
        ended = self.wait_ended()
        require(ended.condition is None, f"a detach was answered by {ended}")

    def wait_ended(self):
        return self.wait(lambda: self.ended, "the detach")

    def wait(self, condition, what):
        return self.session.wait(condition, what, lambda: self.ended)

    def on_attach(self, attach):
        self.remote = attach

    def on_detach(self, detach):
        self.ended = Ended("detach", detach.error)
        self._send_detach()

    def _send_detach(self):
        if not self._has_detached:
            self._has_detached = True
            self.session.send("detach", handle=self.handle, closed=True)


class Transfer:
    """A message on its way out. `state` is its outcome, once that has come."""

    def __init__(self, link, settled):
        self.link, self.settled, self.id, self.state = link, settled, None, None

    def write(self, payload, more=True, frame_bytes=None):
        """In frames with so much payload, by default as much as the peer takes."""
        session = self.link.session
        frame_bytes = frame_bytes or min(session.connection.remote.max_frame_size, 1 << 20) - TRANSFER_BYTES_MAX
        view = memoryview(payload)
        for at in range(0, len(payload) or 1, frame_bytes):
            session.backlog.append((self, view[at:at + frame_bytes], {"more": more or at + frame_bytes < len(view)}))
        session.flush()
        return self

    def abort(self):
        self.link.session.backlog.append((self, b"", {"aborted": True}))
        self.link.session.flush()

    def outcome(self):
        return self.link.wait(lambda: self.state, "an outcome").kind


class Sender(Link):
    def __init__(self, session, address, settled=False, wait=True, first_count=0, **fields):
        self.delivery_count = self.limit = self._first_count = first_count
        fields = {"source": Composite("source"), "target": Composite("target", address=address), **fields}
        super().__init__(session, False, settled, wait, initial_delivery_count=first_count, **fields)

    def begin(self, settled=None):
        """A transfer for the test to write piece by piece."""
        return Transfer(self, self.settled if settled is None else settled)

    def send(self, message, settled=None, frame_bytes=None):
        """Returns at once. What window or credit hold back is sent during later waits."""
        return self.begin(settled).write(message, False, frame_bytes)

    def on_flow(self, flow):
        counted = self._first_count if flow.delivery_count is None else flow.delivery_count
        require(ahead(self.delivery_count, counted) >= 0, f"{flow} counts more than the {self.delivery_count} sent")
        self.limit = serial(counted + flow.link_credit)

    def on_transfer(self, transfer, _):
        require(False, f"{transfer} came to a sender")


class Delivery(Message):
    """`remote_state` is an outcome that the sender gave it."""

    def __init__(self, link, first, raw):
        super().__init__(raw)
        self.link, self.id, self.tag, self.settled = link, first.delivery_id, first.delivery_tag, bool(first.settled)
        self.remote_state = None

    def settle(self, outcome, **fields):
        self.link.session.settle(self, self, outcome, **fields)

    def accept(self):
        self.settle("accepted")


class Receiver(Link):
    """With a `sink`, that function gets each frame's payload, and the deliveries are empty."""

    def __init__(self, session, address, settled=False, wait=True, filter=None, sink=None, **fields):
        self.deliveries, self.sink = collections.deque(), sink
        self.delivery_count = self.limit = 0
        self.is_draining, self.flows = False, 0
        self._first, self._pieces = None, []
        fields = {"source": Composite("source", address=address, filter=filter), "target": Composite("target"),
                  **fields}
        super().__init__(session, True, settled, wait, **fields)

    def credit(self, more, **fields):
        self.limit = serial(self.limit + more)
        self.session.flow(handle=self.handle, delivery_count=self.delivery_count, link_credit=self.credit_left,
                          **fields)

    def drain(self, more=0, wait=True):
        """Returns the deliveries that have come when the credit is used up."""
        self.is_draining = True
        self.credit(more, drain=True)
        if wait:
            self.wait(lambda: self.is_drained, "the drain's answer")
            return [self.deliveries.popleft() for _ in range(len(self.deliveries))]

    @property
    def is_drained(self):
        return self.credit_left == 0 and self._first is None

    def receive(self):
        self.wait(lambda: self.deliveries, "a delivery")
        return self.deliveries.popleft()

    def on_attach(self, attach):
        super().on_attach(attach)
        require(attach.source is None or attach.initial_delivery_count is not None, f"{attach} has no delivery count")
        self.delivery_count = self.limit = attach.initial_delivery_count or 0

    def on_flow(self, flow):
        self.flows += 1
        if flow.delivery_count != self.delivery_count:
            require(self.is_draining and (flow.delivery_count, flow.link_credit) == (self.limit, 0) and not self._first,
                    f"{flow}, but the count is {self.delivery_count} and the credit ends at {self.limit}")
            self.delivery_count, self.is_draining = self.limit, False

    def on_transfer(self, transfer, payload):
        if self._first is None:
            require(self.credit_left > 0, f"{transfer} is beyond the link's credit")
            require(transfer.delivery_tag is not None and len(transfer.delivery_tag) <= 32, f"the tag of {transfer}")
            require(transfer.message_format == 0, f"the format of {transfer}")
            require(bool(transfer.settled) == self.settled, f"{transfer} ignores the link's settle mode")
            self.session.note_delivery_id(transfer.delivery_id)
            self.count_delivery()
            self._first = transfer
        require(transfer.delivery_id in (None, self._first.delivery_id), f"{transfer} interrupts {self._first}")
        (self.sink or self._pieces.append)(payload)
        if transfer.more and not transfer.aborted:
            return
        if not transfer.aborted:
            self._keep(Delivery(self, self._first, b"".join(self._pieces)))
        self._first, self._pieces = None, []

    def _keep(self, delivery):
        if not delivery.settled:
            require(not any(each.link is self and each.tag == delivery.tag for each in self.session.received.values()),
                    f"the tag {delivery.tag} is that of an unsettled delivery")
            self.session.received[delivery.id] = delivery
        self.deliveries.append(delivery)
