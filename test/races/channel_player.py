"""The steps of AMQP 0-9-1, as a strict library would take them. It checks the protocol's order."""

import collections
import contextlib
import select

from generator import CHANNELS, FRAME_MAX, JOB_QUEUES
from outage import Outage
from player import Player, require
from support import amqp, rabbitmq

IS_RABBITMQ_3 = rabbitmq.version() < (4, 0)
ERROR_CODES = {"exchange": 404, "queue": 404, "crossing": 404, "tag": 406, "refused": 403}
DIRECT_REPLIES = "amq.rabbitmq.reply-to"
JOBS_TAG = "jobs"


class Life:
    """A channel, from its open to its close."""

    def __init__(self, slot, client):
        self.slot, self.client, self.number = slot, client, slot % CHANNELS + 1
        self.mode = self.awaited = self.reply = self.close = self.expected_code = None
        self.consumers = {}  # the program's tag: the real one, and its queue
        self.sources = {}  # a real tag: the queues that may still deliver to it
        self.queues, self.subscriptions = set(), set()  # all that it has read, and under which tags
        self.held, self.in_tx, self.last_tag = [], [], 0
        self.published, self.confirmed = [], set()  # the message ids since its mode was selected, and their tags
        self.unproven, self.acked = [], []  # publishes and acks that the broker may not have yet
        self.is_restored = False
        self.replies_tag = None

    def send(self, name, **arguments):
        if not self.close:
            self.client.send(self.number, name, **arguments)

    def publish(self, exchange, key, body, **options):
        if not self.close:
            self.client.publish(self.number, exchange, key, body, **options)
            if self.mode == "confirm":
                self.published.append(options.get("message_id"))


class ChannelPlayer(Player):
    """A subclass has do_publish, on_message, on_return, on_confirm, on_proof, on_end, may_read, excuses and work."""

    def __init__(self, *arguments):
        super().__init__(*arguments)
        self.clients, self.lives, self.former = {}, {}, {}
        self.errors = collections.Counter()  # by slot
        self.leaving = None
        self.calls, self.arrived = set(), set()  # the ids of calls; those of the replies and jobs that have come

    def life(self, slot):
        """Opens the slot's connection and channel if need be."""
        if not (life := self.lives.get(slot)):
            if slot // CHANNELS not in self.clients:
                self.clients[slot // CHANNELS] = self.connect()
            life = self.lives[slot] = Life(slot, self.clients[slot // CHANNELS])
            self.call(life, "channel.open")
        return life

    def connect(self):
        return amqp.connect(self.address, 60, frame_max=FRAME_MAX)

    def holds(self, slot):
        return slot not in self.lives or self.lives[slot].held

    def call(self, life, name, **arguments):
        """Returns the reply, or None if the channel is closed instead."""
        life.awaited, life.reply = (name, arguments), None
        life.send(name, **arguments)
        self.wait(lambda: life.reply or life.close, f"{name} in slot {life.slot}")
        return life.reply

    def end(self, life):
        if self.lives.get(life.slot) is life:
            self.former[life.slot] = self.lives.pop(life.slot)
            self.on_end(life)

    def abort(self):
        for client in self.clients.values():
            client.abort()

    def leave_all(self):
        for slot in list(self.lives):
            self.do_commit(slot)
        for index in list(self.clients):
            self.do_leave(index * CHANNELS, False)

    # What arrives.

    def pump(self, seconds):
        ready = select.select([client.sock for client in self.clients.values()], [], [], seconds)[0]
        for index, client in list(self.clients.items()):
            with contextlib.suppress(amqp.Timeout):
                while client.sock in ready and index in self.clients:
                    self.handle(index, client.next_event(timeout=1e-9))

    def handle(self, index, event):
        self.trace.append(("  got", index, event.channel, event.name, *event.args.values(),
                           (event.properties or {}).get("message_id", "")))
        if event.channel == 0:
            require((event.name, index) == ("connection.close-ok", self.leaving), "closed", event)
            return self.clients.pop(index).abort()
        slot = index * CHANNELS + event.channel - 1
        life = self.lives.get(slot)
        if event.name == "basic.deliver" and (life is None or event.consumer_tag not in life.sources):
            return require(self.errors[slot], "out of order", f"no such consumer: {event}")
        if event.name == "channel.close-ok" and (life is None or (life.awaited or "?")[0] != "channel.close"):
            return require(self.errors[slot], "out of order", f"no close has crossed: {event}")
        require(life, "out of order", f"no such channel: {event}")
        if event.name == "basic.deliver" and event.consumer_tag in (life.replies_tag, JOBS_TAG):
            return self.take_reply_or_job(life, event)
        handlers = {"basic.deliver": self.take, "basic.return": self.on_return, "basic.ack": self.take_confirm,
                    "basic.nack": self.take_confirm, "channel.close": self.take_close}
        handlers.get(event.name, self.take_reply)(life, event)

    def take(self, life, event, no_ack=None):
        event.id, event.word = event.properties["message_id"], event.routing_key
        if event.name == "basic.deliver":
            require(event.word in life.sources[event.consumer_tag], "out of order", f"of another queue: {event}")
        require(event.delivery_tag > life.last_tag or life.is_restored, "out of order", event)
        life.last_tag, event.no_ack = event.delivery_tag, event.word == "auto" if no_ack is None else no_ack
        if not event.no_ack:
            life.held.append(event)
        if event.id.startswith(self.prefix):
            self.on_message(life, event)

    def take_reply_or_job(self, life, event):
        is_job = event.consumer_tag == JOBS_TAG
        require(event.body == (b"job" if is_job else b"reply"), "changed", event)
        self.arrived.add(event.properties["message_id"])
        if is_job:
            life.send("basic.ack", delivery_tag=event.delivery_tag)

    def take_confirm(self, life, event):
        tag = event.delivery_tag
        require(tag not in life.confirmed and 0 < tag <= len(life.published), "out of order", event)
        for each in set(range(1 if event.multiple else tag, tag + 1)) - life.confirmed:
            life.confirmed.add(each)
            if life.published[each - 1] not in self.calls or event.name == "basic.nack":
                self.on_confirm(life.published[each - 1], event.name == "basic.ack")

    def take_close(self, life, event):
        is_caused = event.reply_code == life.expected_code and (event.reply_code != 406 or "99999" in event.reply_text)
        require(is_caused or self.excuses(life, event), "closed", event)
        if self.leaving != life.slot // CHANNELS:
            life.send("channel.close-ok")
        life.close = event
        self.errors[life.slot] += 1
        self.end(life)

    def take_reply(self, life, event):
        name, asked = life.awaited or ("", {})
        require(event.name in (f"{name}-ok", f"{name}-empty"), "out of order", f"{event} answers {name or 'nothing'}")
        life.awaited, life.reply = None, event
        if event.name == "basic.get-ok":
            self.take(life, event, asked["no_ack"])
        elif name == "basic.consume":
            life.sources[event.consumer_tag] = {asked["queue"].partition(".")[2]}
        elif name == "basic.cancel":
            require(event.consumer_tag == asked["consumer_tag"], "out of order", event)
            del life.sources[event.consumer_tag]
        elif name == "basic.recover":
            life.held.clear()

    # The steps.

    def do_consume(self, slot, word, tag, nowait, real_tag=None):
        """After an error the tags are new ones, by which a library knows the old channel's deliveries."""
        life = self.life(slot)
        if tag in life.consumers:
            self.do_cancel(slot, tag, nowait)
        if not self.may_read(life, word):
            return
        life.queues.add(word)
        real_tag = real_tag or (f"c{tag}.{self.errors[slot]}" if tag else "")
        # RabbitMQ 3's channel crashes, also without bellhop, if a tag returns to a quorum queue that it has read.
        if real_tag and (real_tag, word) in life.subscriptions and self.arena.quorum and IS_RABBITMQ_3:
            real_tag += f".{len(self.trace)}"
        life.subscriptions.add((real_tag, word))
        arguments = {"queue": self.arena.queue(word), "consumer_tag": real_tag, "no_ack": word == "auto"}
        if nowait and tag:
            life.sources.setdefault(real_tag, set()).add(word)
            life.send("basic.consume", nowait=True, **arguments)
            life.consumers[tag] = real_tag, word
        elif reply := self.call(life, "basic.consume", **arguments):
            life.consumers[tag] = reply.consumer_tag, word

    def do_cancel(self, slot, tag, nowait):
        life = self.life(slot)
        real_tag, _ = life.consumers.pop(tag, (None, None))
        if real_tag and nowait:
            life.send("basic.cancel", consumer_tag=real_tag, nowait=True)
        elif real_tag:
            self.call(life, "basic.cancel", consumer_tag=real_tag)

    def do_restore(self, slot, keeps_tags=False):
        if slot not in self.lives and (former := self.former.get(slot)):
            self.life(slot).is_restored = keeps_tags
            for tag, (real_tag, word) in former.consumers.items():
                keeps_tag = keeps_tags and self.life(slot).is_restored and former.sources[real_tag] == {word}
                self.do_consume(slot, word, tag, False, real_tag if keeps_tag else None)

    def do_get(self, slot, word, no_ack):
        if self.may_read(life := self.life(slot), word):
            life.queues.add(word)
            self.call(life, "basic.get", queue=self.arena.queue(word), no_ack=no_ack)

    def do_call(self, slot, waits):
        life = self.life(slot)
        if life.mode == "tx":
            return
        if not life.replies_tag:
            life.replies_tag = f"replies.{self.errors[slot]}"
            self.call(life, "basic.consume", queue=DIRECT_REPLIES, consumer_tag=life.replies_tag, no_ack=True)
        self.calls.add(call := self.new_id(4))
        life.publish(self.arena.name, "calls", b"call", message_id=call, reply_to=DIRECT_REPLIES)
        if waits:
            self.wait(lambda: call in self.arrived or life.close, f"the reply in slot {slot}")

    def do_job(self, slot):
        """Nothing else can take this job, so it must arrive. Every channel uses the same consumer tag for it."""
        life = self.life(slot)
        if life.mode == "tx":
            return
        if JOBS_TAG not in life.sources:
            self.call(life, "basic.consume", queue=self.arena.queue(JOB_QUEUES[slot]), consumer_tag=JOBS_TAG)
        self.arena.direct.publish(self.arena.name, JOB_QUEUES[slot], b"job", message_id=(job := self.new_id(3)))
        self.wait(lambda: job in self.arrived or life.close, f"the job in slot {slot}")

    def do_settle(self, slot, outcome, which, style):
        life = self.life(slot)
        chosen = {"oldest": life.held[:1], "newest": life.held[-1:]}.get(which, life.held)
        life.held = [each for each in life.held if each not in chosen]
        life.in_tx += chosen if life.mode == "tx" else []

        def settle(deliveries):
            for each in deliveries[-1:] if which == "multiple" else deliveries:
                self.trace.append(("  sent", outcome, each.delivery_tag, each.id))
                if outcome == "ack":
                    life.send("basic.ack", delivery_tag=each.delivery_tag, multiple=which == "multiple")
                elif outcome in ("hand back", "reject") and which != "multiple":
                    life.send("basic.reject", delivery_tag=each.delivery_tag, requeue=outcome == "hand back")
                else:
                    life.send("basic.nack", delivery_tag=each.delivery_tag, multiple=which == "multiple",
                              requeue=outcome not in ("reject", "fail"))
        self.work(life, chosen, outcome, style, settle)

    def do_qos(self, slot, count):
        self.call(self.life(slot), "basic.qos", prefetch_count=count)

    def do_recover(self, slot):
        if not self.life(slot).in_tx:
            self.call(self.life(slot), "basic.recover", requeue=True)

    def do_select(self, slot, mode):
        self.select(self.life(slot), mode)

    def select(self, life, mode):
        if life.mode is None:
            life.mode, life.unproven, life.acked = mode, [], []
            self.call(life, f"{mode}.select")

    def do_commit(self, slot):
        """Waits until the broker has what the channel has sent, in the way of its mode."""
        life = self.life(slot)
        self.wait(lambda: life.close or len(life.confirmed) == len(life.published), f"the confirms in slot {slot}")
        if self.call(life, "tx.commit") if life.mode == "tx" else self.call(life, "channel.flow", active=True):
            self.on_proof(life)
            life.unproven, life.acked, life.in_tx = [], [], []

    def do_rollback(self, slot):
        life = self.life(slot)
        if life.mode == "tx" and self.call(life, "tx.rollback"):
            life.held = sorted(life.held + life.in_tx, key=lambda each: each.delivery_tag)
            life.unproven, life.acked, life.in_tx = [], [], []

    def do_error(self, slot, how):
        life = self.life(slot)
        life.expected_code = ERROR_CODES[how]
        if how == "tag" and life.mode != "tx":
            life.send("basic.ack", delivery_tag=99999)
        elif how == "refused":  # by bellhop itself, or directly by the broker
            is_direct = self.address == self.arena.relay.address
            life.send("exchange.declare", exchange="amq.refused" if is_direct else "bellhop.next", type="direct")
        elif how == "queue" or life.mode == "tx":
            life.expected_code = 404
            life.send("queue.declare", queue="missing", passive=True)
        else:
            life.publish("missing", "", b"")
        if how == "crossing":
            life.send("channel.close", reply_code=200)
        self.wait(lambda: life.close, f"the error in slot {slot}")

    def do_outage(self, _, before, during, unroutable):
        """A direct run takes the same steps while the broker is up."""
        self.take_steps(before)
        is_direct = self.address == self.arena.relay.address
        with contextlib.nullcontext() if is_direct else Outage(self, unroutable).lasting():
            self.take_steps(during)
            self.wait(lambda: all(len(each.confirmed) == len(each.published) for each in self.lives.values()),
                      "the confirms during the outage")

    def do_close(self, slot):
        life = self.life(slot)
        self.call(life, "channel.close", reply_code=200)
        self.end(life)

    def do_leave(self, slot, is_dropped):
        index = slot // CHANNELS
        if index in self.clients and is_dropped:
            self.clients.pop(index).abort()
        elif index in self.clients:
            self.leaving = index
            self.clients[index].send(0, "connection.close", reply_code=200)
            self.wait(lambda: index not in self.clients, "connection.close")
            self.leaving = None
        for life in [each for each in self.lives.values() if each.slot // CHANNELS == index]:
            self.end(life)
