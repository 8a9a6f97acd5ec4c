"""The habits of a service, and a short list of services in which every pair of habits meets."""

import itertools
from typing import NamedTuple

OWN_SPOOL, OTHER_SPOOL = "with a spool", "with a spool for another route"
CHOICES = {
    "queue": ("durable", "exclusive", "auto-delete", "x-expires", "direct reply-to"),
    "acks": ("acks early", "acks late", "no_ack"),
    "load": ("idle", "busy", "behind"),
    "reads": ("reads ahead", "does not read"),
    "publishes": ("", "results", "calls", "events"),
    "over": ("", "same channel", "other connection"),
    "confirms": ("", "confirms", "no confirms"),
    "beside": ("", "beside no_ack", "beside a long job", "beside a publisher"),
    "spool": ("", OWN_SPOOL),
    "renews": ("", "reopens its channel", "consumes again"),
}


class Habits(NamedTuple):
    queue: str = ""
    acks: str = "no_ack"
    load: str = "idle"
    reads: str = "reads ahead"
    publishes: str = ""
    over: str = ""
    confirms: str = ""
    beside: str = ""
    spool: str = ""
    renews: str = ""
    library: str = ""  # a real one, in place of the imitation

    def __str__(self):
        return ", ".join(filter(None, self))

    def is_possible(self):
        return (bool(self.publishes) == bool(self.over) == bool(self.confirms)
                and (self.queue != "direct reply-to" or self.acks == "no_ack")
                and (not self.renews or self.load != "idle" or self.publishes == "calls"))  # it takes deliveries

    def pairs(self):
        return set(itertools.combinations(enumerate(self[:len(CHOICES)]), 2))


NEIGHBOURS = {
    "beside no_ack": Habits("durable"),
    "beside a long job": Habits("durable", "acks late", "long job", publishes="results"),
    "beside a publisher": Habits(publishes="events"),
}

# A rule of daemon/proxy/end/end_rules.h helps or hurts each of these, and it takes more than a pair of habits.
_PLAIN = {"over": "same channel", "confirms": "no confirms"}
CHOSEN = {
    "caller": Habits("exclusive", "acks late", publishes="calls", beside="beside no_ack", **_PLAIN),
    "temporary worker": Habits("x-expires", "acks late", "busy", publishes="results", beside="beside no_ack", **_PLAIN),
    "former caller": Habits("exclusive", reads="does not read", publishes="events", **_PLAIN),
    "slow subscriber": Habits("exclusive", "no_ack", "behind", "does not read", "results", "other connection",
                              "no confirms"),
    "slow reporter": Habits("durable", "no_ack", "behind", "does not read", "results", **_PLAIN),
    "spooling consumer": Habits("durable", "acks late", publishes="events", spool="with a spool", **_PLAIN),
    "poller": Habits("delivery limit", "acks late", "busy", beside="beside a long job", renews="polls"),
}


def possible():
    return [each for each in itertools.starmap(Habits, itertools.product(*CHOICES.values())) if each.is_possible()]


def services():
    """Always the same list. Each further service brings the most pairs that are still missing."""
    # A sample has every pair too, and is quicker to search.
    pairs, found = {each: each.pairs() for each in possible()[::7]}, list(CHOSEN.values())
    missing = set().union(*pairs.values()).difference(*map(Habits.pairs, found))
    while missing:
        found.append(max(pairs, key=lambda each: len(pairs[each] & missing)))
        missing -= pairs[found[-1]]
    return found
