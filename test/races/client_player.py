"""Plays a client's program, and returns what timing cannot change, to be compared with a direct run."""

from channel_player import ChannelPlayer
from generator import CLIENT_QUEUES
from player import body_of, require


class ClientPlayer(ChannelPlayer):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.sent = {}  # by message id: its channel, its queue, and whether it is mandatory
        self.uncommitted, self.proven, self.confirmed, self.returned = set(), set(), set(), set()
        self.seen, self.found, self.gone = set(), set(), set()  # as new; consumed or left; surely acknowledged
        # A no_ack consumer loses what is under way when its channel ends, or on a quorum queue when it is cancelled.
        self.lossy = {"nowhere", "auto"} if self.arena.quorum else {"nowhere"}
        self.closes, self.latest = [], {}

    def may_read(self, life, word):
        return True

    def excuses(self, life, close):
        return False

    def do_publish(self, slot, word, sizes, mandatory):
        life = self.life(slot)
        for message_id in map(self.new_id, sizes):
            self.sent[message_id] = life, word, mandatory
            life.unproven.append(message_id)
            if life.mode == "tx":
                self.uncommitted.add(message_id)
            life.publish(self.arena.name, word, body_of(message_id), mandatory=mandatory, message_id=message_id,
                         delivery_mode=2, headers={"own": message_id})

    def do_commit(self, slot):
        self.uncommitted -= set(self.life(slot).unproven)
        super().do_commit(slot)

    def work(self, life, deliveries, outcome, style, settle):
        if outcome == "ack":
            life.acked += [each.id for each in deliveries]
            self.found.update(life.acked if life.mode != "tx" else ())
        settle(deliveries)

    def check(self, message, payload):
        message_id = message.properties["message_id"]
        require((payload, message.headers["own"]) == (body_of(message_id), message_id), "changed", message)
        require(message_id not in self.uncommitted, "not committed", message)
        require(message_id not in self.gone, "repeated", message)
        return message_id

    def on_message(self, life, message):
        self.check(message, message.body)
        require(message.redelivered or message.id not in self.seen, "repeated", message)
        if not message.redelivered:
            self.seen.add(message.id)
        if message.no_ack:
            self.found.add(message.id)
        if message.name == "basic.deliver" and not message.redelivered and not self.arena.quorum:
            way, number = (self.sent[message.id][:2], life), int(message.id.split("-")[1])
            require(number > self.latest.get(way, 0), "out of order", message)
            self.latest[way] = number

    def on_return(self, life, message):
        message_id = self.check(message, message.body)
        require(self.sent[message_id] == (life, "nowhere", True), "returned", message)
        require(message_id not in self.returned | self.confirmed, "out of order", message)
        self.returned.add(message_id)

    def on_confirm(self, message_id, is_ack):
        require(is_ack and message_id, "wrong confirm", message_id)
        self.confirmed.add(message_id)

    def on_proof(self, life):
        """A quorum queue may drop what it has not confirmed, and any ack, when their channel ends."""
        self.found.update(life.acked)
        if life.mode or not self.arena.quorum:
            self.proven.update(life.unproven)
        if not self.arena.quorum:
            self.gone.update(life.acked)

    def on_end(self, life):
        if life.close:
            self.closes.append((life.slot, life.close.reply_code, life.close.closes))
        if life.mode != "tx" and (life.close or life.reply.name == "channel.close-ok") and not self.arena.quorum:
            self.on_proof(life)
            self.confirmed.update(life.unproven if life.mode else ())  # a close may take the confirms' place
        if any("auto" in words for words in life.sources.values()):
            self.lossy.add("auto")

    def finish(self):
        for slot, life in list(self.lives.items()):
            for tag in list(life.consumers):
                self.do_cancel(slot, tag, False)
        self.leave_all()
        due = {each for each in self.proven | self.confirmed if self.sent[each][1] not in self.lossy}
        self.look_for(lambda: due - self.found, CLIENT_QUEUES, self.on_left)
        outcome = {"consumed or left": self.found & due, "returned": self.returned, "confirmed": self.confirmed}
        return {"errors": self.closes, **{name: sorted(each.removeprefix(self.prefix) for each in ids & self.proven)
                                          for name, ids in outcome.items()}}

    def on_left(self, word, message, payload):
        require(not word.endswith(".parked") or word == "auto.parked", "parked", message)
        self.found.add(self.check(message, payload))
