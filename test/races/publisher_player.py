"""Plays a publisher's program, with confirms and without. Afterwards it reads the queues at the broker."""

from channel_player import ChannelPlayer
from player import body_of, require
from survivor import Survivor


class Publisher(ChannelPlayer):
    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.sent = {}  # by message id: its channel and its queue
        self.confirmed, self.nacked, self.found, self.latest = set(), set(), set(), {}

    def do_publish(self, slot, word, sizes, mandatory):
        life = self.life(slot)
        for message_id in map(self.new_id, sizes):
            self.sent[message_id] = life, word
            life.publish(self.arena.name, word, body_of(message_id), mandatory=mandatory, message_id=message_id)

    def excuses(self, life, close):
        return False

    def on_return(self, life, message):
        message_id = message.properties["message_id"]
        require(self.sent[message_id] == (life, "nowhere"), "returned", message)
        require(message.body == body_of(message_id), "changed", message)

    def on_confirm(self, message_id, is_ack):
        (self.confirmed if is_ack else self.nacked).add(message_id)

    def on_proof(self, life):
        pass

    def on_end(self, life):
        pass

    def finish(self):
        self.leave_all()
        due = {each for each in self.confirmed if self.sent[each][1] != "nowhere"}
        self.look_for(lambda: due - self.found, ("one", "two"), self.on_left)

    def on_left(self, word, message, payload):
        """A channel's first arrivals are in order. Late publishes are in order only among themselves."""
        message_id = message.properties["message_id"]
        require((word, payload) == (self.sent[message_id][1], body_of(message_id)), "changed", message)
        if message_id not in self.found and message_id not in self.nacked:
            way = self.sent[message_id], message_id in self.arena.relay.sent_late
            number = int(message_id.split("-")[1])
            require(number > self.latest.get(way, 0), "out of order", (message_id, self.latest.get(way)))
            self.latest[way] = number
        self.found.add(message_id)


class PublisherPlayer(Survivor, Publisher):
    pass
