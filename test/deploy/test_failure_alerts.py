"""What the alerts that count failures promise, for each counter of failures. promtool alone runs this.

A scenario is a list of attempts, from which the counters are computed. Scrapes fall between the rules' evaluations, as
real ones do.
"""

import bisect
import dataclasses
import random

import pytest

from support.alert_rules import firings

TICKET = "FailuresRecur"
STEP_S = 5
ONSET_S, RECOVERY_S, END_S = 300, 2100, 3600


@dataclasses.dataclass
class Kind:
    page: str
    failures: str
    successes: str


UPLOADS = 'bellhop_offloads_total{store="s",result="%s"}'
FETCHES = 'bellhop_restores_total{store="s",result="%s"}'
PUBLISHES = 'bellhop_publishes_total{route="r",outcome="%s"}'
HOPS = 'bellhop_hops_total{pipeline="p",step="s",outcome="%s"}'
KINDS = {
    "upload": Kind("StoreFails", UPLOADS % "failed", UPLOADS % "ok"),
    "fallback": Kind("StoreFails", 'bellhop_inline_fallbacks_total{store="s"}', UPLOADS % "ok"),
    "fetch": Kind("StoreUnavailable", FETCHES % "unavailable", FETCHES % "ok"),
    "publish": Kind("PublishesFail", PUBLISHES % "nacked", PUBLISHES % "confirmed"),
    "hop": Kind("HopsFail", HOPS % "returned", HOPS % "forwarded"),
}


@dataclasses.dataclass
class Scenario:
    failures: list  # the second of each
    successes: list
    scrape_s: int = 30  # as in deploy/kubernetes/podmonitor.yaml
    lives: tuple = ((0, END_S),)  # when each of the sidecar's processes starts and ends

    def values(self, value):
        """promtool's text for a series whose value(start_s, now_s) depends on the start of its process."""
        words = ["_"] * (END_S // STEP_S)
        was_up = False
        for now_s in range(10, END_S, self.scrape_s):
            starts = [start_s for start_s, end_s in self.lives if start_s <= now_s < end_s]
            if starts or was_up:
                words[now_s // STEP_S] = str(value(starts[0], now_s)) if starts else "stale"
            was_up = bool(starts)
        return " ".join(words)

    def counter(self, instance, series, times):
        return {"series": series.replace("{", f'{{job="bellhop",instance="{instance}",'),
                "values": self.values(lambda start, now: bisect.bisect(times, now) - bisect.bisect(times, start))}

    def series(self, instance, kind):
        return [self.counter(instance, kind.failures, self.failures),
                self.counter(instance, kind.successes, self.successes),
                {"series": f'bellhop_broker_up{{job="bellhop",instance="{instance}"}}',
                 "values": self.values(lambda start, now: 1)}]


def attempts(every_s, fails, **options):
    """Evenly spaced attempts. Between the onset and the recovery, fails(seconds since the onset) decides each."""
    times = range(0, END_S, every_s)
    failures = {at for at in times if ONSET_S <= at <= RECOVERY_S and fails(at - ONSET_S)}
    return Scenario(sorted(failures), [at for at in times if at not in failures], **options)


def outage(lasting_s, **options):
    return attempts(1, lambda at: at < lasting_s, **options)


def at_random(share):
    dice = random.Random(1)
    return attempts(1, lambda at: dice.random() < share)


# Each has a failure in every ten minutes of the half hour.
PAGING = {
    "all fail": outage(RECOVERY_S),
    "outages of six minutes, ten minutes apart": attempts(1, lambda at: at % 960 <= 360),
    "the same with a scrape a minute": attempts(1, lambda at: at % 960 <= 360, scrape_s=60),
    "sparse, four of five fail": attempts(150, lambda at: at % 750 < 600),
}
SCATTERED = {
    "every third of three a minute": attempts(20, lambda at: at % 60 == 0, scrape_s=15),
    "sparse, every second fails": attempts(150, lambda at: at % 300 == 0),
    "one in ten minutes": attempts(1, lambda at: at % 600 == 311),
    "one in ten minutes, with a scrape a minute": attempts(1, lambda at: at % 600 == 311, scrape_s=60),
    "three, as close together as can be": attempts(1, lambda at: at in (599, 900, 1201)),
}
LASTING = {**PAGING, **SCATTERED, "3 % fail": at_random(0.03), "0.5 % fail": at_random(0.005)}
# These end about when a page's `for` of two or five minutes is over.
OUTAGES = {f"outage of {each} s": outage(each) for each in (70, 90, 110, 130, 250, 270, 290, 310)}
HARMLESS = {
    "a healthy hour": outage(0),
    "one failure": outage(1),
    "one failure, with a scrape a minute": outage(1, scrape_s=60),
    "one failure, and no traffic after it": Scenario([ONSET_S], [60]),
    "a burst of 20 s": outage(20),
    "a restart after a burst": outage(20, lives=((0, 600), (650, END_S))),
    "a new pod whose first attempts fail": outage(20, lives=((ONSET_S - 1, END_S),)),
    "an old pod whose last minute fails": outage(60, lives=((0, ONSET_S + 60),), scrape_s=15),
}
SCENARIOS = {**LASTING, **OUTAGES, **HARMLESS}
EACH_KIND = pytest.mark.parametrize("kind", KINDS)


@pytest.fixture(scope="module")
def fired(tmp_path_factory):
    """fired(kind, scenario's name) gives the alerts."""
    batches = [[each for name, scenario in SCENARIOS.items() for each in scenario.series(f"{key}: {name}", kind)]
               for key, kind in KINDS.items()]
    found = firings(batches, STEP_S, END_S, tmp_path_factory.mktemp("failures") / "test.json")
    return lambda kind, name: [each for each in found if each.labels["instance"] == f"{kind}: {name}"]


@EACH_KIND
@pytest.mark.parametrize("name", LASTING)
def test_half_an_hour_of_failures_raises_one_ticket_and_at_most_one_page(kind, name, fired):
    failures = LASTING[name].failures
    assert max(b - a for a, b in zip([ONSET_S, *failures], [*failures, RECOVERY_S])) <= 600
    alerts = fired(kind, name)
    assert [each.name for each in alerts if not each.is_page] == [TICKET]
    pages = [each.name for each in alerts if each.is_page]
    assert pages in ([], [KINDS[kind].page])
    assert pages or name not in PAGING
    assert not pages or name not in SCATTERED
    for each in alerts:
        assert not each.has_gaps
        assert each.first_s <= failures[0] + 22 * 60
        assert failures[-1] <= each.last_s <= failures[-1] + 13 * 60


@EACH_KIND
def test_no_alert_begins_more_than_a_minute_after_a_short_outage(kind, fired):
    for name, scenario in OUTAGES.items():
        for each in fired(kind, name):
            assert each.first_s <= scenario.failures[-1] + 60 and not each.has_gaps, name
    shortest, *_, longest = OUTAGES
    assert fired(kind, shortest) == []
    assert [each.name for each in fired(kind, longest)] == [KINDS[kind].page]


@EACH_KIND
@pytest.mark.parametrize("name", HARMLESS)
def test_one_failure_a_deployment_or_a_healthy_hour_raises_nothing(kind, name, fired):
    assert fired(kind, name) == []


def test_failures_that_count_twice_raise_one_ticket_and_one_page_of_each_name(tmp_path):
    """A failed upload is also a refused publish or a fallback. A bypassed store may fail an upload now and then."""
    down, now_and_then = outage(RECOVERY_S), attempts(1, lambda at: at % 480 == 479)
    batch = [*down.series("refused", KINDS["upload"]), down.counter("refused", PUBLISHES % "refused", down.failures),
             *down.series("inline", KINDS["fallback"]), down.counter("inline", UPLOADS % "failed", down.failures),
             *down.series("bypassed", KINDS["fallback"]),
             down.counter("bypassed", UPLOADS % "failed", now_and_then.failures)]
    alerts = firings([batch], STEP_S, END_S, tmp_path / "test.json")
    assert sorted((each.labels["instance"], each.name) for each in alerts) == [
        ("bypassed", TICKET), ("bypassed", "StoreFails"), ("inline", TICKET), ("inline", "StoreFails"),
        ("refused", TICKET), ("refused", "PublishesFail"), ("refused", "StoreFails")]
    assert not [each for each in alerts if each.has_gaps]
