"""`peek --payload` and `replay --body -`: a payload leaves and enters a pod through standard output and input."""

import os
import subprocess

import pytest

from support.bellhop import TIME_FACTOR, Bellhop, binary
from support.claims import MISSING, body_of, claim, put_object
from support.documents import ROOT, blocks
from support.retries import TIMEOUT_S
from support.runs import fresh_site

MIB = 1 << 20
QUEUE, DEAD = "fulfilment.charge", "fulfilment.charge.dlq"
# As the real one does, it passes standard input on only with -i.
KUBECTL = """#!/bin/bash
[ "$2" = -i ] || exec </dev/null
while [ "$1" != -- ]; do shift; done
shift; exec "$@"
"""


class Pod:
    """A queue with its dead letters, a store, and a shell that has `bellhop` and its configuration."""

    def __init__(self, site, folder, kind):
        self.site, self.folder, self.store = site, folder, folder / "claims"
        site.direct.declare(QUEUE, durable=True)
        site.direct.declare(DEAD, durable=True, arguments={"x-queue-type": kind})
        self.store.mkdir()
        (self.store / ".bellhop-store").write_text("a store\n")
        self.keys = {"broker": {"url": f"{site.node.url}/{site.vhost}", "username": "guest", "password": "guest"},
                     "stores": {"claims": {"type": "filesystem", "path": str(self.store)}}}
        (folder / "bellhop").symlink_to(os.path.abspath(binary()))
        self.configure()

    def configure(self, **keys):
        config = Bellhop({**self.keys, **keys}, folder=self.folder / "etc", start=False).config_path
        self.env = {**os.environ, "PATH": f"{self.folder}:{os.environ['PATH']}", "BELLHOP_CONFIG": str(config)}

    def put(self, body, message_id="order-1100", **headers):
        self.site.put(DEAD, body, headers={"x-acemq-error": "no postcode", **headers}, message_id=message_id)

    def shell(self, command, code=0):
        done = subprocess.run(["bash", "-e", "-o", "pipefail", "-c", command], cwd=self.folder, env=self.env,
                              stdin=subprocess.DEVNULL, capture_output=True, timeout=4 * TIMEOUT_S)
        assert done.returncode == code, done.stderr
        return done

    def start(self, *words, **options):
        return subprocess.Popen([binary(), *words], env=self.env, **options)

    def bodies(self, queue):
        """Empties the queue."""
        return [each.body for each in iter(lambda: self.site.direct.get(queue, no_ack=True), None)]


@pytest.fixture
def pod(request, rabbit, name, tmp_path):
    with fresh_site(rabbit, name) as site:
        yield Pod(site, tmp_path, getattr(request, "param", "classic"))


@pytest.mark.parametrize("pod, is_stored", [("classic", False), ("classic", True), ("quorum", True)], indirect=["pod"])
def test_peek_sed_and_replay_share_one_queue(pod, bellhop, is_stored):
    old = b'{"zip": "1012"}\n' * 100000  # more than the pipes hold
    pod.put(b"before", "order-1")
    pod.put(claim(put_object(pod.store, old)) if is_stored else old)
    pod.put(b"behind", "order-2")
    pod.shell(f"bellhop peek {DEAD} --id order-1100 --payload | sed s/zip/postcode/ |"
              f"bellhop replay {DEAD} --id order-1100 --body -")
    got = pod.site.channel(bellhop(pod.keys).socket).get_wait(QUEUE)
    assert got.body == old.replace(b"zip", b"postcode") and got.properties["message_id"] == "order-1100"
    assert sorted(pod.bodies(DEAD)) == [b"before", b"behind"]


def test_the_manuals_commands_for_a_pod(pod):
    (pod.folder / "kubectl").write_text(KUBECTL)
    (pod.folder / "kubectl").chmod(0o755)
    pod.put(b'{"zip": "1012"}')
    [commands] = [block for block in blocks(ROOT / "docs/on-call.md", "sh") if "kubectl exec" in block]
    pod.shell(commands)
    assert (pod.bodies(QUEUE), pod.bodies(DEAD)) == ([b'{"postcode": "1012"}'], [])


@pytest.mark.parametrize("payload", [b"", bytes(range(256)), claim(MISSING)], ids=["empty", "binary", "looks framed"])
def test_a_payload_is_written_as_its_consumer_would_get_it(pod, bellhop, payload):
    publisher = pod.site.channel(bellhop(pod.keys).socket)
    for body in (payload, b"second"):
        publisher.publish("", DEAD, body)
    pod.site.wait_count(DEAD, 2)
    assert pod.shell(f"bellhop peek {DEAD} --payload").stdout == payload
    pod.site.wait_count(DEAD, 2)


def test_peek_fails_without_a_byte_unless_it_has_the_whole_payload(pod):
    def error_of(words):
        done = pod.shell(f"bellhop peek {DEAD} --payload {words}", code=1)
        assert done.stdout == b""
        return done.stderr.decode()

    assert "no message is ready" in error_of("")
    key = put_object(pod.store, body_of(MIB))
    pod.put(claim(MISSING), "gone")
    pod.put(claim(key), "damaged", **{"bellhop-claim-key": key, "bellhop-claim-xxh128": "0" * 32})
    assert "no message matches --id other" in error_of("--id other")
    assert "no message matches --match tenant=a" in error_of("--match tenant=a")
    for message_id in ("gone", "damaged"):
        assert f"{message_id}: its payload cannot be read" in error_of(f"--id {message_id}")
    pod.put(b"whole", "whole")
    assert "not written completely: standard output: No space left" in error_of("--id whole >/dev/full")


@pytest.mark.parametrize("words", ["-n 2", "--json", "--body", "--summary", "--save kept"])
def test_nothing_else_goes_to_standard_output_with_a_payload(pod, words):
    pod.put(b"old")
    done = pod.shell(f"bellhop peek {DEAD} --payload {words}", code=2)
    assert done.stdout == b"" and b"excludes" in done.stderr


@pytest.mark.parametrize("before, error", [
    (f"bellhop peek {DEAD} --id other --payload |", "standard input is empty"),
    ("head -c 1048577 /dev/zero |", "larger than limits.message_bytes"),
    ("echo new | TMPDIR=absent", "cannot create a scratch file in absent"),
    ("<claims", "standard input cannot be read")], ids=["empty", "too large", "no scratch", "unreadable"])
def test_replay_refuses_input_that_it_does_not_have_whole(pod, before, error):
    pod.configure(limits={"message_bytes": "1MiB"})
    pod.put(b"old")
    assert error in pod.shell(f"{before} bellhop replay {DEAD} --body -", code=2).stderr.decode()
    assert (pod.bodies(DEAD), pod.bodies(QUEUE)) == ([b"old"], [])


def test_a_stalled_pipe_keeps_no_command_from_the_queue(pod):
    pod.put(body_of(MIB))
    with pod.start("peek", DEAD, "--payload", stdout=subprocess.PIPE) as peek, \
            pod.start("replay", DEAD, "--body", "-", stdin=subprocess.PIPE) as replay:
        # Both are in the middle of more than a pipe holds.
        first = peek.stdout.read(1)
        replay.stdin.write(bytes(MIB))
        replay.stdin.flush()
        third = pod.shell(f"bellhop peek {DEAD}")
        assert b"order-1100" in third.stdout and third.stderr == b""
        assert first + peek.stdout.read() == body_of(MIB)
    assert (peek.returncode, replay.returncode, pod.site.count(QUEUE)) == (0, 0, 1)


def test_memory_stays_flat(pod):
    # In KiB. The threads' stacks count as data. A sanitizer's own memory says nothing of the commands'.
    bound = "ulimit -s 1024 -d 65536" if TIME_FACTOR == 1 else ""
    pod.put(b"old")
    done = pod.shell(f"""{bound}
                         head -c {96 * MIB} /dev/zero | bellhop replay {DEAD} --body - >&2
                         bellhop peek {QUEUE} --payload | wc -c""")
    assert int(done.stdout) == 96 * MIB
