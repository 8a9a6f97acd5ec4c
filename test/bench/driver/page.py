"""Writes saved results into the manual's page, its chart and the README.

In a document, a block lies between <!--NAME--> and <!--end-->. In its text below, {PART: WHAT} is the median ratio of
the bench's line WHAT. {PART ours: WHAT} and {PART theirs: WHAT} are the medians of its two sides, and
{PART range: WHAT} is the least and the greatest ratio. For the parts of WITH_SIDES, whose sides the page shows,
{PART: WHAT} is the ratio of those medians, so that a row agrees with itself. {PART compared: WHAT} puts that ratio of
rates into words, and says "about the same" if single pairs lie on both sides of 1.
"""

import json
import pathlib
import re
import textwrap
from statistics import median

from .chart import chart
from .report import ratios

ROOT = pathlib.Path(__file__).resolve().parents[3]
RESULTS = ROOT / "test/bench/results.json"
WITH_SIDES = ("E1", "N1", "classic")
# These blocks name a part's own setting, and are empty if that is the whole page's.
SETTING_BLOCKS = {"amqp10-machine": "A1 setting", "classic-machine": "classic setting",
                  "cloud-machine": "cloud setting", "spool-machine": "spool setting", "work-machine": "work setting",
                  "memory-machine": "memory setting"}
SIZES = {"1 KiB": 1 << 10, "16 KiB": 16 << 10, "64 KiB": 64 << 10, "256 KiB": 256 << 10, "1 MiB": 1 << 20,
         "10 MiB": 10 << 20}


def table(head, *rows):
    return "\n".join([f"| {head} |", "|---" * (head.count("|") + 1) + "|", *(f"| {row} |" for row in rows)])


def each(row, *values):
    """The row for each of the values, which takes the place of @."""
    return [row.replace("@", str(value)) for value in values]


BLOCKS = {
    "headline": (
        "These figures are from {cpus} processors, with a local directory as the store unless a bucket is named.\n\n"
        "- Messages of 1 KiB go from publisher to consumer at {E1 compared: 1 KiB, bellhop / direct} a direct "
        "connection. An idle bellhop takes {memory ours: 1 idle} MiB of memory.\n"
        "- Through a quorum queue, messages of 1 MiB go at {E1 compared: 1 MiB, bellhop / direct} a direct connection, "
        "and messages of 10 MiB at {E1 compared: 10 MiB, bellhop / direct} a direct connection. On a cluster of three "
        "nodes, messages of 1 MiB go at {N1 compared: whole way 1 MiB, bellhop / direct} a direct connection. Through "
        "a classic queue, messages of 1 MiB go at {classic compared: 1 MiB, bellhop / direct} a direct "
        "connection, and messages of 10 MiB at {classic compared: 10 MiB, bellhop / direct} a direct connection.\n"
        "- While 8 MiB bodies flow through a cluster of three nodes, another service's small publishes take "
        "{N1 ours: 99th percentile, bellhop / direct} ms at the 99th percentile, against "
        "{N1 theirs: 99th percentile, bellhop / direct} ms without bellhop.\n"
        "- A cloud's bucket adds tens of milliseconds to each body that it stores. On a model of S3, a publisher that "
        "awaits each confirm sends {cloud ours: single publish, bellhop / direct} bodies of 100 kB a second, instead "
        "of {cloud theirs: single publish, bellhop / direct} directly. With `spool.when: always`, that publisher sends "
        "{S3 ours: confirms, with the key / without} a second, because bellhop confirms from this host's disk."),
    "machine": (
        "Clients, bellhop {bellhop} and RabbitMQ {rabbitmq} share {cpus} processors ({processor}) and one disk "
        "({file_system}). Each comparison has two sides, such as with and without bellhop. The sides take turns for "
        "{pairs} pairs of trials, and the figures are the medians of those trials. In the first three tables, a ratio "
        "is one side's median divided by the other side's median. In the other tables, a ratio is calculated for each "
        "pair of trials, and the table shows the median of those ratios."),
    "amqp10-machine": (
        "The rates and CPU times of AMQP 1.0 with 1 KiB are from a separate run of {pairs A1} pairs, with bellhop "
        "{bellhop A1} and RabbitMQ {rabbitmq A1} on {cpus A1} processors ({processor A1})."),
    "whole-way": table(
        "quorum queue | direct, messages/s | through bellhop | ratio | range of the ratio",
        *each("@ | {E1 theirs: @, bellhop / direct} | {E1 ours: @, bellhop / direct} | {E1: @, bellhop / direct} | "
              "{E1 range: @, bellhop / direct}", *SIZES)),
    "classic": table(
        "classic queue | direct, messages/s | through bellhop | ratio | range of the ratio | ratio of bare proxies",
        *each("@ | {classic theirs: @, bellhop / direct} | {classic ours: @, bellhop / direct} | "
              "{classic: @, bellhop / direct} | {classic range: @, bellhop / direct} | "
              "{classic: @, floor / direct}", *list(SIZES)[2:])),
    "classic-machine": (
        "Measured with bellhop {bellhop classic} and RabbitMQ {rabbitmq classic}, on {cpus classic} processors "
        "({processor classic}). {note classic}"),
    "floor": (
        "Small bodies can be a little slower through bellhop, because they pass through two more processes. For "
        "comparison, when the plain TCP proxy HAProxy replaces each bellhop, the ratio is "
        "{E1: 1 KiB, HAProxy / direct} at 1 KiB, and {E1: 16 KiB, HAProxy / direct} at 16 KiB."),
    "cluster": table(
        "three nodes | direct | through bellhop | ratio",
        *each("the neighbour's wait for a confirm, 99th percentile, ms "
              "({N1 ours: 99th percentile, alone / direct} without large bodies) | {N1 theirs: @} | "
              "{N1 ours: @} | {N1: @}", "99th percentile, bellhop / direct"),
        *each("1 MiB from publisher to consumer, messages/s | "
              "{N1 theirs: @} | {N1 ours: @} | {N1: @}", "whole way 1 MiB, bellhop / direct")),
    "neighbour": (
        "Large bodies also slow down the broker's other users. In this test, another service, the *neighbour*, "
        "publishes messages of 1 KiB straight to the broker, and waits for each confirm. Meanwhile, "
        "{N1 ours: bodies a second} bodies of 8 MiB a second flow through another queue, either directly or through "
        "bellhop. Without bellhop, each of the cluster's three nodes must write each of those bodies to disk.\n\n"
        "The table's first row shows how long the neighbour waits, so a lower ratio is better. The second row is a "
        "separate measurement of throughput on the same cluster, so a higher ratio is better."),
    "each-way": table(
        "rate, relative to direct | publish | consume",
        "1 KiB | {P1: bellhop forwarding / direct} | {P2: bellhop / direct}",
        "1 KiB through HAProxy | {P1: HAProxy / direct} | {P2: HAProxy / direct}",
        *each("@ | {C6: publish @, bellhop / direct} | {C6: consume @, bellhop / direct}", *list(SIZES)[2:]),
        "AMQP 1.0, 1 KiB | {A1: publish 1 KiB, bellhop / direct} | {A1: consume 1 KiB, bellhop / direct}",
        "AMQP 1.0, 1 KiB through HAProxy | {A1: publish 1 KiB, HAProxy / direct} | "
        "{A1: consume 1 KiB, HAProxy / direct}",
        *each("AMQP 1.0, @ | {A2: publish @, bellhop / direct} | {A2: consume @, bellhop / direct}",
              "1 MiB", "10 MiB")),
    "cpu": table(
        "µs per 1 KiB message, in batches | bellhop | HAProxy",
        *each("forward a publish | {P4 ours: @} | {P4 theirs: @}", "bellhop forwarding / HAProxy"),
        "forward a publish, and add a routing slip | {P4 ours: bellhop stamping slip, id, mode / HAProxy} |",
        "consume | {Q1 theirs: CPU time, with a retry rule / without} |",
        "hop by `advance: ack` | {Q4 ours: CPU time of a 1 KiB hop} |",
        *each("@ by AMQP 1.0 | {A1 ours: @ 1 KiB, CPU, bellhop / HAProxy} | "
              "{A1 theirs: @ 1 KiB, CPU, bellhop / HAProxy}", "publish", "consume"),
        "publish by HTTP† | {P11 ours: CPU time, HTTP / AMQP} |"),
    "single": table(
        "µs per 1 KiB message, one at a time† | bellhop | HAProxy",
        *each("a publish and its confirm | {single ours: @} | {single theirs: @}", "publish, bellhop / HAProxy"),
        *each("a delivery and its ack | {single ours: @} | {single theirs: @}", "consume, bellhop / HAProxy"),
        "a delivery and its ack, with `retry` and `timeout` | {single ours: consume, bellhop with retry / HAProxy} |"),
    "features": table(
        "work | relative rate | compared with",
        "consume with `retry`, no failures | {Q1: consume, with a retry rule / without} | consuming without `retry`",
        "hop with `track: true` | {Q3: hops of 1 KiB, with track / without} | a hop without `track`",
        "hop with `traces`, every run sampled | {Q5: tracked hops of 1 KiB, with traces / without} | "
        "a hop with only `track: true`",
        "hop by `advance: ack` | {Q4: hops of 1 KiB, read / direct} | a direct worker that republishes",
        "hop by `advance: ack` | {Q4: hops of 1 KiB, read / floor} | "
        "a direct worker that also sends a routing slip's headers",
        *each("hop by `advance: ack`, 1 MiB, `payload: @` | {Q4: hops of 1 MiB, @ / direct} | a direct worker",
              "read", "none"),
        "100 MiB through three steps, whose `payload` is `read`, `none` and `none` | "
        "{Q2: runs of 100 MiB, read, none, none / change} | three steps with `payload: change`",
        *each("@ 10 MiB with `encrypt`† | {C5: @ 10 MiB, encrypted / plain} | no encryption", "publish", "consume"),
        "publish by HTTP† | {P11: HTTP / AMQP through bellhop} | AMQP through bellhop"),
    "work": table(
        "rate, relative to amqplib | 1 KiB | 10 MiB",
        "`work --post` | {W1: loopback, work --post / amqplib} |",
        "`work --post`, with the broker 2 ms away | {W1: 2 ms away, work --post / amqplib} |",
        *(each(title + " | {W3: @, 1 KiB / amqplib} | {W3: @, 10 MiB / amqplib}", way)[0]
          for title, way in (("a step with a result under `work --post`", "step"),
                             ("`work -- COMMAND`", "work -- COMMAND"), ("plain HTTP receives", "receives"),
                             ("HTTP receives with `Prefer: consumer`", "Prefer: consumer")))),
    "work-delay": (
        "`work` has two costs that the amqplib program does not have. Each of its workers is a separate consumer at "
        "the broker, and each message passes through one more process. With the same two "
        "costs, amqplib reaches {W1: loopback, the floor / amqplib} of its usual rate in the first row's test. In an "
        "idle queue, a message reaches the web service in {W1 ours: loopback, delay when idle} ms, against "
        "{W1 theirs: loopback, delay when idle} ms with amqplib."),
    "work-machine": (
        "Measured with bellhop {bellhop work} and RabbitMQ {rabbitmq work}, on {cpus work} processors "
        "({processor work})."),
    "spool": table(
        "with `spool.when: outage`, 1 KiB | relative rate | compared with",
        "publish to the spool, 256 publishes in flight† | {P10: confirmed from disk, window 256 / direct} | "
        "direct publishing",
        "publish to the spool, one at a time | {P10: confirmed one at a time / the disk's flushes} | "
        "the rate at which the disk can flush",
        "forward from the spool to the broker† | {P10: forwarded / direct} | direct publishing"),
    "spool-always": table(
        "with `spool.when: always`† | messages/s | relative rate | compared with",
        *(each(title + " | {" + part + " ours: @} | {" + part + ": @} | " + other, what)[0]
          for title, part, what, other in (
              *((f"publish 1 KiB, 256 in flight, broker {state}", "S1", f"confirms, broker {state} / direct",
                 "direct publishing to a healthy broker") for state in ("healthy", "silent", "in an alarm")),
              ("publish and forward 1 KiB, without a growing backlog", "S2", "sustained / direct", "direct publishing"),
              ("publish 100 kB, awaiting each confirm", "S3", "confirms, with the key / without", "no spool"),
              ("upload a backlog of 100 kB payloads", "S3", "upload of a backlog / C8's publishes",
               "publishing without confirms and without a spool")))),
    "spool-delay": (
        "The bodies of 100 kB go to the [model of S3](#a-model-of-s3). A single message of 1 KiB reaches its consumer "
        "{S2 ours: confirm to queue, and a direct confirm} ms after its confirm, at the median."),
    "spool-machine": (
        "Measured with bellhop {bellhop spool} and RabbitMQ {rabbitmq spool}, on {cpus spool} processors "
        "({processor spool}) and one disk ({file_system spool})."),
    "buckets": table(
        "work† | upload | download",
        "40 MiB: time, relative to boto3 | " + " | ".join(
            each("{C3: time to @ 40 MiB, bellhop / boto3}", "store", "fetch")),
        "40 MiB of JSON with `compress`: time, relative to uncompressed | " + " | ".join(
            each("{C5: time to @ it, compressed / plain}", "store", "fetch")),
        "40 MiB of JSON with `compress`: bytes stored, relative to uncompressed | "
        "{C5: bytes of 40 MiB of JSON, compressed / plain} |",
        "100 kB each: rate, relative to boto3 with 16 threads | " + " | ".join(
            each("{C4: @ 100 kB, bellhop / boto3, 16 threads}", "store", "fetch"))),
    "cloud-machine": (
        "Measured with bellhop {bellhop cloud} and RabbitMQ {rabbitmq cloud}, on {cpus cloud} "
        "processors ({processor cloud})."),
    "cloud": table(
        "100 kB, messages/s† | direct | boto3 by hand | bellhop | bellhop with `threshold: 1MiB`",
        *(each(title + " | {cloud theirs: @, bellhop / direct} | {cloud ours: @, boto3 / direct} | "
               "{cloud ours: @, bellhop / direct} | {cloud ours: @, below the threshold / direct}", work)[0]
          for title, work in (("publish, awaiting each confirm", "single publish"),
                              ("receive with `basic.get`", "single fetch"),
                              ("publish without confirms", "burst publish"),
                              ("consume, prefetch 250", "burst fetch")))),
    "memory-machine": "Measured with bellhop {bellhop memory}, on {cpus memory} processors ({processor memory}).",
    "memory": table(
        "connections | idle, MiB | peak, MiB, while each connection publishes and consumes 4 MiB bodies†",
        *each("@ | {memory ours: @ idle} | {memory ours: @ busy}", 1, 10, 50, 200)),
}


def load():
    return json.loads(RESULTS.read_text()) if RESULTS.exists() else {"setting": {}, "parts": {}}


def save(results):
    """With one line for each side's values."""
    text = re.sub(r'\[[^\[\]"]*\]', lambda found: json.dumps(json.loads(found[0])), json.dumps(results, indent=1))
    RESULTS.write_text(text + "\n")


def rounded(value):
    """No more digits than the noise allows."""
    if value >= 20:
        return f"{float(f'{value:.3g}'):,.0f}"
    return f"{value:.1f}" if value >= 2 else f"{value:.2f}"


def compared(ours, theirs):
    """Words that the name of the other side follows."""
    if min(ratios(ours, theirs)) <= 1 <= max(ratios(ours, theirs)):
        return "about the same rate as on"
    return f"{rounded(median(ours) / median(theirs))} times the rate of"


def wrapped(text):
    """Fills each paragraph and each item of a list."""
    return "\n".join(textwrap.fill(line, 120, subsequent_indent="  " if line.startswith("- ") else "")
                     for line in text.split("\n"))


def render(results):
    """The new text of each file, and the parts that lack a figure. A question mark stands for such a figure."""
    missing = set()

    def figure(found):
        part, kind, what = found.groups()
        if not what:
            setting = results.get(f"{kind} setting" if kind else "setting", {})
            return str(setting.get(part, "" if part == "note" else "?"))
        if not (sides := results["parts"].get(part, {}).get(what)):
            missing.add(part)
            return "?"
        if kind == "range":
            return f"{rounded(min(ratios(*sides)))} to {rounded(max(ratios(*sides)))}"
        if kind == "compared":
            return compared(*sides)
        if not kind and part in WITH_SIDES:
            return rounded(median(sides[0]) / median(sides[1]))
        return rounded(median(sides[("ours", "theirs").index(kind)] if kind else ratios(*sides)))

    def block(found):
        if found[1] == "soaks":  # test/fault/soaks writes this one
            return found[0]
        if found[1] in SETTING_BLOCKS and results.get(SETTING_BLOCKS[found[1]]) == results["setting"]:
            return f"<!--{found[1]}-->\n<!--end-->"
        text = re.sub(r"\{(\w+)(?: (\w+))?(?:: ([^}]+))?\}", figure, BLOCKS[found[1]])
        return f"<!--{found[1]}-->\n\n{text if text.startswith('|') else wrapped(text)}\n\n<!--end-->"

    files = {path: re.sub(r"<!--([\w-]+)-->.*?<!--end-->", block, path.read_text("utf-8"), flags=re.DOTALL)
             for path in (ROOT / "docs/performance.md", ROOT / "README.md")}
    rates = results["parts"].get("E1", {})
    files[ROOT / "docs/performance.svg"] = chart(SIZES, [
        {title: sides for title in SIZES if (sides := rates.get(f"{title}, {proxy} / direct"))}
        for proxy in ("bellhop", "HAProxy")])
    return files, sorted(missing)


def write(results):
    """Returns the parts that lack a figure."""
    files, missing = render(results)
    for path, text in files.items():
        path.write_text(text, "utf-8")
    return missing
