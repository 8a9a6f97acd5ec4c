"""With `spool.when: always`, payloads wait on the spool's disk for a bucket that fails or hangs."""

import functools
import random

import pytest

from support import packing
from support.always import LARGE, Always, files_with
from support.backlog import state
from support.claims import Consumer
from support.publishing import MIB
from support.rabbitmq import wait_until
from support.s3_proxy import UNAVAILABLE, Hang


@pytest.fixture
def always(spooling, tmp_path, s3, proxy, name):
    def start(config=None, **keys):
        prefix = name("objects") + "/"
        (tmp_path / "scratch").mkdir()
        it = Always(spooling, tmp_path, config, store(prefix=prefix, **keys), env={"TMPDIR": str(tmp_path / "scratch")})
        it.read_object = lambda name: s3.get(prefix + name)
        return it

    store = functools.partial(s3.store, endpoint=proxy.endpoint, probe=False)
    return start


def hangs_uploads(request):
    return Hang() if request.method == "PUT" and request.headers.get("content-length", "0") != "0" else None


@pytest.mark.parametrize("marks", ["", "~zst~age"])
def test_payloads_of_one_request_and_of_several_wait_for_the_bucket(always, proxy, tmp_path, marks):
    key = packing.Key.make(tmp_path)
    it = always(**packing.settings(key, marks))
    it.key = key
    bodies = [packing.orders(MIB) + random.Random(1).randbytes(17 * MIB), b"behind", packing.orders(100_000)]
    proxy.rule = lambda request: UNAVAILABLE
    it.send(it.files, *bodies)
    it.send(it.events, b"passes")
    it.expect(it.events, b"passes")
    wait_until(lambda: proxy.requests, what="an attempt")
    assert bool(files_with(b"customer", it.daemon, it.path, tmp_path / "scratch")) == (marks == "")
    assert it.direct.count(it.files) == 0
    proxy.rule = None
    it.expect(it.files, *bodies)
    it.wait_drained()
    assert proxy.seen("POST", "uploads")


def test_no_claim_goes_before_the_bucket_has_answered(always, proxy):
    it = always()
    proxy.rule = hangs_uploads
    it.send(it.files, LARGE)
    wait_until(lambda: proxy.seen("PUT"), what="an upload")
    it.send(it.events, b"passes")
    it.expect(it.events, b"passes")
    assert it.direct.count(it.files) == 0 and len(it.local()) == 1
    proxy.rule = None
    proxy.hang_over()
    it.expect(it.files, LARGE)
    it.wait_drained()


def test_a_reload_corrects_the_buckets_credentials(always, s3):
    it = always(secret_key="wrong")
    it.send(it.files, LARGE)
    it.daemon.wait_log("spooled payloads are not uploaded")
    it.daemon.config_path.write_text(it.daemon.config_path.read_text().replace('"wrong"', f'"{s3.secret_key}"'))
    it.reload()
    assert Consumer(it.daemon, it.files, no_ack=True).deliver().body == LARGE
    it.wait_drained()


def test_sigterm_ends_an_upload_that_hangs_and_the_next_start_repeats_it(always, proxy):
    it = always({"limits": {"drain_timeout": "3s"}})
    proxy.rule = hangs_uploads
    it.send(it.files, LARGE)
    wait_until(lambda: proxy.seen("PUT"), what="an upload")
    it.up.client.close()
    it.daemon.sigterm()
    # As after any upload that the bucket has not answered, the object may stay behind.
    assert it.daemon.wait() == 1 and "claim is left behind" in it.daemon.log
    it.restart()
    assert state(it.daemon)["waiting"] == 1
    proxy.rule = None
    proxy.hang_over()
    it.expect(it.files, LARGE)
    it.wait_drained()
