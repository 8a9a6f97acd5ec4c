"""The cluster and fleet soaks' figures, and their table in docs/performance.md. `test/fault/soaks` writes both."""

import collections
import re
import textwrap

from bench.driver.page import table
from support.documents import ROOT, text_of

PAGE, RESULTS = ROOT / "docs/performance.md", ROOT / "test/fault/soaks.json"
SETTING = "Measured with {program} and three nodes of RabbitMQ {rabbitmq}, on one machine with {cpus} processors."
OUTCOMES = {"finished": "finished", "failed": "undone", "dlq": "kept", "parked": "kept"}  # the first that fits counts
COUNTS = ["confirmed", "finished", "undone", "kept", "duplicated", "lost"]


def figures(seed, faults, runs):
    """`runs` has two lists for each confirmed run: the steps that it did, and its ends ("finished" or a queue)."""
    counts = collections.Counter(confirmed=len(runs))
    for done, ends in runs:
        kinds = {end.rpartition(".")[2] for end in ends}
        counts[next((outcome for kind, outcome in OUTCOMES.items() if kind in kinds), "lost")] += 1
        counts["duplicated"] += len(done) > len(set(done)) or len(ends) > 1
    return {"seed": seed, "faults": faults, "runs": {count: counts[count] for count in COUNTS}}


def render(results):
    """The page's text with these results between <!--soaks--> and <!--end-->."""
    rows, notes = [], []
    for name, soak in results["soaks"].items():
        counts = [sum(soak["faults"].values()), *(soak["runs"][count] for count in COUNTS)]
        rows.append(" | ".join([name, *(f"{count:,}" for count in counts)]))
        faults = ", ".join(f"{fault} ({count:,})" for fault, count in soak["faults"].items())
        notes.append(textwrap.fill(f"- Faults of the {name}: {faults}.", 120, subsequent_indent="  "))
    block = "\n\n".join(["<!--soaks-->", table(" | ".join(["soak", "faults", *COUNTS]), *rows), "\n".join(notes),
                         textwrap.fill(SETTING.format(**results["setting"]), 120), "<!--end-->"])
    return re.sub(r"<!--soaks-->.*?<!--end-->", lambda _: block, text_of(PAGE), flags=re.DOTALL)
