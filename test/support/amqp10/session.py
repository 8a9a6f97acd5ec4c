"""A session: its windows, which count frames, and its delivery ids (part 2.5 of the standard)."""

import collections
import uuid

from .composites import Composite
from .errors import Ended, require
from .links import Receiver, Sender, ahead, serial
from .messages import message, section

UNLIMITED = (1 << 31) - 1


class Session:
    """The peer may send `window` frames. With `renews` it gets them anew when all are used; else by open_window().
    `first_id` is that of the first frame and delivery. Only RabbitMQ itself needs `allows_gaps`."""

    def __init__(self, connection, channel, window=UNLIMITED, renews=True, first_id=0, allows_gaps=False):
        self.connection, self.channel = connection, channel
        self.window, self.renews, self.allows_gaps = window, renews, allows_gaps
        self.remote = self.ended = None
        self.links, self._by_remote_handle = {}, {}
        self.backlog = collections.deque()  # frames that wait for the window or for credit
        self.window_left, self.next_incoming_id, self.last_delivery_id = window, None, None
        self.remote_window, self.next_outgoing_id, self.next_delivery_id = 0, first_id, first_id
        self.unsettled = {}  # of what was sent, by delivery id
        self.received = {}  # and of what was received
        self._first_id, self._has_ended = first_id, False
        self.send("begin", next_outgoing_id=first_id, incoming_window=window, outgoing_window=UNLIMITED)

    def sender(self, address, **options):
        """An address of None is the anonymous relay."""
        return Sender(self, address, **options)

    def receiver(self, address, credit=0, **options):
        receiver = Receiver(self, address, **options)
        if credit:
            receiver.credit(credit)
        return receiver

    def management(self):
        """A function (method, path, body) that returns the answer of /management, whose subject is the status."""
        pair = {"name": uuid.uuid4().hex, "settled": True, "properties": {"paired": True}}
        sender = self.sender("/management", source=Composite("source", address="/management"), wait=False, **pair)
        receiver = self.receiver("/management", target=Composite("target", address="/management"), **pair)

        def ask(method, path, body=None):
            receiver.credit(1)
            sender.send(message(sections=section("amqp-value", body), message_id=uuid.uuid4().hex, to=path,
                                subject=method, reply_to="$me"))
            return receiver.receive()
        return ask

    def open_window(self, frames):
        """Never takes back what the peer may have used already."""
        self.window_left = max(self.window_left, frames)
        self.flow()

    def flow(self, **link_fields):
        self.send("flow", next_incoming_id=self.next_incoming_id, incoming_window=self.window_left,
                  next_outgoing_id=self.next_outgoing_id, outgoing_window=UNLIMITED, **link_fields)

    def settle(self, first, last, outcome, **fields):
        """One disposition for a range of deliveries."""
        for offset in range(ahead(last.id, first.id) + 1):
            self.received.pop(serial(first.id + offset), None)
        self.send("disposition", role=True, first=first.id, last=None if last is first else last.id, settled=True,
                  state=Composite(outcome, **fields))

    def end(self):
        self.wait_sent()
        self._send_end()
        ended = self.wait_ended()
        require(ended.condition is None, f"an end was answered by {ended}")

    def wait_ended(self):
        return self.wait(lambda: self.ended, "the session's end")

    def wait_sent(self):
        if self.backlog:
            self.wait(lambda: not self.backlog, "window and credit")

    def wait(self, condition, what, ended=lambda: None):
        return self.connection.wait(condition, what, lambda: ended() or self.ended)

    def send(self, kind, payload=b"", **fields):
        if not self._has_ended:
            self.connection.send(self.channel, Composite(kind, **fields), payload)

    def flush(self):
        while self.backlog and self.remote_window > 0:
            transfer, payload, fields = self.backlog[0]
            link = transfer.link
            if link.ended:
                self.backlog.popleft()
                continue
            if transfer.id is None:
                if link.credit_left <= 0:
                    return
                transfer.id, self.next_delivery_id = self.next_delivery_id, serial(self.next_delivery_id + 1)
                link.count_delivery()
                fields = {**fields, "delivery_id": transfer.id, "delivery_tag": b"%d" % transfer.id,
                          "message_format": 0, "settled": transfer.settled}
                if not transfer.settled:
                    self.unsettled[transfer.id] = transfer
            if fields.get("aborted"):
                self.unsettled.pop(transfer.id, None)
            self.backlog.popleft()
            self.remote_window, self.next_outgoing_id = self.remote_window - 1, serial(self.next_outgoing_id + 1)
            self.send("transfer", payload, handle=link.handle, **fields)

    def note_delivery_id(self, delivery_id):
        require(delivery_id is not None, "a delivery without an id")
        if self.last_delivery_id is not None:
            step = ahead(delivery_id, self.last_delivery_id)
            require(step == 1 or self.allows_gaps and step > 1, f"delivery {delivery_id} after {self.last_delivery_id}")
        self.last_delivery_id = delivery_id

    def handle(self, performative, payload):
        if performative.kind == "transfer":
            self._on_transfer(performative, payload)
        else:
            getattr(self, f"_on_{performative.kind}")(performative)

    def _send_end(self):
        self.send("end")
        self._has_ended = True

    def _link(self, performative):
        require(performative.handle in self._by_remote_handle, f"{performative} names no attached link")
        return self._by_remote_handle[performative.handle]

    def _on_begin(self, begin):
        self.remote, self.next_incoming_id, self.remote_window = begin, begin.next_outgoing_id, begin.incoming_window

    def _on_end(self, end):
        self.ended = Ended("end", end.error)
        self._send_end()

    def _on_attach(self, attach):
        require(attach.handle not in self._by_remote_handle, f"the handle of {attach} is in use")
        asked = [link for link in self.links.values()
                 if (link.name, link.role, link.remote) == (attach.name, not attach.role, None)]
        require(asked, f"nobody asked for {attach}")
        self._by_remote_handle[attach.handle] = asked[0]
        asked[0].on_attach(attach)

    def _on_detach(self, detach):
        link = self._link(detach)
        del self._by_remote_handle[detach.handle], self.links[link.handle]
        link.on_detach(detach)

    def _on_flow(self, flow):
        require(flow.next_outgoing_id == self.next_incoming_id, f"{flow}, but frame {self.next_incoming_id} is next")
        seen = self._first_id if flow.next_incoming_id is None else flow.next_incoming_id
        under_way = ahead(self.next_outgoing_id, seen)
        require(under_way >= 0, f"{flow} counts frames that were never sent; {self.next_outgoing_id} is next")
        self.remote_window = flow.incoming_window - under_way
        if flow.handle is not None:
            self._link(flow).on_flow(flow)

    def _on_transfer(self, transfer, payload):
        require(self.window_left > 0, f"{transfer} is beyond the session's window")
        self.window_left, self.next_incoming_id = self.window_left - 1, serial(self.next_incoming_id + 1)
        self._link(transfer).on_transfer(transfer, payload)
        if self.renews and self.window_left == 0:
            self.open_window(self.window)

    def _on_disposition(self, disposition):
        last = disposition.first if disposition.last is None else disposition.last
        require(ahead(last, disposition.first) >= 0, f"{disposition} ends before it begins")
        for offset in range(ahead(last, disposition.first) + 1):
            delivery_id = serial(disposition.first + offset)
            if disposition.role:
                require(delivery_id in self.unsettled, f"{disposition} covers {delivery_id}, which is not unsettled")
                require(disposition.settled and disposition.state, f"{disposition} is no outcome")
                self.unsettled.pop(delivery_id).state = disposition.state
            elif delivery_id in self.received:
                self.received[delivery_id].remote_state = disposition.state
