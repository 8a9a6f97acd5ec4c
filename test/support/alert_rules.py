"""The rules of deploy/prometheus/rules.yaml, and when their alerts fire for given series."""

import dataclasses
import json
import os
import re
import subprocess

import yaml

from support.documents import ROOT

RULES_PATH = ROOT / "deploy/prometheus/rules.yaml"
RULES = [rule for group in yaml.safe_load(RULES_PATH.read_text())["groups"] for rule in group["rules"]]
ALERTS = {rule["alert"]: rule for rule in RULES if "alert" in rule}
RECORDS = {rule["record"]: rule["expr"] for rule in RULES if "record" in rule}
EVALUATION_S = 30


def expanded(expr):
    """The expression with each recorded series replaced by its definition, so that it needs no loaded rules."""
    expr = re.sub(r"(\bbellhop:[\w:]+\[\w+)\]", r"\1:]", expr)  # a range of an expression is a subquery
    return re.sub(r"\bbellhop:[\w:]+", lambda name: f"({expanded(RECORDS[name[0]])})", expr)


@dataclasses.dataclass
class Firing:
    """An alert with one set of labels, from the first evaluation at which it fired to the last."""
    labels: dict
    first_s: float
    last_s: float
    has_gaps: bool  # it ended and began again, and so notified somebody twice

    @property
    def name(self):
        return self.labels["alertname"].removeprefix("Bellhop")

    @property
    def is_page(self):
        return self.labels["severity"] == "page"


def firings(batches, interval_s, end_s, path):
    """All alerts that fire until end_s. Each batch is a list of promtool's input series, and is evaluated by itself.

    promtool allows a query only 10,000 samples, which limits a batch's size. Its input is written to `path`.
    """
    def over_time(function):
        times = f'{function}_over_time(timestamp(ALERTS{{alertstate="firing"}})[{end_s}s:{EVALUATION_S}s])'
        return f'label_replace({times}, "function", "{function}", "", "")'

    # promtool prints a result only if it differs from the expected one, and vector(0) makes it differ.
    query = " or ".join([*map(over_time, ("min", "max", "count")), "vector(0)"])
    tests = [{"interval": f"{interval_s}s", "input_series": batch,
              "promql_expr_test": [{"expr": query, "eval_time": f"{end_s}s", "exp_samples": []}]} for batch in batches]
    path.write_text(
        json.dumps({"rule_files": [str(RULES_PATH)], "evaluation_interval": f"{EVALUATION_S}s", "tests": tests}))
    done = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True,
                          env={**os.environ, "GOGC": "400"})
    assert done.stderr.count("got:") == len(tests), done
    results = {}
    for text, value in re.findall(r"\{(alertname=.*?)\} ([\d.E+]+)", done.stderr.partition("got:")[2]):
        labels = dict(re.findall(r'(\w+)="(.*?)"', text))
        function = labels.pop("function")
        results.setdefault(tuple(labels.items()), {})[function] = float(value)
    return [Firing(dict(labels), each["min"], each["max"], each["count"] <= (each["max"] - each["min"]) / EVALUATION_S)
            for labels, each in results.items()]
