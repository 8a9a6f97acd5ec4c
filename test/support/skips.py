"""A pytest plugin that keeps skips in sight.

Each skip is noted in the file that BELLHOP_TEST_SKIPS names, from which test/run counts them. With RabbitMQ 4 a skip
is a failure unless test/expected_skips lists it: otherwise a broker that breaks a test would make it vanish. That holds
for root only, because other users have to skip more.
"""

import os
import pathlib
import re

import pytest

from . import rabbitmq

EXPECTED = pathlib.Path(__file__).resolve().parents[1] / "expected_skips"


def is_expected(test, reason, version):
    """`test` is pytest's id, and `version` the broker's, as in "4.3"."""
    for line in EXPECTED.read_text().splitlines():
        if line and not line.startswith("#"):
            versions, listed, listed_reason = re.split(r"\s{2,}", line)
            is_listed = test == listed or test.startswith((f"{listed}[", f"{listed}::"))
            if is_listed and version in versions.split(",") and listed_reason in reason:
                return True
    return False


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport():
    report = (yield).get_result()
    if not report.skipped or hasattr(report, "wasxfail"):
        return
    reason = report.longrepr[2].removeprefix("Skipped: ")
    version = "{}.{}".format(*min(rabbitmq.version(), (4, 3)))  # the list's 4.3 stands for later ones too
    if os.geteuid() == 0 and rabbitmq.version() >= (4, 0) and not is_expected(report.nodeid, reason, version):
        report.outcome = "failed"
        report.longrepr = f"skipped with RabbitMQ {version}, but not listed in test/expected_skips: {reason}"
    elif "BELLHOP_TEST_SKIPS" in os.environ:
        with open(os.environ["BELLHOP_TEST_SKIPS"], "a") as notes:
            print(f"{report.nodeid}: {reason}", file=notes)
