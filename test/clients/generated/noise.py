"""Tells a changed count from noise."""

from .trial import Counts

NOISE_MIN = Counts(lost=0, repeated=0, disordered=0, unanswered=0, pause_s=1, stop_s=1)


def changes(before, after):
    """The names of the counts in which two lists of runs lie further apart than the runs of either list do."""
    return [name for name, noise_min, old, new in zip(Counts._fields, NOISE_MIN, zip(*before), zip(*after))
            if max(min(new) - max(old), min(old) - max(new)) > max(noise_min, max(old) - min(old), max(new) - min(new))]
