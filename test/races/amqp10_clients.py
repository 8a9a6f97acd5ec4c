"""The connections and links of a program of AMQP 1.0 clients, and the workers that serve those links."""

import collections
import select

from amqp10_ledger import STORE_ERROR, Ledger
from generator import CHANNELS, FRAME_MAX
from player import Player, body_of, require
from support import amqp10
from support.amqp10.links import Receiver

OUTCOMES = {"failed": ("modified", {"delivery_failed": True}), "result": ("accepted", {})}


class Gone(Exception):
    """A fault has ended the connection on which a step waits."""


class Worker(Receiver):
    """A receiver that can also take its credit back. `habit` is "holds", "awaits" or "ignores"."""

    def __init__(self, session, address, word, habit):
        self.word, self.habit = word, habit
        self.held, self.working = [], []  # deliveries; those that wait for their results, each with that transfer
        self.latest = {}  # the number of the newest message, by its sender
        self.is_pausing = self.is_polling = self.is_stopping = self.has_drained_after_store_fault = False
        self.fresh_count = None  # the delivery count when it last went from no credit to some
        super().__init__(session, address, settled=word == "feed", wait=False)

    def credit(self, more, **fields):
        if not self.credit_left:
            self.fresh_count = self.delivery_count
        super().credit(more, **fields)

    @property
    def can_stop_by_drain(self):
        """A drain of credit that no delivery has touched is a poll, whose releases count."""
        return self.credit_left and self.delivery_count != self.fresh_count and not self._first

    def take_credit_back(self):
        """Until the echo comes, deliveries may still use the old credit."""
        self.is_pausing = True
        self.session.flow(handle=self.handle, delivery_count=self.delivery_count, link_credit=0, echo=True)

    def on_flow(self, flow):
        if self._has_detached or self.session._has_ended:
            return  # bellhop has perhaps cut a delivery off, which its count then leaves out
        super().on_flow(flow)
        if self.is_pausing and not flow.link_credit and not flow.drain:
            self.is_pausing, self.limit = False, self.delivery_count

    @property
    def is_leaving(self):
        return self._has_detached or self.session._has_ended or self.session.connection.is_broken

    @property
    def unseen_max(self):
        return self.credit_left + (self._first is not None)


class Clients(Player):
    """A connection `is_doomed` once a fault explains its end, and `is_broken` if its last frames may be lost."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.ledger = Ledger(self.arena, self.program)
        self.connections, self.sessions, self.workers = {}, {}, {}
        self.ghosts = collections.Counter()  # by queue: the ended links that the broker may still serve

    # Opening.

    def open(self):
        connection = amqp10.connect(self.address, max_frame_size=FRAME_MAX)
        connection.timeout, connection.is_doomed, connection.is_broken = self.patience_s, False, False
        return connection

    def session(self, slot):
        if slot not in self.sessions:
            if slot // CHANNELS not in self.connections:
                self.connections[slot // CHANNELS] = self.open()
            connection = self.connections[slot // CHANNELS]
            session = self.sessions[slot] = connection.session(wait=False, window=self.program["window"],
                                                               allows_gaps=self.is_direct)
            session.senders = {}
            self.wait_on(session, lambda: session.remote, "the begin")
        return self.sessions[slot]

    def sender(self, session, address, settled=False, name=None):
        key = address, settled, name
        if key not in session.senders:
            session.senders[key] = session.sender(address, settled=settled, wait=False)
            session.senders[key].has_failed = False
        return session.senders[key]

    def attach(self, slot, name, word, habit):
        session = self.session(slot)
        link = self.workers[name] = Worker(session, self.arena.source(word), word, habit)
        self.wait_on(session, lambda: link.remote, "the attach")
        return link

    def wait_on(self, session, condition, what):
        self.wait(lambda: session.connection.ended or condition(), what)
        if session.connection.ended:
            raise Gone

    # Reading.

    def pump(self, seconds):
        select.select([each.sock for each in self.connections.values()], [], [], seconds)
        for connection in self.connections.values():
            connection.pump()
        self.ledger.read_outcomes()
        for link in list(self.workers.values()):
            require(not link.ended or link.is_stopping and not link.ended.condition, "detached", link.ended)
            self.serve(link)
        for session in self.sessions.values():
            require(not session.ended or not session.ended.condition, "ended", session.ended)
            for key in [key for key, link in session.senders.items() if link.ended]:
                self.forget_sender(session.senders.pop(key))
        for index, connection in list(self.connections.items()):
            if ended := connection.ended:
                self.trace.append(("  ended", index, ended))
                require(connection.is_doomed and ended.condition in (None, "amqp:connection:forced"), "closed", ended)
                self.forget_connection(index)

    def forget_sender(self, link):
        """bellhop detaches a link whose pre-settled message it can neither store nor send on."""
        if link.ended.condition:
            letters = [each for each in self.ledger.letters.values() if any(t.link is link for t in each.transfers)]
            require(link.settled and link.ended.condition == STORE_ERROR and any(each.is_at_risk for each in letters),
                    "detached", link.ended)
            link.has_failed = True

    # Working.

    def serve(self, link):
        while link.deliveries:
            delivery = link.deliveries.popleft()
            leaving = sum(each.word == link.word and each.is_leaving for each in self.workers.values())
            delivery.letter = self.ledger.on_delivery(link, delivery, leaving)
            self.trace.append(("  got", link.word, delivery.letter and delivery.letter.id, delivery.header))
            link.held.append(delivery)
            if link.settled or not delivery.letter:
                self.work(link, [delivery])
        if link.habit != "holds" and not link.is_stopping:
            self.work(link, list(link.held))
        for delivery, transfer in list(link.working):
            if transfer.state if link.habit == "awaits" else not link.session.backlog:
                link.working.remove((delivery, transfer))
                is_refused = link.habit == "awaits" and transfer.state.kind != "accepted"
                self.settle(delivery, "refused" if is_refused else "result")

    def work(self, link, deliveries):
        for delivery in deliveries:
            link.held.remove(delivery)
            letter = delivery.letter
            if not letter or letter.verdict != "result":
                self.settle(delivery, letter.verdict if letter else "accepted")
                continue
            # RabbitMQ's own clients answer with the call's correlation id, or else with its message id.
            result = amqp10.message(body_of(letter.result.id), header={"durable": True},
                                    to=delivery.properties.reply_to,
                                    correlation_id=delivery.properties.correlation_id or letter.id)
            transfer = self.sender(link.session, None).send(result)
            self.ledger.on_sent(letter.result, transfer)
            link.working.append((delivery, transfer))

    def settle(self, delivery, verdict):
        """Besides a script's words, the verdict may be "refused" for a failed result, or "untouched"."""
        link, letter = delivery.link, delivery.letter
        outcome, fields = OUTCOMES.get(verdict, ("released" if verdict in ("refused", "untouched") else verdict, {}))
        if not link.settled:
            delivery.settle(outcome, **fields)
        if link.habit != "holds" and not (link.is_stopping or link.is_pausing or link.is_polling):
            link.credit(1)
        if letter:
            self.trace.append(("  sent", verdict, letter.id))
            letter.is_held = False
            letter.failures += verdict in ("released", "failed")
            letter.returns_max += verdict == "refused"
            if outcome in ("accepted", "rejected"):
                self.ledger.on_ended(letter, outcome, link.session)
            else:
                self.note_ghosts(letter)

    # Ending.

    def forget_workers(self, is_chosen, has_crashed=False):
        links = [self.workers.pop(name) for name, link in list(self.workers.items()) if is_chosen(link)]
        for link in links:
            for delivery in (*link.held, *(each for each, _ in link.working)):
                delivery.letter.is_held = False
                delivery.letter.returns_max += 1
                delivery.letter.returns_min += has_crashed
        for link in links:
            # An outcome may have been lost, and a delivery that waits for its store needs no credit.
            is_broken = link.session.connection.is_broken
            if link.unseen_max or is_broken or self.ledger.has_store_failed:
                self.ledger.on_unseen_returns(link.word, link.unseen_max)
            if is_broken and link.unseen_max:
                self.ghosts[link.word] += 1

    def note_ghosts(self, letter):
        """For a message that enters its queue. A broken connection's links take some until the broker notices."""
        if self.ghosts[letter.word]:
            alive = sum(link.word == letter.word and bool(link.remote) and not link.is_stopping
                        for link in self.workers.values())
            if self.arena.consumers(letter.word) <= alive:
                self.ghosts[letter.word] = 0
        letter.returns_max += self.ghosts[letter.word]

    def forget_connection(self, index, has_crashed=False):
        connection = self.connections.pop(index)
        self.forget_workers(lambda link: link.session.connection is connection, has_crashed)
        self.sessions = {slot: each for slot, each in self.sessions.items() if each.connection is not connection}
        connection.abort()

    def abort(self):
        for connection in self.connections.values():
            connection.abort()
