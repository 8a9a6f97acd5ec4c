"""Plays a worker's program by AMQP 0-9-1. Afterwards every run must be somewhere."""

from channel_player import ChannelPlayer
from generator import CHANNELS, CONNECTIONS
from player import Fault, body_of, require
from run_ledger import RunLedger, start_of
from support import amqp

SIDE_SLOT = CONNECTIONS * CHANNELS  # on a connection that only publishes
TRANSACTIONAL_QUEUES = {"publish", "plain"}


class WorkerPlayer(ChannelPlayer):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.ledger = RunLedger()

    def may_read(self, life, word):
        return life.mode != "tx" or word in TRANSACTIONAL_QUEUES

    def excuses(self, life, close):
        """A step's timeout; or an old channel's delivery had both the consumer tag and the tag of the next new one."""
        return close.reply_code == 406 and ("timed" in life.queues and "timeout" in close.reply_text or
                                            life.is_restored and "delivery tag" in close.reply_text)

    def side(self):
        life = self.life(SIDE_SLOT)
        self.select(life, "confirm")
        return life

    def do_select(self, slot, mode):
        life = self.life(slot)
        if mode != "tx" or life.queues <= TRANSACTIONAL_QUEUES:
            self.select(life, mode)

    def do_get(self, slot, word, no_ack):
        super().do_get(slot, word, no_ack and word == "plain")

    def do_restore(self, slot):
        self.ledger.has_restored_tags |= self.errors[slot] > 0
        super().do_restore(slot, keeps_tags=True)  # as aio-pika does

    def do_publish(self, slot, word, sizes, is_apart):
        life = self.side() if is_apart else self.life(slot)
        for run in map(self.new_id, sizes):
            life.unproven.append(run)
            life.publish(*start_of(self.arena, word), body_of(run), message_id=run)

    def work(self, life, deliveries, outcome, style, settle):
        """Styles: 0, a result and then the ack; 1, the reverse; 2, with bellhop-ack; 3, hops on another connection."""
        hopping = self.side() if style == 3 or life.mode == "tx" else life
        self.work_with(hopping, life, deliveries, outcome, style, settle)

    def work_with(self, hopping, life, deliveries, outcome, style, settle):
        unsettled, results = [], []
        for each in deliveries:
            headers = amqp.decode_table(each.headers_raw, typed=True) if each.headers_raw else {}
            own = {"message_id": each.id, "headers": {**headers, "bellhop-ack": amqp.Typed("l", each.delivery_tag)}}
            if outcome in ("retry", "fail") and life.mode != "tx":
                life.publish(f"bellhop.{outcome}", "", b"", **own)
                continue
            if outcome == "ack":
                self.ledger.complete(each.id, each.word)
                result = body_of(each.id, each.word)
                if each.word == "publish.undo" or (each.word, style, hopping) == ("publish", 2, life):
                    life.publish("bellhop.next", "", result if each.word == "publish" else b"", **own)
                    continue
                if each.word == "publish":
                    hopping.publish("bellhop.next", "", result, message_id=each.id, headers=headers)
                elif each.word == "reply":
                    require("reply_to" in each.properties, "no ticket", each)
                    results.append((each.properties["reply_to"], result))
            unsettled.append(each)
        if style == 1:
            settle(unsettled)
        for address, result in results:
            life.publish("", address, result)
        if style != 1:
            settle(unsettled)

    def on_message(self, life, message):
        self.ledger.check(message.id, message.word, message.headers, None if message.word == "blind" else message.body)
        if message.no_ack:
            self.ledger.complete(message.id, message.word)

    def on_return(self, life, message):
        raise Fault("returned", message)

    def on_confirm(self, run, is_ack):
        if is_ack and run and run.startswith(self.prefix):
            self.ledger.due.add(run)

    def on_proof(self, life):
        if life.mode == "tx" or not (life.mode or self.arena.quorum):
            self.ledger.due.update(life.unproven)

    def on_end(self, life):
        pass

    def finish(self):
        self.leave_all()
        self.ledger.look_for_all(self)
