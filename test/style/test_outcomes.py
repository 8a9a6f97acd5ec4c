"""CI finds the cases that its stages have only skipped, and each run names its slowest entries."""

import subprocess
import sys

import pytest

from support import outcomes

CASES = """
import os, pytest
HAS = os.environ["HAS"].split()

@pytest.mark.parametrize("needed", ["old", "new", "a, b"])
def test_broker(needed):
    if needed not in HAS:
        pytest.skip(f"needs {needed}")
    assert "bug" not in HAS

@pytest.mark.parametrize("server", ["minio" if "minio" in HAS else "none"])
def test_store(server):
    if server == "none":
        pytest.skip("needs MinIO")
"""


def test_a_case_is_owed_until_some_stage_runs_it(tmp_path, capsys, monkeypatch):
    (tmp_path / "test_x.py").write_text(CASES)

    def owed_after(stage, entry, has):
        subprocess.run([sys.executable, "-B", "-m", "pytest", f"--junitxml={stage}/pytest/{entry}.xml"], cwd=tmp_path,
                       env={"HAS": has}, capture_output=True, check="bug" not in has)
        outcomes.main("skipped", tmp_path)
        return capsys.readouterr().out

    assert owed_after(1, "s3/x", "new") == "s3\ts3/x\ttest_broker[old],test_broker[a, b],test_store\n"
    assert owed_after(2, "s3/x", "old bug") == "s3\ts3/x\ttest_broker[old],test_broker[a, b],test_store\n"
    assert owed_after(3, "newer/x", "old minio") == "s3\ts3/x\ttest_broker[a, b]\n"
    for may_skip in ("", "IPv6"):
        monkeypatch.setenv("BELLHOP_TEST_MAY_SKIP", may_skip)
        with pytest.raises(SystemExit, match=r"^Skipped in every run: s3/x test_broker\[a, b\]: needs a, b$"):
            outcomes.main("check", tmp_path)
    monkeypatch.setenv("BELLHOP_TEST_MAY_SKIP", "IPv6|needs a")
    with pytest.raises(SystemExit, match="^0$"):
        outcomes.main("check", tmp_path)
    assert "test_broker[a, b]" in capsys.readouterr().out


def test_the_passed_entries_are_read_from_what_ctest_prints(tmp_path):
    long_name = "broker/" + "x" * 60
    (tmp_path / "CTestTestfile.cmake").write_text(f"add_test(a true)\nadd_test(b false)\nadd_test({long_name} true)\n")
    (tmp_path / "1").mkdir()
    with open(tmp_path / "1/ctest.log", "w") as log:
        subprocess.run(["ctest", "-j", "2"], cwd=tmp_path, stdout=log)
    assert outcomes.passed_entries(tmp_path) == ["a", long_name]


def test_the_ten_slowest_entries_are_named_in_order(tmp_path):
    entries = "".join(f'<testcase name="e{time_s}" time="{time_s}"/>' for time_s in range(12))
    (tmp_path / "ctest.xml").write_text(f"<testsuite>{entries}</testsuite>")
    assert [name for _, name in outcomes.slowest(tmp_path)] == [f"e{time_s}" for time_s in range(11, 1, -1)]
