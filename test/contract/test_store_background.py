"""The background uploads of `spool.when: always`, to each kind of bucket."""

import random
import time

import pytest

from support import packing
from support.always import Always
from support.backlog import command, listed, wait_for
from support.publishing import MIB
from support.rabbitmq import wait_until
from support.s3_proxy import Delay, Reply

SMALL, WHOLE, IN_PARTS = (random.Random(size).randbytes(size) for size in (100_000, 2 * MIB, 8 * MIB + 100_000))
SIZES = pytest.mark.parametrize("body", [WHOLE, IN_PARTS], ids=["whole", "parts"])


@pytest.fixture
def always(spooling, tmp_path, cloud):
    def start(env=None, **keys):
        it = Always(spooling, tmp_path, store=cloud.config(**keys), env={**cloud.env, **(env or {})})
        it.read_object = cloud.get
        return it
    return start


def has_payload(cloud, request):
    return cloud.is_put(request) or cloud.is_part(request)


def test_uploads_need_no_scratch_space(always, tmp_path):
    key = packing.Key.make(tmp_path)
    it = always(env={"TMPDIR": str(tmp_path / "absent")}, **packing.settings(key))
    it.key = key
    bodies = SMALL, WHOLE, packing.orders(MIB) + IN_PARTS
    it.send(it.files, *bodies)
    it.expect(it.files, *bodies)
    it.wait_drained()


def meddle_once(it, cloud, meddle):
    """Calls `meddle` with the local payload when the bucket first sees it, and has that request repeated."""
    first = [meddle]

    def rule(request):
        if not has_payload(cloud, request) or not first:
            return None
        [name] = it.local()
        first.pop()(it.path / "local-payloads" / name)
        return cloud.throttled
    cloud.proxy.rule = rule


def overwrite(path):
    with open(path, "r+b") as file:
        file.seek(MIB)
        file.write(b"other bytes")


@SIZES
def test_a_payload_that_changes_during_its_upload_is_set_aside(always, cloud, body):
    it, admit = always(), cloud.proxy.admit

    def without_checksum(request):
        """Some services do not compare it. A signed one has to stay, or the server would cut the request short."""
        if cloud.type == "gcs":
            request.forwarded.pop("content-md5", None)
        return admit(request)
    cloud.proxy.admit = without_checksum
    sent = []
    cloud.proxy.on_body = lambda request, whole: sent.append(b"other bytes" in whole)
    meddle_once(it, cloud, overwrite)
    it.send(it.files, body, b"behind")
    it.expect(it.files, b"behind")
    wait_for(it.daemon, set_aside=1, waiting=0)
    assert "corrupt" in listed(it.daemon, "--set-aside")[0]["reason"]
    assert not any(sent)


def test_a_payload_that_is_removed_during_its_upload_still_arrives_whole(always, cloud):
    it = always()
    meddle_once(it, cloud, lambda path: path.unlink())
    it.send(it.files, WHOLE)
    it.expect(it.files, WHOLE)
    it.wait_drained()


def test_a_waiting_compressed_payload_gets_the_encryption_that_a_reload_adds(always, cloud, tmp_path):
    it, body = always(compress="zstd"), packing.orders(MIB)
    it.key = packing.Key.make(tmp_path)
    cloud.proxy.rule = lambda request: cloud.denied
    it.send(it.files, body)
    it.reload(stores={"claims": cloud.config(**packing.settings(it.key))})
    cloud.proxy.rule = None
    assert it.expect(it.files, body)[0].body.endswith(b"~zst~age")
    it.wait_drained()


def test_an_upload_that_stands_still_beyond_the_timeout_is_sent_once(always, cloud):
    # The proxy is also late with its 100 Continue. libcurl waits a second for that, which the timeout must outlast.
    it = always(timeout="3s")

    def buffering(request):
        """Takes a part only after a while, as a full buffer does, and answers a whole payload late."""
        if cloud.is_part(request):
            time.sleep(5)
        return Delay(4) if cloud.is_put(request) else None
    cloud.proxy.rule = buffering
    it.send(it.files, SMALL, IN_PARTS)
    it.expect(it.files, SMALL, IN_PARTS)
    sizes = [int(each.headers["content-length"]) for each in cloud.proxy.requests if has_payload(cloud, each)]
    assert sum(sizes) == len(SMALL) + len(IN_PARTS)


def asks_first(request):
    return "Expect" in request.raw_names


@pytest.mark.parametrize("refusal", ["denied", "throttled"])
def test_a_repeat_asks_before_it_sends_its_body(always, cloud, refusal):
    it = always()
    cloud.proxy.rule = lambda request: getattr(cloud, refusal)
    it.send(it.files, SMALL)
    wait_until(lambda: len(cloud.proxy.seen("PUT")) >= 3, what="two repeats")
    cloud.proxy.rule = None
    it.expect(it.files, SMALL)
    first, *repeats = cloud.proxy.seen("PUT")
    assert not asks_first(first)
    assert all(asks_first(each) and "expect" not in each.headers["authorization"] for each in repeats)
    it.send(it.files, SMALL)
    it.expect(it.files, SMALL)
    assert not asks_first(cloud.proxy.seen("PUT")[-1])


def test_a_proxy_that_refuses_the_question_still_gets_the_payload(always, cloud):
    it, failures = always(), [cloud.throttled]
    cloud.proxy.rule = lambda request: Reply(417) if asks_first(request) else failures and failures.pop()
    it.send(it.files, SMALL)
    it.expect(it.files, SMALL)
    assert [asks_first(each) for each in cloud.proxy.seen("PUT")] == [False, True, False]


@SIZES
def test_a_payload_that_is_too_large_is_set_aside_until_a_retry(always, cloud, body):
    it = always()
    cloud.proxy.rule = lambda request: Reply(413) if int(request.headers.get("content-length", 0)) > MIB else None
    it.send(it.files, body, SMALL)
    it.expect(it.files, SMALL)
    wait_for(it.daemon, set_aside=1, waiting=0)
    assert "413" in listed(it.daemon, "--set-aside")[0]["reason"]
    cloud.proxy.rule = None
    command(it.daemon, "retry")
    it.expect(it.files, body)
    it.wait_drained()
