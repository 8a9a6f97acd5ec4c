"""The steps of a program of AMQP 1.0 clients. A direct run skips the faults that need a sidecar."""

import contextlib
import itertools

from amqp10_clients import Clients, Gone
from amqp10_generator import READ_QUEUES
from amqp10_ledger import Letter
from fault_steps import GAUGES, open_files
from generator import CHANNELS, CONNECTIONS
from player import Fault, body_of, require
from support import amqp10

OWN_SLOT = CONNECTIONS * CHANNELS  # its connection is not one of the program's
NUMBERS_PER_STEP = 1000
STOP_PAUSE_MS = 80  # a detach that comes within 50 ms makes any release free
STREAM_PAUSE_MS, STREAM_LENGTH_MAX = 10, 100


class KnownFault(Exception):
    """README.md names it. Such a program is counted instead of failing."""


class ClientsPlayer(Clients):
    def __init__(self, arena, address, program, patience_s):
        super().__init__(arena, address, program, patience_s)
        self.is_direct, self.position = address != arena.daemon.socket, 0
        if not self.is_direct:
            arena.start_sidecar(program)

    def take_steps(self, steps):
        for self.position, step in enumerate(steps):
            self.numbers = itertools.count(self.position * NUMBERS_PER_STEP)
            with contextlib.suppress(Gone):
                super().take_steps([step])

    @property
    def is_draining(self):
        return not self.is_direct and self.arena.process.ended_by == "drain"

    def open(self):
        try:
            connection = super().open()
        except (OSError, amqp10.Ended):
            if not self.is_draining:
                raise
            self.do_restart(None)
            connection = super().open()
        connection.is_doomed = self.is_draining
        return connection

    # Publishers.

    def compose(self, word, size, script=("accepted",), result_size=0):
        letter = self.ledger.add(Letter(self.new_id(size), word, script))
        self.note_ghosts(letter)
        if "result" in script:
            letter.result = self.ledger.add(Letter(self.new_id(result_size), "results", ["accepted"]))
        return letter, amqp10.message(
            body_of(letter.id), header={"durable": True}, message_id=letter.id, subject=word,
            to=self.arena.target(word), reply_to=self.arena.source("results"),
            application={"page": amqp10.ULong(letter.number)}, annotations={"x-opt-shop": amqp10.Symbol("one")})

    def do_send(self, slot, word, mode, is_anonymous, jobs):
        session, transfers = self.session(slot), []
        link = self.sender(session, None if is_anonymous else self.arena.target(word), mode == "settled")
        for job in jobs:
            letter, encoded = self.compose(word, *job)
            transfers.append(link.send(encoded))
            self.ledger.on_sent(letter, transfers[-1])
        self.wait_on(session, lambda: not session.backlog, "window and credit")
        if mode == "awaits":
            self.wait_on(session, lambda: all(each.state for each in transfers), "an outcome")

    def do_interleave(self, slot, count, size):
        """Each sender begins a message before any of them ends one, as those of go-amqp do."""
        session = self.session(slot)
        links = [self.sender(session, self.arena.target("plain"), name=number) for number in range(count)]
        begun = [(link.begin(), *self.compose("plain", 40 if number else size)) for number, link in enumerate(links)]
        for transfer, letter, encoded in begun:
            self.ledger.on_sent(letter, transfer.write(encoded[:30]))
        for transfer, _, encoded in begun:
            transfer.write(encoded[30:], more=False)
        self.wait_on(session, lambda: all(each[0].state for each in begun), "an outcome")

    def do_attach_in_vain(self, slot):
        session = self.session(slot)
        link = session.receiver(self.arena.source("absent"), wait=False)
        self.wait_on(session, lambda: link.ended, "the refusal")
        self.ledger.answers[f"refusal in step {self.position}"] = link.ended.how, link.ended.condition

    # Consumers. A step does nothing if its link has ended.

    def do_consume(self, slot, name, word, habit, credit):
        self.attach(slot, name, word, habit)
        self.do_credit(slot, name, credit)

    def do_credit(self, _, name, count):
        if count and (link := self.workers.get(name)):
            link.credit(count)

    def do_read(self, _, name, count):
        """Other links may have taken the messages, so this only waits for a while."""
        if link := self.workers.get(name):
            def can_come():
                return any(each.word == link.word and each.is_due and not (each.is_held or each.endings)
                           for each in self.ledger.letters.values())
            self.wait_at_most(0.5, lambda: len(link.held) >= count or not link.unseen_max or not can_come())

    def do_drain(self, slot, name, more, when=""):
        if (link := self.workers.get(name)) and (more or link.credit_left):
            link.is_polling = True
            link.drain(more, wait=False)
            if when == "at a stop":
                self.do_sigterm(slot)
            self.wait_on(link.session, lambda: link.is_drained, "a drain")
            link.is_polling = link.is_draining = False
            link.has_drained_after_store_fault |= self.ledger.has_store_failed

    def do_suspend(self, _, name):
        if link := self.workers.get(name):
            # A quorum queue answers a link's first credit with a flow that would pass for the echo.
            if self.program["quorum"] and link.word != "results" and link.fresh_count is not None:
                self.wait_on(link.session, lambda: link.flows or self.is_draining, "the queue's first flow")
            link.take_credit_back()
            try:
                self.wait_on(link.session, lambda: not link.is_pausing, "a pause")
            except Fault as fault:
                can_be_waiting = any(each.word == link.word and each.transfers and not (each.is_held or each.endings)
                                     for each in self.ledger.letters.values())
                if fault.kind == "unanswered" and link.has_drained_after_store_fault and can_be_waiting:
                    raise KnownFault("a pause behind a delivery that a drain has left waiting") from fault
                raise

    def do_settle(self, _, name, which):
        if link := self.workers.get(name):
            self.work(link, {"oldest": link.held[:1], "newest": link.held[-1:]}.get(which, list(link.held)))
            self.wait_on(link.session, lambda: not link.working, "a result's outcome")

    def do_stop(self, slot, name, style):
        """As the libraries stop: Java's pauses, Qpid JMS drains, and Proton releases just before it detaches."""
        if not (link := self.workers.get(name)):
            return
        link.is_stopping = True
        self.wait_on(link.session, lambda: not link.working and not link.session.backlog, "a result's outcome")
        if style == "drain" and link.can_stop_by_drain:
            self.do_drain(slot, name, 0)
        elif style in ("drain", "pause"):
            self.do_suspend(slot, name)
        with link.session.connection.corked():
            while style != "detach" and link.held:
                self.settle(link.held.pop(0), "untouched")
            if style in ("release", "detach"):
                link._send_detach()
        if style in ("drain", "pause"):
            self.do_pause(slot, STOP_PAUSE_MS)
            link._send_detach()
        self.wait_on(link.session, lambda: link.ended, "the detach")
        self.forget_workers(lambda each: each is link)

    def do_poll(self, slot, word, count, scope):
        """`scope` is what the poller opens for one poll."""
        slot = slot if scope == "link" else OWN_SLOT
        self.attach(slot, "poller", word, "holds")
        self.do_drain(slot, "poller", count)
        self.do_settle(slot, "poller", "all")
        if self.is_draining:
            self.arena.reach("a poll during a stop")
        {"link": lambda _: self.do_stop(slot, "poller", "detach"), "session": self.do_end,
         "connection": self.do_close}[scope](slot)

    # Endings.

    def do_end(self, slot):
        if session := self.sessions.get(slot):
            links = [link for link in self.workers.values() if link.session is session]
            for link in links:
                link.is_stopping = True
            self.wait_on(session, lambda: not session.backlog and not any(link.working for link in links), "a result")
            session._send_end()
            self.wait_on(session, lambda: session.ended, "the end")
            if not session.connection.is_broken:
                self.ledger.on_orderly_end(session)
            self.forget_workers(lambda link: link.session is session)
            self.sessions.pop(slot, None)

    def do_close(self, slot):
        index = slot // CHANNELS
        for each in range(index * CHANNELS, (index + 1) * CHANNELS):
            self.do_end(each)
        if connection := self.connections.get(index):
            connection.is_doomed = True
            connection._send_close()
            self.wait(lambda: index not in self.connections, "the close")

    def do_crash(self, slot):
        if connection := self.connections.get(slot // CHANNELS):
            connection.is_broken = True
            self.forget_connection(slot // CHANNELS, has_crashed=True)

    # Faults.

    def do_store(self, *arguments):
        if not self.is_direct:
            super().do_store(*arguments)

    def do_fail_store(self, _, how, milliseconds):
        if not self.is_direct:
            self.pump(0)
            self.ledger.on_store_fault(how)
            self.arena.store.fail(how, milliseconds)

    def doom(self, is_broken):
        for connection in self.connections.values():
            connection.is_doomed = True
            connection.is_broken |= is_broken
        if is_broken:
            self.ledger.on_broker_lost()

    def do_cut(self, _):
        self.doom(True)
        self.arena.relay.cut()
        self.wait(lambda: not self.connections, "the end of a connection whose broker is gone")

    def do_kill(self, slot):
        if not self.is_direct:
            self.doom(True)
            self.arena.end_process("kill")
            self.do_restart(slot)

    def do_sigterm(self, _):
        """Deliveries that are on their way stay in bellhop, and count when their connection is closed."""
        if not self.is_direct and not self.is_draining:
            for link in self.workers.values():
                if link.unseen_max and not link.settled:
                    self.ledger.on_unseen_returns(link.word, link.unseen_max)
            self.doom(False)
            self.arena.end_process("drain")
            self.arena.daemon.wait_log("draining", self.patience_s, self.arena.process.log_begin)

    def finish_jobs(self):
        for link in self.workers.values():
            self.work(link, list(link.held))

    def await_exit(self):
        def has_exited():
            self.finish_jobs()
            return self.arena.has_exited() and not self.connections
        self.wait(has_exited, "the end of a drain")
        process = self.arena.process
        require(process.exit_code in {"drain": (0,), "kill": (-9, 0)}[process.ended_by], "crashed", process.exit_code)

    def do_restart(self, _):
        if not self.is_direct and self.arena.process.ended_by:
            self.await_exit()
            self.arena.restart()

    def do_stream(self, slot, mode):
        """A steady publisher that reads no outcomes goes on until a stop closes its connection."""
        self.do_restart(slot)
        self.do_send(slot, "plain", mode, False, [[40]])
        session, stream = self.session(slot), []
        link = self.sender(session, self.arena.target("plain"), mode == "settled")
        self.do_sigterm(slot)
        while len(stream) < (3 if self.is_direct else STREAM_LENGTH_MAX):
            self.finish_jobs()
            self.do_pause(slot, STREAM_PAUSE_MS)
            self.pump(0)
            if session.connection.ended or link.ended:
                break
            letter, encoded = self.compose("plain", 40)
            self.ledger.on_sent(letter, link.send(encoded))
            stream.append(letter)
        if not link.has_failed and not self.is_direct:
            self.ledger.streams.append(stream)
            self.arena.reach("a publisher during a stop")
        self.do_restart(slot)

    # The end of the program.

    def close_all(self):
        for index in list(self.connections):
            with contextlib.suppress(Gone):
                self.do_close(index * CHANNELS)

    def work_off(self):
        """New workers take all that is left."""
        def is_complete():
            for word, message in self.arena.take_left():
                self.trace.append(("  left", word, message.properties))
                self.ledger.on_left(word, message)
            return not self.ledger.missing()
        for word in READ_QUEUES:
            if any(each.word == word for each in self.ledger.letters.values()):
                self.do_consume(OWN_SLOT, word, word, "awaits", 50)
        require(self.wait_at_most(self.patience_s, is_complete), "lost", self.ledger.missing())

    def leftovers(self):
        """What an idle sidecar must not have."""
        return {key: value for key, value in self.arena.admin.metrics().items()
                if key[0].removeprefix("bellhop_") in GAUGES and value} or list(open_files(self.arena.daemon))

    def finish(self):
        self.trace.append(("finish",))
        self.do_restart(None)
        self.close_all()
        self.arena.mend()
        self.work_off()
        self.close_all()
        if not self.is_direct:
            require(self.wait_at_most(self.patience_s, lambda: not self.leftovers()), "leaked", self.leftovers())
            self.arena.end_process("drain")
            self.await_exit()
        for word, message in self.arena.take_rest():
            self.trace.append(("  rest", word, message.properties))
            self.ledger.on_rest(word, message)
        self.ledger.check_streams()
        self.ledger.check_repeats()
        return self.ledger.summary()
