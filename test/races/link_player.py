"""Plays a worker's program by AMQP 1.0, where a slot is a session and a consumer is a link."""

import contextlib
import select

from generator import CHANNELS, FRAME_MAX
from player import Player, body_of, require
from run_ledger import RunLedger, start_of
from support import amqp10

OUTCOMES = {"ack": ("accepted", {}), "requeue": ("released", {}), "hand back": ("released", {}),
            "reject": ("rejected", {}), "retry": ("modified", {"delivery_failed": True}),
            "fail": ("modified", {"undeliverable_here": True})}


class Slot:
    def __init__(self, session):
        self.session, self.senders, self.receivers, self.held, self.credit = session, {}, {}, [], 20


class LinkPlayer(Player):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.ledger, self.connections, self.slots, self.former, self.starts = RunLedger(), {}, {}, {}, {}

    def slot(self, number):
        if number not in self.slots:
            if number // CHANNELS not in self.connections:
                self.connections[number // CHANNELS] = amqp10.connect(self.address, max_frame_size=FRAME_MAX)
                self.connections[number // CHANNELS].timeout = self.patience_s
            self.slots[number] = Slot(self.connections[number // CHANNELS].session())
        return self.slots[number]

    def holds(self, number):
        return number not in self.slots or self.slots[number].held

    def pump(self, seconds):
        select.select([each.sock for each in self.connections.values()], [], [], seconds)
        for connection in self.connections.values():
            connection.pump()
            require(not connection.ended, "closed", connection.ended)
        for slot in self.slots.values():
            for each in (slot.session, *slot.senders.values()):
                require(not each.ended, "closed", each.ended)
            for tag, link in list(slot.receivers.items()):
                while link.deliveries:
                    self.take(slot, link.deliveries.popleft())
                if link.ended:
                    self.forget(slot, tag)

    def take(self, slot, delivery):
        delivery.run, word = delivery.properties.message_id, delivery.link.word
        self.trace.append(("  got", word, delivery.id, delivery.run))
        slot.held.append(delivery)
        if delivery.run.startswith(self.prefix):
            self.ledger.check(delivery.run, word, delivery.headers, None if word == "blind" else delivery.body)

    def forget(self, slot, tag):
        link = slot.receivers.pop(tag)
        require(link.ended.condition is None or link.word == "timed" and "timeout" in str(link.ended), "closed",
                link.ended)
        slot.held = [each for each in slot.held if each.link is not link]

    def send(self, slot, address, body, **fields):
        """Tickets go through the anonymous relay."""
        target = address if address.startswith("/exchanges/") else None
        if target not in slot.senders:
            slot.senders[target] = slot.session.sender(target)
        transfer = slot.senders[target].send(amqp10.message(body, to=None if target else address, **fields))
        slot.session.wait_sent()
        return transfer

    def do_publish(self, number, word, sizes, _):
        address = "/exchanges/{}/{}".format(*start_of(self.arena, word))
        for run in map(self.new_id, sizes):
            self.starts[run] = self.send(self.slot(number), address, body_of(run), message_id=run)

    def do_consume(self, number, word, tag, _, credit=None):
        self.do_cancel(number, tag, False)
        slot = self.slot(number)
        # The undo of a step that publishes needs bellhop-ack, which AMQP 1.0 cannot set.
        word = "ack.undo" if word == "publish.undo" else word
        slot.receivers[tag] = slot.session.receiver(f"/queues/{self.arena.queue(word)}", credit or slot.credit)
        slot.receivers[tag].word = word

    def do_cancel(self, number, tag, _):
        slot = self.slot(number)
        if tag in slot.receivers:
            slot.receivers[tag]._send_detach()  # detach() would not let a timeout cross it
            slot.receivers[tag].wait_ended()
            self.forget(slot, tag)

    def do_get(self, number, word, _):
        self.do_consume(number, word, "get", False, 1)
        self.slot(number).receivers["get"].drain(wait=False)

    def do_restore(self, number):
        for tag, link in self.former.pop(number, {}).items():
            self.do_consume(number, link.word, tag, False)

    def do_settle(self, number, outcome, which, style):
        slot = self.slot(number)
        chosen = {"oldest": slot.held[:1], "newest": slot.held[-1:]}.get(which, slot.held)
        slot.held = [each for each in slot.held if each not in chosen]
        ranges = []
        for each in chosen:
            self.trace.append(("  sent", outcome, each.id, each.run))
            if outcome == "ack":
                self.work(slot, each, style)
            if which == "multiple" and ranges and ranges[-1][1].id + 1 == each.id:
                ranges[-1][1] = each
            else:
                ranges.append([each, each])
        for first, last in ranges:
            slot.session.settle(first, last, OUTCOMES[outcome][0], **OUTCOMES[outcome][1])
        for link in (each.link for each in chosen):
            if not link.ended and link is not slot.receivers.get("get"):
                link.credit(1)

    def work(self, slot, delivery, style):
        word, result = delivery.link.word, body_of(delivery.run, delivery.link.word)
        self.ledger.complete(delivery.run, word)
        if word == "reply":
            self.send(slot, delivery.properties.reply_to, result)
        elif word == "publish":
            hop = self.send(slot, "/exchanges/bellhop.next", result, message_id=delivery.run,
                            annotations=delivery.annotations, application=delivery.application)
            if style % 2:
                hop.outcome()

    def do_qos(self, number, count):
        self.slot(number).credit = count or 100

    def do_recover(self, number):
        self.do_settle(number, "requeue", "multiple", 0)

    def do_commit(self, number, *_):
        self.wait(lambda: not self.slot(number).session.unsettled, f"the outcomes in slot {number}")

    do_select = do_rollback = do_commit  # AMQP 1.0 has neither modes nor transactions here

    def do_error(self, number, _):
        with contextlib.suppress(amqp10.Ended):
            self.slot(number).session.receiver("/queues/missing")
        self.do_close(number)

    def do_close(self, number):
        if slot := self.slots.pop(number, None):
            self.former[number] = slot.receivers
            if not slot.session.ended:
                slot.session.end()

    def do_leave(self, number, is_dropped):
        self.slots = {each: slot for each, slot in self.slots.items() if each // CHANNELS != number // CHANNELS}
        if connection := self.connections.pop(number // CHANNELS, None):
            connection.abort() if is_dropped else connection.close()

    def abort(self):
        for connection in self.connections.values():
            connection.abort()

    def finish(self):
        for number in list(self.slots):
            self.do_commit(number)
        for index in list(self.connections):
            self.do_leave(index * CHANNELS, False)
        for run, transfer in self.starts.items():
            if transfer.state:
                require(transfer.state.kind == "accepted", "wrong confirm", (run, transfer.state))
                self.ledger.due.add(run)
        self.ledger.look_for_all(self)
