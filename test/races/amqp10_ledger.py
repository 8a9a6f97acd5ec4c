"""What AMQP 1.0 clients have done with each message, and what must therefore be true of it. README.md has the rules."""

import dataclasses

from generator import THRESHOLD
from player import body_of, require
from support.retries import ATTEMPT

STORE_ERROR = "amqp:internal-error"


@dataclasses.dataclass(eq=False)
class Letter:
    """One message. Its number is the same in every run of the program."""
    id: str
    word: str  # its target
    script: list
    result: "Letter" = None
    transfers: list = dataclasses.field(default_factory=list)  # a job that is repeated sends its result again
    is_due: bool = False  # it must reach an end
    is_owed: bool = False  # a result whose job was accepted; it is due unless it is at risk
    is_at_risk: bool = False  # its upload may fail without a last resort
    is_held: bool = False
    failures: int = 0  # by its script
    returns_min: int = 0  # the crashes of a client that held it
    returns_max: int = 0  # all else that may have counted as a delivery
    copies_max: int = 0  # a sidecar may have sent its retry, and not lived to settle the original
    endings: list = dataclasses.field(default_factory=list)  # the sessions that have accepted or rejected it
    end: str = ""

    @property
    def number(self):
        return int(self.id.split("-")[1])

    @property
    def is_large(self):
        return int(self.id.split("-")[2]) >= THRESHOLD

    @property
    def verdict(self):
        return self.script[min(self.failures, len(self.script) - 1)]


class Ledger:
    def __init__(self, arena, program):
        self.arena, self.program = arena, program
        self.letters, self.awaited = {}, []
        self.answers = {}  # what must equal the other run's, by the number of a letter or a step
        self.has_store_failed = False
        self.feed_losses_max = 0  # the credit of the pre-settled links that have ended with some
        self.streams = []  # the letters of each publisher that has published through a stop

    def add(self, letter):
        self.letters[letter.id] = letter
        return letter

    def on_sent(self, letter, transfer):
        letter.transfers.append(transfer)
        letter.is_at_risk |= letter.is_large and self.has_store_failed and self.program["encrypts"]
        if not transfer.settled:
            self.awaited.append((letter, transfer))

    def on_store_fault(self, how):
        """An upload that is under way when its directory vanishes has no last resort. Nor has an encrypted body."""
        self.has_store_failed = True
        if self.program["encrypts"] or not self.program["bucket"] and not how.startswith("stalls"):
            for letter in self.letters.values():
                may_be_uploading = letter.word == "results" or not letter.is_due
                letter.is_at_risk |= letter.is_large and may_be_uploading and any(
                    not each.state for each in letter.transfers)

    def read_outcomes(self):
        answered = [each for each in self.awaited if each[1].state]
        self.awaited = [each for each in self.awaited if not each[1].state]
        for letter, transfer in answered:
            error = transfer.state.error if transfer.state.kind == "rejected" else None
            if error and error.condition == STORE_ERROR:
                require(letter.is_at_risk, "rejected without its last resort", (letter.id, error))
                self.arena.reach("a rejection by a store")
                continue
            letter.is_due |= transfer.state.kind == "accepted"
            self.answers[f"outcome of {letter.number}"] = transfer.state.kind, error and error.condition

    def on_orderly_end(self, session):
        """The broker takes what was sent before, also if nobody has waited for an outcome."""
        self.read_outcomes()
        for letter in self.letters.values():
            sent = [each for each in letter.transfers if each.link.session is session and not each.link.has_failed]
            letter.is_due |= not letter.is_at_risk and any(not each.state for each in sent)

    def identify(self, word, properties):
        """The letter, or None for one of an earlier play. A result is known by its correlation id."""
        if not word.startswith("results"):
            return self.letters.get(properties.get("message_id"))
        is_answer = properties.get("message_id") in self.letters
        require(properties.get("correlation_id") or not is_answer, "answer without its correlation id", properties)
        job = self.letters.get(properties.get("correlation_id"))
        return job and job.result

    def on_delivery(self, link, delivery, leaving):
        """So many links of its queue are `leaving`, and may have returned the message already."""
        letter = self.identify(link.word, delivery.properties.fields)
        if not letter:
            return None
        require(letter.word == link.word and letter.transfers, "misplaced", (letter.id, link.word))
        require(delivery.body == body_of(letter.id), "changed", (letter.id, delivery.body[:30]))
        letter.is_due = letter.is_held = True
        if letter.word == "results":
            job = self.letters[delivery.properties.correlation_id]
            if job.word == "serve":  # a step's reply has settled its input, also without an accept
                job.end = "accepted"
        else:
            self._check_counts(letter, delivery, leaving)
            self._check_order(link, letter, delivery)
        if letter.word not in ("serve", "results"):  # a pipeline adds its own fields
            fields = (delivery.header.durable, delivery.header.priority, delivery.properties.subject,
                      delivery.application.get("page"), delivery.annotations.get("x-opt-shop"))
            require(self.answers.setdefault(f"fields of {letter.number}", fields) == fields, "changed", fields)
        return letter

    def _check_counts(self, letter, delivery, leaving):
        attempt, count = delivery.annotations.get(ATTEMPT, 1), delivery.header.delivery_count or 0
        counted_max, counts = letter.failures + letter.returns_max + leaving, (letter, attempt, count)
        require(attempt - 1 <= counted_max, "lost an attempt", counts)
        if attempt > 1:
            self.arena.reach("a retry")
        if letter.word == "plain" and self.program["quorum"]:
            require(count <= counted_max, "counted a delivery that nobody saw", counts)
            require(count >= letter.returns_min, "did not count a crash", counts)

    def _check_order(self, link, letter, delivery):
        if delivery.header.first_acquirer and not letter.failures and not letter.returns_max:
            sender = letter.transfers[0].link
            require(link.latest.get(sender, -1) < letter.number, "out of order", (letter.id, link.latest.get(sender)))
            link.latest[sender] = letter.number

    def on_ended(self, letter, end, session):
        """A rejected message has its end only once it is in the dead-letter queue."""
        letter.endings.append(session)
        if end == "accepted":
            letter.end = end
            if letter.verdict == "result":
                letter.result.is_owed = True

    def on_unseen_returns(self, word, credit):
        """A link has ended while deliveries could be on their way to it."""
        if word == "feed":
            self.feed_losses_max += credit
        for letter in self.letters.values():
            letter.returns_max += letter.word == word and not letter.is_held

    def on_broker_lost(self):
        for letter in self.letters.values():
            letter.copies_max += letter.word in ("retried", "serve") and bool(letter.failures or letter.returns_max)

    def on_left(self, word, message):
        """For a message in a dead-letter queue or among the parked ones."""
        if not (letter := self.identify(word, message.properties)):
            return
        if word.endswith(".parked"):
            is_unavailable = self.has_store_failed and "store unavailable" in str(message.headers)
            has_outlived_link = word == "feed.parked" and (self.feed_losses_max or self.has_store_failed)
            require(is_unavailable or has_outlived_link, "parked", (letter, message))
            self.arena.reach("a parked message")
            letter.end = letter.end or "parked"
        else:
            require(letter.verdict == "rejected" and letter.endings, "dead-lettered", (letter, message.headers))
            letter.end = "rejected"

    def missing(self):
        """The ids that must still come."""
        lacking = [each for each in self.letters.values()
                   if not each.end and (each.is_due or each.is_owed and not each.is_at_risk)]
        is_feed_excused = sum(each.word == "feed" for each in lacking) <= self.feed_losses_max
        return [each.id for each in lacking if not (each.word == "feed" and is_feed_excused)]

    def on_rest(self, word, message):
        """For a message that is still in its queue after the program's end."""
        if letter := self.identify(word, message.properties):
            letter.endings.append(None)

    def check_streams(self):
        for stream in self.streams:
            lost = [each.id for each in stream if not each.endings and not each.end]
            require(len(lost) <= 1, "lost at a stop", lost)

    def check_repeats(self):
        """A message may come again for each outcome that may not have arrived, and for each failed reply. bellhop
        also requeues what a session accepts just after it has lost a pre-settled message."""
        dropping = {transfer.link.session for letter in self.letters.values() if letter.is_at_risk
                    for transfer in letter.transfers if transfer.settled}
        for letter in self.letters.values():
            unsure = sum(each.connection.is_broken or each in dropping for each in letter.endings if each)
            lawful = len(letter.transfers) + letter.copies_max + unsure
            is_excused = letter.word == "serve" and letter.result.is_at_risk
            require(len(letter.endings) <= lawful or is_excused, "repeated", letter)

    def summary(self):
        ends = {f"end of {each.number}": each.end for each in self.letters.values() if each.end not in ("", "parked")}
        return self.answers | ends
