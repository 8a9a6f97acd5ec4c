"""kombu's row of closes_table, with fixed counts in place of the last release."""

import close_trial
import pytest
from close_trial import COLUMNS, ROWS, Cell, Counts, changed_counts

from support.bellhop import binary, short_waits
from support.rabbitmq import TIME_FACTOR


@pytest.fixture(scope="module")
def cells(own_rabbit):
    """They close side by side, and so share the alarm. None of the clients publishes."""
    made = {
        # However slow the machine is, the sidecar does not give up on the close-ok behind this backlog.
        "slow": Cell(ROWS["kombu no_ack, slow"], COLUMNS["plain"], binary(), env=short_waits(close=600_000)),
        "claim": Cell(ROWS["kombu no_ack"], COLUMNS["alarm"], binary()),
        "worker": Cell(ROWS["kombu ack, idle no_ack consumer"], COLUMNS["plain"], binary()),
    }
    close_trial.run(own_rabbit, list(made.values()), alarm_s=60 * TIME_FACTOR)
    return made


def test_a_slow_consumer_handles_its_whole_backlog_while_it_closes(cells):
    counts = cells["slow"].counts
    assert (counts.lost, counts.repeated, counts.parked) == (0, 0, 0)


def test_an_alarm_does_not_hold_a_close_with_a_claim_in_its_backlog(cells):
    assert not cells["claim"].has_awaited_alarm
    assert (cells["claim"].counts.lost, cells["claim"].counts.repeated) == (0, 0)


def test_a_closing_worker_with_an_idle_no_ack_consumer_gets_no_further_job(cells):
    counts = cells["worker"].counts
    assert (counts.lost, counts.repeated, counts.parked) == (0, 0, 0)


def test_a_changed_count_is_named_and_a_second_is_noise():
    assert changed_counts([Counts(0, 0, 0, 1.0)], [Counts(0, 0, 1, 1.9)]) == ["parked"]
    assert changed_counts([Counts(0, 0, 0, 1.0)], [Counts(0, 1, 0, 2.1)]) == ["repeated", "close_s"]
