"""What a run has at hand, and how it pairs measurements."""

import dataclasses
import functools
from collections.abc import Sequence

from .client import Client, fresh_queue
from .services import Bellhop, Broker, HAProxy

QUEUE_TYPES = ("classic", "quorum")
SIZES = ("1KiB", "16KiB", "64KiB", "256KiB", "1MiB", "10MiB", "40MiB")


@dataclasses.dataclass
class Bench:
    """Proxies start when first needed. Without `bellhop_binary`, only the broker and HAProxy are measured."""

    folder: str
    broker: Broker
    client: Client
    bellhop_binary: str | None
    pairs: int
    scale: float
    sizes: Sequence[str]
    queue_types: Sequence[str]

    def __post_init__(self):
        self._bellhops = {}
        self.failed = False  # a count missed its target

    @functools.cached_property
    def haproxy(self):
        return HAProxy(self.folder, self.broker)

    def bellhop(self, stamps):
        if stamps not in self._bellhops:
            self._bellhops[stamps] = Bellhop(self.folder, self.broker, self.bellhop_binary, stamps)
        return self._bellhops[stamps]

    def endpoint(self, proxy):
        """The proxy's Unix socket; for None, the broker."""
        return proxy.unix if proxy else self.broker.endpoint

    def scaled(self, count):
        return max(1, round(count * self.scale))

    def chosen(self, works):
        """Of the works by size, those of this run."""
        return {title: work | {"count": self.scaled(work["count"])}
                for title, work in works.items() if title.replace(" ", "") in self.sizes}

    def interleaved(self, measures, warm_up=True):
        """Runs each measure once to warm up, then `pairs` times in turn. Every other turn is reversed, so that none
        always follows the same other. Returns the results by name."""
        results = {name: [] for name in measures}
        for measure in measures.values() if warm_up else ():
            measure()
        for turn in range(self.pairs):
            for name in list(measures) if turn % 2 == 0 else reversed(list(measures)):
                results[name].append(measures[name]())
        return results

    def stamped_properties(self, bellhop, **options):
        """The property bytes that a message has in its queue after this bellhop stamped it."""
        queue = fresh_queue()
        self.client.publish(bellhop.unix, queue=queue, count=1, keep_queue=True, **options)
        return self.client.run("peek", self.broker.endpoint, queue=queue)["properties"]
