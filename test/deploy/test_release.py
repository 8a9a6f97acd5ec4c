"""The scripts of deploy/release/, and the workflows that call them.

kubernetes/test_release_files.py has the chart and the manifests. The label roots has the built files.
"""

import hashlib
import os
import re
import shutil
import subprocess
import tarfile

import pytest
import yaml

from support.bellhop import binary
from support.documents import ROOT, VERSION
from support.rabbitmq import free_port

WORKFLOWS = {path.stem: yaml.safe_load(path.read_text()) for path in (ROOT / ".github/workflows").iterdir()}


def write_script(path, text):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(f"#!/bin/bash\n{text}\n")
    path.chmod(0o755)


def run(*words, **env):
    return subprocess.run(words, capture_output=True, text=True, env={**os.environ, **env})


@pytest.fixture
def scripts(tmp_path):
    """The scripts in a checkout of version 1.2.3 that has nothing else."""
    (tmp_path / "CMakeLists.txt").write_text("project(bellhop VERSION 1.2.3 LANGUAGES C CXX)\n")
    return shutil.copytree(ROOT / "deploy/release", tmp_path / "deploy/release")


@pytest.fixture
def plan(scripts, tmp_path):
    def with_heading(heading, *tag):
        (tmp_path / "CHANGELOG.md").write_text(f"# Changelog\n\n## {heading}\n\n## 1.2.2 (2027-01-02)\n")
        return run(scripts / "plan", *tag)
    return with_heading


@pytest.mark.parametrize("heading, tag, kind, version", [
    ("1.2.3 (unreleased)", [], "rehearsal", "1.2.3-rehearsal"),
    ("1.2.3 (2027-02-01)", [], "rehearsal", "1.2.3-rehearsal"),
    ("1.2.3 (unreleased)", ["v1.2.3-rc.1"], "pre-release", "1.2.3-rc.1"),
    ("1.2.3 (2027-02-01)", ["v1.2.3-beta.10"], "pre-release", "1.2.3-beta.10"),
    ("1.2.3 (2027-02-01)", ["v1.2.3"], "final", "1.2.3")])
def test_the_tag_decides_the_kind_of_release(plan, heading, tag, kind, version):
    done = plan(heading, *tag)
    assert (done.returncode, done.stdout) == (0, f"kind={kind}\nversion={version}\n")


@pytest.mark.parametrize("heading, tag, says", [
    ("1.2.3 (unreleased)", "v1.2.3", "needs its date"), ("1.2.3 (Unreleased)", "v1.2.3", "needs its date"),
    ("1.2.3 (2027-02-01) unreleased", "v1.2.3", "needs its date"), ("1.2.30 (2027-02-01)", "v1.2.3", "no section"),
    ("1.2.4 (unreleased)", "v1.2.3-rc.1", "no section"),
    *(("1.2.3 (2027-02-01)", tag, "Use the tag v1.2.3") for tag in (
        "v1.2.2", "1.2.3", "v1.2.30", "v1x2x3-rc.1", "v1.2.3-rc1", "v1.2.3-rc.01", "v1.2.3-rehearsal", ""))])
def test_a_tag_that_must_not_become_a_release_is_refused(plan, heading, tag, says):
    done = plan(heading, tag)
    assert (done.returncode, done.stdout) == (1, "") and says in done.stderr


def test_this_checkout_can_be_rehearsed():
    assert run(ROOT / "deploy/release/plan").stdout == f"kind=rehearsal\nversion={VERSION}-rehearsal\n"


WRITES = {"package": ['"${!#}/bellhop_1.deb"', '"${!#}/bellhop-dbgsym_1.deb"'],
          "archive": ['"$1/bellhop-1.tar.gz"', '"$1/bellhop-1.debug"'], "image": ['"$4"', '"$6"']}


@pytest.mark.parametrize("kind, version, asked, name, symbols", [
    ("package", "1.2.3", r"/\S+", r"bellhop_(1\.2\.3_\w+_debian\d+)\.deb", "bellhop-dbgsym_{}.deb"),
    ("package", "1.2.3-rc.1", r"--pre-release rc\.1 /\S+", r"bellhop_(1\.2\.3-rc\.1_\w+)\.deb",
     "bellhop-dbgsym_{}.deb"),
    ("archive", "1.2.3-rc.1", r"/\S+", r"(bellhop-1\.2\.3-rc\.1-linux-\w+)\.tar\.gz", "{}.debug"),
    ("image", "1.2.3", r"--tag ghcr\.io/acme/bell:1\.2\.3 .*source=https://github\.com/Acme/Bell",
     r"(bellhop_1\.2\.3_\w+_image)\.tar", "{}.debug")])
def test_a_built_file_and_its_symbols_get_their_published_names(scripts, tmp_path, kind, version, asked, name, symbols):
    write_script(tmp_path / "deploy" / kind, 'echo -n "$*" >{}; echo -n symbols >{}'.format(*WRITES[kind]))
    assert run(scripts / "build", kind, "Acme/Bell", version, tmp_path / "new/files").returncode == 0
    files = {file.name: file.read_text() for file in (tmp_path / "new/files").iterdir()}
    [built] = filter(None, (re.fullmatch(name, each) for each in files))
    assert re.fullmatch(asked, files.pop(built[0])) and files == {symbols.format(built[1]): "symbols"}


@pytest.mark.parametrize("words, says", [
    ("build rpm a/b 1.2.3 .", "not package, archive or image"), ("build image b 1.2.3 .", "not a GitHub repository"),
    ("assemble a/b v1.2.3 .", "CMakeLists.txt allows 1.2.3"), ("draft a/b 1.2.3-rehearsal .", "publishes nothing"),
    ("push-image a/b 1.2.3-rc.1 . 1.2.3-rc.1 latest", "must not become latest"), ("assemble", "try --help")])
def test_wrong_arguments_are_refused(scripts, words, says):
    script, *arguments = words.split()
    done = run(scripts / script, *arguments)
    assert done.returncode == 2 and says in done.stderr


@pytest.fixture
def draft(scripts, tmp_path):
    """Runs the script with a gh that notes its calls, and answers `is_draft` when it is asked about the tag."""
    files, notes = tmp_path / "files", tmp_path / "notes"
    files.mkdir()
    (files / "a.deb").write_text("a")
    (files / "SHA256SUMS").write_text(f"{hashlib.sha256(b'a').hexdigest()}  a.deb\n")

    def of(version, is_draft=None):
        answer = f"echo {is_draft}" if is_draft else "exit 1"
        write_script(tmp_path / "bin/gh", f'if [ "$2" = view ]; then {answer}; else echo "$*" >>{notes}; fi')
        done = run(scripts / "draft", "a/b", version, files, PATH=f"{tmp_path}/bin:{os.environ['PATH']}")
        return done.returncode, [line.split() for line in notes.read_text().splitlines()] if notes.exists() else []
    return of


@pytest.mark.parametrize("version", ["1.2.3", "1.2.3-rc.1"])
def test_a_release_begins_as_a_draft_with_its_files(draft, version):
    status, [call] = draft(version)
    assert (status, call[:3], call[-2:]) == (0, ["release", "create", f"v{version}"], ["a.deb", "SHA256SUMS"])
    assert "--draft" in call and ("--prerelease" in call) == ("rc" in version)


def test_a_repeated_run_replaces_its_draft(draft):
    status, calls = draft("1.2.3", is_draft="true")
    assert (status, [call[1] for call in calls]) == (0, ["delete", "create"])


def test_a_published_release_is_left_alone(draft):
    assert draft("1.2.3", is_draft="false") == (1, [])


def test_a_damaged_file_is_not_released(draft, tmp_path):
    (tmp_path / "files/a.deb").write_text("b")
    assert draft("1.2.3") == (1, [])


@pytest.fixture
def smoke(tmp_path):
    """Runs the script on an archive whose program is this build, behind these lines of shell."""
    def with_fault(address, fault="", **env):
        write_script(tmp_path / "top/bin/bellhop", f'real={os.path.abspath(binary())}\n{fault}\nexec "$real" "$@"')
        with tarfile.open(tmp_path / "with blank.tar.gz", "w:gz") as archive:
            archive.add(tmp_path / "top", "top")
        return run(ROOT / "deploy/release/smoke", f"amqp://guest:guest@{address}", archive.name, **env)
    return with_fault


def test_the_smoke_test_passes_a_good_program(smoke, rabbit):
    done = smoke(rabbit.address)
    assert done.returncode == 0 and "arrived whole" in done.stdout, done.stderr


@pytest.mark.parametrize("fault, says", [
    ('[ "$1" != run ] || exit 127', "ended before it was ready"),
    ('[ "$1" != --version ] || exec echo bellhop 0.0.1', "has bellhop 0.0.1 instead of"),
    ('[ "$1" != publish ] || exec "$real" "$@" <<<small', "did not get a claim"),
    ('[ "$1" != receive ] || echo more', "differs from the one that was sent"),
    ('[ "$1" != run ] || { trap \'kill $!; wait; exit 3\' TERM; "$real" run & wait; }', "ended with the status 3")],
    ids=["start", "version", "inline", "payload", "stop"])
def test_the_smoke_test_finds_a_broken_program(smoke, rabbit, fault, says):
    done = smoke(rabbit.address, fault)
    assert (done.returncode, done.stdout) == (1, "") and says in done.stderr


def test_the_smoke_test_gives_up_on_a_missing_broker(smoke):
    done = smoke(f"127.0.0.1:{free_port()}", BELLHOP_SMOKE_TIMEOUT="1")
    assert done.returncode == 1 and "cannot reach the broker" in done.stderr


def steps(job):
    return job.get("steps", [])


def test_the_workflows_call_scripts_that_exist():
    commands = [step.get("run", "") for each in WORKFLOWS.values() for job in each["jobs"].values()
                for step in steps(job)]
    called = set(re.findall(r"(?<![\w/])(?:deploy|test|\.ci)/[\w/-]+", "\n".join(commands)))
    assert [name for name in called if not os.access(ROOT / name, os.X_OK)] == []
    assert {f"deploy/release/{path.name}" for path in (ROOT / "deploy/release").iterdir() if not path.suffix} <= called


def test_only_the_draft_may_write_and_it_waits_for_the_checks():
    release = WORKFLOWS["release"]
    assert release["permissions"] == {"contents": "read"}
    assert [name for name, job in release["jobs"].items() if "permissions" in job] == ["draft"]
    assert {"ci", "smoke"} <= set(release["jobs"]["draft"]["needs"])


def test_every_kind_of_release_runs_ci():
    assert "if" not in WORKFLOWS["release"]["jobs"]["ci"]


def test_ci_saves_its_caches_after_a_failure_or_a_timeout():
    job = WORKFLOWS["ci"]["jobs"]["test"]
    restore, run, save = (step for step in steps(job)
                          if "cache/" in step.get("uses", "") or step.get("run") == ".ci/run")
    assert "!cancelled()" in save["if"] and save["with"]["path"] == restore["with"]["path"]
    assert run["timeout-minutes"] < job["timeout-minutes"]


def test_ci_and_the_weekly_jobs_have_one_container_and_may_skip_the_same():
    job = WORKFLOWS["ci"]["jobs"]["test"]
    assert job["container"] == WORKFLOWS["weekly"]["jobs"]["test"]["container"]
    section = (ROOT / "test/expected_skips").read_text().partition("# What the host may lack")[2].partition("\n\n")[0]
    listed = [re.split(r"\s{2,}", line)[1:] for line in section.splitlines()[1:]]
    assert {reason for _, reason in listed} == set(job["env"]["BELLHOP_TEST_MAY_SKIP"].split("|"))
    fixture = (ROOT / "test/support/small_memory.py").read_text()
    assert all(reason in (ROOT / "test" / file).read_text() + fixture for file, reason in listed)


def test_the_examples_and_the_smoke_test_name_a_tested_rabbitmq():
    [newest] = re.findall(r"supports RabbitMQ \S+ to (\d+\.\d+)", (ROOT / "README.md").read_text())
    files = [path for folder in ("deploy", ".github", "docs") for path in (ROOT / folder).rglob("*")
             if path.suffix in (".yaml", ".yml", ".md")]
    assert {tag for path in files for tag in re.findall(r"image: rabbitmq:?(\S*)", path.read_text())} == {newest}
