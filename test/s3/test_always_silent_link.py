"""A background upload may stand still for long, but not on a link that has gone silent."""

import os
import random

import pytest

from support.always import Always
from support.rabbitmq import wait_until
from support.thin_link import ThinLink

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can shape a link")


def test_a_silent_link_ends_the_attempt_after_the_stores_timeout(spooling, tmp_path, name, plain_s3rver):
    body, prefix = random.Random(1).randbytes(2_000_000), name("objects") + "/"
    with ThinLink(500) as link:
        endpoint = f"http://{link.across(plain_s3rver.port)}"
        store = plain_s3rver.store(endpoint=endpoint, prefix=prefix, probe=False, timeout="1s")
        it = Always(spooling, tmp_path, store=store)
        it.read_object = lambda key: plain_s3rver.get(prefix + key)
        link.beside(it.proxy.port)
        with link.site():
            it.restart()
        it.send(it.files, body)
        wait_until(lambda: link.carried_bytes("up") > 100_000, what="a running upload")
        with link.silent():
            it.daemon.wait_log("a request to a store is sent again")
        link.shape(1_000_000)
        it.expect(it.files, body)
